//! Slots that move atomically to other nodes, as the engine knows them.
//!
//! 1. From the cut of an export on, each logged command on one of its slots has no key of another slot.
//! 2. While slots are held, no command begins that may change one of their keys.

use crate::Engine;
use cluster::RoutingMap;
use commands::dump::crossing::{changed_database, crosses, results};
use commands::{Table, write_command};
use resp::{Args, for_each_command};
use slot::{Slot, SlotSet};
use std::sync::Arc;

/// The slots that leave this node.
#[derive(Debug, Default)]
pub struct Exports {
    /// Slots whose changes are sent to a target.
    moving: Option<Box<SlotSet>>,
    /// Slots whose writes wait.
    pub(crate) held: Option<Arc<SlotSet>>,
}

impl Engine {
    /// Notes that the changes of these slots are sent to a target from here on, too.
    pub fn add_exported(&mut self, slots: &SlotSet) {
        self.exports.moving.get_or_insert_default().union_with(slots);
    }

    /// Notes that the changes of no other slots than these are sent to a target any more.
    pub fn keep_exported(&mut self, slots: &SlotSet) {
        self.exports.moving.take_if(|moving| {
            moving.intersect_with(slots);
            moving.is_empty()
        });
    }

    /// Lets the writes to these slots wait, and those to no others.
    pub fn hold_slots(&mut self, slots: Arc<SlotSet>) {
        self.exports.held = Some(slots).filter(|slots| !slots.is_empty());
        self.gates.slots_held = self.exports.held.is_some();
    }

    /// Returns whether a MIGRATE that was admitted some time ago would still be, for its keys in this slot.
    pub fn may_send_keys(&self, slot: Slot) -> bool {
        let is_here = |map: &RoutingMap| map.mine.contains(slot) || map.importing.contains_key(&slot);
        self.facts.routing.as_deref().is_none_or(is_here)
            && self.exports.held.as_ref().is_none_or(|held| !held.contains(slot))
    }

    /// Returns whether held slots are not read either. With sync commit, the target may serve them before this node hears of it.
    pub(crate) fn holds_reads(&self) -> bool {
        self.facts.routing.as_ref().is_some_and(|routing| routing.sync.is_on)
    }

    /// Logs what a command has changed key by key, if rule 1 asks for that. Returns whether it did.
    #[inline]
    pub(crate) fn log_crossing(&mut self, db: u16, args: Args<'_>) -> bool {
        self.exports.moving.is_some() && self.settings.cross_slot && self.log_results(db, args)
    }

    #[cold]
    fn log_results(&mut self, db: u16, args: Args<'_>) -> bool {
        let Engine { keyspace, log, effects, exports: Exports { moving: Some(moving), .. }, .. } = self
        else {
            return false;
        };
        let (mut bytes, mut commands, mut changed, mut has_crossed) = (Vec::new(), 0, db, false);
        let mut add = |args: Args<'_>| match Table::standard().find(args) {
            // A result is that of the client's whole command. So what that has logged later must not be applied to it again.
            Some((_, row)) if crosses(row, args, moving) || has_crossed && row.first_key(args).is_some() => {
                (changed, has_crossed) = (changed_database(db, row, args), true);
                results(keyspace, changed, row, args, &mut |command| {
                    write_command(&mut bytes, command);
                    commands += 1;
                });
            }
            _ => {
                write_command(&mut bytes, args.iter());
                commands += 1;
            }
        };
        match effects.logged.is_empty() {
            true => add(args),
            false => _ = for_each_command(&effects.logged, |args, _| add(args)),
        }
        if has_crossed {
            log.append(changed, |into| {
                into.append(&mut bytes);
                commands
            });
        }
        has_crossed
    }
}
