//! The files of users, and their way to the other nodes: `aclfile`, and the ledger of `acl-cluster`.
//!
//! ```text
//!     start:         `user` lines or aclfile --> the stored ledger on top --> the first configuration
//!     ACL SETUSER:   ledger --> the other nodes, the ledger's file --> all cores --> +OK
//!     another node:  ledger --> all cores; the file within a second
//! ```
//!
//! Not here: what is sent when, and which change wins (`acl::sharing`); what ACL LOAD keeps (`acl::Filed`).

use super::ledger_driver::LedgerDriver;
use super::Admin;
use crate::control::storage::places::{beside_nodes_conf, path};
use crate::messages::Membership;
use acl::sharing::{self, Book, Change, Sharing};
use acl::Filed;
use cluster::NodeId;
use commands::{acl_catalog, reason, CommandError};
use config::Config;
use runtime::clock::unix_ms;
use runtime::control::{read_file, replace_secret_file, unless_missing, Ctx};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

const TWO_PASSWORDS: &str =
    "'requirepass' is none of the passwords that the ACL file gives the user 'default'";

/// What a node has stored about users, beside its configuration.
pub struct StoredUsers {
    /// The users of `aclfile`.
    pub filed: Filed,
    /// The node's part in `acl-cluster`, if that is on.
    pub shared: Option<SharedUsers>,
}

/// This node's part in `acl-cluster`.
pub struct SharedUsers {
    sharing: Sharing<NodeId>,
    driver: LedgerDriver,
    /// Where the node keeps the lines that it last knew of its `aclfile`.
    lines_file: PathBuf,
    /// The lines of the `aclfile` that `lines_file` does not have yet.
    unsaved_lines: Option<Vec<u8>>,
    /// Whether the node knows no other node and has no slots.
    is_alone: bool,
    /// Whether the node knows another node.
    knows_others: bool,
}

/// Returns the configuration with the users of `aclfile` and of the stored ledger. Fails if one of the two cannot be read, or if
/// the file contradicts `requirepass`.
pub fn load_at_start(config: &Config) -> Result<(Config, StoredUsers), String> {
    let aborting = |why| format!("Aborting startup because of ACL errors: {why}");
    let (mut config, mut filed) = (config.clone(), Filed::default());
    if config.aclfile().is_some() {
        filed = read_acl_file(&config).map_err(aborting)?;
        let default = config.with_requirepass(filed.users.default_user());
        config.users_mut().replace_by(&filed.users);
        config.users_mut().put_default(default);
    }
    let shared = config.acl_cluster().then(|| load_ledger(&mut config, &mut filed)).transpose()?;
    if contradicts(&config, &filed, shared.as_ref()) {
        if !filed.is_default_unmarked {
            return Err(aborting(format!("{TWO_PASSWORDS}. Keep one of them.")));
        }
        tracing::warn!(
            "{TWO_PASSWORDS}. Those of the ACL file hold, and 'requirepass' has no effect. Keep one of them"
        );
    }
    Ok((config, StoredUsers { filed, shared }))
}

/// Whether `requirepass` and the ACL file give `default` other passwords, and the ledger does not settle that.
fn contradicts(config: &Config, filed: &Filed, shared: Option<&SharedUsers>) -> bool {
    config.contradicts_requirepass(filed.users.default_user())
        && shared.is_none_or(|shared| shared.sharing.ledger().find(sharing::USER, acl::DEFAULT).is_none())
}

/// Reads the stored ledger, and lays its users over those of the configuration.
fn load_ledger(config: &mut Config, filed: &mut Filed) -> Result<SharedUsers, String> {
    let (ledger, driver) = LedgerDriver::load(config, Book::Users)?;
    let own = config.users().clone();
    apply(ledger.entries(), config, u64::MAX);
    for user in own.iter().filter(|user| config.users().find(user.name()).is_none_or(|(_, now)| now != *user))
    {
        tracing::warn!(
            "The user '{}' is as the cluster has changed it, not as configured",
            user.name().escape_ascii()
        );
    }
    let lines_file = beside_nodes_conf(config, b".aclfile");
    let unsaved_lines = config.aclfile().map(|aclfile| {
        // A line that was edited after a change is not outdated by it. The time alone does not tell: a mounted file has a new
        // one at each start.
        let (edited_ms, earlier) = (
            runtime::control::modified_ms(path(aclfile)).unwrap_or(0),
            read_known_lines(&lines_file, config),
        );
        for entry in ledger.entries().filter(|entry| entry.stamp() < edited_ms) {
            filed.go_back(entry.name(), &earlier, config.users());
        }
        filed.text()
    });
    let sharing = Sharing::new(ledger);
    Ok(SharedUsers { sharing, driver, lines_file, unsaved_lines, is_alone: false, knows_others: true })
}

fn read_known_lines(file: &std::path::Path, config: &Config) -> Filed {
    let (name, context) = (file.display().to_string(), config.acl_context(acl_catalog()));
    let text = unless_missing(read_file(file)).map_err(|error| reason(&error));
    let read = |text: Option<Vec<u8>>| {
        acl::read_file(&name, &text.unwrap_or_default(), context).map_err(|errors| errors.to_string())
    };
    text.and_then(read).unwrap_or_else(|why| {
        tracing::warn!(
            "{name} cannot be read, so ACL LOAD may bring old passwords back. Send ACL SAVE first: {why}"
        );
        Filed::default()
    })
}

fn read_acl_file(config: &Config) -> Result<Filed, String> {
    let file = path(config.aclfile().unwrap_or_default());
    let name = file.display().to_string();
    let text = read_file(file)
        .map_err(|error| format!("Error loading ACLs, opening file '{name}': {}", reason(&error)))?;
    acl::read_file(&name, &text, config.acl_context(acl_catalog())).map_err(|errors| errors.to_string())
}

/// Makes the users what the entries say. `requirepass` holds against a `nopass` from before the node's start, as in the files.
fn apply<'a>(
    entries: impl Iterator<Item = &'a Arc<sharing::Entry>> + Clone,
    config: &mut Config,
    started_ms: u64,
) {
    let (context, before) = (config.acl_context(acl_catalog()), config.users().default_user().clone());
    let is_old = entries.clone().any(|entry| entry.name() == acl::DEFAULT && entry.stamp() < started_ms);
    let mut complaints = sharing::apply(entries, config.users_mut(), context);
    let default = config.users().default_user();
    if is_old && default.takes_any_password() && before.has_password() && config.requirepass().is_some() {
        let default = default.with_passwords_of(&before);
        config.users_mut().put_default(default);
        complaints
            .push("The user 'default' keeps its password on this node, because 'requirepass' is set".into());
    }
    complaints.iter().for_each(|complaint| tracing::warn!("{complaint}"));
}

impl SharedUsers {
    async fn save(&mut self, cx: &Ctx) -> io::Result<()> {
        self.save_lines(cx).await;
        self.driver.store(cx, self.sharing.ledger()).await
    }

    async fn save_lines(&mut self, cx: &Ctx) {
        let Some(text) = self.unsaved_lines.take() else { return };
        let file = self.lines_file.clone();
        if let Err(error) = cx.spawn_io(move || replace_secret_file(&file, &text)).await {
            let name = self.lines_file.display();
            tracing::warn!(
                "{name} cannot be written, so after a restart ACL LOAD may bring old passwords back: {error}"
            );
        }
    }
}

impl Admin {
    /// ACL LOAD: puts the users of the file into `next`, and returns the names of those that the file has or has deleted.
    pub(super) async fn load_users(
        &mut self,
        cx: &Ctx,
        next: &mut Config,
    ) -> Result<Vec<Arc<[u8]>>, CommandError> {
        let config = Arc::clone(&self.config);
        let filed = cx.spawn_io(move || Ok(read_acl_file(&config))).await.map_err(|error| reason(&error));
        let filed = filed.flatten().map_err(|why| CommandError::users_unchanged(&why))?;
        let (mut users, warnings) = filed
            .reload(&self.filed_users, next.users(), self.shared_users.is_some())
            .map_err(|problem| CommandError::users_unchanged(&problem.to_string()))?;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        if next.users().need_login() {
            users.put_default(next.with_requirepass(users.default_user()));
        }
        let loaded = users.iter().filter(|user| filed.find(user.name()).is_some());
        let gone = next.users().iter().filter(|user| users.find(user.name()).is_none());
        let names = loaded.chain(gone).map(|user| Arc::clone(user.name())).collect();
        next.users_mut().replace_by(&users);
        self.note_acl_file(filed);
        Ok(names)
    }

    /// ACL SAVE.
    pub(super) async fn save_users(&mut self, cx: &Ctx) -> Result<(), CommandError> {
        let (config, file) =
            (Arc::clone(&self.config), path(self.config.aclfile().unwrap_or_default()).to_owned());
        let write = move || replace_secret_file(&file, &acl::write_file(config.users()));
        cx.spawn_io(write).await.map_err(|error| {
            tracing::warn!("Writing the ACL file for ACL SAVE: {error}");
            CommandError::acl_not_saved()
        })?;
        self.note_acl_file(Filed {
            users: self.config.users().clone(),
            has_default: true,
            is_default_unmarked: false,
        });
        Ok(())
    }

    fn note_acl_file(&mut self, filed: Filed) {
        if contradicts(&self.config, &filed, self.shared_users.as_ref()) {
            tracing::warn!("{TWO_PASSWORDS}. The node may not start with both: remove 'requirepass', as CONFIG REWRITE does");
        }
        if let Some(shared) = &mut self.shared_users {
            shared.unsaved_lines = Some(filed.text());
        }
        self.filed_users = filed;
    }

    /// Returns the configuration that CONFIG REWRITE has to write. Fails if the node would not start with it and its ACL file.
    pub(super) fn config_to_rewrite(&self) -> Result<Config, String> {
        let mut config = Config::clone(&self.config);
        if contradicts(&config, &self.filed_users, self.shared_users.as_ref()) {
            if !self.filed_users.users.default_user().has_passwords_of(config.users().default_user()) {
                return Err(format!("{TWO_PASSWORDS}. Send ACL SAVE first"));
            }
            config.forget_requirepass();
        }
        Ok(config)
    }

    /// Takes what the cluster's executor tells of this node.
    pub(super) fn note_membership(&mut self, membership: Membership) {
        let Some(shared) = &mut self.shared_users else { return };
        (shared.is_alone, shared.knows_others) = (membership.is_alone(), membership.knows_others);
        if membership.has_slots {
            shared.sharing.handle_slots(unix_ms());
        }
    }

    /// With `acl-cluster`: tells the other nodes what these users are in `next`, and stores that. A user can be locked out
    /// while the disk is full, so the change holds even if it cannot be stored. The error says so.
    pub(super) async fn share_users(
        &mut self,
        cx: &Ctx,
        names: &[Arc<[u8]>],
        next: &Config,
        is_load: bool,
    ) -> Result<(), CommandError> {
        let Some(shared) = &mut self.shared_users else { return Ok(()) };
        let (before, after) = (self.config.users(), next.users());
        let (is_alone, knows_others) = (shared.is_alone, shared.knows_others);
        shared
            .sharing
            .publish(names, Change { now_ms: unix_ms(), before, after, is_alone, knows_others, is_load });
        let saved = shared.save(cx).await;
        self.send_users().await;
        saved.map_err(|error| CommandError::not_stored(&reason(&error)))
    }

    /// Takes another node's message about users.
    pub(super) async fn receive_users(&mut self, from: NodeId, text: &[u8]) {
        let Some(shared) = &mut self.shared_users else { return };
        match shared.sharing.handle_message(unix_ms(), from, text, self.config.users()) {
            Err(damage) => shared.driver.ignore(from, damage),
            Ok(changes) if changes.is_empty() => drop(shared.sharing.take_warnings()),
            Ok(changes) => {
                tracing::info!("Node {from} has sent changes of {} users", changes.len());
                shared.sharing.take_warnings().iter().for_each(|warning| tracing::warn!("{warning}"));
                let mut config = Config::clone(&self.config);
                apply(changes.iter(), &mut config, self.facts.start.started_ms);
                if self.lockdown.as_ref().is_some_and(|guard| guard.is_lockdown(&config)) {
                    config.users_mut().note_lockdown();
                }
                self.publish(config).await;
            }
        }
        self.send_users().await;
    }

    /// Once a second: lets the other nodes compare their users with ours, and stores what they have sent.
    pub(super) async fn compare_users(&mut self, cx: &Ctx) {
        let Some(shared) = &mut self.shared_users else { return };
        shared.driver.handle_tick();
        shared.sharing.handle_tick();
        self.store_users(cx).await;
        self.send_users().await;
    }

    /// Writes the files of `acl-cluster` if they lack something.
    pub(super) async fn store_users(&mut self, cx: &Ctx) {
        let Some(shared) = &mut self.shared_users else { return };
        drop(shared.save(cx).await);
    }

    async fn send_users(&mut self) {
        let (Some(shared), Some(bus)) = (&mut self.shared_users, &self.bus) else { return };
        shared.driver.send(bus, shared.sharing.take_messages()).await;
    }
}
