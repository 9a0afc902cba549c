//! Single cases: bytes of nodes, rules of ids, sizes and steps.

use super::*;

#[test]
fn trimming_many_nodes_hands_them_back() {
    let mut stream = Stream::new();
    for number in 0..2000 {
        stream.add(NewId::Given(id(number + 1)), slices(&pairs(0)), LIMITS, 0).unwrap();
    }
    let before = stream.node_sizes.heap;
    let trimmed = stream.trim(Trim::MaxLen(10), false, 0);
    assert_eq!((trimmed.removed, stream.len()), (1990, 10));
    assert_eq!(stream.iter().next().unwrap().id(), id(1991));
    let mut rest = trimmed.rest.unwrap();
    assert_eq!(rest.nodes().len() + stream.nodes().len(), 500);
    assert_eq!(rest.node_sizes.heap + stream.node_sizes.heap, before);
    let mut steps = 1;
    while !rest.dismantle(100) {
        steps += 1;
    }
    assert_eq!((steps, rest.memory()), (5, Stream::new().memory()));
    let trimmed = stream.trim(Trim::MinId(StreamId::MAX), true, 0);
    assert_eq!((trimmed.removed, stream.memory()), (10, Stream::new().memory()));
}

#[test]
fn a_million_pending_entries_come_apart_in_steps() {
    let mut stream = Stream::new();
    stream.create_group(b"g", StreamId::MIN, None);
    let mut group = stream.group_mut(b"g").unwrap();
    let (consumer, _) = group.see_consumer(b"c", 0);
    for number in 1..=1_000_000 {
        assert!(group.restore_pending(StreamId::new(number, 0), 0, 1));
        assert!(group.restore_owner(consumer, StreamId::new(number, 0)));
    }
    drop(group);
    assert!(stream.memory() < 1_000_000 * 60, "{} bytes", stream.memory());
    let mut destroyed = stream.destroy_group(b"g").unwrap();
    let mut steps = 1;
    while !destroyed.dismantle(1000) {
        steps += 1;
    }
    assert!((31..34).contains(&steps), "{steps} steps");
    assert_eq!(destroyed.memory(), Stream::new().memory());
}

/// redis-server 7.0 answers these bytes to DUMP, after XADD 5-1 a 1 b two; 5-2 a -300 b x; 7-0 c
/// ""; XDEL 5-2.
#[test]
fn nodes_are_redis_own_bytes() {
    let mut stream = Stream::new();
    let add = |stream: &mut Stream, (ms, seq), pairs: &[(&str, &str)]| {
        let pairs = pairs.iter().map(|(field, value)| (field.as_bytes(), value.as_bytes()));
        stream.add(NewId::Given(StreamId::new(ms, seq)), pairs, Limits::default(), 0).unwrap();
    };
    add(&mut stream, (5, 1), &[("a", "1"), ("b", "two")]);
    add(&mut stream, (5, 2), &[("a", "-300"), ("b", "x")]);
    add(&mut stream, (7, 0), &[("c", "")]);
    assert_eq!(stream.delete([StreamId::new(5, 2), StreamId::new(5, 3)]), 1);
    let hex: String = stream.nodes().next().unwrap().1.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        hex,
        "420000001900020101010201816102816202000102010001000101018374776f040501030100010101ded402817802050100010201dfff02010181630280010601ff"
    );
}

#[test]
fn radix_trees_count_leaves_branches_and_chains() {
    let count = |keys: &[(u64, u64)]| {
        radix_tree_nodes(keys.iter().map(|&(ms, seq)| StreamId::new(ms, seq).to_bytes()))
    };
    assert_eq!(count(&[]), 1);
    assert_eq!(count(&[(1, 0)]), 2);
    // The keys have a chain up to the place where they differ, the branch, and for each a chain and
    // a leaf.
    assert_eq!(count(&[(1, 0), (2, 0)]), 6);
    // The keys differ in the last byte, so there are no chains below the branch.
    assert_eq!(count(&[(1, 1), (1, 2), (1, 3)]), 5);
    assert_eq!(count(&[(1, 1), (1, 2), (2, 0)]), 8);
}

#[test]
fn ids_are_given_by_the_rules() {
    let mut stream = Stream::new();
    let mut add = |wanted, now| {
        stream
            .add(wanted, [(&b"f"[..], &b"v"[..])].into_iter(), Limits::default(), now)
            .map(|id| (id.ms, id.seq))
    };
    assert_eq!(add(NewId::AutoSeq(0), 9), Ok((0, 1)));
    assert_eq!(add(NewId::Auto, 9), Ok((9, 0)));
    assert_eq!(add(NewId::Auto, 9), Ok((9, 1)));
    // The clock has gone back.
    assert_eq!(add(NewId::Auto, 3), Ok((9, 2)));
    assert_eq!(add(NewId::AutoSeq(8), 9), Err(AddError::NotAbove));
    assert_eq!(add(NewId::AutoSeq(9), 9), Ok((9, 3)));
    assert_eq!(add(NewId::Given(StreamId::new(9, u64::MAX)), 9), Ok((9, u64::MAX)));
    assert_eq!(add(NewId::AutoSeq(9), 9), Err(AddError::NotAbove));
    assert_eq!(add(NewId::Auto, 9), Ok((10, 0)));
    assert_eq!(add(NewId::Given(StreamId::MAX), 9), Ok((u64::MAX, u64::MAX)));
    assert_eq!(add(NewId::Auto, 9), Err(AddError::Exhausted));
}

#[test]
fn a_copy_counts_the_memory_that_it_has() {
    let mut stream = some_stream();
    stream.create_group(b"g", StreamId::MIN, None);
    let (consumer, _) = stream.group_mut(b"g").unwrap().see_consumer(b"c", 0);
    stream.read_new(b"g", consumer, 0, false, 0, drop);
    let mut copy = stream.clone();
    copy.check_invariants();
    while !copy.dismantle(1) {}
    assert_eq!(copy.memory(), Stream::new().memory());
}

fn add_all(stream: &mut Stream, numbers: &[u64]) {
    for &number in numbers {
        stream.add(NewId::Given(id(number)), slices(&pairs(0)), Limits::default(), 0).unwrap();
    }
}

#[test]
fn a_trim_passes_deleted_entries_that_are_above_later_ones() {
    let mut stream = Stream::new();
    add_all(&mut stream, &[1, 9]);
    stream.delete([id(9)]);
    stream.set_id(id(1), None, id(1)).unwrap();
    add_all(&mut stream, &[3, 7]);
    assert_eq!(stream.trim(Trim::MinId(id(5)), false, 0).removed, 2);
    assert_eq!(stream.counters().first_id, id(7));
}

#[test]
fn an_entry_is_found_after_the_last_id_went_below_an_empty_node() {
    let mut stream = Stream::new();
    add_all(&mut stream, &[5, 9]);
    stream.delete([id(9)]);
    stream.trim(Trim::MinId(id(7)), false, 0);
    let (master, bytes) = stream.nodes().next().expect("the deleted entry keeps the node");
    let mut loaded = Stream::new();
    assert!(loaded.restore_node(master, bytes.to_vec()));
    assert!(loaded.restore_counters(Counters { last_id: id(1), ..*stream.counters() }));
    stream.set_id(id(1), None, id(1)).unwrap();
    for mut stream in [stream, loaded] {
        add_all(&mut stream, &[2]);
        assert!(stream.get(id(2)).is_some());
        stream.check_invariants();
    }
}

#[test]
fn a_node_whose_flags_are_strings_is_trimmed() {
    let mut stream = Stream::new();
    add_all(&mut stream, &[1, 2, 3]);
    let (master, bytes) = stream.nodes().next().unwrap();
    // The master entry ends with the field and 0. The flags 2 behind it become the string "2".
    let flags_at = bytes.windows(5).position(|bytes| bytes == b"field").unwrap() + 8;
    let mut bytes = bytes.to_vec();
    bytes.splice(flags_at..flags_at + 2, [0x81, b'2', 2]);
    bytes[0] += 1;
    let mut loaded = Stream::new();
    assert!(loaded.restore_node(master, bytes) && loaded.restore_counters(*stream.counters()));
    assert_eq!(loaded.trim(Trim::MaxLen(1), false, 0).removed, 2);
    loaded.check_invariants();
}

/// Returns the bytes of a node. These are its elements, with blanks between them.
fn node_of(elements: &str) -> Vec<u8> {
    let mut bytes = crate::listpack::create();
    elements
        .split_whitespace()
        .for_each(|element| crate::listpack::push_back(&mut bytes, element.as_bytes()));
    bytes
}

#[test]
fn a_payload_whose_ids_are_below_its_key_and_above_its_last_id_stays_in_order() {
    let (at, limits) = (|ms| StreamId::new(ms, 0), Limits { node_bytes: 0, node_entries: 4 });
    let mut stream = Stream::new();
    // The entry 5-0 is deleted, and 2-0 and 3-0 follow it.
    assert!(stream.restore_node(at(5), node_of("2 1 1 f 0  3 0 0 a 4  2 -3 0 b 4  0 -2 0 1 g c 6")));
    assert!(stream.restore_counters(Counters {
        len: 2,
        first_id: at(2),
        last_id: at(1),
        ..Counters::default()
    }));
    let added = [2, 4, 5].map(|ms| stream.add(NewId::Given(at(ms)), slices(&pairs(0)), limits, 0).is_ok());
    assert_eq!(added, [false, true, true]);
    stream.check_invariants();
    let fields = [2, 3, 4, 5].map(|ms| pairs_of(&stream.get(at(ms)).unwrap()).remove(0));
    let expected = [("f", "b"), ("g", "c"), ("field", "0"), ("field", "0")];
    assert_eq!(fields, expected.map(|(field, value)| (field.into(), value.into())));
}

#[test]
fn nodes_with_wrong_numbers_are_refused() {
    let is_taken = |elements: &str| Stream::new().restore_node(id(3), node_of(elements));
    let right = "2 0 1 f 0  2 0 0 a 4  0 0 1 1 g b 6";
    assert!(is_taken(right));
    let elements: Vec<&str> = right.split_whitespace().collect();
    for at in 0..elements.len() {
        assert!(!is_taken(&elements[..at].join(" ")), "cut before {at}");
        let is_number = elements[at].parse::<i64>().is_ok();
        let is_count = [0, 1, 2, 4, 9, 13, 16].contains(&at);
        for (wrong, is_refused) in [("x", is_number), ("-1", is_count), ("9223372036854775807", is_count)] {
            let changed = [&elements[..at], &[wrong], &elements[at + 1..]].concat().join(" ");
            assert!(!is_refused || !is_taken(&changed), "{changed}");
        }
    }
    assert!(!is_taken("0 0 1 f 0"), "it has no entry");
    assert!(!is_taken("2 0 1 f 0  2 0 1 a 4  2 0 1 b 4"), "an id is there twice");
}

#[test]
fn parts_of_a_payload_that_contradict_each_other_are_refused() {
    let (original, mut stream) = (some_stream(), Stream::new());
    let (master, bytes) = original.nodes().next().unwrap();
    assert_eq!([(); 2].map(|()| stream.restore_node(master, bytes.to_vec())), [true, false]);
    assert!(!stream.restore_counters(Counters { len: original.len() + 1, ..*original.counters() }));
    assert!(stream.restore_counters(*original.counters()));
    assert!(stream.create_group(b"g", id(2), None));
    let mut group = stream.group_mut(b"g").unwrap();
    assert_eq!([(); 2].map(|()| group.restore_pending(id(1), 0, 1)), [true, false]);
    let consumer = group.restore_consumer(b"c", 0, None).unwrap();
    assert!(group.restore_consumer(b"c", 0, None).is_none() && !group.is_owned());
    assert_eq!([1, 1, 2].map(|number| group.restore_owner(consumer, id(number))), [true, false, false]);
    drop(group);
    assert!(
        !stream.restore_window(Window { duration_s: 0, size: 1 }) && stream.restore_window(Window::DEFAULT)
    );
    assert_eq!([(); 2].map(|()| stream.restore_message(b"p", b"m", id(1))), [true, false]);
    stream.drop_unused_producers();
    assert_eq!(stream.producers().map(Producers::messages), Some(1));
    stream.check_invariants();
}

#[test]
fn an_entry_that_no_node_can_hold_is_refused() {
    let (mut stream, value) = (Stream::new(), vec![0; MOST_BYTES / 1024]);
    let pairs = std::iter::repeat_n((&b"f"[..], &value[..]), 1024);
    assert_eq!(stream.add(NewId::Auto, pairs, Limits::default(), 1), Err(AddError::TooLarge));
    assert_eq!(*stream.counters(), Counters::default());
}

#[test]
fn a_consumer_with_few_of_many_pending_entries_takes_only_these_with_it() {
    for own in [3, 30] {
        let mut stream = Stream::new();
        add_all(&mut stream, &Vec::from_iter(1..=200));
        stream.create_group(b"g", StreamId::MIN, None);
        for (name, count) in [(b"few", own), (b"all", 0)] {
            let (consumer, _) = stream.group_mut(b"g").unwrap().see_consumer(name, 0);
            stream.read_new(b"g", consumer, count, false, 0, drop);
        }
        assert_eq!(stream.group_mut(b"g").unwrap().delete_consumer(b"few"), Some(own));
        assert_eq!(stream.group(b"g").unwrap().pending_span(), Some((id(own as u64 + 1), id(200))));
        stream.check_invariants();
    }
}
