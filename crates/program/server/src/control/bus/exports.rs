//! Joins the state machine with the exports of slots, which run in the hub.

use super::Driver;
use crate::messages::{ForExports, ToHub};
use cluster::NodeId;
use migration::{Job, Operation, SlotRanges};
use slot::SlotSet;

impl Driver {
    /// Tells the exports something, if there are any.
    pub(super) async fn tell_exports(&self, message: ForExports) {
        if self.facts.migrations.is_open(Operation::Export) {
            let _ = self.hub.push(ToHub::Exports(message)).await;
        }
    }

    /// Begins an export that no operator has asked for.
    pub(super) async fn begin_export(&mut self, slots: &SlotSet, target: NodeId) {
        let (times, ranges) =
            ((crate::core::commands_now(), self.clock.now_ms()), SlotRanges::from_set(slots));
        if let Some(order) =
            commands::begin_export(&mut self.cluster, &self.facts, &self.config, times, ranges, target)
        {
            self.tell_exports(ForExports::Order(order)).await;
        }
    }

    /// Notes that the export of these slots has ended, and shows operators how.
    pub(super) fn end_export(&mut self, now_ms: u64, slots: &SlotSet, job: Job) {
        self.cluster.withdraw_slots(now_ms, slots);
        self.facts.migrations.update(&job.name.clone(), |shown| *shown = job);
    }
}
