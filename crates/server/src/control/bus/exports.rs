//! Joins the state machine with the exports of slots, which run in the hub.

use super::Driver;
use crate::messages::{ForExports, ToHub};
use migration::{Job, Operation};
use slot::SlotSet;

impl Driver {
    /// Tells the exports something, if there are any.
    pub(super) async fn tell_exports(&self, message: ForExports) {
        if self.facts.migrations.is_open(Operation::Export) {
            let _ = self.hub.push(ToHub::Exports(message)).await;
        }
    }

    /// Notes that the export of these slots has ended, and shows operators how.
    pub(super) fn end_export(&mut self, now_ms: u64, slots: &SlotSet, job: Job) {
        self.cluster.withdraw_slots(now_ms, slots);
        self.facts.migrations.update(&job.name.clone(), |shown| *shown = job);
    }
}
