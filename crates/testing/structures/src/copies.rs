//! The ways in which a node makes a collection anew. A life goes on with the copy.

use crate::draw::Draw;
use datatypes::collection::{Collection, Parts};
use datatypes::extension::Extension;
use datatypes::repack::Repacking;
use rdb::{Dump, Limits, Restore, Value, ValueRef};

/// Returns a value as DUMP and RESTORE make it, or a snapshot.
pub fn loaded(value: ValueRef<'_>, limits: &Limits) -> Value {
    let mut payload = Vec::new();
    rdb::dump(value, &mut payload);
    rdb::restore(&payload, limits).expect("a value that was dumped can be restored")
}

/// Does the same in steps, with the format of this version.
pub fn loaded_in_steps(value: ValueRef<'_>, version: u16, limits: &Limits, draw: &mut Draw) -> Value {
    let (mut dump, mut restore, mut payload) = (Dump::new(version), Restore::new(), Vec::new());
    let budget = 1 << (3 + draw.below(18));
    while !dump.step(value, budget, &mut payload) {}
    draw.spend(payload.len() / 256);
    loop {
        if let Some(value) = restore.step(&payload, limits, budget).expect("it was dumped") {
            return value;
        }
    }
}

/// Does the same for a value of a further type.
pub fn loaded_extension(value: &Extension) -> Extension {
    match loaded(ValueRef::Extension(value.as_ref()), &Limits::with_seed(0)) {
        Value::Extension(value) => value,
        _ => panic!("the type has changed"),
    }
}

/// Returns a collection as the next command finds it in the keyspace. Meanwhile, defragmentation has moved its blocks.
pub fn stored<T: Collection>(mut collection: T, draw: &mut Draw) -> T {
    collection.tidy();
    match collection.into_parts() {
        Parts::Compact(form, bytes) => T::from_compact(form, bytes),
        Parts::Large(mut large) => {
            let memory = large.memory();
            Repacking::all(|_| true, draw.size(1 << 20), |repacking| large.repack(repacking));
            assert_eq!(large.memory(), memory, "moved blocks keep their size");
            T::from_large(large)
        }
    }
}

/// Frees a collection in steps, as DEL does.
pub fn dismantle(collection: impl Collection, draw: &mut Draw) {
    let Parts::Large(mut large) = collection.into_parts() else { return };
    let (steps, most) = (1 + draw.size(100), large.memory() + 10);
    assert!((0..most).any(|_| large.dismantle(steps)), "freeing ends");
}
