//! How many requests a core sleeps for.
//!
//! Each turn costs a sleep, a waking, and a waking of the clients. Where many clients send at the same time, a turn is
//! therefore begun for several of them: they would wait for one another in any case. With few clients latency comes
//! first, and each request ends the sleep.
//!
//! 1. Short requests (a few commands, however large their values are) come from clients that wait for each reply. These tend to move in step: the
//!    turn that has answered many is followed by one for as many.
//! 2. Pipelines take longer to write than to answer, and come one by one. What counts is how many clients have sent one
//!    lately.
//! 3. Where other cores take part, what they ask waits as well: not for long, and not for short requests.

/// From so many short requests in a turn on, the next one waits for as many.
const SHORT: u32 = 12;
const SHORT_US: u64 = 100;
/// From so many clients with pipelines on, a turn waits for a part of them.
const PIPELINING: u32 = 24;
const PART: u32 = 3;
const PIPELINE_US: u64 = 400;
/// While other cores ask and answer, these have clients, too, so fewer are enough here.
const SHARED_PIPELINING: u32 = PIPELINING / 2;
/// A divided pipeline may wait three times: here, on another core, and here again.
const SHARED_US: u64 = PIPELINE_US / 3;
/// Other cores are heard only when they end a sleep, and a core under load may not sleep for some periods.
const COMPANY_PERIODS: u32 = 15;
/// No turn waits for more.
const MOST: u32 = 64;

/// Decides it, from what has been received.
#[derive(Debug, Default)]
pub(super) struct Gather {
    /// Short requests of this turn.
    short: u32,
    /// This part of the clock's time, two milliseconds, and the clients that have sent pipelines in it and in the one before.
    period: u32,
    pipelining: u32,
    before: u32,
    /// The last such part in which another core was heard.
    heard: u32,
}

/// When a client has last sent a pipeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LastPipeline(u32);

/// A sleep for so many requests, or for so long at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Patience {
    pub requests: u32,
    pub us: u64,
}

impl Gather {
    /// A turn begins, at this time of the monotonic clock.
    pub fn begin_turn(&mut self, now_us: u64) {
        self.short = 0;
        // 0 is the period of clients that have sent none.
        let period = (now_us >> 11) as u32 | 1 << 31;
        if period != self.period {
            let follows = period == self.period.wrapping_add(1);
            self.before = if follows { self.pipelining } else { 0 };
            (self.period, self.pipelining) = (period, 0);
        }
    }

    /// Something came from a client.
    pub fn received(&mut self) {
        self.short += 1;
    }

    /// What came last was a pipeline, and no short request.
    pub fn was_pipeline(&mut self, last: &mut LastPipeline) {
        self.short = self.short.saturating_sub(1);
        if last.0 != self.period {
            last.0 = self.period;
            self.pipelining += 1;
        }
    }

    /// Another core has asked or answered.
    pub fn heard_other_core(&mut self) {
        self.short = 0;
        self.heard = self.period;
    }

    /// Returns whether another core has been heard in the last 30 milliseconds, about.
    pub fn has_company(&self) -> bool {
        self.period.wrapping_sub(self.heard) <= COMPANY_PERIODS
    }

    /// Whether to sleep for more than the first request.
    pub fn patience(&self) -> Option<Patience> {
        let pipelining = self.pipelining.max(self.before);
        let is_alone = self.period.wrapping_sub(self.heard) > 1;
        let (enough, us) = if is_alone { (PIPELINING, PIPELINE_US) } else { (SHARED_PIPELINING, SHARED_US) };
        if self.short >= SHORT {
            Some(Patience { requests: self.short.min(MOST), us: SHORT_US })
        } else if pipelining >= enough {
            Some(Patience { requests: (pipelining / PART).min(MOST), us })
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START_US: u64 = 1 << 40;

    /// So many clients send a pipeline each, one every `apart_us`.
    fn send_pipelines(gather: &mut Gather, clients: &mut [LastPipeline], now_us: &mut u64, apart_us: u64) {
        for client in clients {
            *now_us += apart_us;
            gather.begin_turn(*now_us);
            gather.received();
            gather.was_pipeline(client);
        }
    }

    #[test]
    fn few_clients_are_answered_at_once() {
        let (mut gather, mut now) = (Gather::default(), START_US);
        let mut clients = [LastPipeline::default(); PIPELINING as usize - 1];
        for _ in 0..100 {
            send_pipelines(&mut gather, &mut clients, &mut now, 5);
            assert_eq!(gather.patience(), None);
        }
        for _ in 1..SHORT {
            gather.received();
        }
        assert_eq!(gather.patience(), None);
    }

    #[test]
    fn many_short_requests_of_a_turn_are_followed_by_a_turn_for_as_many() {
        let mut gather = Gather::default();
        gather.begin_turn(START_US);
        (0..40).for_each(|_| gather.received());
        assert_eq!(gather.patience(), Some(Patience { requests: 40, us: SHORT_US }));
        gather.begin_turn(START_US + 1);
        assert_eq!(gather.patience(), None);
    }

    #[test]
    fn a_turn_waits_for_a_part_of_many_pipelining_clients_until_they_stop() {
        let (mut gather, mut now) = (Gather::default(), START_US);
        let mut clients = [LastPipeline::default(); 48];
        for _ in 0..10 {
            send_pipelines(&mut gather, &mut clients, &mut now, 20);
        }
        let patience = gather.patience().expect("many clients");
        assert!((8..=16).contains(&patience.requests), "{patience:?}");
        // One client alone need not wait for those that have gone.
        for _ in 0..3 {
            now += 2_048;
            gather.begin_turn(now);
            gather.received();
            gather.was_pipeline(&mut clients[0]);
        }
        assert_eq!(gather.patience(), None);
        // After a pause nothing is left of what was before it.
        send_pipelines(&mut gather, &mut clients, &mut now, 1);
        gather.begin_turn(now + 1_000_000);
        assert_eq!(gather.patience(), None);
    }

    #[test]
    fn a_core_has_company_for_a_while_after_it_has_heard_another() {
        let mut gather = Gather::default();
        gather.begin_turn(START_US);
        assert!(!gather.has_company());
        gather.heard_other_core();
        gather.begin_turn(START_US + 10_000);
        assert!(gather.has_company());
        gather.begin_turn(START_US + 100_000);
        assert!(!gather.has_company());
    }

    #[test]
    fn other_cores_do_not_wait_for_long() {
        let (mut gather, mut now) = (Gather::default(), START_US);
        send_pipelines(&mut gather, &mut [LastPipeline::default(); 48], &mut now, 10);
        assert_eq!(gather.patience().map(|patience| patience.us), Some(PIPELINE_US));
        gather.heard_other_core();
        assert_eq!(gather.patience().map(|patience| patience.us), Some(SHARED_US));
        (0..40).for_each(|_| gather.received());
        gather.heard_other_core();
        assert_ne!(gather.patience().map(|patience| patience.us), Some(SHORT_US));
    }
}
