//! The part of every core in a change of the active cores.
//!
//! ```text
//!     running --Prepare--> preparing --its work for several cores has ended--> prepared --Resume--> running
//! ```

use crate::control::FromControl;
use crate::message::parking::{MovingSlices, Progress};
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Running,
    Preparing,
    Prepared,
}

/// What one core knows of the change that is under way.
#[derive(Default)]
pub struct Participant {
    stage: Stage,
    active: u8,
    /// The sum of the digests of all messages that rule 2 concerns, and that this core has handled.
    digest: u64,
    kept: VecDeque<FromControl>,
    /// The number of active cores for which slices are still to be given away.
    to_give: Option<u8>,
    arrived: Vec<MovingSlices>,
    /// What the core has last told the coordinator of its long work.
    wants_all: bool,
    progress: VecDeque<Progress>,
}

impl Participant {
    /// Returns the state of a core in a node with so many active cores.
    pub fn new(active: u8) -> Participant {
        Participant { active, ..Participant::default() }
    }

    /// Returns how many cores are active.
    pub fn active(&self) -> u8 {
        self.active
    }

    /// Returns whether the core takes part in a change. It begins no work for several cores then, and no script.
    #[inline]
    pub fn is_changing(&self) -> bool {
        self.stage != Stage::Running
    }

    /// Returns whether the coordinator waits for [`Participant::handle_prepared`].
    pub fn is_preparing(&self) -> bool {
        self.stage == Stage::Preparing
    }

    /// Returns whether the core has asked for all cores, and has not taken that back.
    #[inline]
    pub fn wants_all(&self) -> bool {
        self.wants_all
    }

    /// Returns whether slices are to be given away or taken in.
    pub fn has_slices_to_move(&self) -> bool {
        self.to_give.is_some() || !self.arrived.is_empty()
    }

    /// Returns whether [`Participant::poll_progress`] has a message.
    #[inline]
    pub fn has_progress(&self) -> bool {
        !self.progress.is_empty()
    }

    /// A change begins.
    pub fn handle_prepare(&mut self) {
        self.stage = Stage::Preparing;
    }

    /// The core's work for several cores has ended.
    pub fn handle_prepared(&mut self) {
        self.stage = Stage::Prepared;
        self.progress.push_back(Progress::Prepared(self.digest));
    }

    /// The core is to give away the slices that others hold when so many cores are active.
    pub fn handle_give(&mut self, active: u8) {
        self.to_give = Some(active);
    }

    /// Slices have come from another core.
    pub fn handle_slices(&mut self, slices: MovingSlices) {
        self.arrived.push(slices);
    }

    /// The core has taken these slices in, or could not give them away.
    pub fn handle_held(&mut self, slices: u64) {
        self.progress.extend((slices != 0).then_some(Progress::Holds(slices)));
    }

    /// The change is over. Returns the messages of the control plane that have waited for that.
    pub fn handle_resume(&mut self, active: u8) -> VecDeque<FromControl> {
        if self.is_preparing() {
            // The coordinator begins no further change before it has all answers.
            self.handle_prepared();
        }
        (self.stage, self.active, self.to_give) = (Stage::Running, active, None);
        std::mem::take(&mut self.kept)
    }

    /// Returns a message of the control plane if the core may handle it now, and keeps it otherwise (rule 2).
    pub fn handle_control(&mut self, message: FromControl) -> Option<FromControl> {
        let digest = digest_of(&message);
        // These two depend on no other message, and would pile up.
        let may_pass =
            self.kept.is_empty() || matches!(message, FromControl::Push(_) | FromControl::Process(_));
        if self.stage != Stage::Prepared || digest.is_none() && may_pass {
            self.digest = self.digest.wrapping_add(digest.unwrap_or(0));
            return Some(message);
        }
        self.progress.extend(self.kept.is_empty().then_some(Progress::DelaysControl));
        self.kept.push_back(message);
        None
    }

    /// Tells the coordinator whether the core wants all cores, if that has changed.
    pub fn set_wants_all(&mut self, wants_all: bool) {
        if std::mem::replace(&mut self.wants_all, wants_all) != wants_all {
            self.progress.push_back(Progress::WantsAll(wants_all));
        }
    }

    /// Takes the number of [`Participant::handle_give`], and the slices that have come.
    pub fn poll_moves(&mut self) -> (Option<u8>, Vec<MovingSlices>) {
        (self.to_give.take(), std::mem::take(&mut self.arrived))
    }

    /// Returns the next message for the coordinator.
    pub fn poll_progress(&mut self) -> Option<Progress> {
        self.progress.pop_front()
    }
}

/// Returns a number that stands for a message, if every core gets that message and applies it to the keys that it holds.
fn digest_of(message: &FromControl) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    // Messages from one sender come in one order, so their kind tells them apart. The bus and the hub both send these first ones.
    match message {
        FromControl::DropSlots(slots) => slots.ranges().for_each(|range| range.hash(&mut hasher)),
        FromControl::HoldWrites(by, _) | FromControl::ReleaseWrites(by) => (*by as u8).hash(&mut hasher),
        FromControl::Routing(_)
        | FromControl::AwaitDrops(_)
        | FromControl::HoldSlots(..)
        | FromControl::StopMigrate(..)
        | FromControl::CountKeys(..)
        | FromControl::TellKeys(_)
        | FromControl::EndSnapshot(_) => {}
        _ => return None,
    }
    std::mem::discriminant(message).hash(&mut hasher);
    Some(hasher.finish())
}
