//! Checks a cut while commands are running (rule R2): the snapshot has to have the keys at the cut, and together with the log
//! after it the final keys.

use crate::model::{State, joined, sorted, text};
use apply::FileWriter;
use commands::TypeLimits;
use node::{Cut, Sealed, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally};
use rdb::Value;
use rdb::file::{EntryReader, Origin};
use std::collections::BTreeMap;

/// The cut of a run. There is at most one.
pub const CUT: Cut = Cut { id: 1, keep_log: true, snapshot: Some(SnapshotFormat::Rdb(12)), exported: None };

/// The snapshot that the cores write at the cut.
#[derive(Default)]
pub struct Snapshot {
    parts: Vec<SnapshotPart>,
    turns: u64,
}

impl Snapshot {
    /// Returns whether a core goes on with the snapshot in this turn. One step writes all of its few keys, so commands meet a snapshot
    /// only if steps are rare. The number is a prime, so that cores which take turns in a row each get one.
    pub fn poll_step(&mut self) -> bool {
        self.turns += 1;
        self.turns.is_multiple_of(23)
    }

    /// Adds a part that a core has written.
    pub fn push(&mut self, part: SnapshotPart) {
        self.parts.push(part);
    }

    /// Returns whether so many slices are written, or the snapshot was given up.
    pub fn has_ended(&self, slices: u8) -> bool {
        let mut tally = SnapshotTally::default();
        self.parts.iter().for_each(|part| tally.add(part.tally));
        tally.is_complete(slices) || self.check_unbroken().is_err()
    }

    /// Fails if the snapshot was given up.
    fn check_unbroken(&self) -> Result<(), String> {
        match self.parts.iter().any(|part| part.state == SnapshotState::Broken) {
            true => Err("the snapshot has to begin anew".into()),
            false => Ok(()),
        }
    }

    /// Returns the snapshot as the file that a replica gets. Fails if it was given up.
    pub fn file(&self) -> Result<Vec<u8>, String> {
        self.check_unbroken()?;
        let (mut writer, mut file) = (FileWriter::new(CUT.snapshot.expect("it has one")), Vec::new());
        let origin = Origin {
            redis_version: "8.8.0",
            created_s: 0,
            used_memory: 0,
            replication: None,
            is_aof_base: false,
        };
        writer.begin(&origin, 16, std::iter::empty(), Vec::new(), &mut file);
        for part in &self.parts {
            writer.part(&part.bytes);
            file.extend_from_slice(&part.bytes);
        }
        writer.end(&mut file);
        Ok(file)
    }

    /// Returns the keys of the snapshot. Fails if it was given up, if a part cannot be read, or if a key is there twice.
    pub fn keys(&self) -> Result<State, String> {
        self.check_unbroken()?;
        let config = config::Config::default();
        let limits = commands::dump::value::limits(&TypeLimits::of(&config, 7), &config);
        let mut state = State::default();
        for part in &self.parts {
            let mut reader = EntryReader::new();
            reader.feed(part.bytes.clone());
            let mut next = || match reader.next_entry(&limits, &mut usize::MAX.clone()) {
                Ok(entry) => Ok(entry.map(|entry| (entry.database, entry.key.to_vec(), entry.value))),
                Err(error) => Err(format!("a part of the snapshot is corrupt: {error}")),
            };
            while let Some((db, key, value)) = next()? {
                let value = match value {
                    Value::String(value) => text(&value),
                    Value::List(list) => {
                        joined(list.as_ref().iter().map(|item| item.to_bytes().into_owned()))
                    }
                    Value::Set(set) => sorted(set.as_ref().iter().map(|item| item.to_bytes())),
                    _ => panic!("the workload has no others"),
                };
                let key = text(&key);
                if state.databases[db as usize].insert(key.clone(), value).is_some() {
                    return Err(format!("{key} is in the snapshot twice"));
                }
            }
        }
        Ok(state)
    }
}

/// Returns the units of a sealed turn, each with its database. With `since`, returns only the units after the cut.
pub fn units(sealed: &Sealed, since: bool) -> impl Iterator<Item = (u16, &[u8])> {
    let cut = sealed.units.iter().position(|unit| unit.cut.is_some());
    let from = if since { cut.unwrap_or(0) } else { 0 };
    sealed.units_with_bytes().skip(from).map(|(unit, commands)| (unit.db, commands))
}

/// Returns the units of a sealed turn that come before the cut: all of them, unless it has the cut.
pub fn units_before(sealed: &Sealed) -> impl Iterator<Item = (u16, &[u8])> {
    units(sealed, false).take(sealed.units.iter().position(|unit| unit.cut.is_some()).unwrap_or(usize::MAX))
}

/// Returns the log number of the turn that has the cut.
pub fn number_of_cut(log: &BTreeMap<u64, Sealed>) -> Option<u64> {
    let has_cut = |sealed: &&Sealed| sealed.units.iter().any(|unit| unit.cut == Some(CUT.id));
    log.values().find(has_cut).map(|sealed| sealed.number)
}
