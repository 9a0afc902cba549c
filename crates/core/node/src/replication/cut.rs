//! What a core tells the control plane of its keys while none is locked or lent: their number, and the beginning of a snapshot.

use crate::control::{ToCluster, ToReplication};
use crate::message::tour::Cut;
use crate::outbox::Outbox;
use engine::Engine;
use keyspace::Keyspace;
use slot::{Slot, SlotSet};

/// Does this core's part of a cut. All cores are closed meanwhile, so the log and the snapshot begin at one number (rule R2).
pub(crate) fn take(cut: &Cut, engine: &mut Engine, outbox: &mut Outbox) {
    engine.set_log_wanted(cut.keep_log);
    if let Some(format) = cut.snapshot {
        engine.snapshot_work().begin(cut.id, format, cut.exported.as_deref().unwrap_or(&SlotSet::full()));
        let keys = match &cut.exported {
            Some(slots) => {
                engine.add_exported(slots);
                slots.iter().map(keys_in_slot(&engine.keyspace)).sum()
            }
            None => all_keys(&engine.keyspace),
        };
        let (keys, changes) = (keys as u64, engine.facts().totals.dirty);
        outbox.tell(ToReplication::SnapshotBegins { id: cut.id, keys, changes });
    }
    if outbox.core() == 0 && cut.keep_log {
        engine.log.append_cut(cut.id);
    }
}

/// Returns the answer to the cluster's question for the keys of one slot, or of all.
pub(crate) fn count_keys(version: u64, slot: Option<Slot>, keyspace: &Keyspace) -> ToCluster {
    let keys_in = keys_in_slot(keyspace);
    let has_keys = |slot: &Slot| keys_in(*slot) > 0;
    let (keys, slots) = match slot {
        Some(slot) => (keys_in(slot), Some(slot).into_iter().filter(has_keys).collect()),
        None => (all_keys(keyspace), Slot::all().filter(has_keys).collect()),
    };
    ToCluster::KeysCounted { version, keys: keys as u64, slots: Box::new(slots) }
}

/// Returns how many keys all databases of the core have.
pub(crate) fn all_keys(keyspace: &Keyspace) -> usize {
    (0..keyspace.setup().databases).map(|db| keyspace.len(db)).sum()
}

fn keys_in_slot(keyspace: &Keyspace) -> impl Fn(Slot) -> usize + '_ {
    let databases = keyspace.databases_with_keys();
    move |slot| databases.iter().map(|&db| keyspace.slot_len(db, slot)).sum()
}
