//! Rolls back a script, or a transaction that is tried, so that it can begin again.
//!
//! Its keys get their values back (`undo.rs`), and its part of the log and its messages are dropped. Keys that only its reads have found
//! expired stay removed, so their removal is logged and told again. Those that it has written come back, also with a past expiry.

use super::call::may_change;
use super::resume::end_at_once;
use super::{Running, Undo, Why, name_of};
use crate::Engine;
use canary::{Bug, is_planted};
use commands::patch::Call;
use commands::{Command, Run, Told};
use keyspace::ExpiredKey;
use resp::{Args, Protocol, Reply};
use script::Scripting;
use state::clients::Session;

/// What a rollback needs beside the undo record of a script.
#[derive(Default)]
pub(crate) struct Rollback {
    /// Whether the script or transaction that runs may be rolled back.
    is_possible: bool,
    /// The keys that have expired since it began.
    expired: Vec<ExpiredKey>,
    trial: Option<Trial>,
}

/// A transaction that may have to begin again.
struct Trial {
    /// What the transaction has changed. Each of its scripts takes this record while it runs.
    undo: Option<Undo>,
    /// What earlier commands had told clients and other nodes.
    told: Told,
}

impl Rollback {
    /// Notes that a key has expired.
    pub fn note_expired(&mut self, gone: ExpiredKey) {
        if self.is_possible {
            self.expired.push(gone);
        }
    }

    /// Whether the script or transaction that runs may be rolled back.
    pub(super) fn is_possible(&self) -> bool {
        self.is_possible
    }

    /// Whether a transaction is being tried.
    pub(super) fn has_trial(&self) -> bool {
        self.trial.is_some()
    }
}

impl Engine {
    /// Returns an undo record if one `is_needed`, and what has been told before it. In a trial, both are the transaction's.
    pub(super) fn begin_undo(&mut self, is_needed: bool) -> (Option<Undo>, Told) {
        let rollback = &mut self.scripts.rollback;
        if let Some(trial) = &mut rollback.trial {
            return (trial.undo.take(), trial.told);
        }
        rollback.is_possible = is_needed;
        rollback.expired.clear();
        let undo = is_needed.then(|| Undo::new(self.scripts.reaching.allowance(self.now.unix_ms())));
        (undo, self.effects.told())
    }

    /// Lets the changes of a script last, unless a trial goes on with their record. Returns how many bytes of large values were copied.
    pub(super) fn commit_script(&mut self, running: &mut Running) -> usize {
        if let Some(trial) = &mut self.scripts.rollback.trial {
            trial.undo = running.undo.take();
            return 0;
        }
        self.scripts.rollback.is_possible = false;
        running.undo.take().map_or(0, |undo| undo.commit(&mut self.keyspace))
    }

    /// Ends a script, and undoes what it has done.
    pub(super) fn roll_script_back(&mut self, scripting: &mut Scripting, running: &mut Running) {
        end_at_once(scripting);
        // No client gets this result.
        scripting.write_result(&mut Reply::new(Protocol::Resp2));
        self.roll_back(running.undo.take(), running.told);
    }

    /// Rolls a script back, and remembers why it needs all keys.
    pub(super) fn begin_again_with_all_keys(
        &mut self,
        scripting: &mut Scripting,
        running: &mut Running,
        why: Why,
    ) {
        let copied = running.undo.as_ref().map_or(0, Undo::copied);
        self.roll_script_back(scripting, running);
        if running.busy.is_empty() {
            let (reaching, name) = (&mut self.scripts.reaching, name_of(running.sha, &running.name));
            match why == Why::TakesLong || running.mode.has_loan() && why != Why::LargeValues {
                true => reaching.remember_for_loans(name, why, copied),
                false => reaching.remember(name, why, copied),
            }
        }
    }

    /// Undoes the changes of the log's transaction, and what they have told since `told`.
    fn roll_back(&mut self, undo: Option<Undo>, told: Told) {
        self.log.drop_transaction();
        self.log.set_muted(false);
        self.keyspace.hide_changes_from_tally(false);
        self.scripts.leftovers.roll_back(&self.facts.node.scripts.leftovers);
        undo.into_iter().for_each(|undo| undo.undo(&mut self.keyspace, &self.settings.types));
        self.scripts.rollback.is_possible = false;
        let mut expired = std::mem::take(&mut self.scripts.rollback.expired);
        let found = expired.len();
        expired
            .retain(|gone| self.keyspace.find(gone.db, self.keyspace.locate(&gone.key), &gone.key).is_none());
        self.facts.totals.expired = self.facts.totals.expired.saturating_sub((found - expired.len()) as u64);
        expired.iter().for_each(|gone| self.log_removed(gone));
        self.effects.take_back(told, expired, &mut self.keyspace);
    }

    /// Begins to record the changes of a transaction, so that it can be rolled back.
    pub(crate) fn begin_trial(&mut self) {
        let (undo, told) = self.begin_undo(true);
        self.scripts.rollback.trial = Some(Trial { undo, told });
    }

    /// Keeps what a command of a trial may change, unless it is a script. Returns `false` if that is not worth it.
    pub(crate) fn keep_for_trial(&mut self, session: &Session, row: &Command, args: Args<'_>) -> bool {
        let undo = self.scripts.rollback.trial.as_mut().and_then(|trial| trial.undo.as_mut());
        let call = Call {
            args,
            now_ms: self.now.unix_ms(),
            is_copy: session.stream.is_some(),
            announced: self.config.announce_server(),
            limits: &self.settings.types,
        };
        undo.filter(|_| {
            matches!(row.run, Run::Keys(_)) && may_change(row) && !is_planted(Bug::TrialKeepsChanges)
        })
        .is_none_or(|undo| undo.keep(&mut self.keyspace, session.db, row, &call).is_ok())
    }

    /// Commits the changes of a trial if it `lasts`, and otherwise rolls them back.
    pub(crate) fn end_trial(&mut self, lasts: bool) {
        // A script that begins again has undone everything.
        let Some(Trial { undo: Some(undo), told }) = self.scripts.rollback.trial.take() else { return };
        if !lasts {
            return self.roll_back(Some(undo), told);
        }
        self.scripts.rollback.is_possible = false;
        self.scripts.leftovers.commit(&self.facts.node.scripts.leftovers);
        if let (copied @ 1.., Some(last)) = (undo.commit(&mut self.keyspace), &self.scripts.spare) {
            self.scripts.reaching.remember(name_of(last.sha, &last.name), Why::LargeValues, copied);
        }
    }
}
