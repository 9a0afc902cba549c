//! `config-cluster`: the ledger of directives and libraries, its file, and its way to the other nodes.
//!
//! ```text
//!     start:           the configuration --> the stored ledger on top --> later edits and options on top
//!     CONFIG SET:      ledger --> the other nodes, the ledger's file --> all cores --> +OK
//!     FUNCTION LOAD:   the libraries --> ledger --> the other nodes, the ledger's file --> the reply
//!     another node:    ledger --> all cores, or as commands on a primary (`libraries.rs`); the file within a second
//! ```
//!
//! 1. A node that is alone shares nothing, and forgets the ledger that it has. So a node that joins never overrides a cluster.
//! 2. A directive that this node cannot follow keeps its value here. The log says so, and it is tried again.
//! 3. An edit of a file or of an option holds against the entries from before it (`own.rs`), and makes no entry. So one node can have
//!    another value, and an operator can reach one node of a cluster that a value has locked.

mod libraries;
mod own;

use super::Admin;
use super::ledger_driver::LedgerDriver;
use crate::messages::{Inbound, Membership, ToHub};
use cluster::NodeId;
use config::{Config, Id, SetContext};
use ledger::{Book, Entry, Exchange, Ledger};
use libraries::Libraries;
use node::FromControl;
use own::OwnDirectives;
use resp::OwnedBatch;
use runtime::clock::unix_ms;
use runtime::control::Ctx;
use state::error::{CommandError, reason};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// The kind of the entries of directives. Their only word is the value.
const DIRECTIVE: &str = "directive";
/// Seconds between two attempts to follow a directive.
const RETRY_S: u64 = 5;

/// This node's part in `config-cluster`.
pub struct SharedSettings {
    exchange: Exchange<NodeId>,
    driver: LedgerDriver,
    own: OwnDirectives,
    membership: Option<Membership>,
    /// The directives whose entries may not be in force.
    pending: BTreeSet<Id>,
    libraries: Libraries,
    seconds: u64,
}

/// Returns the directive of an entry, if this version has it and shares it.
fn directive_of(entry: &Entry) -> Option<Id> {
    Id::find(entry.name()).filter(|id| entry.kind() == DIRECTIVE && id.directive().is_shared())
}

fn value_of(entry: &Entry) -> &[u8] {
    entry.words().and_then(<[_]>::first).map_or(&[], Vec::as_slice)
}

/// Tells the log if `source` has another value than an entry (rule 3).
fn note_override(config: &Config, id: Id, entry: &Entry, source: &str) {
    let own = config.text_to_set(id);
    if own != value_of(entry) {
        let (name, own, shared) = (id.name(), own.escape_ascii(), value_of(entry).escape_ascii());
        tracing::warn!(
            "'{name}' is '{own}' on this node, as the {source} says. The cluster has '{shared}': CONFIG SET changes all nodes"
        );
    }
}

/// Lays the stored directives of the cluster over a configuration. Fails if their file cannot be read, or if an edit cannot
/// be dated (`own.rs`).
pub fn lay_over(config: &mut Config) -> Result<(), String> {
    if !config.config_cluster() {
        return Ok(());
    }
    let (ledger, _) = LedgerDriver::load(config, Book::Settings)?;
    let own = OwnDirectives::load(config, &ledger)?;
    for entry in ledger.entries() {
        let Some(id) = directive_of(entry) else { continue };
        if let Some(source) = own.holding_against(entry) {
            note_override(config, id, entry, source);
            continue;
        }
        // The running node tries again, and tells why it fails.
        if config
            .set(&[(entry.name(), value_of(entry))], SetContext::default())
            .is_ok_and(|it| !it.is_empty())
        {
            let (name, value) = (entry.name().escape_ascii(), value_of(entry).escape_ascii());
            tracing::warn!(
                "'{name}' is '{value}', as CONFIG SET has given it to the cluster, and not as configured"
            );
        }
    }
    Ok(())
}

impl SharedSettings {
    /// Reads the stored ledger, if the node has `config-cluster`.
    pub fn load(config: &Config) -> Result<Option<SharedSettings>, String> {
        if !config.config_cluster() {
            return Ok(None);
        }
        let (ledger, driver) = LedgerDriver::load(config, Book::Settings)?;
        let own = OwnDirectives::load(config, &ledger)?;
        let in_force = ledger.entries().filter(|entry| own.holding_against(entry).is_none());
        Ok(Some(SharedSettings {
            pending: in_force.filter_map(|entry| directive_of(entry)).collect(),
            own,
            exchange: Exchange::new(ledger),
            driver,
            membership: None,
            libraries: Libraries::default(),
            seconds: 0,
        }))
    }

    /// Notes that CONFIG REWRITE has written this file, and that the files give this configuration.
    pub(super) fn note_rewrite(&mut self, file: &Path, written: &Config) {
        self.own.note_rewrite(file, written);
        self.own.look_at_files(self.exchange.ledger());
    }

    /// Puts changes of this node into the ledger, unless it is alone (rule 1).
    fn publish(&mut self, entries: &[Arc<Entry>]) {
        if !entries.is_empty() && !self.membership.is_some_and(Membership::is_alone) {
            self.exchange.publish(entries);
            self.own.look_at_files(self.exchange.ledger());
        }
    }
}

impl Admin {
    /// Takes what the cluster's executor tells of this node.
    pub(super) async fn note_place_for_settings(&mut self, cx: &Ctx, membership: Membership) {
        // What clients have done while the node was alone stays out of the ledger (rule 1).
        if self.shared_settings.as_ref().is_some_and(|it| it.membership.is_some_and(Membership::is_alone)) {
            self.share_libraries(cx).await;
        }
        let Some(shared) = &mut self.shared_settings else { return };
        shared.membership = Some(membership);
        if membership.is_alone() && shared.exchange.ledger().entries().next().is_some() {
            tracing::info!("This node is in no cluster, so it forgets the settings of its former one");
            shared.exchange = Exchange::new(Ledger::new(Book::Settings));
            shared.pending.clear();
        }
        self.share_libraries(cx).await;
    }

    /// Tells the other nodes what these directives are in `next`, and stores that. The change holds even if it cannot be stored.
    pub(super) async fn share_directives(
        &mut self,
        cx: &Ctx,
        ids: &[Id],
        next: &Config,
    ) -> Result<(), CommandError> {
        let Some(shared) = self.shared_settings.as_mut().filter(|_| !ids.is_empty()) else { return Ok(()) };
        let stamp = shared.exchange.ledger().next_stamp(unix_ms());
        let entry =
            |id: &Id| Entry::new(DIRECTIVE, stamp, id.name().as_bytes(), Some(vec![next.text_to_set(*id)]));
        shared.publish(&ids.iter().map(entry).collect::<Vec<_>>());
        shared.pending.retain(|id| !ids.contains(id));
        self.send_settings().await;
        self.store_settings(cx).await.map_err(|error| CommandError::not_stored(&reason(&error)))
    }

    /// Takes another node's message.
    pub(super) async fn receive_settings(&mut self, cx: &Ctx, from: NodeId, text: &[u8]) {
        let Some(shared) = &mut self.shared_settings else { return };
        if shared.membership.is_some_and(Membership::is_alone) {
            return;
        }
        let changes = match Book::Settings.read(text) {
            Ok(contents) => shared.exchange.handle_message(from, contents),
            Err(damage) => return shared.driver.ignore(from, damage),
        };
        if !changes.is_empty() {
            shared.own.look_at_files(shared.exchange.ledger());
        }
        for entry in &changes {
            match (directive_of(entry), shared.own.holding_against(entry)) {
                (Some(id), Some(source)) => note_override(&self.config, id, entry, source),
                (id, _) => shared.pending.extend(id),
            }
            match directive_of(entry).is_some() || entry.kind() == libraries::LIBRARY {
                true => tracing::info!(
                    "Node {from} has sent a change of the {} '{}'",
                    entry.kind(),
                    entry.name().escape_ascii()
                ),
                false => {
                    shared.driver.complain(format!("This version does not follow the cluster's {entry:?}"))
                }
            }
        }
        self.send_settings().await;
        if !changes.is_empty() {
            self.follow_directives(cx).await;
            self.share_libraries(cx).await;
        }
    }

    /// Once a second: lets the other nodes compare their ledgers with ours, and repeats what has failed.
    pub(super) async fn compare_settings(&mut self, cx: &Ctx) {
        let Some(shared) = &mut self.shared_settings else { return };
        shared.exchange.handle_tick();
        shared.libraries.handle_tick();
        let seconds = shared.seconds;
        shared.seconds += 1;
        shared.driver.handle_tick();
        if seconds.is_multiple_of(RETRY_S) {
            self.follow_directives(cx).await;
        }
        self.share_libraries(cx).await;
        self.send_settings().await;
        drop(self.store_settings(cx).await);
    }

    /// Notes that the commands have run which give this node the cluster's libraries.
    pub(super) async fn end_change_of_libraries(&mut self, cx: &Ctx, error: Option<String>) {
        let Some(shared) = &mut self.shared_settings else { return };
        shared.libraries.note_end(error.is_some(), &self.facts.functions.all().0);
        if let Some(error) = error {
            shared.driver.complain(format!(
                "This node does not have the cluster's libraries, and tries again: {error}"
            ));
        }
        self.share_libraries(cx).await;
    }

    /// Puts the changes that clients have made to libraries into the ledger, and those of the ledger into the libraries.
    pub(super) async fn share_libraries(&mut self, cx: &Ctx) {
        let Some(shared) = &mut self.shared_settings else { return };
        let (changes, present) = self.facts.functions.take_changes();
        let entries = shared.libraries.entries_of(&changes, shared.exchange.ledger(), unix_ms());
        shared.publish(&entries);
        if shared.exchange.is_agreed() {
            shared.libraries.trust();
        } else if shared.membership.is_some_and(|it| !it.has_slots && !it.may_change_data) {
            shared.libraries.doubt(shared.exchange.ledger());
        }
        let may_change = !self.is_loading && shared.membership.is_some_and(|it| it.may_change_data);
        let commands =
            may_change.then(|| shared.libraries.commands(shared.exchange.ledger(), &present)).flatten();
        let released = shared.libraries.take_released();
        if let Some(commands) = commands {
            let _ = self.hub.push(ToHub::ChangeLibraries(commands)).await;
        }
        self.send_settings().await;
        if let Some(version) = released {
            // The reply is written already. The other nodes have the change, and the log tells of a failure.
            drop(self.store_settings(cx).await);
            for core in &self.cores {
                let _ = core.push(Inbound::Node(FromControl::LibrariesShared(version))).await;
            }
        }
    }

    /// Gives the directives the values of the ledger, as far as that is possible (rule 2).
    async fn follow_directives(&mut self, cx: &Ctx) {
        let Some(mut shared) = self.shared_settings.take() else { return };
        let mut config = Config::clone(&self.config);
        for id in std::mem::take(&mut shared.pending) {
            let Some(entry) = shared.exchange.ledger().find(DIRECTIVE, id.name().as_bytes()).cloned() else {
                continue;
            };
            let (mut next, value) = (config.clone(), value_of(&entry));
            let command = OwnedBatch::of(&[b"CONFIG", &b"SET"[..], entry.name(), value]);
            let done = match next
                .set(&[(entry.name(), value)], SetContext { refuse_missing: true, ..SetContext::default() })
            {
                Ok(changed) if changed.is_empty() => Ok(()),
                Ok(_) => self.change_machine(cx, &mut next, command.args(0)).await,
                Err(error) => Err(error),
            };
            match done {
                Ok(()) => config = next,
                Err(error) => {
                    shared.pending.insert(id);
                    shared.driver.complain(format!(
                        "This node does NOT have the cluster's '{} {}': {error}",
                        id.name(),
                        value.escape_ascii()
                    ));
                }
            }
        }
        self.shared_settings = Some(shared);
        if config != *self.config {
            self.publish(config).await;
        }
    }

    /// Writes the files if they lack something.
    pub(super) async fn store_settings(&mut self, cx: &Ctx) -> io::Result<()> {
        let Some(shared) = &mut self.shared_settings else { return Ok(()) };
        if let Err(why) = shared.own.store(cx).await {
            shared.driver.complain(why);
        }
        shared.driver.store(cx, shared.exchange.ledger()).await
    }

    async fn send_settings(&mut self) {
        let (Some(shared), Some(bus)) = (&mut self.shared_settings, &self.bus) else { return };
        shared.driver.send(bus, shared.exchange.take_messages()).await;
    }
}
