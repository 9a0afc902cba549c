//! Writes and deletes whole keys in the target. That may be repeated, so a key that fails for a passing reason becomes due.

use super::crowding::Crowding;
use super::dumps::{self, Dump};
use super::equality::has_only_expired_fields;
use crate::error_codes::{LOST, code};
use crate::filter::Filter;
use crate::mirror::changes::Expiries;
use crate::mirror::fault::{Fault, Step};
use crate::mirror::key::Key;
use crate::mirror::marker::{self, Marker};
use crate::mirror::nodes::Side;
use crate::mirror::territory;
use crate::mirror::tracker::Tracker;
use crate::pipeline::Pipeline;
use crate::restore::large::{EVICTED, Failure, Large, Written};
use crate::restore::payloads::{Existing, Payloads, now_ms};
use crate::terminal::quoted;
use rdb::Value;
use rdb::file::{Entry, Usage};
use resp::{Response, write_command};
use std::collections::BTreeMap;
use std::time::Instant;

/// The pipeline is sent when it has so many bytes.
const BATCH: usize = 1 << 20;
/// The memory for the keys that are due or were dumped.
const TRACKED_BYTES: usize = 24 << 20;
/// How many due keys are taken at once.
const DUE_AT_ONCE: usize = 2000;
/// A dump stalls the source, so its key rests afterwards: a millisecond for so many bytes, and that again for each megabyte.
const BYTES_PER_MS: u64 = 5000;
/// A large key rests at least so many times as long as its dump has taken, because its payload may be compressed.
const RESTS_PER_DUMP: u64 = 20;
const LONGEST_REST_MS: u64 = 600_000;
/// What is announced for a value that is written in pieces, whose number is not known before.
const MANY_WRITES: u64 = u32::MAX as u64;
/// The rest after a dump that has failed.
const RETRY_MS: u64 = 50;

/// The target, and what is known about its keys.
pub struct Copier {
    pub target: Side,
    pub filter: Filter,
    pub tracker: Tracker,
    pub expiries: Expiries,
    pub marker: Marker,
    pub crowding: Crowding,
    /// Whether the target may lose any key at any time.
    pub allows_evictions: bool,
    /// How many keys were written or found equal, for the line of progress.
    pub handled: u64,
    /// The encoders for each version that a node reads.
    payloads: BTreeMap<u16, Payloads>,
    pipeline: Pipeline<Key>,
    unsent_bytes: usize,
    unsent_keys: u64,
    began: Instant,
}

impl Copier {
    pub fn new(target: Side, allows_evictions: bool) -> Copier {
        Copier {
            filter: target.filter.clone(),
            target,
            tracker: Tracker::new(TRACKED_BYTES),
            expiries: Expiries::default(),
            marker: Marker::default(),
            crowding: Crowding::default(),
            allows_evictions,
            handled: 0,
            payloads: BTreeMap::new(),
            pipeline: Pipeline::default(),
            unsent_bytes: 0,
            unsent_keys: 0,
            began: Instant::now(),
        }
    }

    /// Returns the time of the tracker.
    pub fn clock_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Dumps the keys that are due, and restores them.
    pub fn copy_due(&mut self, source: &mut Side, needs_offsets: bool) -> Step {
        let began_ms = self.clock_ms();
        while source.trouble().or(self.target.trouble()).is_none() && !self.crowding.awaits_room() {
            let due = self.tracker.poll_due(began_ms, DUE_AT_ONCE);
            if due.is_empty() {
                break;
            }
            for mut portion in dumps::portions(due, &mut [source]) {
                let large = portion.keys.last().filter(|_| portion.has_large).cloned();
                portion.has_large &= needs_offsets;
                let asked_ms = self.clock_ms();
                let dumps = dumps::read_exactly(source, portion);
                let taken_ms = self.clock_ms() - asked_ms;
                for (dump, key) in dumps {
                    match dump {
                        Ok(dump) => {
                            let taken_ms = if large.as_ref() == Some(&key) { taken_ms } else { 0 };
                            let rests_until_ms = self.clock_ms() + rest_ms(dump.bytes as u64, taken_ms);
                            self.tracker.handle_dump(key.clone(), Some(dump.between), rests_until_ms);
                            self.write_dump(key, dump)?;
                        }
                        Err(Fault::Passing(_)) => self.retry(key),
                        Err(fatal) => return Err(fatal),
                    }
                }
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Notes a key that the target has just as the source.
    pub fn keep(&mut self, key: &Key, dump: &Dump) {
        self.handled += 1;
        if let Some(value) = &dump.value {
            self.expiries.note_value(&key.name, value, dump.expiry);
        }
    }

    /// Makes a key of the target what a dump of the source shows. [`Copier::flush`] has to follow before the next survey.
    pub fn write_dump(&mut self, key: Key, dump: Dump) -> Step {
        let Some(value) = dump.value else { return self.delete(key) };
        self.write(Entry {
            database: key.database,
            key: &key.name,
            expiry: dump.expiry,
            usage: Usage::Unknown,
            value,
        })
    }

    /// Does the same for a key of a snapshot.
    pub fn write(&mut self, entry: Entry<'_>) -> Step {
        if territory::is_main_marker(entry.database, entry.key) {
            return Err(marker::in_source(territory::KEY));
        }
        let key = Key::new(entry.database, entry.key);
        self.refuse_split_rule(&key, &entry.value)?;
        self.expiries.note_value(entry.key, &entry.value, entry.expiry);
        if has_only_expired_fields(&entry.value, now_ms()) {
            return self.delete(key);
        }
        self.handled += 1;
        let home = self.target.home(key.slot());
        let node = &self.target.nodes()[home];
        let payloads =
            self.payloads.entry(node.formats.version).or_insert_with_key(|&version| Payloads::new(version));
        match payloads.command(&entry, node.formats.is_valkey, node.limits, Existing::Replaced) {
            Some(command) => self.push(key, &command),
            None => self.write_large(
                home,
                key,
                &Large { key: entry.key.to_vec(), expiry: entry.expiry, value: entry.value },
            ),
        }
    }

    /// Fails if a compaction rule ties a time series to one that the filter leaves out. The stream has no command for what a rule
    /// writes, so the target would miss samples, or add them to a series that is not the mirror's.
    fn refuse_split_rule(&self, key: &Key, value: &Value) -> Step {
        let Value::Extension(value) = value else { return Ok(()) };
        let Some(series) = value.downcast::<timeseries::Series>() else { return Ok(()) };
        let mut tied =
            series.source().into_iter().chain(series.rules().iter().map(|rule| &*rule.destination));
        tied.find(|name| !self.target.takes(key.database, name)).map_or(Ok(()), |other| {
            Err(Fault::Fatal(format!(
                "Cannot carry {key}: a compaction rule ties it to {}, which the filters leave out. Take both series or neither.",
                quoted(other)
            )))
        })
    }

    /// Does the same for a key that the source does not have.
    pub fn delete(&mut self, key: Key) -> Step {
        if territory::is_marker(key.database, &key.name) {
            return Ok(());
        }
        if self.marker.puts_off_deletions() {
            self.tracker.doubt_slot(key.slot());
            return Ok(());
        }
        let mut command = Vec::new();
        write_command(&mut command, [&b"UNLINK"[..], &key.name]);
        self.push(key, &command)
    }

    /// Has to come before keys are deleted that a listing of the target has found.
    pub fn prepare_deletions(&mut self) {
        self.marker.look_for_other_writers(&mut self.target);
    }

    fn push(&mut self, key: Key, command: &[u8]) -> Step {
        self.pipeline
            .push(self.target.home(key.slot()), self.target.database(key.database), key)
            .extend_from_slice(command);
        self.unsent_bytes += command.len();
        self.unsent_keys += 1;
        match self.unsent_bytes >= BATCH {
            true => self.flush(),
            false => Ok(()),
        }
    }

    /// Sends what is unsent. Fails if the target cannot take a key.
    pub fn flush(&mut self) -> Step {
        let mut refused = Vec::new();
        self.unsent_bytes = 0;
        self.marker.announce(&mut self.target, std::mem::take(&mut self.unsent_keys));
        std::mem::take(&mut self.pipeline).run(&mut self.target, |key, reply| {
            if let Response::Error(error) = reply {
                refused.push((key, error));
            }
        });
        self.handle_refusals(refused)
    }

    fn write_large(&mut self, node: usize, key: Key, large: &Large) -> Step {
        let database = self.target.database(key.database);
        // The pipeline finds out whether the node has the database.
        if let Response::Error(error) = self.target.call(node, database, &["PING"]) {
            return self.handle_refusal(key, &error);
        }
        let limits = self.target.nodes()[node].limits;
        self.marker.announce(&mut self.target, MANY_WRITES);
        let Some(client) = self.target.client(node) else { return self.handle_refusal(key, LOST) };
        let written =
            client.call(&["SELECT", &database.to_string()]).map_err(Failure::Lost).and_then(|_| match large
                .write(client, limits, Existing::Replaced)
            {
                lost @ Err(Failure::Lost(_)) => lost,
                answered => client.call(&["SELECT", "0"]).map_err(Failure::Lost).and(answered),
            });
        match written {
            Ok(Written::Expired) => self.delete(key),
            Ok(_) => Ok(()),
            Err(Failure::Refused(error)) if self.allows_evictions && error == EVICTED => self.delete(key),
            Err(Failure::Refused(error)) => self.handle_refusals(vec![(key, error)]),
            Err(Failure::Lost(error)) => {
                self.target.disconnect(node, &error.to_string());
                self.handle_refusal(key, LOST)
            }
        }
    }

    /// A full target may take a key once its old value is gone, or the old values of other keys.
    fn handle_refusals(&mut self, refused: Vec<(Key, String)>) -> Step {
        let (crowded, mut refused): (Vec<_>, Vec<_>) =
            refused.into_iter().partition(|(_, error)| code(error) == "OOM");
        if !crowded.is_empty() {
            let keys: Vec<Key> = crowded.iter().map(|(key, _)| key.clone()).collect();
            let (is_put_off, mut has_freed) = (self.crowding.handle_full_target(), false);
            self.marker.announce(&mut self.target, keys.len() as u64);
            // UNLINK would free the memory later.
            dumps::ask_each(&mut self.target, &keys, &[b"DEL"], |_, reply| {
                has_freed |= reply == Response::Integer(1)
            });
            match is_put_off || has_freed || self.target.trouble().is_some() {
                true => keys.into_iter().for_each(|key| self.retry(key)),
                false => refused.extend(crowded),
            }
        }
        refused.into_iter().try_for_each(|(key, error)| self.handle_refusal(key, &error))
    }

    fn handle_refusal(&mut self, key: Key, error: &str) -> Step {
        let why = match error.contains("payload version") || error.contains("Bad data format") {
            true => "lacks its type or a feature of its value",
            false => "refuses it",
        };
        match Fault::of_reply(format_args!("Cannot carry {key}, because the target {why}"), error) {
            Fault::Passing(_) => self.retry(key),
            fatal => return Err(fatal),
        }
        Ok(())
    }

    /// Makes a key due after a pause.
    pub fn retry(&mut self, key: Key) {
        self.tracker.doubt_key(key.clone());
        self.tracker.handle_dump(key, None, self.clock_ms() + RETRY_MS);
    }
}

/// Returns how long a key rests after a dump of so many bytes.
fn rest_ms(bytes: u64, taken_ms: u64) -> u64 {
    let by_size = (bytes / BYTES_PER_MS).saturating_mul((bytes >> 20).max(1));
    1 + by_size.max(taken_ms * RESTS_PER_DUMP).min(LONGEST_REST_MS)
}
