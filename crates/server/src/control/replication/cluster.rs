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
use cluster::{NodeId, SlotState};
use commands::facts::LinkState;
use resp::{parse_integer, Args};
use slot::Slot;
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

    /// Returns the state of replication for the cluster.
    pub(super) fn for_cluster(&self) -> cluster::Replication {
        let (up, offset) = (self.upstream.borrow(), self.log.offset());
        let Some(primary) = &up.primary else { return cluster::Replication { offset, ..Default::default() } };
        let Some(offset) = up.standing.rank(offset, self.loading.has_whole_data()) else {
            return Default::default();
        };
        let (last_heard_ms, is_linked) =
            (primary.facts(0).data_as_of_ms(), primary.link == LinkState::Connected);
        cluster::Replication { offset, last_heard_ms, is_linked }
    }
}
