//! The ledger of a cluster's indexes: its file, and its way to the cores and the other nodes. `indexes/sharing.rs` decides.
//!
//! ```text
//!     FT.CREATE:       the catalog --> ledger, its file --> the other nodes --their digests--> the reply
//!     another node:    ledger --> as commands on a primary --> the ledger's file --> the digest
//! ```

mod flushes;
mod sharing;

use super::ledger_file::LedgerFile;
use super::Admin;
use crate::messages::{Inbound, Membership, ToBus, ToHub};
use cluster::NodeId;
use config::Config;
use ledger::Book;
use node::FromControl;
use runtime::clock::{mono_us, unix_ms};
use runtime::control::Ctx;
use sharing::Sharing;

/// The time between two lines in the log about problems.
const QUIET_US: u64 = 60_000_000;

/// This node's ledger of indexes.
pub struct SharedIndexes {
    sharing: Sharing,
    file: LedgerFile,
    /// The digest of the ledger in the file.
    stored: u128,
    /// When the log may be told of the next problem, on the monotonic clock.
    quiet_until_us: u64,
}

/// Something that concerns the ledger.
pub enum Event {
    /// A client has changed definitions.
    Changed,
    /// Another node has sent this.
    Message(NodeId, Vec<u8>),
    /// The commands of the ledger have ended, with this error.
    Ended(Option<String>),
    /// The node has another place in its cluster.
    Place(Membership),
    /// A second has passed.
    Second,
}

impl SharedIndexes {
    /// Reads the stored ledger, in cluster mode.
    pub fn load(config: &Config) -> Result<Option<SharedIndexes>, String> {
        let stored = config.cluster_enabled().then(|| LedgerFile::read(config, Book::Indexes, "indexes"));
        Ok(stored.transpose()?.map(|(ledger, file)| SharedIndexes {
            stored: ledger.digest(),
            sharing: Sharing::new(ledger),
            file,
            quiet_until_us: 0,
        }))
    }

    /// Writes the file if it lacks something. The change holds even if that fails.
    pub async fn store(&mut self, cx: &Ctx) {
        let ledger = self.sharing.ledger();
        if ledger.digest() != self.stored {
            match self.file.write(cx, ledger).await {
                Ok(()) => self.stored = ledger.digest(),
                Err(error) => self.complain(&format!(
                    "The cluster's indexes cannot be stored, which is tried each second: {error}"
                )),
            }
        }
    }

    fn complain(&mut self, text: &str) {
        if mono_us() >= self.quiet_until_us {
            self.quiet_until_us = mono_us() + QUIET_US;
            tracing::warn!("{text}");
        }
    }
}

impl Admin {
    /// Takes an event, and does what follows from it.
    pub(super) async fn share_indexes(&mut self, cx: &Ctx, event: Event) {
        let (Some(shared), Some(bus)) = (&mut self.shared_indexes, &self.bus) else { return };
        let (sharing, is_second) = (&mut shared.sharing, matches!(event, Event::Second));
        match event {
            Event::Changed => {}
            Event::Message(from, text) => match Book::Indexes.read(&text) {
                Ok(contents) => sharing.handle_message(from, contents),
                Err(damage) => sharing
                    .problems
                    .push(format!("A message of node {from} about indexes is ignored: {damage}")),
            },
            Event::Ended(error) => sharing.handle_end(error),
            Event::Place(membership) => sharing.membership = Some(membership),
            Event::Second => sharing.handle_tick(),
        }
        let (changes, catalog) = self.facts.definitions.take_changes();
        sharing.handle_changes(changes, unix_ms());
        if let Some(commands) = (!self.is_loading).then(|| sharing.follow(catalog)).flatten() {
            let _ = self.hub.push(ToHub::ChangeIndexes(commands)).await;
        }
        let node_timeout_s =
            self.config.sync_commit().then(|| self.config.cluster_node_timeout().div_ceil(1000));
        let (messages, released) = (sharing.take_messages(), sharing.take_released(node_timeout_s));
        std::mem::take(&mut sharing.problems).iter().for_each(|problem| shared.complain(problem));
        if !messages.is_empty() || released.is_some() || is_second {
            // A digest confirms a change, and an older file would undo it after a crash.
            shared.store(cx).await;
        }
        for message in messages {
            let _ = bus.push(ToBus::Indexes(message)).await;
        }
        if let Some(version) = released {
            for core in &self.cores {
                let _ = core.push(Inbound::Node(FromControl::DefinitionsShared(version))).await;
            }
        }
    }
}
