//! Answers BGSAVE and BGREWRITEAOF.
//!
//! The reply "started" leaves after the cut, so no later command changes what the file holds. If the cut has to wait for
//! something that can take minutes, the reply is "scheduled".

use super::Storage;
use crate::control::hub::outbox::Answer;
use crate::control::snapshot::Purpose;
use commands::{REWRITE_SCHEDULED, SAVE_SCHEDULED};
use std::rc::Rc;

impl Storage {
    /// Begins a save. In a transaction the answer leaves at once, because the cut comes after the transaction.
    pub fn handle_bgsave(self: &Rc<Self>, answer: Answer, in_exec: bool) {
        // A client that repeats its BGSAVE at the port of another core may have written since the first one.
        self.repeat_save();
        self.want_background_save();
        match in_exec {
            true => self.env.outbox.answer(answer),
            false => self.spawn(Rc::clone(self).answer_at_cut(Purpose::Save, answer, SAVE_SCHEDULED)),
        }
    }

    /// Does the same as [`Storage::handle_bgsave`] for a rewrite.
    pub fn handle_bgrewriteaof(self: &Rc<Self>, answer: Answer, in_exec: bool) {
        self.want_rewrite();
        match in_exec {
            true => self.env.outbox.answer(answer),
            false => self.spawn(Rc::clone(self).answer_at_cut(Purpose::Rewrite, answer, REWRITE_SCHEDULED)),
        }
    }

    async fn answer_at_cut(self: Rc<Self>, purpose: Purpose, mut answer: Answer, scheduled: &'static str) {
        self.env.until(|| !self.awaits_cut(purpose) || self.is_held_up(purpose)).await;
        if self.awaits_cut(purpose) {
            answer.reply.clear();
            answer.reply.simple(scheduled);
        }
        self.env.outbox.answer(answer);
    }

    /// Returns whether the cut of a save or a rewrite is still to come. One that has failed or was cancelled gets none.
    fn awaits_cut(&self, purpose: Purpose) -> bool {
        match purpose {
            _ if self.snapshots.purpose() == Some(purpose) => !self.snapshots.has_begun(),
            Purpose::Save => self.saves.borrow().is_wanted,
            _ => self.is_rewrite_ordered(),
        }
    }

    /// Returns whether another snapshot, a load or a long script is in the way of a cut.
    fn is_held_up(&self, purpose: Purpose) -> bool {
        self.snapshots.purpose().is_some_and(|other| other != purpose)
            || self.loading.is_under_way()
            || self.env.node.scripts.stuck().is_some()
    }
}
