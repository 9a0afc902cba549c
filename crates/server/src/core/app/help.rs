//! A core sees to the sleeping cores to which it has sent something: it takes their turns, or wakes them (rule R15). The hub
//! of a replica does the same with its errands.

use super::{commands_now, App, REQUESTS_A_TURN};
use crate::core::help_pace::HelpPace;
use canary::{is_planted, Bug};
use cross_core::baton::{cores_in, Batons, HelpedTurn, Published, Sleeper};
use node::Errand;
use runtime::clock::mono_us;
use runtime::data::Io;
use std::collections::VecDeque;
use std::sync::Arc;

/// The cores, as the hub can help them.
pub struct Sleepers(pub Arc<Batons<App>>);

impl Sleepers {
    /// Leaves an errand with a core that sleeps and has no earlier mail, and runs it if it is short. Returns the cores that the
    /// caller has to wake, or gives the errand back.
    pub fn run(&self, core: u8, errand: Box<Errand>) -> Result<impl Iterator<Item = usize>, Box<Errand>> {
        let mut errand = Some(errand);
        self.0.try_change(core.into(), |app| {
            if app.state.errand.is_none() && app.inbox.is_empty() {
                app.state.errand = errand.take();
            }
        });
        match errand {
            Some(errand) => Err(errand),
            None => Ok(cores_in(self.0.attend(Published { asked: 1 << core, answered: 0 }, || true))),
        }
    }
}

impl App {
    /// Shows the other cores what this turn has sent, and sees to those that sleep. `is_idle` says that this core has nothing
    /// else to do. Returns whether it has tried to help, so that answers may be there.
    pub(super) fn attend_to_sleepers(&mut self, io: &mut dyn Io, is_idle: bool) -> bool {
        let helps = self.state.help_pace.end_turn(io.now().mono_us) && is_idle;
        let published = self.mesh.publish();
        let mut began_us = None;
        let to_wake = self.batons.attend(published, || {
            helps && {
                let now_us = mono_us();
                HelpPace::has_time(*began_us.get_or_insert(now_us), now_us)
            }
        });
        cores_in(to_wake).for_each(|peer| io.peer_wake(peer));
        let Some(began_us) = began_us else { return false };
        if is_planted(Bug::HelperLeavesFlagDown) {
            self.batons.flags().take(published.asked);
        }
        self.state.help_pace.note_helped(began_us, mono_us());
        true
    }

    /// Runs and seals a helped turn. Returns false if that is left to the core's own thread, whole or in part.
    fn run_helped(&mut self) -> bool {
        if self.state.stopping_since_us.is_some() || self.state.dozes {
            return false;
        }
        let App { core, mesh, order, state, .. } = self;
        mesh.drain(REQUESTS_A_TURN, |from, _lane, message| state.taken.push((from as u8, message)));
        let last = order.now();
        mesh.drain_shares(|share| core.handle_share(share));
        let now = commands_now();
        self.look_at_memory(now);
        let is_short = |errand: &Errand| self.core.may_help_with(errand);
        if !self.core.may_be_helped(now, &self.state.taken)
            || !self.state.errand.as_deref().is_none_or(is_short)
        {
            return false;
        }
        self.core.begin_help();
        self.begin_at(now);
        let App { core, mesh, order, state, .. } = self;
        core.run_helped(last, &mut state.taken, state.errand.take());
        core.seal_helped(order, |core| mesh.drain_shares(|share| core.handle_share(share)))
    }
}

impl Sleeper for App {
    fn take_helped_turn(&mut self) -> HelpedTurn {
        if !self.run_helped() {
            return HelpedTurn { published: Published::default(), needs_owner: true };
        }
        self.post();
        self.lines.set_changes(self.mesh.core(), self.core.changes());
        self.push_control();
        self.push_messages();
        self.push_log();
        let is_sent = self.state.control.is_empty() && self.state.waiting.iter().all(VecDeque::is_empty);
        HelpedTurn { published: self.mesh.publish(), needs_owner: !is_sent || self.core.needs_own_turn() }
    }

    fn has_messages(&self) -> bool {
        self.mesh.has_work() || self.state.errand.is_some()
    }
}
