//! Keeps the [`Watermark`] of the AOF in a file beside nodes.conf. The thread that writes the AOF writes this file, too.

use aof::{Batch, Record};
use replication::sync::Watermark;
use runtime::control::DataFile;
use std::io;
use std::path::PathBuf;

/// The file of the watermark.
pub struct WatermarkFile {
    path: PathBuf,
    file: Option<DataFile>,
    mark: Watermark,
    /// Whether the last write has failed. Only the first failure in a row is logged.
    has_failed: bool,
}

impl WatermarkFile {
    /// Returns a file that is made by the first write. `boot` is the kernel's boot id.
    pub fn new(path: PathBuf, boot: String) -> WatermarkFile {
        WatermarkFile { path, file: None, mark: Watermark { offset: 0, boot }, has_failed: false }
    }

    /// Prepares for a batch. Returns the offset to [`set`](WatermarkFile::set) when all of the batch is written.
    pub fn begin(&mut self, batch: &Batch) -> Option<u64> {
        if !batch.covered.is_complete {
            // An AOF that begins anew may have the lower offsets of another history.
            self.set(0);
            return None;
        }
        batch.records.iter().rev().find_map(|record| match record {
            Record::Body(_, end) => Some(end.offset),
            Record::History(_, offset) => Some(*offset),
            _ => None,
        })
    }

    /// Writes an offset. After a failure the file has an earlier one, or none, and the AOF goes on.
    pub fn set(&mut self, offset: u64) {
        self.mark.offset = offset;
        let error = self.write().err();
        if let Some(error) = error.as_ref().filter(|_| !self.has_failed) {
            tracing::warn!("{} cannot be written: {error}", self.path.display());
        }
        self.has_failed = error.is_some();
    }

    fn write(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(DataFile::create(&self.path)?),
        };
        file.replace_start(self.mark.text().as_bytes())
    }
}
