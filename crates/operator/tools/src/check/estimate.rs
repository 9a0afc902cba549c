//! Estimates what the keys of a snapshot would take in a node, with and without compression.
//!
//! 1. Each key is stored for a moment, as a node would store it. That gives its uncompressed size.
//! 2. A sample of the small values is compressed by the code of a node, with a dictionary that is learned from that sample.
//! 3. Of a large list or stream, some nodes are compressed. Other large values stay uncompressed.

use commands::dump::value::to_store;
use compression::{Compressor, Effort, LONGEST};
use datatypes::collection::Large;
use datatypes::footprint::allocated;
use datatypes::list::NodeRef;
use indicatif::HumanBytes;
use keyspace::{AccessClock, CompressionSettings, Keyspace, OwnedRecord, OwnedValue, Setup};
use rdb::file::Entry;

/// The bytes of the sample, at most.
const SAMPLED: usize = 16 << 20;
/// So many nodes of a large list or stream are compressed, about.
const NODES: usize = 64;
/// The rounds after which values are compressed, and a time in milliseconds that lets each round age them.
const ROUNDS: u64 = 3;
const ROUND_MS: u64 = 60_000;

/// The sizes of the keys so far.
pub struct Estimate {
    /// It is empty between two keys.
    keyspace: Keyspace,
    /// The bytes of all small keys.
    small: u64,
    /// The bytes of the other keys, without and with compression.
    large: (u64, u64),
    /// The small keys whose hashes are below `bar`, each with its bytes, and the sum of these.
    sample: Vec<(Vec<u8>, OwnedRecord, usize)>,
    bar: u64,
    sampled: usize,
}

fn keyspace() -> Keyspace {
    Keyspace::new(Setup { core: 0, cores: 1, databases: 1, hash_seed: 1 })
}

impl Default for Estimate {
    fn default() -> Estimate {
        Estimate {
            keyspace: keyspace(),
            small: 0,
            large: (0, 0),
            sample: Vec::new(),
            bar: u64::MAX,
            sampled: 0,
        }
    }
}

impl Estimate {
    /// Adds a key.
    pub fn add(&mut self, entry: Entry<'_>) {
        let (key, place) = (entry.key, self.keyspace.locate(entry.key));
        // A key that expires soon would not be compressed.
        let expiry = entry.expiry.map(|_| u64::MAX >> 1);
        self.keyspace.put(
            0,
            place,
            key,
            OwnedRecord { value: to_store(entry.value), expiry, clock: AccessClock::default() },
        );
        let bytes = self.keyspace.find(0, place, key).expect("it was just stored").memory();
        let record = self.keyspace.take(0, place, key).expect("it was just stored");
        if bytes > LONGEST {
            self.large = (
                self.large.0 + bytes as u64,
                self.large.1 + (bytes as f64 * part_left_of(&record.value)) as u64,
            );
            return;
        }
        self.small += bytes as u64;
        if place.hash < self.bar {
            self.sample.push((key.to_vec(), record, bytes));
            self.sampled += bytes;
        }
        while self.sampled > SAMPLED {
            self.bar /= 2;
            self.sample.retain(|(key, ..)| self.keyspace.locate(key).hash < self.bar);
            self.sampled = self.sample.iter().map(|(.., bytes)| bytes).sum();
        }
    }

    /// Returns the bytes of all keys, without and with compression.
    fn bytes(&self) -> (u64, u64) {
        let mut keys = keyspace();
        keys.set_compression(CompressionSettings { of_values: true, ..CompressionSettings::default() });
        for (number, (key, record, _)) in self.sample.iter().enumerate() {
            // Keys of several databases may have the same name.
            let key = [key, &number.to_le_bytes()[..3]].concat();
            keys.insert(
                0,
                keys.locate(&key),
                &key,
                record.value.clone().into_new(&mut Vec::new()),
                record.expiry,
                record.clock,
            );
        }
        let before = keys.used_memory();
        (1..=ROUNDS).for_each(|round| keys.compress_at_once(round * ROUND_MS));
        let saved = (before - keys.used_memory()).max(0) as f64 / self.sampled.max(1) as f64;
        (self.small + self.large.0, (self.small as f64 * (1.0 - saved)) as u64 + self.large.1)
    }

    /// Returns the line for the operator.
    pub fn describe(&self) -> String {
        let (uncompressed, compressed) = self.bytes();
        format!(
            "memory: about {}, or {} with value-compression",
            HumanBytes(uncompressed),
            HumanBytes(compressed)
        )
    }
}

/// Returns which part of its memory a large value takes when it is compressed.
fn part_left_of(value: &OwnedValue) -> f64 {
    let (mut compressor, mut uncompressed, mut stored) = (Compressor::default(), 1, 1);
    let mut add = |node: &[u8]| {
        let mut frame = Vec::new();
        let has_shrunk = compressor.compress(node, None, Effort::Quick, &mut frame);
        uncompressed += allocated(node.len());
        stored += allocated(if has_shrunk { frame.len() } else { node.len() });
    };
    match value {
        OwnedValue::Large(Large::List(list)) => {
            for node in list.nodes_from(0).step_by(list.node_count().div_ceil(NODES)) {
                match node.get() {
                    NodeRef::Packed(listpack) => add(listpack.bytes()),
                    NodeRef::Unpacked(element) => add(element),
                }
            }
        }
        OwnedValue::Large(Large::Stream(stream)) => stream
            .nodes()
            .step_by(stream.nodes().len().div_ceil(NODES).max(1))
            .for_each(|(_, node)| add(&node)),
        _ => {}
    }
    stored as f64 / uncompressed as f64
}
