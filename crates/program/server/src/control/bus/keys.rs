//! Asks the cores which slots have keys, for decisions of the state machine. Writes are not held meanwhile.

use super::Driver;
use super::holds::Question;
use commands::exec::ToCount;
use node::ToCluster;
use slot::SlotSet;

/// Why the state machine has to know the slots with keys.
pub(super) enum Purpose {
    /// Stored data has been loaded.
    Loaded,
    /// This node has stopped following its primary.
    Led,
    /// The primary offers a data set without keys.
    PrimaryIsEmpty,
    /// The state machine has asked about these slots.
    Asked(Box<SlotSet>),
}

impl Driver {
    /// Asks all cores. The state machine is told when the last one has answered.
    pub(super) async fn find_keys(&mut self, purpose: Purpose) {
        let keys = match &purpose {
            Purpose::Asked(slots) if slots.len() == 1 => {
                slots.iter().next().map_or(ToCount::All, ToCount::Slot)
            }
            _ => ToCount::All,
        };
        let question = self.count_keys(keys).await;
        self.searches.push((question, purpose));
    }

    /// Handles a core's answer, if it is to one of these questions.
    pub(super) fn handle_keys_answer(&mut self, now_ms: u64, message: &ToCluster) {
        let is_complete = |(question, _): &mut (Question, Purpose)| question.handle_answer(message);
        let Some(at) = self.searches.iter_mut().position(is_complete) else { return };
        let (question, purpose) = self.searches.remove(at);
        let with_keys = question.slots_with_keys().expect("the question was about keys");
        match purpose {
            Purpose::Loaded => self.cluster.handle_keys_loaded(now_ms, with_keys),
            Purpose::Led => self.cluster.handle_led(now_ms, with_keys),
            Purpose::PrimaryIsEmpty => self.cluster.handle_primary_is_empty(now_ms, !with_keys.is_empty()),
            Purpose::Asked(slots) => self.cluster.handle_keys_found(now_ms, &slots, with_keys),
        }
    }
}
