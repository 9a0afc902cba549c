//! Runs the CLUSTER commands of operators, from the request of a core to the reply.
//!
//! ```text
//!     request --handler--> changed, reply --> routing in force on all cores --> +OK
//!                  |                                                              ^
//!                  '--has to know keys--> hold writes --> count --> handler again-'--> release writes
//! ```
//!
//! 1. A reply waits until the cores have applied the routing that the request has changed (rule R3), and until the
//!    change is in nodes.conf. If the node has got slots, the reply also waits until the replicas know of them. If the request gives
//!    a lone node its first slots, the reply waits for the admin executor: the client's next library or index belongs to the cluster.
//! 2. Some requests need to know how many keys there are. The cores hold writes while they count, and until the change
//!    of the request is in force: a key that is written meanwhile would be lost. Such requests run one after the other.
//!    Other requests do not wait for them.
//! 3. A reply that only shows the cluster waits for nothing here. It follows the routing that it shows to the client's core, which
//!    holds it until all cores have applied that (`reports.rs` in `node`).

use super::Driver;
use super::holds::Question;
use super::membership::membership_of;
use crate::messages::{ForExports, Inbound};
use commands::exec::{ExportOrder, ToCount};
use commands::{ClusterExec, Run, Table};
use node::{ConnId, ControlRequest, FromControl};
use resp::Reply;
use runtime::mailbox::Refused;
use slot::SlotSet;
use state::error::CommandError;
use std::collections::VecDeque;

/// Requests that are not answered yet.
#[derive(Default)]
pub(super) struct Requests {
    /// Requests that have not run yet, at most one of each client.
    queued: VecDeque<ControlRequest>,
    waiting: Vec<Waiting>,
    /// Requests that need the number of keys. Writes are held for the first one.
    counting: VecDeque<(u8, ControlRequest, ToCount)>,
    question: Question,
    /// What requests have asked of the exports, until the hub is told.
    export_orders: Vec<ExportOrder>,
    /// The version of the routing until which writes are held, after a request has run.
    held_until: Option<u64>,
}

/// A reply that waits until the request's changes are in force.
struct Waiting {
    /// The version of the routing that all cores have to use.
    version: u64,
    /// The save of nodes.conf that has to be done.
    save: u64,
    /// The change of this node's claim that its replicas have to confirm.
    claim: u64,
    /// Whether the reply waits for the promotion under way, and then for the routing and the save that it makes.
    after_promotion: bool,
    /// Whether the reply waits for a change of the record of sync commit, which may fail.
    after_record: bool,
    /// Whether the reply waits until the admin executor knows the node's membership.
    after_membership: bool,
    /// The name that has to be resolved, and the reply if it has no address.
    lookup: Option<(String, CommandError)>,
    core: u8,
    conn: ConnId,
    reply: Reply,
}

impl Requests {
    /// Lets the replies go that wait for one of these saves, as this error.
    pub fn fail_saves(&mut self, saves: std::ops::RangeInclusive<u64>, error: &CommandError) {
        for waiting in self.waiting.iter_mut().filter(|waiting| saves.contains(&waiting.save)) {
            (waiting.save, waiting.claim) = (0, 0);
            waiting.reply.clear();
            error.write(&mut waiting.reply);
        }
    }

    pub fn queue(&mut self, request: ControlRequest) {
        self.queued.push_back(request);
    }

    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Lets the replies go that wait for this name.
    pub fn end_lookup(&mut self, name: &str, has_address: bool) {
        for waiting in &mut self.waiting {
            if let Some((_, error)) =
                waiting.lookup.take_if(|(awaited, _)| awaited == name).filter(|_| !has_address)
            {
                waiting.reply.clear();
                error.write(&mut waiting.reply);
            }
        }
    }
}

impl Driver {
    /// Runs queued requests until this time of the monotonic clock, but at least one.
    pub(super) async fn run_queued(&mut self, until_us: u64) {
        while let Some(request) = self.requests.queued.pop_front() {
            let row = Table::standard().find(request.command.args(0));
            if !row.is_some_and(|(_, row)| commands::only_shows_cluster(row)) {
                self.facts.bus.note_map_change();
            }
            self.request(request.core, request).await;
            if runtime::clock::mono_us() >= until_us {
                break;
            }
        }
        self.carry_out().await;
    }

    /// Runs a request, or has it wait if it needs the number of keys.
    async fn request(&mut self, core: u8, request: ControlRequest) {
        if let Some(keys) = self.run_request(core, &request, None) {
            self.requests.counting.push_back((core, request, keys));
            if self.requests.counting.len() == 1 && self.requests.held_until.is_none() {
                self.requests.question = self.hold_writes().await;
            }
        }
        for order in std::mem::take(&mut self.requests.export_orders) {
            self.tell_exports(ForExports::Order(order)).await;
        }
    }

    /// Runs a request's handler with the slots that have keys, if these are known. If the handler needs them first,
    /// returns which keys have to be counted.
    fn run_request(
        &mut self,
        core: u8,
        request: &ControlRequest,
        counted: Option<SlotSet>,
    ) -> Option<ToCount> {
        let mut reply = Reply::new(request.session.protocol);
        let args = request.command.args(0);
        let claim_before = self.cluster.claim_version();
        let had_sync_request = self.cluster.has_sync_request();
        let was_alone = membership_of(&self.cluster).is_alone();
        let mut exec = ClusterExec {
            cluster: &mut self.cluster,
            session: &request.session,
            config: &self.config,
            node: &self.facts,
            now: crate::core::commands_now(),
            cluster_ms: self.clock.now_ms(),
            counted,
            to_count: None,
            after_routing: None,
            after_promotion: false,
            after_save: false,
            after_lookup: None,
            exports: Vec::new(),
            import: None,
        };
        let result = match Table::standard().find(args) {
            Some((_, row)) => match row.run {
                Run::Cluster(handler) | Run::Transaction(handler) => handler(&mut exec, args, &mut reply),
                _ => unreachable!("{} is not the cluster's", row.name),
            },
            None => Err(Table::standard().why_not(args)),
        };
        if exec.to_count.is_some() {
            return exec.to_count;
        }
        let (version, after_promotion) = (exec.after_routing.unwrap_or(0), exec.after_promotion);
        self.requests.export_orders.append(&mut exec.exports);
        if let Some(order) = exec.import {
            self.order_import(order, (core, request.conn), reply);
            return None;
        }
        let (after_save, lookup) = (exec.after_save, exec.after_lookup);
        if let Err(error) = result {
            reply.clear();
            error.write(&mut reply);
        }
        let save = if after_save { self.cluster.save_version() } else { 0 };
        let claim = Some(self.cluster.claim_version()).filter(|&claim| claim != claim_before).unwrap_or(0);
        self.requests.waiting.push(Waiting {
            version,
            save,
            claim,
            after_promotion,
            after_record: !had_sync_request && self.cluster.has_sync_request(),
            after_membership: was_alone && !membership_of(&self.cluster).is_alone(),
            lookup,
            core,
            conn: request.conn,
            reply,
        });
        None
    }

    /// Continues with the first request that needs the number of keys, after all cores have answered. The first answer
    /// is that writes are held, the second one is the number of keys.
    pub(super) async fn continue_counting(&mut self) {
        let Some(&(_, _, keys)) = self.requests.counting.front() else { return };
        let Some(counted) = self.requests.question.slots_with_keys().cloned() else {
            self.requests.question = self.count_keys(keys).await;
            return;
        };
        let Some((core, request, _)) = self.requests.counting.pop_front() else { return };
        let again = self.run_request(core, &request, Some(counted));
        assert!(again.is_none(), "a handler that was told the count does not ask again");
        self.requests.held_until = Some(self.cluster.routing_version());
    }

    /// Returns the question that the cores answer for the first request that needs the number of keys.
    pub(super) fn request_question(&mut self) -> &mut Question {
        &mut self.requests.question
    }

    /// Sends the replies whose changes are in force. Releases the writes that were held for a request when its changes
    /// are in force.
    pub(super) async fn release_replies(&mut self) {
        let applied = self.applied.iter().copied().min().unwrap_or(u64::MAX);
        if self.requests.held_until.is_some_and(|version| version <= applied) {
            self.requests.held_until = None;
            self.release_writes().await;
            if !self.requests.counting.is_empty() {
                self.requests.question = self.hold_writes().await;
            }
        }
        let mut kept = Vec::new();
        let is_being_promoted = self.cluster.is_being_promoted();
        for mut waiting in std::mem::take(&mut self.requests.waiting) {
            if let Some(answer) = waiting.after_record.then(|| self.cluster.take_sync_answer()).flatten() {
                (waiting.after_record, waiting.after_promotion) = (false, true);
                if let Err(error) = answer {
                    waiting.reply.clear();
                    CommandError::cluster(&error).write(&mut waiting.reply);
                }
            }
            if waiting.after_promotion && !is_being_promoted {
                waiting.after_promotion = false;
                waiting.version = self.cluster.routing_version();
                waiting.save = self.cluster.save_version();
            }
            let is_saved = waiting.save <= self.cluster.saved_version();
            let is_confirmed = waiting.claim <= self.cluster.confirmed_claim_version();
            waiting.after_membership = waiting.after_membership && !self.membership.is_applied(&self.cluster);
            let is_due = !(waiting.after_promotion || waiting.after_record || waiting.after_membership)
                && waiting.lookup.is_none();
            match is_due && is_saved && is_confirmed && waiting.version <= applied {
                true => {
                    let message = Inbound::Node(FromControl::Reply(waiting.conn, waiting.reply));
                    let core = &self.cores[usize::from(waiting.core)];
                    // A busy core may have more clients than room in its mailbox, and the bus does not wait for it.
                    if let Err(Refused::Full(message)) = core.try_push(message) {
                        let core = core.clone();
                        self.cx.spawn_kept(async move { drop(core.push(message).await) });
                    }
                }
                false => kept.push(waiting),
            }
        }
        self.requests.waiting = kept;
    }
}
