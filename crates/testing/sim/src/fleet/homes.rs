//! Checks that keys are at home, with the owner of their slot, and makes the crashes that could part the two.
//!
//! ```text
//!     target: SETSLOT NODE, +OK --> dies at once --> its replica owns the slot, and serves the keys
//!     a primary is down --> loses slots --> loads their keys, slowly --> has none of them
//! ```
//!
//! The checks of lost writes (`losses.rs`) only ask whether some host has a value. They pass if no client can reach it.

use super::{Fleet, PRIMARIES, SECOND_US};
use runtime::simulated::Crash;

/// How many slots move, or are lost.
const SLOTS: usize = 4;

fn slot_of(key: &str) -> u16 {
    slot::slot_of(key.as_bytes()).get()
}

impl Fleet {
    /// Fails if a primary has a key in a slot that it does not own. No slot may be open.
    pub(super) fn check_keys_are_at_home(&mut self) -> Result<(), String> {
        for host in 0..self.hosts.len() {
            if self.is_primary(host) {
                let line = self.own_line(host)?;
                if let Some(key) = self.hosts[host].values().keys().find(|key| !line.has_slot(slot_of(key))) {
                    return Err(format!("host {host} has {key} and not its slot, {}", slot_of(key)));
                }
            }
        }
        Ok(())
    }

    /// Ends the target of a move as soon as it has answered, and checks that its replica serves the keys. In every third
    /// seed the replica cannot hear of the new slots before.
    pub(super) fn lose_target_after_move(&mut self) -> Result<(), String> {
        let (source, target, keys) = self.form_with_keys()?;
        let (replica, slots) = (target + PRIMARIES, keys.iter().map(|key| slot_of(key).to_string()));
        for slot in slots.clone() {
            self.move_keys(&slot, source, target)?;
        }
        self.pass(SECOND_US / 5)?;
        if self.seed % 3 == 2 {
            self.cut(target, replica, true);
        }
        for slot in slots {
            self.assign_slot(&slot, source, target)?;
            self.summary.moved += 1;
        }
        self.summary.faults += 1;
        self.crash(target, self.any_crash());
        self.pass(10 * SECOND_US)?;
        for key in &keys {
            if self.owner_of(slot_of(key)) != Some(replica) {
                return Err(format!("host {replica} has taken over without slot {}", slot_of(key)));
            }
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        if self.is_primary(target) {
            return Err(format!("host {target} has come back as a primary beside its successor"));
        }
        for key in &keys {
            if self.get(key)? != Some(1) {
                return Err(format!("{key} was moved, and is not served"));
            }
        }
        self.final_checks()
    }

    /// Takes slots from a primary that is down, and checks that it has none of their keys after a long load.
    pub(super) fn lose_slots_before_load(&mut self) -> Result<(), String> {
        let (loser, winner, keys) = self.form_with_keys()?;
        self.fill(loser)?;
        self.expect_ok(loser, &["SAVE"])?;
        // The AOF may need a second, and a rewrite that these values have begun.
        self.pass(3 * SECOND_US)?;
        // Without its replica, the primary is not replaced.
        for host in [loser + PRIMARIES, loser] {
            self.crash(host, Crash::Killed);
        }
        self.summary.faults += 1;
        let name = self.hosts[winner].name.clone();
        for slot in keys.iter().map(|key| slot_of(key).to_string()) {
            self.expect_ok(
                winner,
                &["CLUSTER", "SETSLOT", &slot, "IMPORTING", &self.hosts[loser].name.clone()],
            )?;
            self.expect_ok(winner, &["CLUSTER", "SETSLOT", &slot, "NODE", &name])?;
        }
        self.hosts[loser].rest_us = super::loads::REST_US;
        self.start(loser);
        self.pass_while_loading(loser, 10 * SECOND_US)?;
        self.hosts[loser].rest_us = 0;
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }

    /// Starts a cluster. Returns a primary, another one, and keys that the first has in different slots.
    fn form_with_keys(&mut self) -> Result<(usize, usize, Vec<String>), String> {
        self.start_all();
        self.form()?;
        let first = self.random(PRIMARIES as u64) as usize;
        let second = (first + 1 + self.random(PRIMARIES as u64 - 1) as usize) % PRIMARIES;
        let line = self.own_line(first)?;
        let names = (0..).map(|number| format!("home:{number}"));
        let keys: Vec<String> = names.filter(|key| line.has_slot(slot_of(key))).take(SLOTS).collect();
        keys.iter().try_for_each(|key| self.expect_ok(first, &["SET", key, "1"]))?;
        Ok((first, second, keys))
    }
}
