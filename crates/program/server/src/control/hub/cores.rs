//! Asks something of all cores, and waits for their answers: new facts, a cut, or a command.

use super::env::{Env, Peer, Peers};
use crate::control::replication::Replication;
use node::{Cut, Errand, FromControl, Ran, WritesHeld};
use resp::OwnedBatch;
use slot::SlotSet;
use state::replication::ReplicationFacts;
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

/// The lowest ticket of the hub's own errands. Errands of a stream have lower tickets.
const OWN_TICKETS: u64 = 1 << 62;

/// The cores, as the hub sees them.
pub struct Cores {
    env: Rc<Env>,
    replication: Peer<Replication>,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    /// The facts that the cores were told last, and their version.
    told: Option<Arc<ReplicationFacts>>,
    version: u64,
    /// For each core the version of the facts that it uses, and its last log number when it began to use them.
    applied: HashMap<u8, (u64, u64)>,
    /// For each core the last question for dropped slots that it has answered, and its last log number then.
    dropped: HashMap<u8, (u64, u64)>,
    /// The same for the demands to hold the writes to some slots.
    held: HashMap<u8, (u64, u64)>,
    /// The same for the demands to stop MIGRATE, without a log number.
    migrate_stopped: HashMap<u8, (u64, u64)>,
    /// The same for the questions for keys, with their count.
    keys: HashMap<u8, (u64, u64)>,
    /// The last cut that all cores have taken.
    cut_taken: u64,
    /// The tickets of the errands that are done, each with the first error with which it was answered.
    ran: HashMap<u64, Option<String>>,
}

impl Cores {
    pub(super) fn new(env: &Rc<Env>, peers: &Peers) -> Cores {
        Cores { env: Rc::clone(env), replication: peers.replication.clone(), state: RefCell::default() }
    }

    /// Returns the version of the facts that the cores were told last.
    pub(super) fn version(&self) -> u64 {
        self.state.borrow().version
    }

    /// Returns whether an errand was one of [`Cores::run_everywhere`].
    pub(super) fn is_own(ran: &Ran) -> bool {
        ran.ticket >= OWN_TICKETS
    }

    pub(super) fn handle_applied(&self, core: u8, version: u64, highest: u64) {
        self.state.borrow_mut().applied.insert(core, (version, highest));
    }

    pub(super) fn handle_dropped(&self, core: u8, version: u64, highest: u64) {
        self.state.borrow_mut().dropped.insert(core, (version, highest));
    }

    pub(super) fn handle_slots_held(&self, core: u8, held: WritesHeld) {
        self.state.borrow_mut().held.insert(core, (held.version, held.highest));
    }

    pub(super) fn handle_migrate_stopped(&self, core: u8, version: u64) {
        self.state.borrow_mut().migrate_stopped.insert(core, (version, 0));
    }

    pub(super) fn handle_keys(&self, core: u8, version: u64, count: u64) {
        self.state.borrow_mut().keys.insert(core, (version, count));
    }

    pub(super) fn handle_cut_taken(&self, cut: u64) {
        self.state.borrow_mut().cut_taken = cut;
    }

    pub(super) fn handle_ran(&self, ran: Ran) {
        self.state.borrow_mut().ran.insert(ran.ticket, ran.errors.first.map(|error| error.to_string()));
    }

    /// Sends all cores the current facts, which they use and INFO shows. Returns the version of these facts. This reads the
    /// state of every part, so the caller must have none borrowed.
    pub fn tell(&self) -> u64 {
        self.send_facts(self.replication.get().facts(), true)
    }

    /// Does the same for facts that nobody waits for. Cores that doze are woken only if the facts change what commands meet.
    pub(super) fn tell_figures(&self, facts: ReplicationFacts) {
        let wakes_all = self.changes_rules(&facts);
        self.send_facts(facts, wakes_all);
    }

    /// Does the same as [`Cores::tell_figures`] if the facts have changed.
    pub(super) fn tell_if_changed(&self, facts: &ReplicationFacts) {
        if self.state.borrow().told.as_deref() != Some(facts) {
            self.tell_figures(facts.clone());
        }
    }

    /// Sends all cores the current facts if these change what commands meet.
    pub(super) fn tell_if_rules_changed(&self) {
        if self.changes_rules(&self.replication.get().facts()) {
            self.tell();
        }
    }

    fn changes_rules(&self, facts: &ReplicationFacts) -> bool {
        !self.state.borrow().told.as_ref().is_some_and(|told| told.has_rules_of(facts, &self.env.config()))
    }

    fn send_facts(&self, facts: ReplicationFacts, wakes_all: bool) -> u64 {
        let (facts, Env { outbox, lines, .. }) = (Arc::new(facts), &*self.env);
        crate::logging::set_replica(facts.is_replica);
        let mut state = self.state.borrow_mut();
        (state.version, state.told) = (state.version + 1, Some(Arc::clone(&facts)));
        for core in 0..outbox.cores() {
            let message = FromControl::Role(state.version, Arc::clone(&facts));
            match !wakes_all && lines.dozes(core.into()) {
                true => outbox.leave_figures(core, message),
                false => outbox.send(core, message),
            }
        }
        state.version
    }

    /// Waits until all cores use this version of the facts or a newer one. Returns the highest log number that any core
    /// had drawn by then.
    pub async fn applied(&self, version: u64) -> u64 {
        self.answered(version, |state| &state.applied).await
    }

    /// Deletes all keys of these slots, and waits until every core has logged that. Returns the highest log number that any
    /// core had drawn by then.
    pub async fn drop_slots(&self, slots: Arc<SlotSet>) -> u64 {
        let version = self.env.new_number();
        self.env.outbox.send_all(|| FromControl::DropSlots(Arc::clone(&slots)));
        self.env.outbox.send_all(|| FromControl::AwaitDrops(version));
        self.answered(version, |state| &state.dropped).await
    }

    /// Has all cores hold the writes to these slots, and those to no others. Returns the number of this demand.
    pub fn hold_slots(&self, slots: Arc<SlotSet>) -> u64 {
        let version = self.env.new_number();
        self.env.outbox.send_all(|| FromControl::HoldSlots(version, Arc::clone(&slots)));
        version
    }

    /// Waits until no write to the slots of a demand runs any more. Returns the highest log number that such a write may have.
    pub async fn slots_held(&self, version: u64) -> u64 {
        self.answered(version, |state| &state.held).await
    }

    /// Lets MIGRATE take no keys of these slots, and those of all others. Returns the number of this demand.
    pub fn stop_migrate(&self, slots: Arc<SlotSet>) -> u64 {
        let version = self.env.new_number();
        self.env.outbox.send_all(|| FromControl::StopMigrate(version, Arc::clone(&slots)));
        version
    }

    /// Waits until no MIGRATE has a key of the slots of a demand.
    pub async fn migrate_stopped(&self, version: u64) {
        self.answered(version, |state| &state.migrate_stopped).await;
    }

    /// Returns whether any core has a key.
    pub async fn have_keys(&self) -> bool {
        let version = self.env.new_number();
        self.env.outbox.send_all(|| FromControl::TellKeys(version));
        self.answered(version, |state| &state.keys).await > 0
    }

    /// Waits until every core has answered the question with this number, or a later one. Returns their highest log number.
    async fn answered(&self, version: u64, answers: fn(&State) -> &HashMap<u8, (u64, u64)>) -> u64 {
        let count = || answers(&self.state.borrow()).values().filter(|(last, _)| *last >= version).count();
        self.env.until(|| count() == usize::from(self.env.outbox.cores())).await;
        answers(&self.state.borrow()).values().map(|(_, highest)| *highest).max().unwrap_or(0)
    }

    /// Makes a cut, and waits until all cores have taken it.
    pub async fn cut(&self, cut: Cut) {
        let id = cut.id;
        self.env.outbox.send(0, FromControl::Cut(cut));
        self.env.until(|| self.state.borrow().cut_taken == id).await;
    }

    /// Runs a command that concerns all cores, and waits until it is done. Returns the error with which it was answered, if
    /// there was one.
    pub async fn run_everywhere(&self, command: &[&[u8]]) -> Option<String> {
        self.run(Errand { commands: OwnedBatch::of(command), ..Errand::default() }).await
    }

    /// Does the same with commands that wait and are refused as the writes of clients are.
    pub async fn run_as_writes(&self, commands: OwnedBatch) -> Option<String> {
        self.run(Errand { commands, is_import: true, ..Errand::default() }).await
    }

    async fn run(&self, errand: Errand) -> Option<String> {
        let ticket = OWN_TICKETS + self.env.new_number();
        self.env.outbox.send(0, FromControl::Run(Box::new(Errand { ticket, ..errand })));
        self.env.until(|| self.state.borrow().ran.contains_key(&ticket)).await;
        self.state.borrow_mut().ran.remove(&ticket).flatten()
    }
}
