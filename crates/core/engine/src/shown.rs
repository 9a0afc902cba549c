//! Notes in a session what its replies show, so that they can wait for the AOF and for sync commit ([`replication::sync`]).
//!
//! A command on the keys of one slot shows the last change of that slot. Any other command with data shows all changes. A command
//! that is refused shows nothing, unless the refusal tells that a key is gone. No command on a replica shows anything.

use crate::{Engine, Found};
use canary::{Bug, is_planted};
use commands::Queued;
use commands::table::{Flags, ScriptCall, Trait};
use commands::{Command, Run};
use replication::sync::{Changed, Shown, Stage};
use resp::Args;
use state::clients::Session;
use state::error::CommandError;

/// Returns whether a command reads or changes keys or functions.
pub(crate) fn has_data(row: &Command) -> bool {
    match row.run {
        Run::Keys(_) | Run::Slot(..) => true,
        Run::Script(call) => call != ScriptCall::Load,
        _ => row.flags.has(Flags::WRITE.or(Flags::READONLY)) || row.has(Trait::ShowsLibraries),
    }
}

impl Engine {
    /// Returns whether sessions have to note what their replies show.
    #[inline]
    pub fn notes_shown(&self) -> bool {
        self.log.keeps_slot_numbers()
    }

    /// Returns whether this node is in a shard with sync commit, and does not lead it. Then it removes no key by itself: nobody
    /// would commit that, and its clients would hear of it.
    pub fn awaits_term(&self) -> bool {
        self.facts.replication.sync.periods.stage() == Stage::Waits
    }

    /// Returns what a push shows that is made now.
    pub fn shown_by_push(&self) -> Shown {
        let periods = &self.facts.replication.sync.periods;
        match periods.leads() {
            true => Shown::news(periods.current()),
            false if self.notes_shown() => Shown::news(0),
            false => Shown::default(),
        }
    }

    /// Notes that the reply of a command may show any change, if the command has data.
    #[inline]
    pub fn note_any_shown(&self, session: &mut Session, row: &Command) {
        if self.notes_shown() && has_data(row) {
            self.note_shown(session, Shown::LATEST);
            session.shown.has_write |= row.is_write();
        }
    }

    /// Notes the period of sync commit in which a script or a command for all cores begins. The command shows changes only when it ends,
    /// because a core may still refuse it.
    pub fn note_begun(&self, session: &mut Session, row: &Command) {
        if self.notes_shown() && has_data(row) {
            self.note_shown(session, 0);
        }
    }

    /// Notes what a refusal shows. ASK and TRYAGAIN tell that a key is not here, and its removal may not be in the AOF yet.
    pub(crate) fn note_shown_by_refusal(&self, session: &mut Session, error: &CommandError) {
        if self.notes_shown() && matches!(error, CommandError::Ask { .. } | CommandError::TryAgain) {
            session.shown.add(Shown::news(0));
        }
    }

    /// Notes what the EXEC that is about to run shows, whether its commands run or not.
    pub fn note_shown_by_exec(&self, session: &mut Session) {
        let Some(queued) = session.transaction.as_ref().filter(|_| self.notes_shown()) else { return };
        let mut shows = session.watched.is_some();
        queued.for_each(session.db, |_, row, _| shows |= has_data(row));
        if shows {
            self.note_shown(session, Shown::LATEST);
        }
    }

    /// Logs what a command has changed in the database `db`, and notes what its reply shows.
    #[inline(never)]
    pub(crate) fn log_and_note_shown(
        &mut self,
        session: &mut Session,
        db: u16,
        args: Args<'_>,
        found: &Found,
    ) {
        let (_, row) = found.row.expect("a planned command has a row");
        let may_cross = self.settings.cross_slot || self.facts.routing.is_none();
        let has_one_slot = matches!(row.run, Run::Keys(_))
            && row.reach.is_none()
            && (!may_cross || row.is_single_key(args) && row.further.is_none());
        let changed = match found.slot().filter(|_| has_one_slot) {
            Some(slot) => Changed::Slot(slot),
            None if row.has(Trait::Publishes) => Changed::NoKey,
            None => Changed::AnySlot,
        };
        self.log_effects_in(changed, db, args);
        session.shown.has_write |= row.is_write();
        match changed {
            Changed::Slot(_) if is_planted(Bug::ReadsUncommitted) && !row.is_write() => {
                self.note_shown(session, 0)
            }
            Changed::Slot(slot) => self.note_shown(session, self.log.number_of(slot)),
            Changed::NoKey => session.shown.add(self.shown_by_push()),
            Changed::AnySlot => self.note_any_shown(session, row),
        }
    }

    #[inline]
    fn note_shown(&self, session: &mut Session, number: u64) {
        let periods = &self.facts.replication.sync.periods;
        let period = if periods.stage() == Stage::Off { 0 } else { periods.current() };
        session.shown.add(Shown::data(period, number));
    }
}
