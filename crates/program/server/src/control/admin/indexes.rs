//! The ledger of a cluster's indexes: its file, and its way to the cores and the other nodes. `indexes/sharing.rs` decides.
//!
//! ```text
//!     FT.CREATE:       the catalog --> ledger, its file --> the other nodes --their digests--> the reply
//!     another node:    ledger --> as commands on a primary --> the ledger's file --> the digest
//! ```

mod flushes;
mod sharing;

use super::Admin;
use super::ledger_driver::LedgerDriver;
use crate::messages::{Inbound, Membership, ToHub};
use cluster::NodeId;
use config::Config;
use ledger::Book;
use node::FromControl;
use runtime::clock::unix_ms;
use runtime::control::Ctx;
use sharing::Sharing;

/// This node's ledger of indexes.
pub struct SharedIndexes {
    sharing: Sharing,
    driver: LedgerDriver,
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
        let stored = config.cluster_enabled().then(|| LedgerDriver::load(config, Book::Indexes));
        Ok(stored
            .transpose()?
            .map(|(ledger, driver)| SharedIndexes { sharing: Sharing::new(ledger), driver }))
    }

    /// Writes the file if it lacks something. The change holds even if that fails.
    pub async fn store(&mut self, cx: &Ctx) {
        drop(self.driver.store(cx, self.sharing.ledger()).await);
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
                Err(damage) => shared.driver.ignore(from, damage),
            },
            Event::Ended(error) => sharing.handle_end(error),
            Event::Place(membership) => sharing.membership = Some(membership),
            Event::Second => {
                sharing.handle_tick();
                shared.driver.handle_tick();
            }
        }
        let (changes, catalog) = self.facts.definitions.take_changes();
        sharing.handle_changes(changes, unix_ms());
        if let Some(commands) = (!self.is_loading).then(|| sharing.follow(catalog)).flatten() {
            let _ = self.hub.push(ToHub::ChangeIndexes(commands)).await;
        }
        let node_timeout_s =
            self.config.sync_commit().then(|| self.config.cluster_node_timeout().div_ceil(1000));
        let (messages, released) = (sharing.take_messages(), sharing.take_released(node_timeout_s));
        sharing.problems.drain(..).for_each(|problem| shared.driver.complain(problem));
        if !messages.is_empty() || released.is_some() || is_second {
            // A digest confirms a change, and an older file would undo it after a crash.
            shared.store(cx).await;
        }
        shared.driver.send(bus, messages).await;
        if let Some(version) = released {
            for core in &self.cores {
                let _ = core.push(Inbound::Node(FromControl::DefinitionsShared(version))).await;
            }
        }
    }
}
