//! What an index says of its memory, against what it has allocated.

mod support;

use peak_alloc::PeakAlloc;
use slot::slot_of;
use support::{Node, Random, Stored, split};

#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

const DOCUMENTS: usize = 20_000;

/// Writes every document again, under keys of this round, and removes those of the round before.
fn rewrite(node: &mut Node, round: usize, value: &mut dyn FnMut() -> Stored) {
    for at in 0..DOCUMENTS {
        node.indexes[0].remove(
            format!("doc:{}", round.wrapping_sub(1).wrapping_mul(DOCUMENTS).wrapping_add(at)).as_bytes(),
        );
        let key = format!("doc:{}", round * DOCUMENTS + at).into_bytes();
        node.indexes[0].update(&key, slot_of(&key[..5]), value().content(0), (at % 1000 == 0).then_some(9));
    }
}

#[test]
fn memory_is_true_and_stays_bounded() {
    let mut random = Random(1);
    let mut value = move || {
        let mut some = |end: usize| random.below(end).to_string();
        let text = format!("w{} w{} w{} id{}", some(10), some(100), some(5000), some(1 << 30));
        Stored::hash(&[
            "a",
            &some(3),
            "b",
            &some(50),
            "c",
            &some(1000),
            "m",
            &some(99),
            "n",
            &some(1 << 30),
            "t",
            &text,
        ])
    };
    for (fields, bytes_each) in [("a TAG b TAG c TAG m NUMERIC n NUMERIC", 170), ("t TEXT", 280)] {
        let before = ALLOCATOR.current_usage();
        let mut node = Node::new(&split(&format!("i PREFIX 1 doc: SCHEMA {fields}")), 1).unwrap();
        for round in 0..5 {
            rewrite(&mut node, round, &mut value);
            let (said, taken) = (node.indexes[0].memory(), ALLOCATOR.current_usage() - before);
            // The index counts that an allocator rounds small blocks up, which this allocator does not show.
            assert!((taken..taken + taken / 5).contains(&said), "{fields}: says {said}, takes {taken}");
            assert!(taken < DOCUMENTS * bytes_each, "{fields}: {} bytes each", taken / DOCUMENTS);
        }
        let index = &mut node.indexes[0];
        let full = index.memory();
        slot::Slot::all().for_each(|slot| index.remove_slot(slot));
        assert_eq!(index.figures().documents, 0);
        assert!(index.memory_to_be_freed() > full * 9 / 10);
        let steps = (1..).find(|_| {
            index.step(search::STEP);
            !index.has_work()
        });
        assert!(
            steps > Some(10) && index.memory() < full / 15,
            "{fields}: {} bytes are left",
            index.memory()
        );

        rewrite(&mut node, 0, &mut value);
        assert!((1..).find(|_| node.indexes[0].dismantle(1000)) > Some(10));
        assert!(ALLOCATOR.current_usage() - before < full / 15);
    }
}
