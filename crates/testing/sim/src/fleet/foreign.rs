//! A primary sends what only Valkey and newer versions of Redis do. DEBUG REPLICATE puts these commands into its stream.
//! Or a replica poses as Valkey, and its primary writes what Valkey does not know.

use super::host::BALLAST;
use super::{Fleet, PRIMARIES, SECOND_US};
use crate::model::Answer;
use slot::slot_of;

/// Commands that a replica cannot apply. `KEY` stands for a key of its shard that does not exist.
const IMPOSSIBLE: [&[&[&str]]; 5] = [
    &[&["NOSUCH", "KEY"]],
    &[&["SET", "KEY", "1", "NOSUCH"]],
    &[&["LSET", "KEY", "0", "1"]],
    &[&["MULTI"], &["SET", "KEY", "1"], &["NOSUCH", "KEY"], &["EXEC"]],
    &[&["MULTI"], &["SELECT", "2"], &["SET", "KEY", "1"], &["SELECT", "0"], &["EXEC"]],
];
const IMPORT: &str = "0123456789012345678901234567890123456789";

impl Fleet {
    /// Sends a replica a command that it cannot apply, and ends its primary. Checks that the replica acknowledges nothing
    /// and does not take over, and that an operator can bring it back.
    pub(super) fn send_impossible_command(&mut self) -> Result<(), String> {
        let (primary, replica) = self.form_with_writers()?;
        let commands = IMPOSSIBLE[self.random(IMPOSSIBLE.len() as u64) as usize];
        let key = key_of(primary);
        self.replicate(primary, commands, &key)?;
        let wait: [&[&str]; 2] = [&["SET", &key, "1"], &["WAIT", "1", "2000"]];
        if self.ask_in_turn(primary, &wait)? != Answer::Integer(0) {
            return Err(format!("host {replica} acknowledges what follows {commands:?}"));
        }
        let secured = self.secured_values();
        self.expect_ok(primary, &["SAVE"])?;
        self.crash(primary, self.any_crash());
        self.pass(20 * SECOND_US)?;
        if self.is_primary(replica) {
            return Err(format!("host {replica} takes over without {commands:?}"));
        }
        self.start(primary);
        self.pass(10 * SECOND_US)?;
        if !self.text(replica, &["INFO", "replication"])?.contains("stream_stopped:1") {
            return Err(format!("host {replica} has synchronised by itself"));
        }
        let name = self.hosts[primary].name.clone();
        self.expect_ok(replica, &["CLUSTER", "REPLICATE", &name])?;
        self.wait_until_healthy()?;
        self.check_still_held(&secured)?;
        self.final_checks()
    }

    /// Writes a type that a replica of Valkey lacks. Checks that the replica counts neither for WAIT nor in a failover, also when the
    /// primary or the voters restart, and that it follows again when the key is gone.
    pub(super) fn stop_foreign_replica(&mut self) -> Result<(), String> {
        // The replica tells neither Ringslot's capabilities nor its history, and does not answer the question for its commands.
        for host in &self.hosts[PRIMARIES..] {
            self.world.rewrite(host.id, b"rdb12", b"other");
            self.world.rewrite(host.id, b"rdb13", b"other");
            self.world.rewrite(host.id, b"RINGCOPY", b"OTHERONE");
        }
        self.hosts[..PRIMARIES]
            .iter()
            .for_each(|host| self.world.rewrite(host.id, b"COMMAND\r", b"UNKNOWN\r"));
        let (primary, replica) = self.form_with_writers()?;
        let key = key_of(primary);
        let count =
            |fleet: &mut Fleet, write: &[&str]| fleet.ask_in_turn(primary, &[write, &["WAIT", "1", "2000"]]);
        if count(self, &["JSON.SET", &key, "$", "{}"])? != Answer::Integer(0) {
            return Err(format!("host {replica} acknowledges a type that it lacks"));
        }
        self.expect_ok(replica, &["CLUSTER", "FAILOVER"])?;
        self.pass(10 * SECOND_US)?;
        self.expect_ok(primary, &["SAVE"])?;
        self.crash(primary, self.any_crash());
        if self.random(2) == 0 {
            for voter in (0..PRIMARIES).filter(|&voter| voter != primary) {
                self.crash(voter, self.any_crash());
                self.start(voter);
            }
        }
        self.pass(30 * SECOND_US)?;
        self.start(primary);
        self.pass(20 * SECOND_US)?;
        if self.is_primary(replica) || count(self, &["JSON.SET", &key, "$.n", "1"])? != Answer::Integer(0) {
            return Err(format!("host {replica} counts, although it is stopped"));
        }
        if self.ask(primary, &["DEL", &key])? != Answer::Integer(1) {
            return Err(format!("host {primary} has lost {key}"));
        }
        self.pass(20 * SECOND_US)?;
        self.wait_until_healthy()?;
        self.final_checks()
    }

    /// Sends a replica the keys of another shard's slot as an atomic migration does. The migration fails, or the primary
    /// dies. Checks that no client sees the keys, and that none of them stays.
    pub(super) fn send_import_that_fails(&mut self) -> Result<(), String> {
        let (primary, replica) = self.form_with_writers()?;
        let key = key_of((primary + 1) % PRIMARIES);
        let slot = slot_of(key.as_bytes()).get().to_string();
        let begin = [
            "CLUSTER",
            "SYNCSLOTS",
            "ESTABLISH",
            "SOURCE",
            IMPORT,
            "NAME",
            IMPORT,
            "SLOTSRANGE",
            &slot,
            &slot,
        ];
        self.replicate(primary, &[&begin, &["RPUSH", "KEY", "1"], &["CLUSTER", "SYNCSLOTS", "ACK"]], &key)?;
        self.pass(SECOND_US)?;
        let is_there = |fleet: &mut Fleet| fleet.text(replica, &["DEBUG", "OBJECT", &key]).is_ok();
        if !is_there(self) || self.ask(replica, &["KEYS", &key])? != Answer::Array(Vec::new()) {
            return Err(format!("host {replica} lacks {key}, which is being imported, or shows it"));
        }
        match self.random(3) {
            0 => self.replicate(primary, &[&["TRIMSLOTS", "RANGES", "1", &slot, &slot]], &key)?,
            1 => self.replicate(primary, &[&["CLUSTER", "FLUSHSLOT", &slot]], &key)?,
            _ => self.crash(primary, self.any_crash()),
        }
        self.pass(10 * SECOND_US)?;
        if is_there(self) {
            return Err(format!("host {replica} keeps {key} after an import that has failed"));
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }

    /// Forms the cluster and lets clients write. Returns a primary and its replica.
    fn form_with_writers(&mut self) -> Result<(usize, usize), String> {
        self.start_all();
        self.form()?;
        self.start_writers(20_000);
        self.pass(2 * SECOND_US)?;
        self.summary.faults += 1;
        let primary = self.random(PRIMARIES as u64) as usize;
        Ok((primary, primary + PRIMARIES))
    }

    /// Has a primary send commands to its replicas, with nothing between them.
    fn replicate(&mut self, primary: usize, commands: &[&[&str]], key: &str) -> Result<(), String> {
        self.log(format!("host {primary} replicates {commands:?}"));
        let debug = |command: &&[&'_ str]| -> Vec<String> {
            let words = command.iter().map(|&word| if word == "KEY" { key } else { word });
            ["DEBUG", "REPLICATE"].into_iter().chain(words).map(str::to_owned).collect()
        };
        let queued: Vec<Vec<String>> = commands.iter().map(debug).collect();
        let queued: Vec<Vec<&str>> =
            queued.iter().map(|words| words.iter().map(String::as_str).collect()).collect();
        let mut all: Vec<&[&str]> = vec![&["MULTI"]];
        all.extend(queued.iter().map(Vec::as_slice).chain([&["EXEC"][..]]));
        self.ask_in_turn(primary, &all).map(drop)
    }
}

/// Returns a key that belongs to no writer, in a slot that this primary got when the cluster was formed.
fn key_of(primary: usize) -> String {
    let slots = primary * slot::SLOT_COUNT / PRIMARIES..(primary + 1) * slot::SLOT_COUNT / PRIMARIES;
    let is_there = |key: &String| slots.contains(&slot_of(key.as_bytes()).index());
    (0..).map(|number: u32| format!("{BALLAST}{number}")).find(is_there).expect("each primary has slots")
}
