//! A bus that has stood still for the node timeout: the others may have replaced this primary, and it has not heard of that.
//!
//! ```text
//!     each tick renews a lease --no tick--> the cores hold writes --the bus goes on--> pings --a majority answers--> writes go on
//! ```
//!
//! 1. Only a primary that an election can replace needs the lease. Sync commit has its own rules.
//! 2. Only the answer to a ping from after the standstill counts. A voter that knows of a successor names it, and the writes that
//!    have waited are redirected.
//! 3. Writes wait for the answers for two node timeouts at most. By then, a node without a majority refuses them (`health.rs`).
//! 4. Writes also wait while a replica may be winning an election, for as long as that takes on slow disks. So the same wait begins when
//!    a replica asks for votes because it takes this node for failed.
//!
//! Not here: the clock of the lease. The shell has one that steps of the wall clock do not move.

use crate::membership::answers::Answers;
use crate::view::View;

/// The shortest lease. It outlasts some ticks, whatever the node timeout is.
const MIN_LEASE_MS: u64 = 500;
/// For how many ticks writes still wait when a majority has answered. The news of an election comes meanwhile.
const SETTLE_TICKS: u64 = 2;
/// How many ticks the best replica may take from the failure of its primary to its election.
const ELECTION_TICKS: u64 = 15;

/// Rule 1: returns for how long after a tick this node may take writes, or `None` if there is no limit.
pub(crate) fn lease_ms(cx: &View<'_>) -> Option<u64> {
    let can_be_replaced = cx.me().owns_slots()
        && !cx.facts.has_record
        && cx.replicas().any(|(_, replica)| !replica.no_failover)
        && cx.has_quorum(|key, _| key != cx.myself);
    can_be_replaced.then(|| cx.settings.node_timeout_ms.max(MIN_LEASE_MS))
}

/// The time after a standstill, in which writes wait.
#[derive(Debug)]
pub(crate) struct Standstill {
    /// The answers to pings from after the standstill.
    pub answers: Answers,
    /// The ticks at which the wait has begun, and at which it ends at the earliest.
    began: u64,
    earliest: u64,
}

impl Standstill {
    pub fn new(cx: &View<'_>) -> Standstill {
        Standstill { answers: Answers::default(), began: cx.ticks, earliest: 0 }
    }

    /// Notes that the others have declared this node failed.
    pub fn note_failed(&mut self, ticks: u64) {
        self.earliest = ticks + ELECTION_TICKS;
    }

    /// Lets a tick pass. Returns whether writes still wait.
    pub fn tick(&mut self, cx: &View<'_>) -> bool {
        if !self.answers.have_quorum(cx) {
            self.earliest = self.earliest.max(cx.ticks + 1 + SETTLE_TICKS);
        }
        let age = cx.ticks - self.began;
        let awaits_answers = cx.ticks < self.earliest && age < ELECTION_TICKS.max(2 * cx.timeout_ticks());
        (awaits_answers || cx.may_have_successor() && age < cx.slow_election_ticks()) && cx.me().owns_slots()
    }
}
