//! Moves slots while the cluster works, as an operator does with redis-cli, and repairs moves that a crash has
//! interrupted.
//!
//! ```text
//!     target: SETSLOT IMPORTING -> source: SETSLOT MIGRATING -> MIGRATE until the slot is empty -> all: SETSLOT NODE
//! ```

use super::Fleet;
use super::host::PORT;
use super::request::database_of;
use crate::model::Answer;

/// A slot that a host is importing or migrating.
struct Open {
    slot: String,
    host: usize,
    /// Whether the host imports the slot. Otherwise the host migrates it to another node.
    is_importing: bool,
}

impl Fleet {
    /// Moves the slot of a random key to another primary. If a node crashes meanwhile, the move stays incomplete.
    pub(super) fn move_a_slot(&mut self) {
        let number = self.random(self.writers.len() as u64) as usize;
        let keys: Vec<&String> = self.writers[number].written.keys().collect();
        if keys.is_empty() {
            return;
        }
        let slot = slot::slot_of(keys[self.random(keys.len() as u64) as usize].as_bytes()).get();
        let target = self.any_host();
        let Some(source) = self.owner_of(slot) else { return };
        if source == target || !self.is_primary(target) {
            return;
        }
        self.log(format!("slot {slot} moves from host {source} to host {target}"));
        self.note_move(slot);
        match self.move_slot(&slot.to_string(), source, target) {
            Ok(()) => self.summary.moved += 1,
            Err(why) => self.log(format!("slot {slot} is left half moved: {why}")),
        }
    }

    /// Notes that keys of a slot go to another host. No host has to keep the earlier writes to them on its disk.
    fn note_move(&mut self, slot: u16) {
        self.moved_slots.insert(slot);
        self.hosts.iter_mut().for_each(|host| host.promises.forget_slot(slot, self.world.now_us()));
    }

    fn move_slot(&mut self, slot: &str, source: usize, target: usize) -> Result<(), String> {
        self.move_keys(slot, source, target)?;
        self.assign_slot(slot, source, target)
    }

    /// Opens a slot on both hosts, and moves its keys.
    pub(super) fn move_keys(&mut self, slot: &str, source: usize, target: usize) -> Result<(), String> {
        let (from, to) = (self.hosts[source].name.clone(), self.hosts[target].name.clone());
        self.expect_ok(target, &["CLUSTER", "SETSLOT", slot, "IMPORTING", &from])?;
        self.expect_ok(source, &["CLUSTER", "SETSLOT", slot, "MIGRATING", &to])?;
        for key in self.keys_in(source, slot)? {
            self.migrate_key(source, target, &key, false)?;
        }
        Ok(())
    }

    /// Ends the move of a slot whose keys have moved.
    pub(super) fn assign_slot(&mut self, slot: &str, source: usize, target: usize) -> Result<(), String> {
        let to = self.hosts[target].name.clone();
        for host in [target, source] {
            self.expect_ok(host, &["CLUSTER", "SETSLOT", slot, "NODE", &to])?;
        }
        Ok(())
    }

    /// Ends all incomplete moves. The owner of a slot gets the imported keys back. Returns whether there was nothing to
    /// do.
    pub(super) fn close_slots(&mut self) -> Result<bool, String> {
        let open = self.open_slots()?;
        let are_closed = open.is_empty();
        for open in open {
            let number = open.slot.parse().expect("CLUSTER NODES tells slots by number");
            let owner = self.owner_of(number).ok_or_else(|| format!("nobody has slot {}", open.slot))?;
            if open.is_importing && owner != open.host {
                for key in self.keys_in(open.host, &open.slot)? {
                    self.bring_back(open.host, owner, &key)?;
                }
            }
            self.note_move(number);
            self.log(format!("slot {} of host {} is closed", open.slot, open.host));
            match self.ask(open.host, &["CLUSTER", "SETSLOT", &open.slot, "STABLE"])? {
                Answer::Status(_) => {}
                // With several databases, a slot stays open for a key that has come meanwhile.
                Answer::Error(error) if error.contains("still has keys here") => continue,
                other => return Err(format!("host {} answers STABLE with {other:?}", open.host)),
            }
            if owner != open.host && !self.keys_in(open.host, &open.slot)?.is_empty() {
                // A writer has followed an ASK meanwhile. Its key goes back the next time.
                let from = self.hosts[owner].name.clone();
                self.expect_ok(open.host, &["CLUSTER", "SETSLOT", &open.slot, "IMPORTING", &from])?;
            }
        }
        Ok(are_closed)
    }

    fn open_slots(&mut self) -> Result<Vec<Open>, String> {
        let mut all = Vec::new();
        for host in 0..self.hosts.len() {
            let open = self.own_line(host)?.slots.into_iter().filter_map(|range| {
                let inner = range.strip_prefix('[')?;
                let slot = inner.split('-').next()?.to_owned();
                Some(Open { slot, host, is_importing: inner.contains("-<-") })
            });
            all.extend(open);
        }
        // The owner's side comes first: while its slot is migrating, the owner answers ASK for keys that have left.
        all.sort_by_key(|open| open.is_importing);
        Ok(all)
    }

    /// Gives a key back to the owner of its slot, if the owner does not have a newer value: it may have taken writes
    /// since.
    fn bring_back(&mut self, from: usize, owner: usize, key: &str) -> Result<(), String> {
        let database = database_of(key);
        let theirs = self.number(owner, database, &[&["GET", key]])?;
        let ours = self.number(from, database, &[&["ASKING"], &["GET", key]])?;
        match ours > theirs {
            true => self.migrate_key(from, owner, key, true),
            false => self.ask_in(from, database, &[&["ASKING"], &["DEL", key]]).map(drop),
        }
    }

    /// Sends commands of which the last one is a GET, and returns its value. Without the key, returns 0.
    fn number(&mut self, host: usize, database: &str, commands: &[&[&str]]) -> Result<u64, String> {
        match self.ask_in(host, database, commands)? {
            Answer::Bulk(value) => Ok(value.map_or(0, |value| value.parse().expect("a writer's value"))),
            other => Err(format!("host {host} answers {commands:?} with {other:?}")),
        }
    }

    /// Returns the keys of a slot in all databases.
    pub(super) fn keys_in(&mut self, host: usize, slot: &str) -> Result<Vec<String>, String> {
        let key = |key| if let Answer::Bulk(Some(key)) = key { key } else { panic!("{key:?} is no key") };
        let mut all = Vec::new();
        for database in 0..self.settings.databases {
            match self.ask_in(host, &database.to_string(), &[&["CLUSTER", "GETKEYSINSLOT", slot, "1000"]])? {
                Answer::Array(keys) => all.extend(keys.into_iter().map(key)),
                other => return Err(format!("host {host} answers GETKEYSINSLOT with {other:?}")),
            }
        }
        Ok(all)
    }

    fn migrate_key(&mut self, from: usize, to: usize, key: &str, replaces: bool) -> Result<(), String> {
        let (ip, port) = (self.hosts[to].id.ip().to_string(), PORT.to_string());
        let mut command = vec!["MIGRATE", &ip, &port, key, database_of(key), "1000"];
        command.extend(replaces.then_some("REPLACE"));
        self.holdings.hand_over(key, to, self.world.now_us());
        let answer = self.ask_in(from, database_of(key), &[&command]);
        self.note_move(slot::slot_of(key.as_bytes()).get());
        match answer? {
            Answer::Status(_) => Ok(()),
            other => Err(format!("host {from} answers {command:?} with {other:?}")),
        }
    }
}
