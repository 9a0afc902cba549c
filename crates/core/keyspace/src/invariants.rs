//! The checks of a keyspace's invariants, for tests and fuzzers. They look at every key, and panic at a fault.
//!
//! Each part checks what it owns. Here are the rules that join the parts: a record lies where its key belongs, is counted as what
//! it is, and has its labels in the index. Memory and compressed values pass from core to core, so their counts are checked for a whole node.

use crate::compress::{Compressed, Decompressed};
use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::memory::block_of;
use crate::place::{Place, hash};
use crate::table::Table;
use crate::value::{INLINE_MAX, ValueRef};
use crate::volatile::PartlyVolatile;
use datatypes::extension::ExtensionRef;
use slot::Slot;
use std::collections::BTreeSet;

impl Keyspace {
    /// Panics unless all invariants of this core's keys and memory hold. No command may be running.
    pub fn check_invariants(&self) {
        let with_evacuation = self.memory.check_invariants();
        self.defragmenter.check_invariants(self.slices(), with_evacuation);
        self.garbage.check_invariants();
        self.databases.iter().flatten().for_each(|database| database.check_invariants());
        let mut decompressed = Decompressed::new(self.memory.node());
        self.each_table(|db, slot, table| self.check_table(db, slot, table, &mut decompressed));
    }

    /// Panics unless the counts of all cores of a node are the sums over their keys, and no two blocks overlap. The node has to
    /// be at rest: no keys and no freed blocks are on their way, and all removed tables are freed.
    pub fn check_memory_of_node(cores: &[Keyspace]) {
        let (mut blocks, mut boxed, mut compressed) = (Vec::new(), 0, Compressed::default());
        for core in cores {
            let seed = core.setup().hash_seed;
            core.each_table(|_, _, table| {
                let own_blocks = table.check_invariants(&|key| hash(seed, key), &mut |_, record| {
                    blocks.push((record.to_bits() as usize, record.size(), block_of(record.size())));
                    boxed += if record.is_boxed() { record.entry().boxed_memory() } else { 0 };
                    if record.is_tagged() {
                        let compression::Savings { uncompressed, stored } = record.entry().savings();
                        compressed += Compressed { values: (stored > 0).into(), uncompressed, stored };
                    }
                });
                blocks.extend(own_blocks.into_iter().map(|block| (block.start, block.len(), block.len())));
            });
        }
        blocks.sort_unstable();
        assert!(blocks.windows(2).all(|two| two[0].0 + two[0].1 <= two[1].0), "two blocks overlap");
        let sum = |of: fn(&Keyspace) -> i64| cores.iter().map(of).sum::<i64>();
        let bytes = boxed + blocks.iter().map(|block| block.2).sum::<usize>();
        assert_eq!((sum(|core| core.memory.used()), sum(Keyspace::moved_memory)), (bytes as i64, 0));
        let mut counted = Compressed::default();
        cores.iter().for_each(|core| counted += core.compressed());
        assert_eq!(counted, compressed);
    }

    /// Shows the tables that have keys or labels.
    fn each_table(&self, mut f: impl FnMut(u16, Slot, &Table)) {
        for (db, database) in (0..).zip(&self.databases) {
            for (slot, table) in database.iter().flat_map(|database| database.slots.numbered()) {
                if table.keys > 0 || self.labelled(db, slot).is_some() {
                    f(db, slot, table);
                }
            }
        }
    }

    fn check_table(&self, db: u16, slot: Slot, table: &Table, decompressed: &mut Decompressed) {
        let (mut volatile, mut partly, mut labels) = (0, PartlyVolatile::NONE, BTreeSet::new());
        let seed = self.setup().hash_seed;
        table.check_invariants(&|key| hash(seed, key), &mut |hash, record| {
            assert_eq!(slot::slot_of(record.key()), slot);
            let entry = decompressed.entry(record);
            check_value(entry);
            if let ValueRef::Extension(ExtensionRef::Large(value)) = entry.value() {
                labels.extend(value.labels().iter().map(|(name, value)| (self.term(name, value), hash)));
            }
            volatile += u32::from(record.volatility().is_volatile());
            partly = partly + record.volatility().counts();
            // Only the home of a slot knows how far active expiry is in it.
            if let Some(due) = record.due().filter(|_| self.holds(slot)) {
                let visit = self.expiry_walk.next_visit(db, Place { slot, hash });
                assert!(table.next_expiry.min(visit) <= due, "active expiry would be late");
            }
            decompressed.clear();
        });
        assert_eq!((table.volatile, table.partly), (volatile, partly));
        let indexed = self.labelled(db, slot).into_iter().flatten().copied();
        assert!(indexed.eq(labels), "the index has other labels than the values");
    }
}

/// Checks a value, that it lies where its size says, and that the record knows the truth about it.
fn check_value(entry: Entry<'_>) {
    let (record, value) = (entry.record, entry.value());
    let due_of_parts = match value {
        ValueRef::Hash(hash) => hash.next_expiry(),
        ValueRef::Stream(stream) => stream.producers().and_then(|producers| producers.next_expiry()),
        _ => None,
    };
    assert_eq!((record.due_of_parts(), record.volatility().parts), (due_of_parts, due_of_parts.is_some()));
    assert_eq!(entry.length(), value.length());
    match value {
        ValueRef::List(list) => list.check_invariants(),
        ValueRef::Set(set) => set.check_invariants(),
        ValueRef::SortedSet(set) => set.check_invariants(),
        ValueRef::Hash(hash) => hash.check_invariants(),
        ValueRef::Stream(stream) => stream.check_invariants(),
        ValueRef::Str(_) | ValueRef::Extension(_) => {}
    }
    match value {
        _ if record.is_compressed() && record.is_boxed() => panic!("a compressed value lies in its record"),
        ValueRef::Str(_) if record.is_compressed() => {}
        ValueRef::Str(string) => assert_eq!(record.is_boxed(), string.bytes.len() > INLINE_MAX),
        _ => assert_ne!(value.length(), Some(0), "an empty collection has no key"),
    }
}
