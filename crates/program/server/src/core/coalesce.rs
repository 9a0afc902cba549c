//! Decides whether a core sleeps for several pipelines.
//!
//! A client that writes to a sleeping core pays for waking it. Where many clients send pipelines as fast as they can, fewer
//! wake-ups leave them time for more commands. Any other client would only wait longer. So a core coalesces requests only while
//! every connection of the node has sent it a pipeline in the last period, and nobody has just connected.

use std::mem;

/// So many commands in one piece are a pipeline. Fewer are what one call of a client's library sends, such as a transaction.
const PIPELINE: u64 = 8;
const PERIOD_US: u64 = 1 << 14;
/// Fewer clients leave the core no time to sleep, or do not keep their own processor busy.
const FEWEST_CLIENTS: u64 = 24;
/// The core waits for one in so many clients. The others keep the clients busy during its turn.
const PART: u64 = 3;
const MOST_REQUESTS: u64 = 64;
/// With fewer pipelines in a period, a wait would hardly find a second one.
const FEWEST_PIPELINES: u64 = 2 * PERIOD_US / COALESCE_US;
/// The longest wait.
pub const COALESCE_US: u64 = 400;
/// For so long after a client has connected, the next one may come.
const AFTER_CONNECT_US: u64 = 3 * PERIOD_US;

#[derive(Debug, Default)]
pub struct Coalesce {
    /// The period of the last pipeline. The first period is 1.
    period: u64,
    /// For each place in the table of connections, the period of its last pipeline.
    periods: Vec<u64>,
    current: Counts,
    previous: Counts,
    not_before_us: u64,
}

/// What has come in one period.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    clients: u64,
    pipelines: u64,
}

impl Coalesce {
    pub fn handle_connected(&mut self, now_us: u64) {
        self.not_before_us = now_us + AFTER_CONNECT_US;
    }

    /// Counts the commands that have come in one piece, on the connection at this place.
    #[inline]
    pub fn handle_received(&mut self, place: usize, commands: u64, now_us: u64) {
        if commands >= PIPELINE {
            self.count_pipeline(place, period_of(now_us));
        }
    }

    fn count_pipeline(&mut self, place: usize, period: u64) {
        if period != self.period {
            let ended = mem::take(&mut self.current);
            self.previous = if period == self.period + 1 { ended } else { Counts::default() };
            self.period = period;
        }
        if self.periods.len() <= place {
            self.periods.resize(place + 1, 0);
        }
        self.current.clients += u64::from(mem::replace(&mut self.periods[place], period) != period);
        self.current.pipelines += 1;
    }

    /// Returns for how many requests the core may sleep, for [`COALESCE_US`] at most. `connections` counts those of the node.
    #[inline]
    pub fn requests(&self, now_us: u64, connections: impl FnOnce() -> u64) -> Option<u32> {
        let Counts { clients, pipelines } = self.previous;
        let is_busy = clients >= FEWEST_CLIENTS && pipelines >= FEWEST_PIPELINES;
        let is_current = period_of(now_us) == self.period && now_us >= self.not_before_us;
        (is_busy && is_current && clients == connections())
            .then(|| (clients / PART).min(MOST_REQUESTS) as u32)
    }
}

fn period_of(now_us: u64) -> u64 {
    now_us / PERIOD_US + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The clients send so many commands in turn, one of them every `apart_us`, for three periods. Returns the time at the end.
    fn send(coalesce: &mut Coalesce, from_us: u64, clients: usize, commands: u64, apart_us: u64) -> u64 {
        let times = (from_us..from_us + 3 * PERIOD_US).step_by(apart_us as usize);
        let pieces = times.zip((0..clients).cycle());
        pieces.fold(from_us, |_, (now_us, place)| {
            coalesce.handle_received(place, commands, now_us);
            now_us
        })
    }

    #[test]
    fn a_core_waits_only_for_many_busy_clients_that_all_send_pipelines() {
        for (clients, commands, apart_us, connections, expected) in [
            (48, 16, 10, 48, Some(16)),
            (48, 16, 150, 48, Some(16)),
            (900, 16, 2, 900, Some(64)),
            (48, 16, 10, 49, None),
            (48, 7, 10, 48, None),
            (23, 16, 10, 23, None),
            (48, 16, 250, 48, None),
        ] {
            let mut coalesce = Coalesce::default();
            let now_us = send(&mut coalesce, 0, clients, commands, apart_us);
            let requests = coalesce.requests(now_us, || connections);
            assert_eq!(requests, expected, "{clients} {commands} {apart_us} {connections}");
        }
    }

    #[test]
    fn a_pause_or_a_new_client_ends_the_waiting() {
        let mut coalesce = Coalesce::default();
        let now_us = send(&mut coalesce, 0, 48, 16, 10);
        assert_eq!(coalesce.requests(now_us + PERIOD_US, || 48), None);
        coalesce.handle_received(0, 16, now_us + 2 * PERIOD_US);
        assert_eq!(coalesce.requests(now_us + 2 * PERIOD_US, || 48), None);

        let now_us = send(&mut coalesce, now_us + 2 * PERIOD_US, 48, 16, 10);
        assert_eq!(coalesce.requests(now_us, || 48), Some(16));
        coalesce.handle_connected(now_us);
        assert_eq!(coalesce.requests(now_us, || 48), None);
        let now_us = send(&mut coalesce, now_us + 100, 48, 16, 10);
        assert_eq!(coalesce.requests(now_us, || 48), Some(16));
    }
}
