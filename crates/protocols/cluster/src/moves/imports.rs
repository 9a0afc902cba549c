//! The target of an atomic slot migration: whether an import may go on, and how it takes the slots.
//!
//! ```text
//!     begin_import --on disk, keys hidden--> Open --take_slots--> new epoch --on disk--> served, claimed
//!                                              '--the source or this node is no longer the one that it was--> Failed
//! ```
//!
//! 1. We take the slots only within [`LEASE_MS`] after we have asked the source for them. The source counts on that when it
//!    hears nothing (`moves/exports.rs`). A shorter node timeout is the limit, too: a node that was stopped so long may be replaced.
//! 2. We take them only if every replica of ours that has not failed has all keys, and if no replica of ours or of the source
//!    asks for votes: the epoch that we draw without asking would beat the winner's, or be beaten by it.
//! 3. We serve the slots when nodes.conf has them, and so at the moment when our headers have them. Until then the source's
//!    shard gets no answer to its pings, which would say that we have not taken the slots.
//!
//! With sync commit, `sync/transfers.rs` opens an import and takes its slots in place of these rules.

use crate::membership::nodes::NodeKey;
use crate::step::{Action, Step, View};
use crate::sync::Admission;
use crate::{LinkId, NodeId, Output};
use slot::{Slot, SlotSet};
use std::collections::BTreeMap;

/// For how long the target may take slots after it has asked for them, milliseconds.
pub const LEASE_MS: u64 = 2000;
/// How many epochs a failed target may have drawn unheard: one for each of its imports.
pub(crate) const UNHEARD_EPOCHS: u64 = 64;

/// Why slots cannot be imported. The texts are those of Valkey, where it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// This node is a replica.
    #[error("Slot migration can only be used on primary nodes.")]
    NotAPrimary,
    /// This node has `cluster-witness yes`.
    #[error("Target node is a witness, and holds no data")]
    Witness,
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
    /// [`Cluster::end_import`](crate::Cluster::end_import).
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

impl Import {
    /// Tells the shell of the first obstacle.
    fn fail(&mut self, cx: &mut Step<'_>, number: u64, obstacle: Option<ImportError>) {
        if let Some(error) = obstacle.filter(|_| !self.has_failed) {
            self.has_failed = true;
            cx.stage(Output::Takeover(number, Takeover::Failed(error)));
        }
    }
}

/// The source's leave to take the slots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grant {
    /// The target has to take a higher epoch than this one.
    pub epoch: u64,
    /// How long ago the source was asked.
    pub age_ms: u64,
    /// How many replicas of the target have all keys.
    pub replicas: usize,
}

/// The imports of this node.
#[derive(Debug, Default)]
pub(crate) struct Imports {
    /// By the number that the shell has given them.
    open: BTreeMap<u64, Import>,
    /// Slots that were taken and are not claimed yet, each set with its source and the save that has it (rule 3).
    unclaimed: Vec<(SlotSet, NodeKey, u64)>,
}

impl Imports {
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.unclaimed.is_empty()
    }

    /// Returns whether slots were taken that our headers do not have yet.
    pub fn has_unclaimed(&self) -> bool {
        !self.unclaimed.is_empty()
    }

    /// Returns the numbers of the open imports.
    pub fn numbers(&self) -> impl Iterator<Item = u64> + '_ {
        self.open.keys().copied()
    }

    /// Returns whether an open import has this slot.
    pub fn has_slot(&self, slot: Slot) -> bool {
        self.open.values().any(|import| import.slots.contains(slot))
    }

    /// Returns whether an import is open, and has not failed.
    pub fn goes_on(&self, number: u64) -> bool {
        self.open.get(&number).is_some_and(|import| !import.has_failed)
    }

    /// Begins an import, and returns its source. Returns `None` if the import is refused.
    pub fn begin(
        &mut self,
        cx: &mut Step<'_>,
        number: u64,
        slots: &SlotSet,
        source: &[u8],
    ) -> Option<NodeKey> {
        let source = self.may_import(cx, slots, source);
        let source =
            source.map_err(|error| cx.stage(Output::Takeover(number, Takeover::Failed(error)))).ok()?;
        let (slots, save) = (slots.clone(), cx.saves.asked + 1);
        self.open.insert(number, Import { slots, source, save, replicas: None, has_failed: false });
        Some(source)
    }

    /// Takes the slots of an import, or lets it fail. `offered` are the slots of this node's own offers.
    pub fn take(&mut self, cx: &mut Step<'_>, number: u64, grant: Grant, offered: &SlotSet) {
        let Some(mut import) = self.open.remove(&number) else { return };
        let obstacle = self.end_of(cx, &import, offered).or(match () {
            () if grant.age_ms > LEASE_MS.min(cx.settings.node_timeout_ms) => Some(ImportError::TooLate),
            () if cx.state != crate::ClusterState::Ok => Some(ImportError::ClusterDown),
            () if !cx.is_settled() || cx.has_candidate(import.source) => Some(ImportError::Failover),
            () if grant.replicas < self.live_replicas(cx) => Some(ImportError::ReplicaLacksKeys),
            () => None,
        });
        if obstacle.is_some() || import.has_failed {
            import.fail(cx, number, obstacle);
            self.open.insert(number, import);
            return;
        }
        let Import { slots, source, .. } = import;
        cx.act(Action::TakeImport { slots: Box::new(slots.clone()), source, epoch: grant.epoch });
        self.unclaimed.push((slots, source, cx.saves.asked + 1));
        cx.stage(Output::Takeover(number, Takeover::Taken));
    }

    /// Gives up an import. Returns whether it is open.
    pub fn withdraw(&mut self, cx: &mut Step<'_>, number: u64) -> bool {
        self.open.get_mut(&number).map(|import| import.fail(cx, number, Some(ImportError::TooLate))).is_some()
    }

    pub fn end(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// Opens and ends imports, by what sync commit says to each. Called at the end of each turn.
    pub fn review(&mut self, cx: &mut Step<'_>, offered: &SlotSet, admission_of: impl Fn(u64) -> Admission) {
        // With sync commit, the shell waits for the in-sync set.
        let replicas = if cx.facts.has_record { 0 } else { self.live_replicas(cx) };
        for (number, mut import) in std::mem::take(&mut self.open) {
            let admission = admission_of(number);
            let obstacle = match admission {
                Admission::Asked | Admission::Taking => None,
                Admission::Failed(error) => Some(error),
                _ => self.end_of(cx, &import, offered),
            };
            import.fail(cx, number, obstacle);
            // Slots that have just left this node come back when their old keys are deleted.
            let is_ready = !import.has_failed
                && admission != Admission::Waits
                && cx.saves.done >= import.save
                && !offered.intersects(&import.slots);
            if is_ready && import.replicas != Some(replicas) {
                let news = Output::Takeover(number, Takeover::Open { replicas, target: cx.my_id() });
                // The news stays behind the `DropKeys` of that offer.
                cx.act(Action::StageAfterSave(news));
                import.replicas = Some(replicas);
            }
            self.open.insert(number, import);
        }
    }

    /// Rule 3: lets slots be served that are on disk. Our headers have `claimed`, and the cores are to have `routed`.
    pub fn review_unclaimed(&mut self, cx: &mut Step<'_>, claimed: &SlotSet, routed: &SlotSet) {
        self.unclaimed.retain(|(slots, ..)| slots.intersects(&cx.me().slots) && !slots.intersects(claimed));
        if self.unclaimed.iter().any(|(slots, _, save)| *save <= cx.saves.done && !slots.intersects(routed)) {
            (cx.todo.routing, cx.todo.announce) = (true, true);
        }
    }

    /// Rule 3: returns the slots that were taken and are not on disk yet, each set with the node that serves it until then.
    pub fn unsaved_imports<'a>(&'a self, cx: &'a View<'_>) -> impl Iterator<Item = (&'a SlotSet, NodeKey)> {
        let unsaved = self.unclaimed.iter().filter(|(.., save)| *save > cx.saves.done);
        unsaved
            .filter(|(_, source, _)| cx.nodes.get(*source).is_some())
            .map(|(slots, source, _)| (slots, *source))
    }

    /// Rule 3: returns whether a PONG on this link would hide slots that we have taken from a node that must know.
    pub fn must_not_answer(&self, cx: &View<'_>, link: LinkId) -> bool {
        let shard = |key: NodeKey| cx.nodes.get(key).map(|node| node.shard);
        let asker = cx.links.get(link).filter(|_| !link.is_outbound()).and_then(|link| shard(link.node?));
        asker.is_some() && self.unclaimed.iter().any(|&(_, source, _)| shard(source) == asker)
    }

    fn may_import(&self, cx: &View<'_>, slots: &SlotSet, source: &[u8]) -> Result<NodeKey, ImportError> {
        let key = cx.node_of(source);
        Err(match key {
            _ if cx.is_replica() || cx.facts.is_being_promoted => ImportError::NotAPrimary,
            _ if cx.settings.is_witness => ImportError::Witness,
            _ if !cx.slots.importing_from.is_empty() => ImportError::OpenForImport,
            _ if !cx.slots.migrating_to.is_empty() => ImportError::OpenForMigration,
            None => ImportError::UnknownSource,
            Some(key) if key == cx.myself => ImportError::SourceIsMyself,
            Some(key) if !slots.is_subset(&cx.nodes[key].slots) => ImportError::OtherOwner,
            _ if self.open.values().any(|other| other.slots.intersects(slots)) => {
                ImportError::AlreadyImported
            }
            Some(key) => return Ok(key),
        })
    }

    /// Returns why an import cannot go on, if that is so.
    fn end_of(&self, cx: &View<'_>, import: &Import, offered: &SlotSet) -> Option<ImportError> {
        match cx.nodes.get(import.source) {
            _ if cx.is_replica() => Some(ImportError::Failover),
            // This node offers all slots that it has, or has just given them away.
            _ if !offered.is_empty() && cx.me().slots.is_subset(offered) => Some(ImportError::Emptied),
            Some(source) if source.has_failed() => Some(ImportError::SourceFailed),
            Some(source) if import.slots.is_subset(&source.slots) => None,
            _ => Some(ImportError::OwnerChanged),
        }
    }

    fn live_replicas(&self, cx: &View<'_>) -> usize {
        if canary::is_planted(canary::Bug::TargetIgnoresReplicas) {
            return 0;
        }
        cx.replicas().filter(|(_, node)| !node.has_failed()).count()
    }
}
