//! The target of an atomic slot migration: whether an import may go on, and how it takes the slots.
//!
//! ```text
//!     begin_import --on disk, keys hidden--> Open --take_slots--> new epoch --on disk--> served, claimed
//!                                              '--the source or this node is no longer the one that it was--> Failed
//! ```
//!
//! 1. We take the slots only within [`LEASE_MS`] after we have asked the source for them. The source counts on that when it
//!    hears nothing (`handover.rs`). A shorter node timeout is the limit, too: a node that was stopped so long may be replaced.
//! 2. We take them only if every replica of ours that has not failed has all keys, and if no replica of ours or of the source
//!    asks for votes: the epoch that we draw without asking would beat the winner's, or be beaten by it.
//! 3. We serve the slots when nodes.conf has them, and so at the moment when our headers have them. Until then the source's
//!    shard gets no answer to its pings, which would say that we have not taken the slots.
//!
//! With sync commit, `sync/transfers.rs` opens an import and takes its slots in place of these rules.

use crate::machine::Cluster;
use crate::nodes::NodeKey;
use crate::sync::Admission;
use crate::{LinkId, LogLevel, NodeId, Output};
use slot::SlotSet;
use std::collections::BTreeMap;

/// For how long the target may take slots after it has asked for them, milliseconds.
pub const LEASE_MS: u64 = 2000;
/// For how many ticks after its last request for votes a replica may still win.
const CANDIDACY: u64 = 50;

/// Why slots cannot be imported. The texts are those of Valkey, where it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// This node is a replica.
    #[error("Slot migration can only be used on primary nodes.")]
    NotAPrimary,
    /// The source is not in the table.
    #[error("Target node does not know the source node")]
    UnknownSource,
    /// The source has this node's id.
    #[error("Source node is target node itself")]
    SourceIsMyself,
    /// The source does not own all slots.
    #[error("Target node does not agree about current slot ownership")]
    OtherOwner,
    /// Another import has one of the slots.
    #[error("Slot is already being imported on the target by a different migration")]
    AlreadyImported,
    /// CLUSTER SETSLOT has opened a slot of this node.
    #[error("Slots are being manually imported")]
    OpenForImport,
    /// Likewise.
    #[error("Slots are being manually migrated")]
    OpenForMigration,
    /// The source has lost a slot since the import began.
    #[error("Slots are no longer owned by source node")]
    OwnerChanged,
    /// The cluster has found the source failed.
    #[error("The source node has failed")]
    SourceFailed,
    /// A replica has taken the place of this node, or one is about to take that of either node.
    #[error("A failover occurred during slot import")]
    Failover,
    /// The lease is over.
    #[error("The source has granted the slots too late")]
    TooLate,
    /// The cluster is down.
    #[error("The cluster is down")]
    ClusterDown,
    /// This node offers all its own slots, so its replicas are about to follow another primary.
    #[error("The target is giving away all its slots")]
    Emptied,
    /// A replica has come that does not have the keys.
    #[error("A replica of the target does not have the imported keys")]
    ReplicaLacksKeys,
    /// This shard has sync commit, and the source has not told of a record, or this node does not lead.
    #[error("With sync commit, both shards must be in the mode, and their primaries must lead")]
    OtherMode,
    /// The slots would not be served here.
    #[error("The target has fewer in-sync replicas than min-sync-replicas")]
    LacksReplicas,
    /// The record may have the slots, so the shell must not delete the keys.
    #[error(
        "The target no longer leads its shard. The next leader tells the source whether it has the slots"
    )]
    Undecided,
}

/// What has become of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takeover {
    /// Keys may be stored: the cores hide them, and they do not survive a restart. This is told again when `replicas` changes.
    Open {
        /// How many replicas must have the keys before the slots are taken.
        replicas: usize,
        /// The id of this node.
        target: NodeId,
    },
    /// The slots are this node's. The import is over.
    Taken,
    /// The import cannot go on. The shell has to delete its keys, unless the import is [`ImportError::Undecided`], and then to call
    /// [`Cluster::end_import`].
    Failed(ImportError),
}

#[derive(Debug)]
struct Import {
    slots: SlotSet,
    source: NodeKey,
    /// The save that has the slots as those of an atomic move.
    save: u64,
    /// The number of replicas that the shell was told; `None` before the import is open.
    replicas: Option<usize>,
    has_failed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Imports {
    /// By the number that the shell has given them.
    open: BTreeMap<u64, Import>,
    /// Slots that were taken and are not claimed yet, each set with its source and the save that has it (rule 3).
    unclaimed: Vec<(SlotSet, NodeKey, u64)>,
    /// The tick of each node's last request for votes.
    candidates: BTreeMap<NodeKey, u64>,
}

impl Imports {
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.unclaimed.is_empty()
    }

    /// Returns whether slots were taken that our headers do not have yet.
    pub fn has_unclaimed(&self) -> bool {
        !self.unclaimed.is_empty()
    }
}

impl Cluster {
    /// Begins the import with this number, for the job with this name. [`Output::Takeover`] tells how it goes on.
    pub fn begin_import(&mut self, now_ms: u64, number: u64, name: &str, slots: &SlotSet, source: &[u8]) {
        match self.may_import(slots, source) {
            Ok(source) => {
                let (slots, save) = (slots.clone(), self.saves.asked + 1);
                self.note_atomic_move(&slots);
                self.note_import(number, name, &slots, source);
                let import = Import { slots, source, save, replicas: None, has_failed: false };
                self.imports.open.insert(number, import);
            }
            Err(error) => self.stage(Output::Takeover(number, Takeover::Failed(error))),
        }
        self.finish_turn(now_ms);
    }

    /// Takes the slots of an import. The source has granted them under `epoch`, `age_ms` after it was asked, and so many
    /// replicas have all keys.
    pub fn take_slots(&mut self, now_ms: u64, number: u64, epoch: u64, age_ms: u64, replicas: usize) {
        if self.admission_of(number) != Admission::Ordinary {
            if self.imports.open.get(&number).is_some_and(|import| !import.has_failed) {
                self.take_gift(number);
            }
            return self.finish_turn(now_ms);
        }
        let Some(mut import) = self.imports.open.remove(&number) else { return };
        let obstacle = self.end_of(&import).or(match () {
            () if age_ms > LEASE_MS.min(self.settings.node_timeout_ms) => Some(ImportError::TooLate),
            () if self.state() != crate::ClusterState::Ok => Some(ImportError::ClusterDown),
            () if !self.is_settled() || self.has_candidate(import.source) => Some(ImportError::Failover),
            () if replicas < self.live_replicas() => Some(ImportError::ReplicaLacksKeys),
            () => None,
        });
        match obstacle {
            None if !import.has_failed => self.take(number, import, epoch),
            obstacle => {
                self.fail_import(number, &mut import, obstacle);
                self.imports.open.insert(number, import);
            }
        }
        self.finish_turn(now_ms);
    }

    /// Gives up an import that has asked for its slots, unless it is taking them. [`Output::Takeover`] tells which it is.
    pub fn withdraw_import(&mut self, now_ms: u64, number: u64) {
        if self.admission_of(number) != Admission::Taking {
            if let Some(mut import) = self.imports.open.remove(&number) {
                self.fail_import(number, &mut import, Some(ImportError::TooLate));
                self.imports.open.insert(number, import);
                self.refuse_gift(number);
            }
        }
        self.finish_turn(now_ms);
    }

    /// Ends an import that has failed. Its keys are deleted.
    pub fn end_import(&mut self, number: u64) {
        self.imports.open.remove(&number);
        self.forget_import(number);
    }

    /// Returns whether slots come here, or have just come, without sync commit.
    pub(crate) fn has_ordinary_import(&self) -> bool {
        let is_ordinary = |&number: &u64| self.admission_of(number) == Admission::Ordinary;
        self.imports.has_unclaimed() || self.imports.open.keys().any(is_ordinary)
    }

    /// Returns the address at which this node asks another one as a client.
    pub fn asking_address(&self, id: &NodeId) -> Option<(String, u16)> {
        let node = &self.nodes[self.nodes.find(id)?];
        Some((node.ip.clone(), self.settings.asking_port(node)))
    }

    /// Opens and ends imports, and lets slots be served that are on disk. Called at the end of each turn.
    pub(crate) fn review_imports(&mut self) {
        if self.imports.is_empty() {
            return;
        }
        // With sync commit, the shell waits for the in-sync set.
        let replicas = if self.sync.has_record() { 0 } else { self.live_replicas() };
        for (number, mut import) in std::mem::take(&mut self.imports.open) {
            let admission = self.admission_of(number);
            let obstacle = match admission {
                Admission::Asked | Admission::Taking => None,
                Admission::Failed(error) => Some(error),
                _ => self.end_of(&import),
            };
            self.fail_import(number, &mut import, obstacle);
            // Slots that have just left this node come back when their old keys are deleted.
            let is_ready = !import.has_failed
                && admission != Admission::Waits
                && self.saved_version() >= import.save
                && !self.offered_slots().intersects(&import.slots);
            if is_ready && import.replicas != Some(replicas) {
                let news = Output::Takeover(number, Takeover::Open { replicas, target: self.my_id() });
                // The news stays behind the `DropKeys` of that offer.
                self.stage_waiting(news, true);
                import.replicas = Some(replicas);
            }
            self.imports.open.insert(number, import);
        }
        let (saved, mine, claimed) = (self.saved_version(), self.me().slots.clone(), self.claimed_slots());
        let served = self.routing_map();
        let is_due =
            |(slots, _, save): &(SlotSet, NodeKey, u64)| *save <= saved && !slots.intersects(&served.mine);
        self.imports.unclaimed.retain(|(slots, ..)| slots.intersects(&mine) && !slots.intersects(&claimed));
        if self.imports.unclaimed.iter().any(is_due) {
            (self.todo.routing, self.todo.announce) = (true, true);
        }
    }

    /// Rule 3: returns the slots that were taken and are not on disk yet, each set with the node that serves it until then.
    pub(crate) fn unsaved_imports(&self) -> impl Iterator<Item = (&SlotSet, NodeKey)> {
        let unsaved = self.imports.unclaimed.iter().filter(|(.., save)| *save > self.saved_version());
        unsaved
            .filter(|(_, source, _)| self.nodes.get(*source).is_some())
            .map(|(slots, source, _)| (slots, *source))
    }

    /// Rule 3: returns whether a PONG on this link would hide slots that we have taken from a node that must know.
    pub(crate) fn must_not_answer(&self, link: LinkId) -> bool {
        let shard = |key: NodeKey| self.nodes.get(key).map(|node| node.shard);
        let asker = self.links.get(link).filter(|_| !link.is_outbound()).and_then(|link| shard(link.node?));
        asker.is_some() && self.imports.unclaimed.iter().any(|&(_, source, _)| shard(source) == asker)
    }

    /// Notes a request for votes.
    pub(crate) fn note_candidate(&mut self, key: NodeKey) {
        let ticks = self.ticks;
        self.imports.candidates.retain(|_, tick| ticks < *tick + CANDIDACY);
        self.imports.candidates.insert(key, ticks);
    }

    /// Returns whether a replica of this primary may be about to win an election.
    pub(crate) fn has_candidate(&self, primary: NodeKey) -> bool {
        let has_asked =
            |key| self.imports.candidates.get(&key).is_some_and(|tick| self.ticks < tick + CANDIDACY);
        self.nodes.replicas_of(primary).any(|(key, _)| has_asked(key))
    }

    /// Notes that a node has become a primary, so that its election is over.
    pub(crate) fn forget_candidate(&mut self, key: NodeKey) {
        self.imports.candidates.remove(&key);
    }

    fn may_import(&self, slots: &SlotSet, source: &[u8]) -> Result<NodeKey, ImportError> {
        let key = self.node_of(source);
        Err(match key {
            _ if self.is_replica() || self.is_being_promoted() => ImportError::NotAPrimary,
            _ if !self.slots.importing_from.is_empty() => ImportError::OpenForImport,
            _ if !self.slots.migrating_to.is_empty() => ImportError::OpenForMigration,
            None => ImportError::UnknownSource,
            Some(key) if key == self.myself => ImportError::SourceIsMyself,
            Some(key) if !slots.is_subset(&self.nodes[key].slots) => ImportError::OtherOwner,
            _ if self.imports.open.values().any(|other| other.slots.intersects(slots)) => {
                ImportError::AlreadyImported
            }
            Some(key) => return Ok(key),
        })
    }

    /// Returns why an import cannot go on, if that is so.
    fn end_of(&self, import: &Import) -> Option<ImportError> {
        match self.nodes.get(import.source) {
            _ if self.is_replica() => Some(ImportError::Failover),
            _ if self.is_being_emptied() => Some(ImportError::Emptied),
            Some(source) if source.has_failed() => Some(ImportError::SourceFailed),
            Some(source) if import.slots.is_subset(&source.slots) => None,
            _ => Some(ImportError::OwnerChanged),
        }
    }

    /// Returns whether this node offers all slots that it has, or has just given them away.
    fn is_being_emptied(&self) -> bool {
        let offered = self.offered_slots();
        !offered.is_empty() && self.me().slots.is_subset(&offered)
    }

    fn live_replicas(&self) -> usize {
        if canary::is_planted(canary::Bug::TargetIgnoresReplicas) {
            return 0;
        }
        self.nodes.replicas_of(self.myself).filter(|(_, node)| !node.has_failed()).count()
    }

    fn take(&mut self, number: u64, import: Import, epoch: u64) {
        let Import { slots, source, .. } = import;
        for slot in slots.iter() {
            self.release_slot(slot);
            self.bind_slot(slot, self.myself);
        }
        self.current_epoch = self.current_epoch.max(epoch);
        self.draw_epoch();
        self.todo.membership();
        self.todo.save_first();
        let (count, from, epoch) = (slots.len(), self.nodes[source].label(), self.my_config_epoch());
        self.log(
            LogLevel::Notice,
            format!("Took over {count} slot(s) from {from}. configEpoch set to {epoch}"),
        );
        self.imports.unclaimed.push((slots, source, self.saves.asked + 1));
        self.stage(Output::Takeover(number, Takeover::Taken));
    }

    /// Tells the shell of an import's first obstacle.
    fn fail_import(&mut self, number: u64, import: &mut Import, obstacle: Option<ImportError>) {
        if let Some(error) = obstacle.filter(|_| !import.has_failed) {
            import.has_failed = true;
            self.stage(Output::Takeover(number, Takeover::Failed(error)));
        }
    }
}
