//! Estimates the bytes of each slot, and checks that a target has room for them.
//!
//! Nodes tell the size of all their data, and the keys of each slot. Where sizes decide something, some keys of each slot are
//! measured, too. The rest of the node's data is then divided among the other keys, as if each were a median key of its slot.

use super::{field, number};
use crate::client::{Client, Login};
use crate::members::Primary;
use cluster::balance::Memory;
use indicatif::HumanBytes;
use resp::{Response, write_command};
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::error::Error;

/// How many keys of each slot are measured.
const SAMPLES: usize = 16;
/// How many slots are asked about at once.
const PIPELINE: usize = 64;

/// The bytes of each slot.
pub struct Sizes(Vec<u64>);

/// What is known of a slot that has keys.
struct Sample {
    slot: Slot,
    keys: u64,
    /// The bytes of some of them.
    measured: Vec<u64>,
}

impl Sizes {
    /// Asks the primaries. Keys are measured if `is_by_memory`, or if a primary has `maxmemory`.
    pub fn measure(
        primaries: &[Primary],
        login: &Login,
        is_by_memory: bool,
    ) -> Result<Sizes, Box<dyn Error>> {
        let mut measures_keys = is_by_memory;
        for primary in primaries {
            measures_keys |= memory(&mut Client::connect(&primary.address, login)?)?.0.limit > 0;
        }
        let mut sizes = Sizes(vec![0; SLOT_COUNT]);
        for primary in primaries {
            let mut client = Client::connect(&primary.address, login)?;
            let (data, mut samples) = (memory(&mut client)?.1, count_keys(&mut client, &primary.slots)?);
            if measures_keys {
                samples.chunks_mut(PIPELINE).try_for_each(|samples| measure_keys(&mut client, samples))?;
            }
            sizes.divide(data, &samples);
        }
        Ok(sizes)
    }

    pub fn of(&self, slot: Slot) -> u64 {
        self.0[slot.index()]
    }

    pub fn sum(&self, slots: &SlotSet) -> u64 {
        slots.iter().map(|slot| self.of(slot)).sum()
    }

    /// Divides the bytes of a node's data among its slots.
    fn divide(&mut self, data: u64, samples: &[Sample]) {
        let measured = |sample: &Sample| sample.measured.iter().sum::<u64>();
        let guessed = |sample: &Sample| {
            let mut sorted = sample.measured.clone();
            sorted.sort_unstable();
            let median = sorted.get(sorted.len() / 2).copied().unwrap_or(1);
            u128::from(sample.keys.saturating_sub(sorted.len() as u64)) * u128::from(median)
        };
        let rest = u128::from(data.saturating_sub(samples.iter().map(measured).sum()));
        let all_guessed = samples.iter().map(guessed).sum::<u128>().max(1);
        for sample in samples {
            self.0[sample.slot.index()] = measured(sample) + (rest * guessed(sample) / all_guessed) as u64;
        }
    }
}

/// Returns the memory of a node, and the bytes of its data.
fn memory(client: &mut Client) -> Result<(Memory, u64), Box<dyn Error>> {
    let info = client.text(&["INFO", "memory"])?;
    let read = |name: &str| {
        let value =
            info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.parse::<u64>().ok());
        value.ok_or_else(|| format!("{} does not tell {name} in INFO", client.address()))
    };
    let used = read("used_memory")?.saturating_sub(read("mem_not_counted_for_evict")?);
    // The tables of keys count as overhead, and move with the slots.
    let data = used.saturating_sub(read("used_memory_startup")? + read("mem_clients_normal")?);
    Ok((Memory { used, limit: read("maxmemory")? }, data))
}

/// Returns a sentence for the operator if a node has no room for so many bytes more.
pub fn lack_of_room(client: &mut Client, bytes: u64) -> Result<Option<String>, Box<dyn Error>> {
    let (memory, _) = memory(client)?;
    Ok((bytes > memory.room()).then(|| {
        let [bytes, used, limit] = [bytes, memory.used, memory.limit].map(HumanBytes);
        format!(
            "{} has no room for {bytes} more: it uses {used}, and a tenth of its maxmemory of {limit} has to stay free. Raise \
             maxmemory, or add a shard.",
            client.address()
        )
    }))
}

/// Returns those of a node's slots that have keys. If the node does not tell, each counts as one with many keys.
fn count_keys(client: &mut Client, slots: &SlotSet) -> Result<Vec<Sample>, Box<dyn Error>> {
    let sample = |slot, keys| Sample { slot, keys, measured: Vec::new() };
    let Response::Array(rows) = client.try_call(&["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"])?
    else {
        return Ok(slots.iter().map(|slot| sample(slot, u64::from(u16::MAX))).collect());
    };
    let read = |row: &Response| {
        let Response::Array(row) = row else { return None };
        let slot = Slot::new(u16::try_from(number(row.first()?)?).ok()?)?;
        Some(sample(slot, number(field(row.get(1)?, "key-count")?)?))
    };
    Ok(rows.iter().filter_map(read).filter(|sample| sample.keys > 0).collect())
}

/// Measures some keys of each of these slots. Keys that are gone, or that the user may not read, are left out.
fn measure_keys(client: &mut Client, samples: &mut [Sample]) -> Result<(), Box<dyn Error>> {
    let (mut commands, most) = (Vec::new(), SAMPLES.to_string());
    for sample in samples.iter() {
        write_command(&mut commands, ["CLUSTER", "GETKEYSINSLOT", &sample.slot.to_string(), &most]);
    }
    client.send(&std::mem::take(&mut commands))?;
    let mut asked = Vec::new();
    for at in 0..samples.len() {
        let Response::Array(keys) = client.read()? else { continue };
        for key in keys {
            if let Response::Text(key) = key {
                write_command(&mut commands, [&b"MEMORY"[..], b"USAGE", &key]);
                asked.push(at);
            }
        }
    }
    client.send(&commands)?;
    for at in asked {
        samples[at].measured.extend(number(&client.read()?));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_huge_key_counts_once_and_many_large_ones_by_their_number() {
        let slots: Vec<Slot> = Slot::all().take(3).collect();
        let sample =
            |at: usize, keys, measured: &[u64]| Sample { slot: slots[at], keys, measured: measured.to_vec() };
        let samples = [sample(0, 103, &[10, 50_000, 10]), sample(1, 102, &[90, 90]), sample(2, 1, &[700])];
        let mut sizes = Sizes(vec![0; SLOT_COUNT]);
        sizes.divide(60_900, &samples);
        assert_eq!(sizes.0[..4], [51_020, 9_180, 700, 0]);
    }
}
