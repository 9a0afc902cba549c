//! Fills a node with values of one type and size, and compares what it counts with what it takes.

use super::calls::Call;
use super::request::Prepared;
use super::stage::{Figures, Stage, Theatre};
use super::words::Size;
use super::{MB, Outcome};
use crate::random::Random;

/// A count that is wrong by a half shows at this limit, and a larger one would only take longer.
const MAXMEMORY: u64 = 64 * MB;
/// By how much the count may differ from the truth, beside 15 %: for partly used pages, and for buffers.
const NEAR_BYTES: u64 = 6 * MB;
const NEAR_BYTES_OF_A_CORE: u64 = 2 * MB;
/// About so many bytes of commands are sent at once.
const BATCH_BYTES: usize = 512 << 10;
/// So many keys at most are made at once, because a short command can make a large value.
const BATCH_KEYS: usize = 2048;

/// Returns the sizes of the values: one for each encoding and each kind of allocation, and a random one between them.
pub fn sizes(random: &mut Random) -> Vec<Size> {
    let any = (20 + random.below(400), 4 * (8 + random.below(150)));
    [(12, 32), (100, 200), (1500, 800), any].map(|(count, width)| Size { count, width }).to_vec()
}

/// Runs a cell, and returns its figures in words.
pub fn run(theatre: &mut Theatre, call: &Call, size: Size) -> Outcome<String> {
    let mut stage = theatre.empty_stage(call.setting());
    stage.set_limit(MAXMEMORY, "noeviction");
    let prepared = Prepared::new(&mut stage, call, size)?;
    let mut filler = Filler { prepared, keys: 0 };
    let judge = |stage: &mut Stage| stage.judge_count(NEAR_BYTES, NEAR_BYTES_OF_A_CORE, call.is("sparse"));

    // The first keys also pay for what is needed only once.
    filler.fill(&mut stage, |now| now.used >= MAXMEMORY / 8)?;
    stage.begin();
    filler.fill(&mut stage, |_| false)?;
    judge(&mut stage)?;
    let (keys, full) = (filler.keys as u64, stage.figures());
    if full.used < MAXMEMORY * 3 / 4 {
        return Err(format!(
            "EARLY: the node refuses writes at {} MB of {} MB",
            full.used / MB,
            MAXMEMORY / MB
        ));
    }

    stage.set_limit(MAXMEMORY, "allkeys-lru");
    if let Some(refusal) = filler.fill(&mut stage, |now| now.evicted_keys > keys / 4)? {
        return Err(format!("REFUSED: {refusal}"));
    }
    judge(&mut stage)?;
    let (peak, now) = (stage.judge_peak()?, stage.figures());
    if now.used < MAXMEMORY * 3 / 4 {
        return Err(format!("EARLY: eviction leaves {} MB of {} MB", now.used / MB, MAXMEMORY / MB));
    }
    Ok(format!("{keys} keys, {} MB resident, peak {} MB", full.resident / MB, peak / MB))
}

struct Filler {
    prepared: Prepared,
    /// How many keys have been asked for.
    keys: usize,
}

impl Filler {
    /// Makes keys until there are enough, or until the node answers with OOM. Returns that error.
    fn fill(&mut self, stage: &mut Stage, is_enough: impl Fn(Figures) -> bool) -> Outcome<Option<String>> {
        let (mut client, mut bytes) = (stage.skimmer(), Vec::new());
        let mut now = stage.figures();
        while !is_enough(now) {
            let (mut commands, end) = (0, self.keys + (1 + self.keys / 8).min(BATCH_KEYS));
            bytes.clear();
            while bytes.len() < BATCH_BYTES && self.keys < end {
                commands += self.prepared.append(self.keys, &mut stage.control, &mut bytes)?.len();
                self.keys += 1;
            }
            let error = client
                .exchange(&bytes, commands)
                .map_err(|why| format!("CLOSED: the client has no reply: {why}"))?;
            stage.judge_peak()?;
            let before = std::mem::replace(&mut now, stage.figures());
            match error {
                Some(error) if error.starts_with("OOM") => return Ok(Some(error)),
                // LRU counts in seconds, so a key can be evicted between the command that makes it and the one that fills it.
                Some(error) if error.contains("does not exist") && now.evicted_keys > before.evicted_keys => {
                }
                Some(error) => return Err(format!("REFUSED: {error}")),
                None => {}
            }
        }
        Ok(None)
    }
}
