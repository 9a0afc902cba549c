//! Finds and counts the valid commands after damage, for an operator who has to choose a repair.
//!
//! ```text
//!     with frames        the reader has found the whole ones; their commands are counted
//!     without frames     \n* may begin a command; what can be read from there is valid
//! ```
//!
//! Without frames this is a guess: a value may contain commands, too. What looks like the rest of a transaction does not
//! count, because half of a transaction must not run.

use crate::check::Valid;
use crate::{Found, Intact, Reader, Survey};
use std::collections::VecDeque;

/// How often the rest of a file may be read, on average. Each `\n*` can begin a command that seems to last until the end
/// of the file, and a file can be full of them.
const READINGS: u64 = 4;
/// How many bytes may be read in any case: a fraction of a second.
const ALWAYS_READ: u64 = 64 << 20;
/// How many bytes are looked at in one step.
const STEP: usize = 4096;

/// Commands that are being read.
struct Run {
    start: u64,
    end: u64,
    reader: Reader,
}

pub(crate) struct Aftermath {
    /// The offset in the file of the bytes that are needed next.
    at: u64,
    length: u64,
    /// Whole frames that are not counted yet. Without frames, `None`.
    intact: Option<VecDeque<Intact>>,
    run: Option<Run>,
    /// Whether the last byte has ended a line.
    is_line_start: bool,
    /// How many bytes may still be read.
    budget: u64,
    valid: Vec<Valid>,
}

impl Aftermath {
    /// Begins after the damage of a file. Returns `None` if there is none, or no hope to find commands.
    pub fn of(survey: &Survey) -> Option<Aftermath> {
        let damage = survey.damage.as_ref()?;
        let has_frames = survey.is_ours || !damage.after.is_empty();
        let is_rdb = matches!(damage.found, Found::Rdb(_) | Found::RdbEnd);
        if is_rdb || (has_frames && damage.after.is_empty()) {
            return None;
        }
        let mut aftermath = Aftermath {
            at: survey.valid,
            length: survey.length,
            intact: has_frames.then(|| damage.after.iter().copied().collect()),
            run: None,
            is_line_start: false,
            budget: (survey.length - survey.valid).saturating_mul(READINGS).max(ALWAYS_READ),
            valid: Vec::new(),
        };
        aftermath.begin_frames();
        Some(aftermath)
    }

    /// Returns where the next bytes are needed.
    pub fn offset(&self) -> u64 {
        self.at
    }

    /// Takes bytes from there, none at the end of the file. Returns the valid commands when all are found.
    pub fn handle_bytes(&mut self, bytes: &[u8]) -> Option<Vec<Valid>> {
        let start = self.at;
        let mut is_over = bytes.is_empty() && self.run.is_none();
        if bytes.is_empty() {
            self.end_run();
        }
        // The end of a run can lead back to bytes before these, or over some that are damaged.
        while let Some(rest) = self.at.checked_sub(start).and_then(|used| bytes.get(used as usize..)) {
            if rest.is_empty() || self.is_over() {
                break;
            }
            let rest = &rest[..rest.len().min(STEP)];
            self.budget = self.budget.saturating_sub(rest.len() as u64);
            match self.run {
                Some(_) => self.follow(rest),
                None => self.look(rest),
            }
        }
        if self.at < start {
            self.budget = self.budget.saturating_sub(bytes.len() as u64);
        }
        is_over |= self.is_over();
        is_over.then(|| {
            self.end_run();
            std::mem::take(&mut self.valid)
        })
    }

    fn is_over(&self) -> bool {
        match (&self.intact, &self.run) {
            (Some(_), run) => run.is_none(),
            (None, None) => self.at >= self.length || self.budget == 0,
            (None, Some(_)) => self.budget == 0,
        }
    }

    /// Reads more of the run.
    fn follow(&mut self, bytes: &[u8]) {
        let run = self.run.as_mut().expect("the caller has seen a run");
        let left = usize::try_from(run.end - self.at).unwrap_or(usize::MAX);
        let bytes = &bytes[..bytes.len().min(left)];
        run.reader.feed(bytes);
        while run.reader.next_piece().is_some() {}
        self.at += bytes.len() as u64;
        if self.at == run.end || run.reader.is_damaged() {
            self.end_run();
        }
    }

    /// Begins to count the next whole frames.
    fn begin_frames(&mut self) {
        if let Some(next) = self.intact.as_mut().and_then(VecDeque::pop_front) {
            // Lines with times or ids may stand between whole frames, and are no damage.
            let end = self.intact.iter().flatten().next().map_or(next.end, |later| later.start);
            self.at = next.start;
            self.run = Some(Run { start: next.start, end, reader: Reader::at_record(next.start) });
        }
    }

    /// Looks for the beginning of a command.
    fn look(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte == b'*' && self.is_line_start {
                self.is_line_start = false;
                self.run = Some(Run { start: self.at, end: self.length, reader: Reader::at_record(self.at) });
                return;
            }
            self.is_line_start = byte == b'\n';
            self.at += 1;
        }
    }

    /// Keeps what the run has found, and goes on after it.
    fn end_run(&mut self) {
        let Some(run) = self.run.take() else { return };
        let survey = run.reader.finish();
        let is_rest_of_transaction =
            self.intact.is_none() && survey.damage.is_some_and(|damage| damage.found == Found::Exec);
        match self.valid.last_mut() {
            Some(last) if self.intact.is_some() && last.range.end == run.start => {
                (last.range.end, last.commands) = (survey.valid, last.commands + survey.commands);
            }
            _ if survey.commands == 0 || is_rest_of_transaction => {}
            _ => self.valid.push(Valid { range: run.start..survey.valid, commands: survey.commands }),
        }
        self.at = survey.valid;
        self.begin_frames();
    }
}
