//! Since when the node's own configuration has had each shared directive as it is. Of an edit and a CONFIG SET, the later one holds.
//!
//! 1. An option that the last start lacked, or had with other arguments, dates from this start.
//! 2. A line that was added, changed or removed dates from the last change of the files. An option hides it.
//! 3. If the last start is not known, as on a new node or after an upgrade, all of them are older than every CONFIG SET. So is what
//!    CONFIG REWRITE writes.
//!
//! The dates are in `nodes.conf.options`.

use super::DIRECTIVE;
use crate::control::admin::record_file::RecordFile;
use config::{Config, Id};
use ledger::{Entry, Ledger, Lines, Record};
use runtime::clock::unix_ms;
use runtime::control::Ctx;

/// The kind of the record's entries for lines of files. Those for options have the kind [`DIRECTIVE`].
const LINE: &str = "line";

/// The options and the lines of this start, with their dates.
pub struct OwnDirectives {
    record: Record,
    file: RecordFile,
}

impl OwnDirectives {
    /// Compares the configuration with that of the last start. `shared` is the stored ledger of the cluster. Fails if the file of the
    /// dates cannot be read.
    pub fn load(config: &Config, shared: &Ledger) -> Result<OwnDirectives, String> {
        let (last, file) = RecordFile::load(config, b".options")?;
        let (is_known, mut record) = (last.is_some(), last.unwrap_or_default());
        let (now_ms, stamp) = (unix_ms(), shared.next_stamp(unix_ms()));
        record.replace(DIRECTIVE, &of_shared(config.options()), if is_known { stamp } else { 0 }, now_ms);
        let date = record.date_of_edits(LINE, config.files_changed_ms(), stamp);
        record.replace(LINE, &of_shared(config.lines()), date.unwrap_or(0), now_ms);
        Ok(OwnDirectives { record, file })
    }

    /// Returns what holds against this entry of a directive because it is later, in words for the log.
    pub fn holding_against(&self, entry: &Entry) -> Option<&'static str> {
        let option = self.record.find(DIRECTIVE, entry.name()).filter(|it| it.words().is_some());
        let own = option.or_else(|| self.record.find(LINE, entry.name()))?;
        (own.stamp() > entry.stamp()).then_some(if option.is_some() { "command line" } else { "edited file" })
    }

    /// Notes that CONFIG REWRITE has written files that give this configuration.
    pub fn note_rewrite(&mut self, written: &Config) {
        self.record.replace(LINE, &of_shared(written.lines()), 0, unix_ms());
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
