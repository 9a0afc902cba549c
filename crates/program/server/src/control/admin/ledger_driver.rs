//! What the ledgers of users, settings and indexes have in common: a file beside nodes.conf, the way to the bus, and the log.
//!
//! 1. The file is written only if it differs from the ledger. A change holds even if it cannot be stored.
//! 2. The log names a lasting problem once in [`QUIET_S`] seconds.
//!
//! Not here: what an entry means, and when a ledger is stored or sent (`users.rs`, `settings.rs`, `indexes.rs`).

use crate::control::storage::places::beside_nodes_conf;
use crate::messages::ToBus;
use cluster::NodeId;
use config::Config;
use ledger::{Book, Damaged, Ledger, Message};
use runtime::control::{Ctx, read_file, replace_secret_file, unless_missing};
use runtime::mailbox::Sender;
use state::error::reason;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

/// Rule 2.
const QUIET_S: u64 = 60;
/// How many different problems the log gets in that time. Other nodes can cause any number of them.
const MOST_PROBLEMS: usize = 64;

/// Does the I/O of one ledger.
pub struct LedgerDriver {
    book: Book,
    file: PathBuf,
    /// The digest of the ledger in the file. It is unknown after a write has failed.
    stored: Option<u128>,
    seconds: u64,
    /// The problems that the log has lately been told of.
    told: BTreeSet<String>,
}

/// Returns what the log calls the contents of a ledger, which is also the extension of its file.
fn noun(book: Book) -> &'static str {
    match book {
        Book::Users => "users",
        Book::Settings => "settings",
        Book::Indexes => "indexes",
    }
}

impl LedgerDriver {
    /// Reads the stored ledger, which is empty without its file. Fails if the file cannot be read.
    pub fn load(config: &Config, book: Book) -> Result<(Ledger, LedgerDriver), String> {
        let what = noun(book);
        let file = beside_nodes_conf(config, format!(".{what}").as_bytes());
        let read = |text: Option<Vec<u8>>| match text {
            Some(text) => Ledger::from_text(book, &text).map_err(|damage| damage.to_string()),
            None => Ok(Ledger::new(book)),
        };
        match unless_missing(read_file(&file)).map_err(|error| reason(&error)).and_then(read) {
            Ok(ledger) => {
                let stored = Some(ledger.digest());
                Ok((ledger, LedgerDriver { book, file, stored, seconds: 0, told: BTreeSet::new() }))
            }
            Err(why) => Err(format!(
                "The cluster's {what} cannot be read from {}: {why}. Without this file the node gets them from the other nodes.",
                file.display()
            )),
        }
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.seconds += 1;
        if self.seconds.is_multiple_of(QUIET_S) {
            self.told.clear();
        }
    }

    /// Replaces the file if it differs from the ledger. A failure is logged, too.
    pub async fn store(&mut self, cx: &Ctx, ledger: &Ledger) -> io::Result<()> {
        if self.stored == Some(ledger.digest()) {
            return Ok(());
        }
        let (file, copy, what) = (self.file.clone(), ledger.clone(), noun(self.book));
        let result = cx.spawn_io(move || replace_secret_file(&file, &copy.to_text())).await;
        self.stored = result.is_ok().then_some(ledger.digest());
        result.inspect_err(|error| {
            self.complain(format!(
                "The cluster's {what} cannot be stored, which is tried each second: {error}"
            ))
        })
    }

    /// Hands messages to the bus.
    pub async fn send(&self, bus: &Sender<ToBus>, messages: Vec<Message<NodeId>>) {
        let for_bus = match self.book {
            Book::Users => ToBus::Users,
            Book::Settings => ToBus::Settings,
            Book::Indexes => ToBus::Indexes,
        };
        for message in messages {
            let _ = bus.push(for_bus(message)).await;
        }
    }

    /// Logs that the message of another node cannot be read.
    pub fn ignore(&mut self, from: NodeId, damage: Damaged) {
        self.complain(format!("A message of node {from} about {} is ignored: {damage}", noun(self.book)));
    }

    /// Logs a problem (rule 2).
    pub fn complain(&mut self, text: String) {
        if self.told.len() < MOST_PROBLEMS && !self.told.contains(&text) {
            tracing::warn!("{text}");
            self.told.insert(text);
        }
    }
}
