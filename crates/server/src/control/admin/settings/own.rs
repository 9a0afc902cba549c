//! Since when the node's own configuration has had each shared directive as it is. Of an edit and a CONFIG SET, the later one holds.
//!
//! 1. An option that the last start lacked, or had with other arguments, dates from this start.
//! 2. A line that was added, changed or removed dates from the last change of the files. An option hides it.
//! 3. If the last start is not known, as on a new node or after an upgrade, all of them are older than every CONFIG SET. So is what
//!    CONFIG REWRITE writes.
//! 4. A line may be older than its date. So an edit to a value that a CONFIG SET has replaced since the last start stops the start.
//!
//! The dates are in `nodes.conf.options`.

use super::{directive_of, value_of, DIRECTIVE};
use crate::control::admin::record_file::RecordFile;
use config::{Config, Id};
use ledger::{Entry, Ledger, Lines, Record};
use runtime::clock::unix_ms;
use runtime::control::Ctx;

/// The kind of the record's entries for lines of files. Those for options have the kind [`DIRECTIVE`].
const LINE: &str = "line";
/// What the log calls a line that holds against an entry.
const EDITED_FILE: &str = "edited file";

/// The options and the lines of this start, with their dates.
pub struct OwnDirectives {
    record: Record,
    file: RecordFile,
}

impl OwnDirectives {
    /// Compares the configuration with that of the last start. `shared` is the stored ledger of the cluster. Fails if the file of the
    /// dates cannot be read, and by rule 4.
    pub fn load(config: &Config, shared: &Ledger) -> Result<OwnDirectives, String> {
        let (last, file) = RecordFile::load(config, b".options")?;
        let (is_known, mut record) = (last.is_some(), last.unwrap_or_default());
        let (now_ms, stamp) = (unix_ms(), shared.next_stamp(unix_ms()));
        record.replace(DIRECTIVE, &of_shared(config.options()), if is_known { stamp } else { 0 }, now_ms);
        let date = record.date_of_edits(LINE, config.files_changed_ms(), stamp);
        let lines = of_shared(config.lines());
        let edited = record.replace(LINE, &lines, date.unwrap_or(0), now_ms);
        let mut own = OwnDirectives { record, file };
        for entry in edited.iter().filter_map(|name| shared.find(DIRECTIVE, name)) {
            if lines.contains_key(entry.name()) && own.holding_against(entry) == Some(EDITED_FILE) {
                own.refuse_repeat(config, entry)?;
            }
        }
        shared.entries().for_each(|entry| own.note_shared(entry));
        own.forget_held();
        Ok(own)
    }

    /// Rule 4, for an edit that would hold against this entry.
    fn refuse_repeat(&self, config: &Config, entry: &Entry) -> Result<(), String> {
        let Some(id) = directive_of(entry) else { return Ok(()) };
        let own = [config.text_to_set(id)];
        if own[0] == value_of(entry) || !self.record.may_have_held(entry.name(), DIRECTIVE, &own) {
            return Ok(());
        }
        let (name, own, shared) = (id.name(), own[0].escape_ascii(), value_of(entry).escape_ascii());
        Err(format!(
            "The line of '{name}' was edited to '{own}', which may be older than the CONFIG SET that has given the cluster '{shared}' \
             (config-cluster). Put '{shared}' into the line, and change the value by CONFIG SET. Or start with the option --{name}."
        ))
    }

    /// Notes a change of the cluster's ledger (rule 4).
    pub fn note_shared(&mut self, entry: &Entry) {
        if directive_of(entry).is_some() {
            self.record.note_held(entry.name(), DIRECTIVE, entry.words().unwrap_or_default());
        }
    }

    fn forget_held(&mut self) {
        self.record.holders().iter().for_each(|name| self.record.forget_held(name));
    }

    /// Returns what holds against this entry of a directive because it is later, in words for the log.
    pub fn holding_against(&self, entry: &Entry) -> Option<&'static str> {
        let option = self.record.find(DIRECTIVE, entry.name()).filter(|it| it.words().is_some());
        let own = option.or_else(|| self.record.find(LINE, entry.name()))?;
        (own.stamp() > entry.stamp()).then_some(if option.is_some() { "command line" } else { EDITED_FILE })
    }

    /// Notes that CONFIG REWRITE has written files that give this configuration.
    pub fn note_rewrite(&mut self, written: &Config) {
        self.record.replace(LINE, &of_shared(written.lines()), 0, unix_ms());
        self.forget_held();
    }

    /// Writes the file, unless it has these dates. Fails with a line for the log.
    pub async fn store(&mut self, cx: &Ctx) -> Result<(), String> {
        self.file.store(cx, &self.record).await
    }
}

fn of_shared<'a>(all: impl Iterator<Item = (Id, &'a [Vec<u8>])>) -> Lines {
    all.filter(|(id, _)| id.directive().is_shared())
        .map(|(id, words)| (id.name().into(), words.to_vec()))
        .collect()
}
