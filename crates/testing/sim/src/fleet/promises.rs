//! Checks that a node can start from its disk, and has the writes that it has said to be there.
//!
//! ```text
//!     a reply with appendfsync always, WAITAOF, SAVE --> promises
//!     at any moment: copy the disk --> cut the power of the copy --> start a node there --> compare
//! ```
//!
//! A promise binds the node that made it, and not its successor, because replication is asynchronous. So it ends when the
//! node follows another one, or gives the slot away.

use super::host::Host;
use super::request::pair_of;
use super::settings::Settings;
use super::{Fleet, SECOND_US};
use runtime::simulated::{Crash, World};
use slot::slot_of;
use std::collections::{BTreeMap, BTreeSet};

/// How long a node may take to load its files, microseconds.
const LOAD_US: u64 = 30 * SECOND_US;

/// The writes that a node has said to be on its disk.
#[derive(Default)]
pub(super) struct Promises {
    /// The highest such value of each key.
    values: BTreeMap<String, u64>,
    /// Promises about writes that were sent up to this time have ended, microseconds.
    ended_us: u64,
    /// The same for single slots.
    slots_ended_us: BTreeMap<u16, u64>,
    /// The reply to each write that was sent from this time on is a promise, microseconds. A reply to an earlier one may
    /// come from the last process, whose AOF an operator had turned off.
    pub by_each_reply_from_us: Option<u64>,
}

impl Promises {
    /// Notes the promise that a write is on the disk, which was sent at `sent_us`.
    pub fn add(&mut self, key: &str, value: u64, sent_us: u64) {
        let slot_ended_us = self.slots_ended_us.get(&slot_of(key.as_bytes()).get());
        if sent_us > self.ended_us && slot_ended_us.is_none_or(|&ended_us| sent_us > ended_us) {
            let promised = self.values.entry(key.to_owned()).or_default();
            *promised = value.max(*promised);
        }
    }

    pub fn forget_all(&mut self, now_us: u64) {
        self.values.clear();
        self.ended_us = now_us;
    }

    pub fn forget_slot(&mut self, slot: u16, now_us: u64) {
        self.values.retain(|key, _| slot_of(key.as_bytes()).get() != slot);
        self.slots_ended_us.insert(slot, now_us);
    }
}

impl Fleet {
    /// Ends the promises about keys that a node of a cluster has dropped, because it has lost a slot that was being moved.
    pub(super) fn forget_dropped_keys(&mut self, host: usize) {
        let host = &mut self.hosts[host];
        let is_loaded =
            host.process.as_ref().is_some_and(|process| !process.any_core(node::Core::is_loading));
        if self.settings.is_cluster && is_loaded && !host.promises.values.is_empty() {
            let values = host.values();
            host.promises.values.retain(|key, _| {
                values.contains_key(key) || !self.moved_slots.contains(&slot_of(key.as_bytes()).get())
            });
        }
    }

    /// Fails unless a node could start if this host lost its power now, and would have all that it has promised.
    pub(super) fn check_disk(&mut self, host: usize) -> Result<(), String> {
        self.forget_dropped_keys(host);
        self.summary.disks_checked += 1;
        let found = self.values_after(host, Crash::PowerLoss)?;
        for (key, &promised) in &self.hosts[host].promises.values {
            let value = found.get(key).copied().unwrap_or(0);
            if value < promised {
                return Err(format!(
                    "a confirmed write is not on the disk: {key} = {promised} on host {host}, and a start finds {value}"
                ));
            }
            self.summary.promises_checked += 1;
        }
        check_pairs(&found, &self.moved_slots).map_err(|why| format!("{why}, on the disk of host {host}"))
    }

    /// Returns the keys of a node that starts alone, from what a crash leaves of a host's disk. Fails unless it starts,
    /// under the node id that it had.
    pub(super) fn values_after(&self, host: usize, how: Crash) -> Result<BTreeMap<String, u64>, String> {
        self.load_copy(host, how).map_err(|why| format!("the node cannot start: {why} (host {host})"))
    }

    fn load_copy(&self, host: usize, how: Crash) -> Result<BTreeMap<String, u64>, String> {
        let world = World::new(self.world.random());
        let mut copy = Host::new(world.add_copy_of(&self.world, self.hosts[host].id));
        world.crash(copy.id, how);
        world.on(copy.id, super::kept::check_newest)?;
        let witness = self.settings.witness.filter(|&id| id == self.hosts[host].id).map(|_| copy.id);
        let values = load(&world, &mut copy, &Settings { witness, ..self.settings.clone() });
        copy.crash(&world, Crash::Killed);
        let values = values?;
        let name = &self.hosts[host].name;
        match name.is_empty() || copy.name == *name {
            true => Ok(values),
            false => Err(format!("it has forgotten that it is {name}")),
        }
    }
}

fn load(world: &World, host: &mut Host, settings: &Settings) -> Result<BTreeMap<String, u64>, String> {
    host.start(world, settings)?;
    let end_us = world.now_us() + LOAD_US;
    while world.now_us() < end_us {
        while world.run_task() || host.turn(world) {}
        let process = host.process.as_ref().expect("it was started");
        if let Some(why) = process.stop_reason().or(world.ending(host.id).map(|how| format!("{how:?}"))) {
            return Err(why);
        }
        if !process.any_core(node::Core::is_loading) {
            return Ok(host.values());
        }
        world.advance(host.deadline_us().unwrap_or(end_us).max(world.now_us() + 1));
    }
    Err("its load does not end".to_owned())
}

/// Fails unless the two keys of each pair are equal, which are only written together. MIGRATE takes keys one by one, so
/// slots that were `moved` are left out.
pub(super) fn check_pairs(values: &BTreeMap<String, u64>, moved: &BTreeSet<u16>) -> Result<(), String> {
    for (key, value) in values.iter().filter(|(key, _)| !moved.contains(&slot_of(key.as_bytes()).get())) {
        let Some(twin) = pair_of(key) else { continue };
        if values.get(&twin) != Some(value) {
            return Err(format!(
                "a write is there in part: {key} = {value} and {twin} = {:?}",
                values.get(&twin)
            ));
        }
    }
    Ok(())
}
