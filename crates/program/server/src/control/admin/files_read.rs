//! Whether the files of the configuration are still as the node has read them.

use runtime::control::changed_ms;
use std::path::{Path, PathBuf};

/// Files, each with the time of its last change when the node last read or wrote it.
pub struct FilesRead(Vec<(PathBuf, u64)>);

impl FilesRead {
    pub fn new(files: &[(PathBuf, u64)]) -> FilesRead {
        FilesRead(files.to_vec())
    }

    /// Notes that the node has just read or written this file.
    pub fn renew(&mut self, file: &Path) {
        self.0.retain(|(other, _)| other != file);
        self.0.push((file.to_owned(), changed_ms(file).unwrap_or(u64::MAX)));
    }

    /// Returns whether nobody has changed one of them since.
    pub fn are_unchanged(&self) -> bool {
        self.0.iter().all(|(file, ms)| changed_ms(file) == Some(*ms))
    }
}
