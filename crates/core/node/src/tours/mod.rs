//! The tours of one core: those that it makes, those that it holds up, and where all keys are meanwhile (rule R4).
//!
//! ```text
//!     all keys of the node:   not wanted --> asked for --> here, for some batches in a row --> not wanted
//! ```
//!
//! Not here: visits (`tours/visit.rs`), what runs with all keys (`tours/all_keys.rs`), and the time that this takes from the other cores
//! (`tours/stops.rs`). Pure: no messages.

pub(crate) mod all_keys;
pub(crate) mod scripts;
mod stops;
pub(crate) mod visit;

use crate::message::tour::{Closed, Cut, Tour};
use engine::{Begun, LentCore, Stopwatch};
use std::collections::{HashMap, VecDeque};
use stops::StopMeter;

/// All keys stay on a core for so many scripts and transactions at most ..
const HANDED_ON: usize = 64;
/// .. and none begins after so many nanoseconds.
const HELD_NS: u64 = 1_000_000;

/// A tour that waits until all cores are closed.
struct Gathering {
    tour: Box<Tour>,
    /// How many cores are not closed.
    missing: u8,
    /// What the others have lent. This core takes it over when it is closed itself.
    keys: Vec<LentCore>,
}

/// Whether this core has all keys of the node.
#[derive(Default)]
enum AllKeys {
    #[default]
    NotWanted,
    AskedFor,
    /// Since when they are here, and how many batches have had them.
    Here(Begun, usize),
}

/// The tours of one core.
#[derive(Default)]
pub struct Tours {
    /// Tours of this core that have not begun, by their names.
    gathering: HashMap<u64, Gathering>,
    /// Cuts whose tour was called off, until the next tick.
    cuts: Vec<Cut>,
    /// Tours that look at the keys of each core, and wait until these are at home.
    held_up: VecDeque<Box<Tour>>,
    /// How many tours of this core, for commands and cuts, have not come home.
    away: usize,
    all_keys: AllKeys,
    stop: StopMeter,
    has_lent_keys: bool,
    /// How many slots of this core are lent one by one.
    lent_slots: usize,
    /// Whether a tour that is held up waits for these.
    awaits_slots: bool,
}

impl Tours {
    /// Whether no tour is under way that this core has begun, or holds up.
    pub fn are_over(&self) -> bool {
        self.gathering.is_empty() && self.cuts.is_empty() && self.held_up.is_empty() && !self.has_lent_keys
    }

    /// Whether this core has begun a tour that has not ended.
    pub fn has_own(&self) -> bool {
        self.away > 0 || self.wants_all_keys()
    }

    /// Counts a tour for a command or a cut that begins.
    pub fn handle_start(&mut self) {
        self.away += 1;
    }

    /// Counts such a tour that has come home.
    pub fn handle_end(&mut self) {
        self.away -= 1;
    }

    /// Keeps a tour until its cores are closed for it.
    pub fn gather(&mut self, tour: Box<Tour>) {
        let missing = tour.cores.count_ones() as u8;
        self.gathering.insert(tour.name, Gathering { tour, missing, keys: Vec::new() });
    }

    /// A core is closed for a tour. When all are, returns the tour with the keys that they have lent. The stop of the
    /// tour is measured if there is a stopwatch.
    pub fn handle_closed(
        &mut self,
        closed: Closed,
        stopwatch: Option<&Stopwatch>,
    ) -> Option<(Box<Tour>, Vec<LentCore>)> {
        let gathering = self.gathering.get_mut(&closed.tour).expect("it waits for this");
        gathering.tour.stopped_ns =
            gathering.tour.stopped_ns.or_else(|| stopwatch.map(Stopwatch::reading_ns));
        gathering.tour.called_off = gathering.tour.called_off.max(closed.called_off);
        gathering.missing -= 1;
        gathering.keys.extend(closed.keys);
        if gathering.missing > 0 {
            return None;
        }
        self.gathering.remove(&closed.tour).map(|Gathering { tour, keys, .. }| (tour, keys))
    }

    /// Keeps a cut whose tour was called off.
    pub fn put_off(&mut self, cut: Cut) {
        self.cuts.push(cut);
    }

    /// Takes the cuts that are to be tried again.
    pub fn take_cuts(&mut self) -> Vec<Cut> {
        std::mem::take(&mut self.cuts)
    }

    /// Keeps a tour until all keys are at home.
    pub fn hold_up(&mut self, tour: Box<Tour>) {
        self.held_up.push_back(tour);
    }

    /// Keeps a tour until no slot of this core is lent.
    pub fn hold_up_for_slots(&mut self, tour: Box<Tour>) {
        self.awaits_slots = true;
        self.hold_up(tour);
    }

    /// Whether a tour waits for lent slots.
    #[inline]
    pub fn awaits_slots(&self) -> bool {
        self.awaits_slots
    }

    /// Whether some slots of this core are lent.
    pub fn has_lent_slots(&self) -> bool {
        self.lent_slots > 0
    }

    /// Counts slots that leave this core for a loan.
    pub fn handle_lent_slots(&mut self, count: usize) {
        self.lent_slots += count;
    }

    /// Counts slots that are back. Returns whether tours have waited for just that.
    pub fn handle_returned_slots(&mut self, count: usize) -> bool {
        self.lent_slots -= count;
        self.lent_slots == 0 && std::mem::take(&mut self.awaits_slots)
    }

    /// Takes the tours that were held up.
    pub fn take_held_up(&mut self) -> VecDeque<Box<Tour>> {
        std::mem::take(&mut self.held_up)
    }

    /// Whether another core has all keys of this one.
    pub fn has_lent_keys(&self) -> bool {
        self.has_lent_keys
    }

    /// Notes that this core's keys have left, or are back.
    pub fn set_lent_keys(&mut self, are_lent: bool) {
        self.has_lent_keys = are_lent;
    }

    /// Whether this core has all keys of the node, or has asked for them.
    pub fn wants_all_keys(&self) -> bool {
        !matches!(self.all_keys, AllKeys::NotWanted)
    }

    /// Notes that this core asks for all keys.
    pub fn ask_for_all_keys(&mut self) {
        self.all_keys = AllKeys::AskedFor;
    }

    /// Notes that all keys have come at this moment.
    pub fn handle_all_keys(&mut self, now: Begun) {
        self.all_keys = AllKeys::Here(now, 0);
    }

    /// A batch is done with all keys. Returns whether another one may have them before they go back.
    pub fn may_hand_on_keys(&mut self, stopwatch: &Stopwatch) -> bool {
        let AllKeys::Here(since, batches) = &mut self.all_keys else { return false };
        *batches += 1;
        *batches < HANDED_ON && stopwatch.since(*since) < HELD_NS
    }

    /// Notes that this core neither has nor wants the keys of others.
    pub fn give_up_all_keys(&mut self) {
        self.all_keys = AllKeys::NotWanted;
    }
}
