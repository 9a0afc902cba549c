//! How a sub-machine is run: forming, slot moves and sync commit have private state, and change nothing else themselves.
//!
//! ```text
//!     Cluster --View--> one step of a sub-machine --Actions--> Cluster carries them out, in their order
//! ```
//!
//! 1. The view is that of the step's beginning. Work that has to see the effect of an action is a further step.
//! 2. A step marks in [`Todo`] at once what the end of the turn has to save or compute.

#[cfg(test)]
pub(crate) mod fixture;

use crate::failover::replication::Promotion;
use crate::machine::Todo;
use crate::membership::electorate::Electorate;
use crate::membership::nodes::NodeKey;
use crate::rng::Rng;
use crate::wire::protocols::ModuleMessage;
use crate::{LinkId, LogLevel, Output};
use slot::{SlotRange, SlotSet};

pub(crate) use crate::view::View;

/// One step of a sub-machine.
pub(crate) struct Step<'a> {
    pub view: View<'a>,
    pub todo: &'a mut Todo,
    pub rng: &'a mut Rng,
    pub actions: Vec<Action>,
}

/// What a sub-machine wants the cluster to do.
#[derive(Debug)]
pub(crate) enum Action {
    /// Put this out at the end of the turn.
    Stage(Output),
    /// The same, but not before the saves that are due.
    StageAfterSave(Output),
    /// Put this out ahead of the turn's save and routing.
    Emit(Output),
    /// Send a message that `waits` for the disk, or whose header tells only what is there.
    Send {
        to: NodeKey,
        message: ModuleMessage,
        waits: bool,
    },
    /// Send a message on these links. Its header tells only what is on disk.
    SendOn(Vec<LinkId>, ModuleMessage),
    /// Send a message to all other nodes. Its header tells only what is on disk.
    Broadcast(ModuleMessage),
    /// Remove a node that is replaced.
    Forget(NodeKey),
    /// Become a replica of this node.
    Replicate(NodeKey),
    /// The same, because that node has taken the last slot of this shard.
    FollowSuccessor(NodeKey),
    /// Become a primary.
    Lead(Promotion),
    /// Forget this replica's election.
    EndElection,
    EndManualFailover,
    /// Serve these slots of a new cluster.
    Found(SlotRange),
    /// Serve these slots, whose data is lost, under a new epoch.
    ServeEmpty(Box<SlotSet>),
    /// Take these slots from their owners, and give them to this node or to none.
    Assign(Box<SlotSet>, Option<NodeKey>),
    /// Take these slots of our record under a new epoch.
    Claim(Box<SlotSet>),
    /// Take these granted slots back, under an epoch above all that their target may have drawn.
    TakeBack(Box<SlotSet>),
    /// Take the slots of an import from its source, under a higher epoch than this one.
    TakeImport {
        slots: Box<SlotSet>,
        source: NodeKey,
        epoch: u64,
    },
    /// An offer has ended. If it `was_granted`, the keys of the slots that have gone are deleted.
    EndOffer {
        slots: Box<SlotSet>,
        was_granted: bool,
    },
    /// The import with this number is over.
    EndImport(u64),
    /// These slots have taken part in an atomic migration.
    NoteAtomicMove(Box<SlotSet>),
    /// A term of sync commit has begun: look for keys that its record lacks.
    SortOutKeys,
    /// This node founds a cluster, in which replicas vote by default.
    LetReplicasVote,
    /// Count majorities among these nodes.
    SetElectorate(Electorate),
}

impl<'a> std::ops::Deref for Step<'a> {
    type Target = View<'a>;

    fn deref(&self) -> &View<'a> {
        &self.view
    }
}

impl Step<'_> {
    pub fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    pub fn stage(&mut self, output: Output) {
        self.act(Action::Stage(output));
    }

    pub fn log(&mut self, level: LogLevel, text: String) {
        self.stage(Output::Log { level, text });
    }

    pub fn send(&mut self, to: NodeKey, message: ModuleMessage, waits: bool) {
        self.act(Action::Send { to, message, waits });
    }
}
