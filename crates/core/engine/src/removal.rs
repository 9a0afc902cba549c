//! Removes keys without a command, and logs that for replicas and the AOF: active expiry, eviction, and the keys of lost slots.
//!
//! Not here: when keys are removed, and how many. The node decides that.

use crate::Engine;
use cluster::RoutingMap;
use commands::{Removal, write_command};
use keyspace::{Beside, Demand, Evicted, Gone, Progress, Victims};
use replication::sync::Changed;
use slot::{Slot, SlotSet};

impl Engine {
    /// Looks for expired keys and fields for so many steps, and removes them. Locked slots are left out.
    pub fn expire_some(&mut self, now_ms: u64, steps: usize, is_locked: impl Fn(Slot) -> bool) -> Progress {
        let Engine { keyspace, log, facts, config, .. } = self;
        let removal = Removal::Expired.command(config);
        keyspace.active_expire(
            now_ms,
            steps,
            |slot| !is_locked(slot) && !is_imported(facts.routing.as_deref(), slot),
            |db, slot, gone| {
                match gone {
                    Gone::Key(_) => {
                        facts.totals.expired += 1;
                        facts.totals.expired_in_background += 1;
                    }
                    Gone::Fields { fields, .. } => {
                        facts.totals.expired_fields += fields.len() as u64;
                        facts.totals.fields_expired_in_background += fields.len() as u64;
                    }
                }
                log.append_in(Changed::Slot(slot), db, |bytes| {
                    write_removal(bytes, removal, gone);
                    1
                });
            },
        )
    }

    /// Returns the merit of the keys that [`Engine::evict`] would choose.
    pub fn merit_of_victims(&mut self, victims: Victims, is_locked: impl Fn(Slot) -> bool) -> u64 {
        let routing = self.facts.routing.as_deref();
        self.keyspace.merit_of_victims(victims, self.now.unix_ms(), |slot| {
            !is_locked(slot) && !is_imported(routing, slot)
        })
    }

    /// Returns whether [`Engine::evict`] may find keys in a slot, once that is not locked.
    pub fn may_have_victims(&self, slot: Slot, victims: Victims) -> bool {
        self.keyspace.may_have_victims(slot, victims) && !is_imported(self.facts.routing.as_deref(), slot)
    }

    /// Evicts keys of slots that are not locked, with their documents. The work in indexes counts for the steps of the demand, unless
    /// it `is_urgent`. The call belongs between [`before_removals`](crate::SnapshotWork::before_removals) and `after_removals`.
    pub fn evict(
        &mut self,
        victims: Victims,
        now_ms: u64,
        demand: Demand,
        is_urgent: bool,
        is_locked: impl Fn(Slot) -> bool,
    ) -> Evicted {
        let Engine { keyspace, log, facts, config, .. } = self;
        let (removal, cores) = (Removal::Evicted.command(config), keyspace.setup().cores);
        let evicted = keyspace.evict(
            victims,
            now_ms,
            demand,
            |slot| !is_locked(slot) && !is_imported(facts.routing.as_deref(), slot),
            |db, key| {
                log.append_in(log.change_of(key), db, |bytes| {
                    write_command(bytes, [removal, key]);
                    1
                });
                let beside = if db == 0 { facts.indexes.evict(key, cores) } else { Beside::default() };
                Beside { steps: if is_urgent { 0 } else { beside.steps }, ..beside }
            },
        );
        facts.totals.evicted += evicted.keys;
        evicted
    }

    /// Removes all keys of these slots, of which none may be lent. [`Engine::log_dropped_keys`] logs them afterwards.
    pub fn drop_slots(&mut self, slots: &SlotSet) {
        self.snapshot_work().before_removals();
        let Engine { keyspace, log, facts, .. } = self;
        for slot in slots.iter() {
            match log.wanted {
                true => keyspace.drop_slot_for_naming(slot),
                false => keyspace.drop_slot(slot),
            }
        }
        facts.hot_keys.retain(|_, name| !slots.contains(slot::slot_of(name)));
        self.snapshot_work().after_removals();
    }

    /// Logs the removal of up to `most` keys of dropped slots.
    pub fn log_dropped_keys(&mut self, most: usize) {
        let Engine { keyspace, log, .. } = self;
        keyspace.name_dropped(most, |db, keys| {
            log.append(db, |bytes| {
                write_command(bytes, [&[&b"UNLINK"[..]], keys].concat());
                1
            })
        });
    }
}

/// Whether a slot is being imported. Its keys change only as their source says, so none expires or is evicted.
fn is_imported(routing: Option<&RoutingMap>, slot: Slot) -> bool {
    routing.is_some_and(|routing| routing.hidden.contains(slot))
}

/// Writes the command that tells replicas what expired: for a key `removal`, which is DEL or UNLINK.
fn write_removal(log: &mut Vec<u8>, removal: &[u8], gone: Gone<'_>) {
    match gone {
        Gone::Key(key) => write_command(log, [removal, key]),
        Gone::Fields { key, fields } => {
            let mut words: Vec<&[u8]> = vec![b"HDEL", key];
            words.extend(fields.iter().map(Vec::as_slice));
            write_command(log, words);
        }
    }
}
