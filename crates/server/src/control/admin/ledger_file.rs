//! A ledger in a file beside nodes.conf.

use crate::control::storage::places::beside_nodes_conf;
use commands::reason;
use config::Config;
use ledger::{Book, Ledger};
use runtime::control::{read_file, replace_secret_file, unless_missing, Ctx};
use std::io;
use std::path::PathBuf;

/// Where a ledger is stored.
pub struct LedgerFile(PathBuf);

impl LedgerFile {
    /// Reads the file whose name ends with `.` and `what`. Without it the ledger is empty.
    pub fn read(config: &Config, book: Book, what: &str) -> Result<(Ledger, LedgerFile), String> {
        let file = beside_nodes_conf(config, format!(".{what}").as_bytes());
        let read = |text: Option<Vec<u8>>| match text {
            Some(text) => Ledger::from_text(book, &text).map_err(|damage| damage.to_string()),
            None => Ok(Ledger::new(book)),
        };
        match unless_missing(read_file(&file)).map_err(|error| reason(&error)).and_then(read) {
            Ok(ledger) => Ok((ledger, LedgerFile(file))),
            Err(why) => Err(format!(
                "The cluster's {what} cannot be read from {}: {why}. Without this file the node gets them from the other nodes.",
                file.display()
            )),
        }
    }

    /// Replaces the file.
    pub async fn write(&self, cx: &Ctx, ledger: &Ledger) -> io::Result<()> {
        let (file, ledger) = (self.0.clone(), ledger.clone());
        cx.spawn_io(move || replace_secret_file(&file, &ledger.to_text())).await
    }
}
