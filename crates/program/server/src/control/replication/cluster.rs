//! Messages between replication and the cluster's executor.
//!
//! ```text
//!     bus: all cores hold writes, the last number is n --FinalOffset(n)--> the merge passes n --StreamEnds(offset)-->
//!     bus: the primary holds its writes at this offset --AwaitOffset--> the stream is applied so far --Replication-->
//!     each tick: the offset of the stream --Replication-->
//! ```
//!
//! While the cluster holds the stream, nothing is appended to it, not even pings and requests for acknowledgements: a
//! replica that takes over compares offsets.

use super::Replication;
use crate::control::hub::operations::Operation;
use crate::messages::{ForCluster, ToBus};
use cluster::{HistoryId, NodeId, Position, SlotState};
use replication::ReplicationId;
use resp::{Args, parse_integer};
use slot::Slot;
use state::replication::LinkState;
use std::rc::Rc;

impl Replication {
    /// Does what the cluster asks for, or queues an operation for it.
    pub fn handle_cluster(self: &Rc<Self>, request: ForCluster) {
        match request {
            ForCluster::FinalOffset(number) => self.end_stream_at(number),
            ForCluster::AwaitOffset(offset) => {
                self.upstream.borrow_mut().awaited_offset = Some(offset);
                self.tell_awaited_offset();
            }
            // The next tick appends a ping.
            ForCluster::BeginStream if self.log.offset() == 0 => {
                self.downstream.borrow_mut().timers.pinged_ms = 0
            }
            ForCluster::BeginStream => {}
            ForCluster::Resume => self.resume_stream(),
            ForCluster::RefuseReplicas(refuses) => self.downstream.borrow_mut().refuses_replicas = refuses,
            ForCluster::Sync(orders) => self.obey(orders),
            ForCluster::Follow { ip, port, id, accepts_empty } => {
                self.env.operations.push(Operation::Follow {
                    host: ip,
                    port,
                    id: Some(id),
                    accepts_empty,
                    answer: None,
                });
            }
            ForCluster::Lead { keeps_data } => {
                self.env.operations.push(Operation::Lead { keeps_data, answer: None })
            }
        }
        self.log.tell_final_offset();
    }

    /// Tells the cluster of a CLUSTER SETSLOT that the primary has run.
    pub(super) fn tell_slot_of_primary(&self, args: Args<'_>) {
        let slot = parse_integer(args.get(2)).and_then(|number| Slot::new(number.try_into().ok()?));
        let state = match (&args.get(3).to_ascii_lowercase()[..], args.try_get(4).and_then(NodeId::parse)) {
            (b"migrating", Some(target)) => SlotState::Migrating(target),
            (b"importing", Some(source)) => SlotState::Importing(source),
            _ => SlotState::Stable,
        };
        slot.into_iter().for_each(|slot| self.env.tell_bus(ToBus::SlotOfPrimary(slot, state)));
    }

    /// Tells the cluster the state of replication. Has to be called at each tick.
    pub fn tell_cluster(&self) {
        let Some(bus) = &self.env.bus else { return };
        // If the mailbox is full, the next tick sends newer values.
        let _ = bus.try_push(ToBus::Replication(self.for_cluster()));
    }

    /// Tells the cluster the state of replication if the offset that it waits for is reached.
    pub(super) fn tell_awaited_offset(&self) {
        let reached =
            self.upstream.borrow_mut().awaited_offset.take_if(|offset| self.log.offset() >= *offset);
        if reached.is_some() {
            self.tell_cluster();
        }
    }

    /// Tells the cluster the state of replication, ahead of a message that needs it.
    pub fn tell_cluster_in_order(&self) {
        self.env.tell_bus(ToBus::Replication(self.for_cluster()));
    }

    /// Returns the state of replication for the cluster.
    fn for_cluster(&self) -> cluster::Replication {
        let (up, offset) = (self.upstream.borrow(), self.log.offset());
        let disk = self.env.node.health.disk();
        let lacks_indexes = self.env.node.index_status.is_unfinished();
        let down = self.downstream.borrow();
        let has_replicas = !down.replicas.is_empty() || !down.arriving.is_empty();
        let stopped_before = down.stops.offset();
        drop(down);
        let position = self.position();
        let files =
            cluster::Files { has_aof: self.env.config().appendonly(), snapshots: self.snapshots.stored() };
        let mut state = cluster::Replication {
            position,
            is_sick: disk.is_sick,
            is_slow: disk.is_slow,
            lacks_indexes,
            has_replicas,
            files,
            ..Default::default()
        };
        state.is_loading = position.is_some() && self.loading.is_under_way();
        let Some(primary) = &up.primary else {
            return cluster::Replication { offset, stopped_before, ..state };
        };
        if let Some(offset) = up.standing.rank(offset, self.loading.has_whole_data()) {
            let facts = primary.facts(0);
            (state.offset, state.last_heard_ms, state.primary) = (offset, facts.data_as_of_ms(), facts.id);
            state.is_linked = primary.link == LinkState::Connected;
        }
        state
    }

    /// Returns where the data stands that this node has, or that it is loading from its primary.
    fn position(&self) -> Option<Position> {
        let (up, history) = (self.upstream.borrow(), self.log.history());
        let short = |id: ReplicationId| HistoryId::of(id.as_str());
        if !self.loading.has_whole_data() {
            let (id, offset) = up.standing.offered.filter(|_| self.loading.is_under_way())?;
            return Some(Position { id: short(id), parent: None, offset });
        }
        let (is_counted, is_replica) = (history.backlog().is_some(), self.is_replica());
        let id = if is_counted { short(history.id()) } else { HistoryId::UNCOUNTED };
        // A primary whose history has no former id has begun it with data that had none.
        let parent = history
            .former()
            .map(|(former, _)| short(former))
            .or((!is_replica).then_some(HistoryId::UNCOUNTED));
        let has_data =
            !is_replica || up.standing.stopped_by.is_none() && (is_counted || history.offset() > 0);
        has_data.then(|| Position { id, parent, offset: history.offset() })
    }
}
