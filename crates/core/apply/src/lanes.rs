//! The bytes of a load on their way to the cores, collected into parts.

use node::{KeysHere, LoadFormat, LoadPart, LoadState};
use std::collections::VecDeque;

/// A part goes when it has so many bytes.
const PART: usize = 64 << 10;

/// One lane for each core.
pub(crate) struct Lanes {
    load: u64,
    format: LoadFormat,
    lanes: Vec<Lane>,
    parts: VecDeque<(u8, LoadPart)>,
    /// Bytes of parts that no core has answered for.
    outstanding: usize,
}

/// Bytes that have not gone to the core yet.
#[derive(Clone)]
struct Lane {
    bytes: Vec<u8>,
    /// The database that the core knows of, where the bytes are RDB.
    database: Option<u64>,
    /// What happens to the keys that the core has, told with its next part.
    keys_here: KeysHere,
}

impl Lanes {
    /// Returns the lanes to so many cores.
    pub fn new(load: u64, cores: u8, keys_here: KeysHere) -> Lanes {
        let lane = Lane { bytes: Vec::new(), database: None, keys_here };
        Lanes {
            load,
            format: LoadFormat::Rdb,
            lanes: vec![lane; usize::from(cores)],
            parts: VecDeque::new(),
            outstanding: 0,
        }
    }

    /// Sets the format of all bytes. Called before the first of them.
    pub fn set_format(&mut self, format: LoadFormat) {
        self.format = format;
    }

    /// Returns the number of cores.
    pub fn cores(&self) -> u8 {
        self.lanes.len() as u8
    }

    /// Returns how many bytes are on their way, or wait at the cores.
    pub fn outstanding(&self) -> usize {
        self.outstanding
    }

    /// Tells a core who has written the RDB entries that follow, and their database, if the core does not know it.
    pub fn begin_entry(&mut self, core: u8, family: rdb::Family, database: u64) {
        let lane = &mut self.lanes[usize::from(core)];
        if lane.database.is_none() {
            rdb::file::write_family(family, &mut lane.bytes);
        }
        if lane.database != Some(database) {
            lane.database = Some(database);
            rdb::file::write_database(database, &mut lane.bytes);
        }
    }

    /// Adds bytes for a core.
    pub fn add(&mut self, core: u8, bytes: &[u8]) {
        let lane = &mut self.lanes[usize::from(core)].bytes;
        lane.extend_from_slice(bytes);
        if lane.len() >= PART {
            self.send(core, LoadState::More);
        }
    }

    /// Sends all cores what they have not got yet. These parts are the last ones.
    pub fn complete(&mut self) {
        (0..self.cores()).for_each(|core| self.send(core, LoadState::Complete));
    }

    /// Drops everything that was not polled, and tells all cores that nothing more will follow.
    pub fn abandon(&mut self) {
        self.parts.clear();
        for core in 0..self.cores() {
            self.lanes[usize::from(core)].bytes.clear();
            self.send(core, LoadState::Abandoned);
        }
    }

    fn send(&mut self, core: u8, state: LoadState) {
        let lane = &mut self.lanes[usize::from(core)];
        let bytes = std::mem::take(&mut lane.bytes);
        self.outstanding += bytes.len();
        let (load, format, keys_here) = (self.load, self.format, lane.keys_here);
        if keys_here == KeysHere::Go {
            lane.keys_here = KeysHere::None;
        }
        self.parts.push_back((core, LoadPart { load, format, bytes, state, keys_here }));
    }

    /// Notes that a core has answered for so many bytes.
    pub fn handle_loaded(&mut self, bytes: usize) {
        self.outstanding -= bytes;
    }

    /// Returns the next part, and the core that it is for.
    pub fn poll_part(&mut self) -> Option<(u8, LoadPart)> {
        self.parts.pop_front()
    }
}
