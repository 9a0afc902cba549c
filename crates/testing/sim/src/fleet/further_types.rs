//! Runs random commands on JSON documents and sketches in a cluster with shrunk limits, while hosts crash and slots move.
//!
//! 1. A sketch has no simple model. But after each calm moment a replica has the very bytes of its primary, whether it has followed
//!    the stream, loaded a snapshot or read its AOF.
//! 2. A slot that moves, key by key or atomically, arrives with the same payloads.

use super::host::moved_to;
use super::{Fleet, SECOND_US};
use crate::model::Answer;

/// The hash tags of the keys, which belong to different shards.
const TAGS: [&str; 3] = ["{a}", "{b}", "{c}"];
const SCRIPT: &str = "return redis.pcall(unpack(ARGV))";

impl Fleet {
    /// Runs the cluster, and compares replicas and moved slots after each fault.
    pub(super) fn live_with_further_types(&mut self, faults: u64) -> Result<(), String> {
        self.start_all();
        self.form()?;
        for _ in 0..faults {
            self.use_further_types();
            self.make_or_end_a_fault();
            self.use_further_types();
            self.pass(self.random(10 * SECOND_US))?;
            self.end_all_faults();
            self.wait_until_healthy()?;
            self.use_further_types();
            self.move_further_types()?;
            self.pass(3 * SECOND_US)?;
            self.replicas_are_equal()?;
        }
        Ok(())
    }

    fn use_further_types(&mut self) {
        let tag = TAGS[self.random(3) as usize];
        let mut host = self.any_host();
        for _ in 0..80 {
            let command = workloads::of_further_types(tag, &mut |bound| self.random(bound));
            // The answers of this simulator are text.
            if command[0].ends_with("SCANDUMP") {
                continue;
            }
            let mut words: Vec<&str> = command.iter().map(String::as_str).collect();
            if self.random(8) == 0 {
                words.splice(0..0, ["EVAL", SCRIPT, "1", words[1]]);
            }
            match self.ask(host, &words) {
                Ok(Answer::Error(error)) => host = moved_to(&error, &self.hosts).unwrap_or(host),
                Ok(_) => self.summary.acknowledged += 1,
                Err(_) => return,
            }
        }
    }

    /// Moves the slot of a tag to another primary, and compares its values before and after.
    fn move_further_types(&mut self) -> Result<(), String> {
        let (slot, target) = (slot::slot_of(TAGS[self.random(3) as usize].as_bytes()).get(), self.any_host());
        let Some(source) = self.owner_of(slot).filter(|&source| source != target) else { return Ok(()) };
        if !self.is_primary(target) {
            return Ok(());
        }
        let (number, name) = (slot.to_string(), self.hosts[target].name.clone());
        let before = self.digests_of_slot(source, &number)?;
        if self.random(2) == 0 {
            self.move_keys(&number, source, target)?;
            self.assign_slot(&number, source, target)?;
        } else {
            self.expect_ok(
                source,
                &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &number, &number, "NODE", &name],
            )?;
            self.pass(20 * SECOND_US)?;
        }
        self.wait_until_healthy()?;
        let owner = self.owner_of(slot).ok_or("the slot has no owner")?;
        self.summary.moved += u64::from(owner != source);
        match self.digests_of_slot(owner, &number)? {
            after if after == before => Ok(()),
            after => Err(format!("slot {slot} had {before:?}, and has {after:?} after its move")),
        }
    }

    fn digests_of_slot(&mut self, host: usize, slot: &str) -> Result<Vec<(String, Answer)>, String> {
        let mut keys = self.keys_in(host, slot)?;
        keys.sort();
        keys.into_iter()
            .map(|key| Ok((key.clone(), self.ask(host, &["DEBUG", "DIGEST-VALUE", &key])?)))
            .collect()
    }
}
