//! A manual failover that outlasts the pause of the primary: the replica has won, and its claim is late.
//!
//! ```text
//!     replica   elected --Lead--> primary, writes held --role on disk in time--> claims, serves
//!                                       '--late--> the former primary goes on: its replica again    it has failed: claims, serves
//!     primary   pause --timeout--> asks the voters --no election--> writes go on
//!                                       '--an election, and no claim--> a higher epoch, on disk --> writes go on
//! ```
//!
//! 1. The replica takes no write and claims no slot until its role is on disk. After the pause it claims only the slots of a
//!    primary that has failed. This protects the writes of a primary that runs Redis, too.
//! 2. A claim can still be late: its node may be stopped or start again, or its messages may hang. So the primary takes writes
//!    again only under an epoch above that of the election. A majority of the voters knows that epoch.
//! 3. That epoch must not beat a successor that serves. So the replica and the voters get time to tell of its claim. They tell it on
//!    their own links, which may be back later than ours. So a replica that does not answer is awaited for a node timeout.
//! 4. A sick disk may never take that epoch. Its node then lets its clients go on, as Redis does, and draws the epoch when it can.
//!    Until then rule 1 protects the writes, if the disk lets any through.
//!
//! With sync commit, the record protects the writes.

use crate::failover::manual_failover::ManualFailover;
use crate::machine::{Cluster, TICK_MS};
use crate::membership::answers::Answers;
use crate::membership::nodes::NodeKey;
use crate::wire::codec::{ClaimedRole, Header};
use crate::{ClusterState, LinkId, LogLevel, MessageFlags, Output};

/// How long before the end of the pause a claim has to leave, milliseconds.
const MARGIN_MS: u64 = 500;
/// For how many node timeouts a late successor waits for news of the former primary.
const TIMEOUTS: u64 = 3;

/// The state of either node, until both know which of them takes writes.
#[derive(Debug, Default)]
pub(crate) struct LateFailover {
    claim: Option<Claim>,
    pause: Option<Pause>,
}

/// The claim of an elected replica, which has not left yet.
#[derive(Debug)]
struct Claim {
    former: NodeKey,
    by_ms: u64,
    /// The save that has the new role; `None` before the shell has led.
    save: Option<u64>,
    /// Whether the former primary has shown that its pause is over.
    is_outdated: bool,
}

/// A pause whose final offset a replica has been told.
#[derive(Debug)]
struct Pause {
    replica: NodeKey,
    /// `None` once the cores have been told to go on.
    offset: Option<u64>,
    /// The current epoch when the replica asked. An election has a later one.
    epoch: u64,
    /// For how many ticks in a row the voters have answered after the timeout, in a cluster that is up.
    waited: u64,
    answers: Answers,
    /// Whether clients go on before the higher epoch is drawn (rule 4).
    is_lifted: bool,
}

impl LateFailover {
    /// Rule 1: returns whether this node is a primary that may not claim its slots yet.
    pub fn withholds_claim(&self) -> bool {
        self.claim.as_ref().is_some_and(|claim| claim.save.is_some())
    }

    /// Returns the final offset, if writes are still held since an earlier request.
    pub fn offset(&self) -> Option<u64> {
        self.pause.as_ref()?.offset
    }

    /// Notes that the cores take writes again.
    pub fn note_resumed(&mut self) {
        self.pause.iter_mut().for_each(|pause| pause.offset = None);
    }

    /// Notes a PONG, the `count`th on its link.
    pub fn note_answer(&mut self, sender: NodeKey, link: LinkId, count: u64) {
        self.pause.iter_mut().for_each(|pause| pause.answers.note(sender, link, count, false));
    }
}

impl Cluster {
    /// Notes that this replica has won an election, for which its primary may be holding writes.
    pub(crate) fn note_elected(&mut self) {
        if let (ManualFailover::Wanted { end_ms, target: Some(_), .. }, Some(former), false) =
            (&self.manual, self.me().replica_of(), self.sync.has_record())
        {
            let by_ms = end_ms.saturating_sub(MARGIN_MS);
            self.late_failover.claim = Some(Claim { former, by_ms, save: None, is_outdated: false });
        }
    }

    /// Rule 1: notes that this node has taken its primary's place, and holds writes before the cores hear of that.
    pub(crate) fn withhold_claim(&mut self) {
        let Some(claim) = &mut self.late_failover.claim else { return };
        claim.save = Some(self.saves.asked + 1);
        if !std::mem::replace(&mut self.writes_paused, true) {
            self.emit(Output::PauseWrites);
        }
    }

    /// Notes a heartbeat. A PONG may be older than the pause, because it comes on another link than the news of that.
    pub(crate) fn note_heartbeat(&mut self, now_ms: u64, sender: NodeKey, header: &Header, is_ping: bool) {
        if let Some(claim) = self.late_failover.claim.as_mut().filter(|claim| claim.former == sender) {
            let goes_on =
                header.role == ClaimedRole::Primary && !header.message_flags.has(MessageFlags::PAUSED);
            claim.is_outdated |= goes_on && (is_ping || now_ms > claim.by_ms);
        }
    }

    /// Rule 1: lets the claim leave, or gives it up.
    pub(crate) fn review_claim(&mut self, now_ms: u64) {
        let Some(Claim { former, by_ms, save: Some(save), is_outdated }) = self.late_failover.claim else {
            return;
        };
        let is_gone = self.nodes.get(former).is_none_or(|node| node.has_failed() || !node.is_primary());
        let is_unheard =
            now_ms > by_ms.saturating_add(self.settings.node_timeout_ms.saturating_mul(TIMEOUTS));
        if !is_gone && (is_outdated || is_unheard) {
            let text = "Manual failover given up: the master has ended its pause before this node could claim the slots.";
            self.log(LogLevel::Warning, text.to_owned());
            self.return_to(former);
        } else if self.saved_version() >= save && (is_gone || now_ms <= by_ms) {
            self.late_failover.claim = None;
            self.todo.announce = true;
        }
    }

    /// Notes that a replica is told the final offset, and so may win an election.
    pub(crate) fn note_pause(&mut self, replica: NodeKey, offset: u64, epoch: u64) {
        if !self.sync.has_record() {
            let epoch = self.late_failover.pause.as_ref().map_or(epoch, |earlier| earlier.epoch);
            let (offset, answers) = (Some(offset), Answers::default());
            self.late_failover.pause =
                Some(Pause { replica, offset, epoch, waited: 0, answers, is_lifted: false });
        }
    }

    /// Returns whether writes are held although no replica is being waited for. A cluster that is down refuses them.
    pub(crate) fn awaits_outcome(&self) -> bool {
        self.late_failover.withholds_claim()
            || self.late_failover.pause.as_ref().is_some_and(|pause| !pause.is_lifted)
                && self.state() == ClusterState::Ok
    }

    /// Asks for what the two nodes need to know, and ends a pause that has timed out. Called at each tick.
    pub(crate) fn tick_late_failover(&mut self, now_ms: u64) {
        if let Some(claim) = self.late_failover.claim.as_ref().filter(|claim| now_ms > claim.by_ms) {
            self.ping(now_ms, claim.former);
        }
        if matches!(self.manual, ManualFailover::Granted { .. }) {
            return;
        }
        let Some(mut pause) = self.late_failover.pause.take().filter(|_| self.leads()) else { return };
        let voters: Vec<NodeKey> =
            self.others().filter(|(_, node)| node.is_voter()).map(|(key, _)| key).collect();
        let has_answered = |key: NodeKey| pause.answers.of(key).is_some();
        let has_majority = pause.answers.have_quorum(&self.view());
        if has_majority && self.current_epoch == pause.epoch {
            return;
        }
        if !has_majority || self.state() != ClusterState::Ok {
            pause.waited = 0;
        } else {
            pause.waited += 1;
            // Rule 3. A replica that follows another node does not claim that node's slots.
            let followed = self.nodes.get(pause.replica).and_then(|node| node.replica_of());
            let has_told = has_answered(pause.replica) && followed.is_none_or(|key| key == self.myself);
            let has_waited = has_told || pause.waited * TICK_MS > self.settings.node_timeout_ms;
            pause.is_lifted |= has_waited && self.replication.is_sick && !self.is_all_saved();
            if has_waited && self.is_all_saved() {
                // Rule 2. `ResumeWrites` waits for the disk.
                let Some(epoch) = self.draw_epoch() else { return };
                self.todo.announce = true;
                let text = format!("No replica has claimed the slots in time. configEpoch set to {epoch}");
                return self.log(LogLevel::Notice, text);
            }
        }
        let replica = self.nodes.get(pause.replica).map(|_| pause.replica);
        voters.into_iter().chain(replica).for_each(|key| self.ask(now_ms, key, &mut pause.answers));
        self.late_failover.pause = Some(pause);
    }
}
