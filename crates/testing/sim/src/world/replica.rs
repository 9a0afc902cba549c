//! A replica of a world's node: it loads the snapshot, and applies the log behind the cut, on cores that interleave too.

use super::World;
use crate::cut::CUT;
use crate::model::text;
use crate::random::Random;
use apply::applier::{Applier, Rules, Step};
use apply::load::Loader;
use keyspace::Entry;
use node::{FromControl, KeysHere, ToReplication};
use replication::Merge;
use replication::log::{Sealed, Unit};
use state::replication::ReplicationFacts;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a client reads from a replica of linked keys.
const READS: [&str; 3] = ["TS.GET a LATEST\r\n", "EXISTS a b e\r\n", "TS.INFO b\r\n"];

impl World {
    /// Fails unless a new replica can apply every command, and then has exactly the keys of this node, expired ones too.
    pub(super) fn check_replica(&mut self) -> Result<(), String> {
        let (stream, mut replica) = (self.stream(Some(CUT.id)), self.new_replica());
        replica.load(&self.snapshot.file()?)?;
        let loaded: Vec<_> = replica.entries().into_keys().collect();
        // A replica with an AOF writes a snapshot of its own meanwhile.
        replica.cut_at = Some(replica.step + 1 + replica.random.below(100));
        let checked = replica.apply(&stream, &READS).and_then(|()| same_keys(self, &replica));
        checked.map_err(|what| {
            let lines = text(&stream).split("\r\n").map(shown).collect::<String>();
            format!("{what}\nthe snapshot has {loaded:?}, and the stream is{lines}")
        })
    }

    /// Returns the stream of this node behind a cut, or from its beginning.
    pub(super) fn stream(&self, cut: Option<u64>) -> Vec<u8> {
        const BEGINNING: u64 = u64::MAX;
        let mut merge = Merge::starting_at(cut.unwrap_or(BEGINNING));
        let units = vec![Unit { cut: Some(BEGINNING), ..Unit::default() }];
        merge.push(Sealed { number: 1, units, ..Sealed::default() });
        self.log.values().for_each(|it| merge.push(Sealed { number: it.number + 1, ..it.clone() }));
        let mut stream = Vec::new();
        while merge.poll(|bytes| stream.extend_from_slice(bytes)).is_some() {}
        stream
    }

    /// Returns an empty replica with a random number of cores.
    pub(super) fn new_replica(&mut self) -> World {
        let mut replica = World::of(1 + self.random.below(4) as usize, Random::new(self.random.bits()));
        // A step needs a client to choose.
        replica.connect_raw(0);
        replica.skipped_us = self.skipped_us + self.step;
        let role = Arc::new(ReplicationFacts { is_replica: true, ..ReplicationFacts::default() });
        for core in 0..replica.cores.len() {
            replica.turn(core, |core| core.handle_control(FromControl::Role(2, Arc::clone(&role))));
        }
        replica
    }

    fn load(&mut self, file: &[u8]) -> Result<(), String> {
        let mut loader = Loader::new(1, self.cores.len() as u8, KeysHere::None);
        loader.handle_bytes(file).map_err(|error| error.to_string())?;
        while !loader.is_over() {
            while let Some((core, part)) = loader.poll_part() {
                self.turn(core.into(), |core| core.handle_control(FromControl::Load(Box::new(part))));
            }
            self.count_step()?;
            self.run_all_cores();
            while let Some(ToReplication::Loaded(loaded)) = self.results.pop_front() {
                loader.handle_loaded(loaded).map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    /// Applies a stream that comes in random pieces, while the first client sends some of these `reads`.
    pub(super) fn apply(&mut self, mut stream: &[u8], reads: &[&str]) -> Result<(), String> {
        let rules = Rules { cores: self.cores.len() as u8, databases: 16, skips: false };
        let mut applier =
            Applier::new(rules, 0, 0).with_active_cores(&self.cores[0].facts().node.active_cores);
        while !stream.is_empty() || !applier.is_idle() {
            if !stream.is_empty() && self.random.below(8) == 0 {
                let piece = stream.split_off(..1 + self.random.below(stream.len() as u64) as usize);
                applier.handle_bytes(piece.expect("it is long enough")).map_err(|error| error.to_string())?;
            }
            while let Some(Step::Run(core, errand)) = applier.poll_step() {
                self.turn(core.into(), |core| core.handle_control(FromControl::Run(Box::new(errand))));
            }
            if !reads.is_empty() && self.random.below(20) == 0 {
                let read = reads[self.random.below(reads.len() as u64) as usize];
                self.clients[0].outbox.extend(read.bytes());
            }
            self.count_step()?;
            self.one_step();
            while let Some(ToReplication::Ran(ran)) = self.results.pop_front() {
                applier.handle_ran(ran).map_err(|error| error.to_string())?;
            }
        }
        match applier.stop() {
            Some(problem) => Err(format!("the replica stops: {problem:?}")),
            None => self.run_to_rest(),
        }
    }

    /// Returns the keys of all cores, by database and name.
    fn entries(&self) -> BTreeMap<(u16, String), Entry<'_>> {
        let mut entries = BTreeMap::new();
        for (keyspace, db) in self.cores.iter().flat_map(|core| [0, 1].map(|db| (core.keyspace(), db))) {
            let mut names = Vec::new();
            keyspace.scan(db, keyspace::Cursor::START, 0..slot::SLOTS, usize::MAX, |entry| {
                names.push(entry.key().to_vec())
            });
            for name in names {
                entries.insert(
                    (db, text(&name)),
                    keyspace.find(db, keyspace.locate(&name), &name).expect("just seen"),
                );
            }
        }
        entries
    }
}

fn same_keys(primary: &World, replica: &World) -> Result<(), String> {
    let (ours, theirs) = (primary.entries(), replica.entries());
    let differs = |key: &&(u16, String)| match (ours.get(key), theirs.get(key)) {
        (Some(one), Some(other)) => !commands::debug::are_same(*one, *other),
        _ => true,
    };
    match ours.keys().chain(theirs.keys()).find(differs) {
        Some(key) => Err(format!(
            "{key:?} differs: the primary has {:?}, the replica {:?}",
            ours.keys(),
            theirs.keys()
        )),
        None => Ok(()),
    }
}

/// Returns a line of RESP so that each command makes one line of words.
fn shown(line: &str) -> String {
    match line.as_bytes().first() {
        Some(b'*') => "\n ".into(),
        Some(b'$') => " ".into(),
        _ => line.into(),
    }
}
