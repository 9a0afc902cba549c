//! The hits, misses and evictions of the last minute. Nodes count them since their start, so a rate is the difference between
//! two looks at the same process.

use crate::figures::{Figures, Lookups};
use crate::nodes::Node;
use serde::Serialize;
use std::collections::HashMap;

/// A rate covers between once and twice this time, when the console has been open for so long.
const WINDOW_MS: u64 = 30_000;

/// What a node has done in a second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Rates {
    hits: f64,
    misses: f64,
    evictions: f64,
}

/// Remembers two earlier looks at each process, by its run id.
#[derive(Debug, Default)]
pub struct RateMeter(HashMap<String, [Look; 2]>);

#[derive(Clone, Copy, Debug)]
struct Look {
    at_ms: u64,
    counts: Lookups,
}

impl RateMeter {
    /// Takes the nodes as they are at `now_ms`, and gives rates to those that it has seen before.
    pub fn handle_nodes(&mut self, now_ms: u64, nodes: &mut [Node]) {
        let earlier = std::mem::take(&mut self.0);
        for Figures { signs, lookups, rates, .. } in nodes.iter_mut().filter_map(|node| node.figures.as_mut())
        {
            let now = Look { at_ms: now_ms, counts: *lookups };
            let looks = match earlier.get(&signs.run_id) {
                Some(&[older, newer]) if now_ms < newer.at_ms + WINDOW_MS => [older, newer],
                Some(&[_, newer]) if now_ms < newer.at_ms + 2 * WINDOW_MS => [newer, now],
                _ => [now, now],
            };
            *rates = now.since(looks[0]);
            self.0.insert(signs.run_id.clone(), if rates.is_some() { looks } else { [now, now] });
        }
    }
}

impl Look {
    /// Returns `None` if no time has passed, or CONFIG RESETSTAT has set the counters back.
    fn since(self, before: Look) -> Option<Rates> {
        let seconds = self.at_ms.checked_sub(before.at_ms).filter(|ms| *ms > 0)? as f64 / 1000.0;
        let rate = |count: fn(Lookups) -> u64| {
            Some(count(self.counts).checked_sub(count(before.counts))? as f64 / seconds)
        };
        Some(Rates {
            hits: rate(|it| it.hits)?,
            misses: rate(|it| it.misses)?,
            evictions: rate(|it| it.evictions)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::handle_answers;
    use crate::testing::{cluster, texts};

    #[test]
    fn rates_are_recent_and_begin_anew_with_the_counters() {
        let mut meter = RateMeter::default();
        let mut look = |at_s: u64, run: &str, hits: u64| {
            let mut nodes = cluster(&["a master - 0"]);
            let info = format!("run_id:{run}\nkeyspace_hits:{hits}\nkeyspace_misses:5\nevicted_keys:{hits}");
            handle_answers(&mut nodes, &[texts(&[&info])]);
            meter.handle_nodes(at_s * 1000, &mut nodes);
            nodes[0].figures.as_ref()?.rates.map(|rates| (rates.hits, rates.misses, rates.evictions))
        };
        assert_eq!(look(0, "x", 1000), None);
        assert_eq!(look(10, "x", 1100), Some((10.0, 0.0, 10.0)));
        assert_eq!(look(30, "x", 1600), Some((20.0, 0.0, 20.0)));
        assert_eq!(look(60, "x", 1630), Some((1.0, 0.0, 1.0)));
        assert_eq!((look(62, "x", 4), look(64, "x", 8)), (None, Some((2.0, 0.0, 2.0))));
        assert_eq!((look(66, "y", 9000), look(600, "y", 9999)), (None, None));
    }
}
