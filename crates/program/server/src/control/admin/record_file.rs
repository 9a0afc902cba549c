//! The file of a [`Record`], beside nodes.conf.

use crate::control::storage::places::beside_nodes_conf;
use config::Config;
use ledger::Record;
use runtime::control::{Ctx, read_file, replace_secret_file, unless_missing};
use state::error::reason;
use std::path::PathBuf;

/// Does the I/O of one record.
pub struct RecordFile {
    pub path: PathBuf,
    /// The digest of the record in the file, if there is one.
    stored: Option<u128>,
}

impl RecordFile {
    /// Reads the record in the file with this ending, if there is one. Fails if the file cannot be read.
    pub fn load(config: &Config, ending: &[u8]) -> Result<(Option<Record>, RecordFile), String> {
        let path = beside_nodes_conf(config, ending);
        let read = |text: Option<Vec<u8>>| {
            text.map(|text| Record::from_text(&text)).transpose().map_err(|damage| damage.to_string())
        };
        match unless_missing(read_file(&path)).map_err(|error| reason(&error)).and_then(read) {
            Ok(record) => {
                let stored = record.as_ref().map(Record::digest);
                Ok((record, RecordFile { path, stored }))
            }
            Err(why) => Err(format!(
                "{} cannot be read: {why}. Without this file the node starts, and does not notice what was edited in its \
                 configuration since its last start.",
                path.display()
            )),
        }
    }

    /// Replaces the file if it differs from the record. Fails with a line for the log.
    pub async fn store(&mut self, cx: &Ctx, record: &Record) -> Result<(), String> {
        if self.stored != Some(record.digest()) {
            let (path, text) = (self.path.clone(), record.to_text());
            cx.spawn_io(move || replace_secret_file(&path, &text)).await.map_err(|error| {
                format!("{} cannot be written, which is tried each second: {error}", self.path.display())
            })?;
            self.stored = Some(record.digest());
        }
        Ok(())
    }
}
