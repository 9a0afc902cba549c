//! A core takes the steps of a change of the active cores, as `crate::parking` decides.

use super::Core;
use crate::message::Message;
use crate::message::parking::{Instruction, Progress};
use crate::parking::{COORDINATOR, Slices};
use crate::waits::Event;
use slot::Homes;

impl Core {
    /// Returns how many cores are active. They are those with the lowest numbers.
    pub fn active_cores(&self) -> u8 {
        self.parking.active()
    }

    /// Returns whether this core holds no slice.
    #[inline]
    pub fn is_parked(&self) -> bool {
        self.homes.holders() & 1 << self.id == 0
    }

    /// Returns whether this core knows of a change of the active cores that is under way.
    pub fn is_changing_cores(&self) -> bool {
        self.parking.is_changing() || self.coordinator.as_ref().is_some_and(|it| !it.is_idle())
    }

    /// Sets how many cores the load needs. Only core 0 heeds this.
    pub fn set_wanted_cores(&mut self, cores: u8) {
        self.coordinator.iter_mut().for_each(|coordinator| coordinator.set_wanted(cores));
    }

    /// Returns whether this core has work for which all cores are to be active. A script that is under way can only keep them
    /// active: no slice could leave its core.
    #[inline]
    fn has_long_work(&self) -> bool {
        self.engine.has_long_script() && self.active_cores() == self.cores
            || self.searches.has_long_work(&self.engine)
    }

    /// Returns whether [`Core::go_on_parking`] has something to do.
    #[inline]
    pub(crate) fn is_parking_due(&self) -> bool {
        self.parking.has_progress()
            || self.parking.wants_all() != self.has_long_work()
            || self.parking.is_changing() && (self.has_prepared() || self.may_move_slices())
            || self.coordinator.as_ref().is_some_and(|it| it.is_due(self.now().unix_ms(), self.is_loading()))
    }

    /// Takes the steps of a change that are due. The caller runs the batches that this makes ready.
    #[cold]
    pub(crate) fn go_on_parking(&mut self) {
        while self.is_parking_due() {
            self.parking.set_wants_all(self.has_long_work());
            if self.has_prepared() {
                self.parking.handle_prepared();
            }
            if self.may_move_slices() {
                let (active, arrived) = self.parking.poll_moves();
                let Core {
                    parking,
                    homes,
                    engine,
                    memory,
                    searches,
                    waiters,
                    blocked,
                    busy,
                    locks,
                    outbox,
                    ..
                } = self;
                let mut slices = Slices {
                    parking,
                    homes,
                    engine,
                    memory,
                    searches,
                    waiters,
                    blocked,
                    busy,
                    locks,
                    outbox,
                };
                active.into_iter().for_each(|active| slices.give(active));
                arrived.into_iter().for_each(|moving| slices.take(moving));
            }
            while let Some(progress) = self.parking.poll_progress() {
                match self.id {
                    COORDINATOR => self.take_progress(self.id, progress),
                    _ => self.outbox.send(COORDINATOR, Message::ParkingProgress(progress)),
                }
            }
            let (now_ms, is_loading) = (self.now().unix_ms(), self.is_loading());
            match self.coordinator.as_mut().and_then(|it| it.poll_instruction(now_ms, is_loading)) {
                Some((COORDINATOR, instruction)) => self.follow_instruction(instruction),
                Some((core, instruction)) => self.outbox.send(core, Message::Parking(instruction)),
                None => {}
            }
        }
    }

    /// A core has told the coordinator how far it is.
    pub(crate) fn take_progress(&mut self, from: u8, progress: Progress) {
        let now_ms = self.now().unix_ms();
        self.coordinator.iter_mut().for_each(|it| it.handle_progress(from, progress, now_ms));
    }

    /// The coordinator has sent an instruction.
    pub(crate) fn follow_instruction(&mut self, instruction: Instruction) {
        match instruction {
            Instruction::Prepare => {
                self.parking.handle_prepare();
                self.entries.hold(true);
            }
            Instruction::Give(active) => self.parking.handle_give(active),
            Instruction::Resume { homes, active } => self.resume(*homes, active),
        }
    }

    fn has_prepared(&self) -> bool {
        self.parking.is_preparing() && !self.has_work_by_homes()
    }

    /// The last tour may have ended for its owner while this core is still closed for it.
    fn may_move_slices(&self) -> bool {
        self.parking.has_slices_to_move() && !self.locks.is_shut()
    }

    fn resume(&mut self, homes: Homes, active: u8) {
        assert_eq!(homes.slices_of(self.id), self.homes.slices_of(self.id), "all slices were reported");
        let hint = &self.facts().node.active_cores;
        if self.id == COORDINATOR && hint.homes(self.cores) != homes {
            hint.set(homes.clone());
        }
        self.homes = homes;
        self.entries.hold(false);
        let kept = self.parking.handle_resume(active);
        self.memory.active_cores = self.parking.active();
        self.homes_changed();
        self.wake(Event::RoomInOrder);
        kept.into_iter().for_each(|message| self.handle_control(message));
        self.tours.take_cuts().into_iter().for_each(|cut| self.start_cut(cut));
    }

    /// Brings up to date what depends on the table of homes.
    fn homes_changed(&mut self) {
        if self.is_parked() {
            // FLUSHALL, which resets the list, does not visit this core.
            self.engine.reset_hot_keys();
        }
        self.review_eviction();
        self.relocation.handle_homes(&self.homes, self.connections.keys().copied());
    }
}
