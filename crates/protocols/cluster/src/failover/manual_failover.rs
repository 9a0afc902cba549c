//! Manual failover: a replica takes its primary's place because an operator wants it (section 9).
//!
//! ```text
//!     replica   CLUSTER FAILOVER --MFSTART-->                          stream processed up to offset, election
//!     primary                       hold writes --PING, PAUSED, offset-->                  ...loses its slots:
//!                                                                                      replica, writes go on
//! ```
//!
//! - FORCE works without the primary: the election begins at once, and writes that were not replicated are lost.
//! - TAKEOVER works without votes, too: the replica takes a new epoch and asks no node. It ends the list of voters of a small
//!   cluster, also on a primary that has lost their majority.
//!
//! 1. PAUSED promises that this offset is final. So we send it only when every core holds its writes and all earlier
//!    writes are in the replication stream (rule R3).
//! 2. Writes go on when the cores know our new role, so that they are redirected and not applied here.
//! 3. A manual failover that takes longer than five seconds is given up. `late_failover.rs` has the rules for a replica that has won.
//!    FORCE goes on while the primary cannot serve, for sixteen node timeouts at most, because slow disks may need that.
//! 4. Clients wait meanwhile, so no step waits for a tick. For the same reason, a repeated request does not begin anew.

use crate::failover::best_copy;
use crate::failover::replication::Promotion;
use crate::machine::{Cluster, TICK_MS};
use crate::membership::nodes::NodeKey;
use crate::wire::codec::{Body, Header};
use crate::{ClusterError, LogLevel, MessageFlags, Output};

const TIMEOUT_MS: u64 = 5000;

/// The form of CLUSTER FAILOVER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailoverKind {
    /// No option: the primary takes part, and no write is lost.
    Coordinated,
    /// FORCE: the primary takes no part.
    Force,
    /// TAKEOVER: the primary takes no part, and there is no election.
    TakeOver,
}

#[derive(Debug, Default)]
pub(crate) enum ManualFailover {
    #[default]
    None,
    /// This node is to take the place of its primary.
    Wanted {
        end_ms: u64,
        /// The final offset of the primary, once the primary has told it.
        target: Option<u64>,
        /// Whether the election may begin.
        is_ready: bool,
    },
    /// A replica is to take the place of this node.
    Granted {
        end_ms: u64,
        replica: NodeKey,
        /// Our final offset, once no write runs any more.
        offset: Option<u64>,
        /// The current epoch when the replica asked.
        epoch: u64,
    },
}

impl ManualFailover {
    /// Returns whether the primary has told this replica the offset at which it holds its writes.
    pub fn is_coordinated(&self) -> bool {
        matches!(self, ManualFailover::Wanted { target: Some(_), .. })
    }

    fn end_ms(&self) -> u64 {
        match *self {
            ManualFailover::None => u64::MAX,
            ManualFailover::Wanted { end_ms, .. } | ManualFailover::Granted { end_ms, .. } => end_ms,
        }
    }

    /// Returns whether a primary that holds its writes for us will have let them go on at this time.
    pub fn is_too_late(&self, at_ms: u64) -> bool {
        matches!(*self, ManualFailover::Wanted { end_ms, target: Some(_), .. } if at_ms > end_ms)
    }

    /// Returns whether to ask for votes although the primary has not failed.
    pub fn is_ready(&self) -> bool {
        matches!(self, ManualFailover::Wanted { is_ready: true, .. })
    }
}

impl Cluster {
    /// CLUSTER FAILOVER. `Ok` means that the failover has begun, not that it is done.
    pub fn failover(&mut self, now_ms: u64, kind: FailoverKind) -> Result<(), ClusterError> {
        let (former, view) = (self.me().replica_of(), self.view());
        // A member lacks nothing, and neither does a replica that follows a working primary.
        let has_all = |primary| self.sync.is_member(&view) || view.facts.follows && view.answers(primary);
        if kind != FailoverKind::Coordinated && !former.is_some_and(has_all) {
            view.may_give_up(self.me().shard)?;
        }
        self.begin_failover(now_ms, kind)?;
        self.step(|parts, cx| parts.spread.note_order(cx, parts.reports, former));
        Ok(())
    }

    /// Does the work of [`Cluster::failover`], also where no operator has asked for it.
    pub(crate) fn begin_failover(&mut self, now_ms: u64, kind: FailoverKind) -> Result<(), ClusterError> {
        let lacks_voters = self.leads() && self.voters.is_in_force() && !self.view().is_with_majority();
        if (self.came_back() || lacks_voters) && kind == FailoverKind::TakeOver {
            if self.came_back() {
                self.log(
                    LogLevel::Warning,
                    "Serving without the data of the replicas (user request).".to_owned(),
                );
                self.end_comeback();
            }
            if lacks_voters {
                self.step(|parts, cx| parts.voters.end_by_force(cx));
            }
            self.finish_turn(now_ms);
            return Ok(());
        }
        if !self.me().is_replica() {
            return Err(ClusterError::FailoverOnPrimary);
        }
        if self.is_stopping {
            return Err(ClusterError::FailoverWhileStopping);
        }
        let primary = self.me().replica_of().ok_or(ClusterError::FailoverWithoutPrimary)?;
        let is_down = self.nodes[primary].has_failed() || !self.view().is_linked(primary);
        if kind == FailoverKind::Coordinated && is_down {
            return Err(ClusterError::FailoverNeedsForce);
        }
        if self.sync.is_outsider(&self.view()) {
            return Err(ClusterError::FailoverOfOutsider);
        }
        let has_data = self.replication.has_data() || self.sync.is_member(&self.view());
        // TAKEOVER is the last resort when the data is lost. As long as the primary is up, the data is there.
        if !has_data && (kind != FailoverKind::TakeOver || !is_down) {
            return Err(ClusterError::FailoverWithoutData);
        }
        if kind != FailoverKind::TakeOver && self.is_told_to_lead()
            || kind == FailoverKind::Coordinated && self.manual.is_coordinated() && self.manual.is_ready()
        {
            return Ok(());
        }
        // A new beginning would drop the votes of an election that leads to the same end.
        let is_standing = self.must_replace_live_primary() && !self.election.is_idle();
        if kind == FailoverKind::Force && self.is_forcing(now_ms)
            || kind == FailoverKind::Coordinated && is_standing
        {
            return Ok(());
        }
        if kind == FailoverKind::TakeOver {
            self.sync.await_takeover()?;
            // With a record, the takeover succeeds only with a majority.
            if !self.sync.has_record() {
                self.step(|parts, cx| parts.voters.end_by_force(cx));
            }
        }
        self.end_manual_failover();
        let is_ready = kind != FailoverKind::Coordinated;
        let text = match kind {
            FailoverKind::Coordinated => "Manual failover user request accepted.",
            FailoverKind::Force => "Forced failover user request accepted.",
            FailoverKind::TakeOver if !has_data => {
                "Taking over the master without a complete copy of its data (user request)."
            }
            FailoverKind::TakeOver => "Taking over the master (user request).",
        };
        self.log(LogLevel::Notice, text.to_owned());
        match kind {
            FailoverKind::TakeOver => self.promote(Promotion::TakeOver),
            _ => {
                self.manual = ManualFailover::Wanted { end_ms: now_ms + TIMEOUT_MS, target: None, is_ready };
                // An election that was under way counts its votes by other rules.
                self.election = Default::default();
            }
        }
        if kind == FailoverKind::Coordinated {
            // The primary accepts the request only from its replicas, and may not have heard yet that we are one. The
            // ping tells it.
            self.ping(now_ms, primary);
            self.send_to(primary, Body::ManualFailoverStart);
        }
        self.stand_for_election(now_ms);
        self.finish_turn(now_ms);
        Ok(())
    }

    /// Notes that no write runs any more, and the offset at which our stream ends for now. This answers `PauseWrites`.
    pub fn handle_writes_paused(&mut self, now_ms: u64, final_offset: u64) {
        if let ManualFailover::Granted { replica, offset, epoch, .. } = &mut self.manual {
            *offset = Some(final_offset);
            let (replica, epoch) = (*replica, *epoch);
            self.note_pause(replica, final_offset, epoch);
            self.ping(now_ms, replica);
        }
        self.finish_turn(now_ms);
    }

    /// Handles MFSTART: a replica asks to take our place.
    pub(crate) fn grant_manual_failover(&mut self, now_ms: u64, replica: NodeKey) {
        if self.nodes[replica].replica_of() != Some(self.myself) {
            return;
        }
        if self.stopped.has(&self.nodes[replica]) {
            let label = self.nodes[replica].label();
            let text =
                format!("Manual failover denied to {label}: it is stopped at a write that it does not know");
            return self.log(LogLevel::Warning, text);
        }
        // Writes may still be held for an earlier request.
        let (offset, epoch) = (self.paused_offset().or(self.late_failover.offset()), self.current_epoch);
        self.manual = ManualFailover::Granted { end_ms: now_ms + TIMEOUT_MS, replica, offset, epoch };
        offset.into_iter().for_each(|offset| self.note_pause(replica, offset, epoch));
        let label = self.nodes[replica].label();
        self.log(LogLevel::Notice, format!("Manual failover requested by replica {label}."));
    }

    /// Handles MFSTART from our primary, which could not ask at our client port. It is sick (`sick_primary.rs`), or has come back with
    /// less data than we have (`came_back.rs`). Other servers ignore that.
    pub(crate) fn relieve_primary(&mut self, now_ms: u64, sender: NodeKey) {
        let is_free = !self.settings.no_failover && matches!(self.manual, ManualFailover::None);
        let kind = match &self.nodes[sender] {
            _ if !is_free || self.me().replica_of() != Some(sender) => return,
            primary if primary.copy.is_sick => FailoverKind::Coordinated,
            _ if self.has_more_than_primary() => FailoverKind::Force,
            _ => return,
        };
        // If this replica cannot take over, the primary asks another one.
        let _ = self.begin_failover(now_ms, kind);
    }

    /// Learns the final offset of our primary, which has paused its writes for us (section 3.4, step 2).
    pub(crate) fn learn_final_offset(&mut self, now_ms: u64, sender: NodeKey, header: &Header) {
        let is_told =
            header.message_flags.has(MessageFlags::PAUSED) && self.me().replica_of() == Some(sender);
        if let (true, ManualFailover::Wanted { target: target @ None, .. }) = (is_told, &mut self.manual) {
            *target = Some(header.offset);
            let text =
                format!("Received replication offset for paused master manual failover: {}", header.offset);
            self.log(LogLevel::Notice, text);
            if self.replication.offset < header.offset {
                self.stage(Output::AwaitOffset(header.offset));
            }
            self.step_manual_failover(now_ms);
        }
    }

    /// Begins the election if we have processed everything that the primary has sent.
    pub(crate) fn step_manual_failover(&mut self, now_ms: u64) {
        let (myself, primary) = (&self.nodes[self.myself], &self.nodes[self.primary_or_myself()]);
        if let ManualFailover::Wanted { target: Some(target), is_ready: is_ready @ false, .. } =
            &mut self.manual
            && best_copy::has_reached(myself, primary, *target)
        {
            *is_ready = true;
            let text = "All master replication stream processed, manual failover can start.";
            self.log(LogLevel::Notice, text.to_owned());
            self.stand_for_election(now_ms);
        }
    }

    /// Called at each tick. Ends a manual failover that takes too long, and repeats our final offset to the replica.
    pub(crate) fn tick_manual_failover(&mut self, now_ms: u64) {
        if now_ms > self.manual.end_ms() && !self.is_forcing(now_ms) {
            self.log(LogLevel::Warning, "Manual failover timed out.".to_owned());
            self.end_manual_failover();
        }
        if let ManualFailover::Granted { replica, offset: Some(_), .. } = self.manual {
            self.ping(now_ms, replica);
        }
    }

    /// Returns whether a forced failover is under way, and is still needed (rule 3).
    fn is_forcing(&self, now_ms: u64) -> bool {
        let ManualFailover::Wanted { end_ms, target: None, is_ready: true } = self.manual else {
            return false;
        };
        let primary = &self.nodes[self.primary_or_myself()];
        (primary.has_failed() || primary.copy.is_sick || self.has_more_than_primary())
            && now_ms <= end_ms.saturating_add(self.view().slow_election_ticks().saturating_mul(TICK_MS))
            && !self.is_cut_off(now_ms)
    }

    /// Returns whether our primary has come back with less data than we have.
    fn has_more_than_primary(&self) -> bool {
        !self.replication.is_linked && best_copy::is_better(self.me(), &self.nodes[self.primary_or_myself()])
    }

    pub(crate) fn end_manual_failover(&mut self) {
        self.manual = ManualFailover::None;
    }

    /// Returns our final offset while a replica is taking our place.
    pub(crate) fn paused_offset(&self) -> Option<u64> {
        match self.manual {
            ManualFailover::Granted { offset, .. } => offset,
            _ => None,
        }
    }

    /// Tells the shell to hold writes, or to let them go on (rule 2), if it has not been told yet.
    pub(crate) fn tell_shell_about_writes(&mut self) {
        let makes_way = matches!(self.manual, ManualFailover::Granted { .. }) || self.awaits_outcome();
        // The final offset goes with a header whose slots are final, too.
        let slots_are_known =
            || self.moves.exports.granted_below(u64::MAX).is_empty() && !self.moves.imports.has_unclaimed();
        if makes_way && !self.writes_paused && slots_are_known() {
            self.writes_paused = true;
            self.stage(Output::PauseWrites);
        } else if !makes_way && self.writes_paused && self.is_role_applied() {
            self.writes_paused = false;
            self.late_failover.note_resumed();
            self.stage(Output::ResumeWrites);
        }
    }
}
