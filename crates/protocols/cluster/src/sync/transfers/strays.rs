//! Keys that a new leader finds in slots of recent moves, and that its record lacks. The other shard may have lost all its copies.
//!
//! ```text
//!     the shell has the term's orders --FindKeys--> no keys: DropKeys        keys --SaveKeys, done--> DropKeys
//! ```
//!
//! The keys are hidden meanwhile (`atomic_slots.rs`), and no import opens their slots. The term does not wait for the file.

use crate::Output;
use crate::step::Step;
use crate::sync::SyncCommit;
use slot::SlotSet;

/// After so many ticks a file that could not be written is tried again.
const RETRY_TICKS: u64 = 100;

#[derive(Debug)]
pub(super) struct Strays {
    /// The slots whose keys are not deleted yet.
    pub slots: SlotSet,
    /// The version of the term's first orders.
    version: u64,
    /// The tick from which on the shell is asked for the keys; `None` once it has been asked.
    ask_at: Option<u64>,
}

impl Strays {
    pub fn new(slots: SlotSet, version: u64) -> Strays {
        Strays { slots, version, ask_at: Some(0) }
    }
}

impl SyncCommit {
    /// Asks the shell for the keys, if that is due. Called at each tick.
    pub(super) fn tick_strays(&mut self, cx: &mut Step<'_>) {
        let (ticks, obeyed) = (cx.ticks, self.report.version);
        let Some(strays) = self.transfers.lead.as_mut().map(|lead| &mut lead.strays) else { return };
        let is_wanted = obeyed >= strays.version && !strays.slots.is_empty();
        if is_wanted && strays.ask_at.take_if(|at| *at <= ticks).is_some() {
            let slots = Box::new(strays.slots.clone());
            cx.stage(Output::FindKeys(slots));
        }
    }

    /// Takes the answer to `FindKeys(asked)`.
    pub fn note_strays_found(&mut self, cx: &mut Step<'_>, asked: &SlotSet, with_keys: &SlotSet) {
        let (full, empty): (SlotSet, SlotSet) =
            self.strays_among(asked).iter().partition(|&slot| with_keys.contains(slot));
        self.drop_strays(cx, empty);
        if !full.is_empty() {
            cx.stage(Output::SaveKeys(Box::new(full)));
        }
    }

    /// Takes the answer to `SaveKeys(asked)`.
    pub fn note_strays_saved(&mut self, cx: &mut Step<'_>, asked: &SlotSet, are_saved: bool) {
        if are_saved {
            self.drop_strays(cx, self.strays_among(asked));
        } else if let Some(lead) = &mut self.transfers.lead {
            lead.strays.ask_at = Some(cx.ticks + RETRY_TICKS);
        }
    }

    fn strays_among(&self, asked: &SlotSet) -> SlotSet {
        let Some(lead) = &self.transfers.lead else { return SlotSet::new() };
        asked.iter().filter(|&slot| lead.strays.slots.contains(slot)).collect()
    }

    fn drop_strays(&mut self, cx: &mut Step<'_>, mut slots: SlotSet) {
        let Some(lead) = &mut self.transfers.lead else { return };
        lead.strays.slots.difference_with(&slots);
        // An operator may have added a slot meanwhile.
        slots.difference_with(&lead.holdings.kept());
        slots.difference_with(&cx.me().slots);
        if !slots.is_empty() {
            cx.stage(Output::DropKeys(Box::new(slots)));
        }
    }
}
