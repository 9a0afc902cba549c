//! Since when the command line has had each of its shared directives. Of an option and a CONFIG SET, the later one holds.
//!
//! 1. An option that the last start lacked, or had with other arguments, dates from this start.
//! 2. If the last start is not known, as on a new node or after an upgrade, all options are older than every CONFIG SET.
//!
//! The dates are in `nodes.conf.options`, which has the format of a ledger of settings. No other node gets them.

use super::DIRECTIVE;
use crate::control::storage::places::beside_nodes_conf;
use config::Config;
use ledger::{Book, Entry, Ledger};
use runtime::clock::unix_ms;
use runtime::control::{read_file, replace_secret_file, Ctx};
use std::io;
use std::path::PathBuf;

/// The options of this start, with their dates.
pub struct Options {
    dated: Ledger,
    file: PathBuf,
    is_stored: bool,
}

impl Options {
    /// Compares the command line with that of the last start. `shared` is the stored ledger of the cluster.
    pub fn load(config: &Config, shared: &Ledger) -> Options {
        let file = beside_nodes_conf(config, b".options");
        let last = read_file(&file).ok().and_then(|text| Ledger::from_text(Book::Settings, &text).ok());
        let (mut dated, now) = (Ledger::new(Book::Settings), shared.next_stamp(unix_ms()));
        for (id, words) in config.options().filter(|(id, _)| id.directive().is_shared()) {
            let name = id.name().as_bytes();
            let stamp = last.as_ref().map_or(0, |last| {
                last.find(DIRECTIVE, name).filter(|it| it.words() == Some(words)).map_or(now, |it| it.stamp())
            });
            dated.put(&[Entry::new(DIRECTIVE, stamp, name, Some(words.to_vec()))]);
        }
        Options { is_stored: last.is_some_and(|last| last.digest() == dated.digest()), dated, file }
    }

    /// Returns whether an option is later than this entry of a directive.
    pub fn hold_against(&self, entry: &Entry) -> bool {
        self.dated.find(DIRECTIVE, entry.name()).is_some_and(|option| option.stamp() > entry.stamp())
    }

    /// Writes the file, unless it has these options.
    pub async fn store(&mut self, cx: &Ctx) -> io::Result<()> {
        if !self.is_stored {
            let (file, text) = (self.file.clone(), self.dated.to_text());
            cx.spawn_io(move || replace_secret_file(&file, &text)).await?;
            self.is_stored = true;
        }
        Ok(())
    }
}
