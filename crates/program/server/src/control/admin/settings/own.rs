//! Since when the node's own configuration has had each shared directive as it is. Of an edit and a CONFIG SET, the later one holds.
//!
//! 1. An option that the last start lacked, or had with other arguments, dates from this start.
//! 2. A line that was added, changed or removed dates from the last change of the files. An option hides it.
//! 3. If the last start is not known, as on a new node or after an upgrade, all of them are older than every CONFIG SET. So is what
//!    CONFIG REWRITE writes.
//! 4. If it is not known whether an edit or a CONFIG SET of another value is the later one, the node does not start.
//!
//! The dates are in `nodes.conf.options`.

use super::{DIRECTIVE, directive_of, value_of};
use crate::control::admin::files_read::FilesRead;
use crate::control::admin::record_file::RecordFile;
use config::{Config, Id};
use ledger::{Entry, Later, Ledger, Lines, Record};
use runtime::clock::unix_ms;
use runtime::control::Ctx;
use std::path::Path;

/// The kind of the record's entries for lines of files. Those for options have the kind [`DIRECTIVE`].
const LINE: &str = "line";

/// The options and the lines of this start, with their dates.
pub struct OwnDirectives {
    record: Record,
    file: RecordFile,
    files: FilesRead,
}

impl OwnDirectives {
    /// Compares the configuration with that of the last start. `shared` is the stored ledger of the cluster. Fails if the file of the
    /// dates cannot be read, and by rule 4.
    pub fn load(config: &Config, shared: &Ledger) -> Result<OwnDirectives, String> {
        let (last, file) = RecordFile::load(config, b".options")?;
        let (is_known, mut record) = (last.is_some(), last.unwrap_or_default());
        let (now_ms, stamp) = (unix_ms(), shared.next_stamp(unix_ms()));
        record.replace(DIRECTIVE, &of_shared(config.options()), if is_known { stamp } else { 0 }, now_ms);
        let span = record.span_of_edits(LINE, config.files_changed_ms(), stamp);
        let edited =
            record.replace(LINE, &of_shared(config.lines()), span.map_or(0, |span| span.until), now_ms);
        record.note_unedited(LINE, stamp);
        for entry in edited.iter().filter_map(|name| shared.find(DIRECTIVE, name)) {
            let has_option = record.find(DIRECTIVE, entry.name()).is_some_and(|it| it.words().is_some());
            if !has_option && span.is_some_and(|span| span.against(entry.stamp()) == Later::Unknown) {
                refuse_other_value(config, entry)?;
            }
        }
        Ok(OwnDirectives { record, file, files: FilesRead::new(config.files()) })
    }

    /// Notes it if no file has been edited by now, so that the next start can tell which edits are later than this ledger.
    pub fn look_at_files(&mut self, shared: &Ledger) {
        if self.files.are_unchanged() {
            let stamps = shared.of_kind(DIRECTIVE).map(|entry| entry.stamp());
            self.record.note_unedited(LINE, stamps.fold(unix_ms(), u64::max));
        }
    }

    /// Returns what holds against this entry of a directive because it is later, in words for the log.
    pub fn holding_against(&self, entry: &Entry) -> Option<&'static str> {
        let option = self.record.find(DIRECTIVE, entry.name()).filter(|it| it.words().is_some());
        let own = option.or_else(|| self.record.find(LINE, entry.name()))?;
        (own.stamp() > entry.stamp()).then_some(if option.is_some() { "command line" } else { "edited file" })
    }

    /// Notes that CONFIG REWRITE has written this file, and that the files give this configuration.
    pub fn note_rewrite(&mut self, file: &Path, written: &Config) {
        self.record.replace(LINE, &of_shared(written.lines()), 0, unix_ms());
        self.files.renew(file);
    }

    /// Writes the file, unless it has these dates. Fails with a line for the log.
    pub async fn store(&mut self, cx: &Ctx) -> Result<(), String> {
        self.file.store(cx, &self.record).await
    }
}

/// Rule 4.
fn refuse_other_value(config: &Config, entry: &Entry) -> Result<(), String> {
    let Some(id) = directive_of(entry).filter(|id| config.text_to_set(*id) != value_of(entry)) else {
        return Ok(());
    };
    let (name, shared) = (id.name(), value_of(entry).escape_ascii());
    Err(format!(
        "The line of '{name}' was edited, and a CONFIG SET has given the cluster '{shared}', perhaps later (config-cluster). Put that \
         value into the line, and change it by CONFIG SET. Or start with the option --{name}."
    ))
}

fn of_shared<'a>(all: impl Iterator<Item = (Id, &'a [Vec<u8>])>) -> Lines {
    all.filter(|(id, _)| id.directive().is_shared())
        .map(|(id, words)| (id.name().into(), words.to_vec()))
        .collect()
}
