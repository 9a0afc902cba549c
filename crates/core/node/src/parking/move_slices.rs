//! A core gives slices away and takes them in, as `crate::parking` decides.
//!
//! A slice takes along its keys with their pages, its indexes, its part of a snapshot, the clients that wait for its keys, and the
//! jobs of queries. All of that moves by pointer.

use crate::blocking::blocked::Blocked;
use crate::large_values::busy::Busy;
use crate::memory::Memory;
use crate::message::Message;
use crate::message::parking::MovingSlices;
use crate::message::waiters::Waiters;
use crate::outbox::Outbox;
use crate::parking::Participant;
use crate::searches::Searches;
use crate::waits::locks::Locks;
use canary::{Bug, is_planted};
use engine::Engine;
use slot::{Homes, home_of, ones, slots_at};

/// The parts of a core that move with a slice, or keep it from moving.
pub(crate) struct Slices<'a> {
    pub parking: &'a mut Participant,
    pub homes: &'a mut Homes,
    pub engine: &'a mut Engine,
    pub memory: &'a mut Memory,
    pub searches: &'a mut Searches,
    pub waiters: &'a mut Waiters,
    pub blocked: &'a Blocked,
    pub busy: &'a Busy,
    pub locks: &'a Locks,
    pub outbox: &'a mut Outbox,
}

impl Slices<'_> {
    /// Sends away the slices that other cores hold when so many are active, but for those that are in use (rule 3 of `crate::parking`).
    pub fn give(&mut self, active: u8) {
        let (here, cores) = (self.outbox.core(), self.engine.keyspace.setup().cores);
        let target = Homes::with_active(cores, active);
        let leaving = self.homes.slices_of(here) & !target.slices_of(here);
        let slots = self.locks.taken_slots().chain(self.busy.slots()).chain(self.blocked.slots_on_trial());
        let in_use = slots.map(|slot| home_of(slot, cores));
        let in_use = in_use.chain(ones(leaving).filter(|&slice| !self.engine.may_give_slice(slice)));
        let staying = leaving & in_use.fold(0, |slices, slice| slices | 1 << slice);
        self.parking.handle_held(staying);
        for core in 0..active {
            let numbers = leaving & !staying & target.slices_of(core);
            if numbers == 0 {
                continue;
            }
            let before = self.memory.counted(self.engine);
            let slices = ones(numbers).map(|slice| self.engine.give_slice(slice)).collect();
            let bytes = before - self.memory.counted(self.engine);
            self.memory.eviction.handle_moved(bytes);
            self.memory.tell_limit(self.engine);
            let moving = MovingSlices {
                numbers,
                jobs: self.searches.give_jobs(numbers),
                waiters: self.waiters.split_off(|slot| numbers & 1 << home_of(slot, cores) != 0),
                slices,
                bytes,
                highest: self.engine.log.floor(),
                last_changes: self
                    .engine
                    .log
                    .give_slots(ones(numbers).flat_map(|slice| slots_at(slice, cores))),
            };
            self.homes.set(numbers, core);
            self.outbox.send(core, Message::Slices(Box::new(moving)));
        }
    }

    /// Takes in slices that another core has sent.
    pub fn take(&mut self, moving: MovingSlices) {
        let MovingSlices { numbers, slices, bytes, waiters, jobs, highest, last_changes } = moving;
        self.engine.log.take_slots(last_changes, highest);
        slices.into_iter().for_each(|slice| self.engine.take_slice(slice));
        self.memory.eviction.handle_moved(-bytes);
        self.memory.tell_limit(self.engine);
        if !is_planted(Bug::SliceLeavesWaiters) {
            self.waiters.merge(waiters);
        }
        self.searches.take_jobs(jobs);
        self.homes.set(numbers, self.outbox.core());
        self.parking.handle_held(numbers);
    }
}
