//! The files of users, and their way to the other nodes: `aclfile`, and the ledger of `acl-cluster`.
//!
//! ```text
//!     start:         `user` lines or aclfile --> the stored ledger on top --> edits on top --> the first configuration
//!     ACL SETUSER:   ledger --> the other nodes, the ledger's file --> all cores --> +OK
//!     another node:  ledger --> all cores; the file within a second
//! ```
//!
//! Not here: what is sent when, which change wins, and what an edit does (`acl::sharing`); what ACL LOAD keeps (`acl::Filed`).

use super::Admin;
use super::files_read::FilesRead;
use super::ledger_driver::LedgerDriver;
use super::record_file::RecordFile;
use crate::control::storage::places::path;
use crate::messages::Membership;
use acl::sharing::{self, Book, Change, Conflict, Edits, Sharing};
use acl::{Filed, Users};
use cluster::NodeId;
use commands::acl_catalog;
use config::Config;
use runtime::clock::unix_ms;
use runtime::control::{Ctx, changed_ms, read_file, replace_secret_file};
use state::error::{CommandError, reason};
use std::io;
use std::path::Path;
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
    edits: Edits,
    record_file: RecordFile,
    files: FilesRead,
    /// What the configuration files and the command line give, as the node has last read or written them.
    configured: Config,
    /// Whether the node knows no other node and has no slots.
    is_alone: bool,
    /// Whether the node knows another node.
    knows_others: bool,
}

/// Returns the configuration with the users of `aclfile` and of the stored ledger. Fails if one of the two cannot be read, if
/// the file contradicts `requirepass`, or if a line has a [`Conflict`].
pub fn load_at_start(config: &Config) -> Result<(Config, StoredUsers), String> {
    let aborting = |why| format!("Aborting startup because of ACL errors: {why}");
    let (mut config, mut filed) = (config.clone(), Filed::default());
    if config.aclfile().is_some() {
        filed = read_acl_file(&config).map_err(aborting)?;
        let users = configured_users(&config, &filed);
        config.users_mut().replace_by(&users);
    }
    let shared = config.acl_cluster().then(|| load_ledger(&mut config)).transpose()?;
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

/// Returns the users that a start gets from this configuration, and from its ACL file if it has one.
fn configured_users(config: &Config, filed: &Filed) -> Users {
    if config.aclfile().is_none() {
        return config.users().clone();
    }
    let mut users = filed.users.clone();
    users.put_default(config.with_requirepass(filed.users.default_user()));
    users
}

/// Reads the stored ledger, and lays its users over those of the configuration, and the edits of the configuration over these.
fn load_ledger(config: &mut Config) -> Result<SharedUsers, String> {
    let (ledger, driver) = LedgerDriver::load(config, Book::Users)?;
    let (record, record_file) = RecordFile::load(config, b".userlines")?;
    let (configured, own) = (config.clone(), config.users().clone());
    let of_acl_file = config.aclfile().map_or(Some(0), |file| changed_ms(path(file)));
    let changed_ms = config.files_changed_ms().zip(of_acl_file).map(|(one, other)| one.max(other));
    // An option may have been changed at any time up to this start.
    let edited_ms = changed_ms.map(|ms| if config.has_users_in_options() { u64::MAX } else { ms });
    let changed_ms = changed_ms.filter(|_| !config.has_users_in_options());
    let (now_ms, context) = (ledger.next_stamp(unix_ms()), config.acl_context(acl_catalog()));
    let edits = Edits::find(record.unwrap_or_default(), &own, edited_ms, now_ms, context);
    let (sharing, mut files) = (Sharing::new(ledger.clone()), FilesRead::new(config.files()));
    config.aclfile().into_iter().for_each(|file| files.renew(path(file)));
    let mut shared = SharedUsers {
        sharing,
        driver,
        edits,
        record_file,
        files,
        configured,
        is_alone: false,
        knows_others: true,
    };
    apply(ledger.entries(), config, u64::MAX);
    for entry in ledger.entries() {
        let line = own.find(entry.name()).map(|(_, line)| line);
        if line.is_some_and(|line| shared.edits.doubts(line, changed_ms, entry, config.users())) {
            return Err(shared.advice(entry.name(), Conflict::Undated));
        }
        if !shared.lay_edit_over(entry, config)?
            && line.is_some_and(|line| config.users().find(entry.name()).is_none_or(|(_, now)| now != line))
        {
            let name = entry.name().escape_ascii();
            tracing::warn!("The user '{name}' is as the cluster has changed it, not as configured");
        }
    }
    Ok(shared)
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
    /// Notes that CONFIG REWRITE has written files that give this configuration.
    pub(super) fn note_rewrite(&mut self, file: &Path, written: Config, filed: &Filed) {
        self.configured = written;
        self.note_file(file, filed);
    }

    /// Notes that the node has read or written this file, and has these users in its ACL file.
    fn note_file(&mut self, file: &Path, filed: &Filed) {
        self.edits.note_lines(&configured_users(&self.configured, filed), unix_ms());
        self.files.renew(file);
        self.look_at_files();
    }

    /// Notes it if no file has been edited by now, so that the next start can tell which edits are later than the ledger.
    fn look_at_files(&mut self) {
        if self.files.are_unchanged() {
            self.edits.note_unedited_after(self.sharing.ledger().entries(), unix_ms());
        }
    }

    /// Lays an edit over the user that the configuration has just got from this entry. Returns whether that changes the user.
    fn lay_edit_over(&mut self, entry: &sharing::Entry, config: &mut Config) -> Result<bool, String> {
        let name = entry.name();
        let is_edited = self.edits.lay_over(entry, config.users_mut()).map_err(|it| self.advice(name, it))?;
        if is_edited {
            let name = name.escape_ascii();
            tracing::warn!(
                "The shared user '{name}' was edited in the configuration. The edit holds, and goes to all nodes"
            );
        }
        Ok(is_edited)
    }

    /// Returns what an operator has to do about a conflict in the line of this user.
    fn advice(&self, name: &[u8], conflict: Conflict) -> String {
        let (name, record) = (name.escape_ascii(), self.record_file.path.display());
        match conflict {
            Conflict::Removed => format!(
                "The user '{name}' was removed from the configuration, but as far as this node knows, the cluster shares it (acl-cluster). \
                 To delete it, start with its line once more, send ACL DELUSER {name}, and then remove the line. To keep it without a line, delete {record}."
            ),
            Conflict::Revoked => format!(
                "The edited configuration has a password of the user '{name}' that the cluster has revoked (acl-cluster). \
                 Give the line the present password or a new one. Only ACL SETUSER brings back what was revoked."
            ),
            Conflict::Unordered => format!(
                "The line of the user '{name}' was edited, and the cluster has changed the same part of it, perhaps later (acl-cluster). \
                 Delete {record} and start: the user is then as the cluster has it. Send your edit by ACL SETUSER."
            ),
            Conflict::Undated => format!(
                "The cluster's user '{name}' takes a password that the configuration does not (acl-cluster), and without {record} it \
                 is not known which is right. Give it the cluster's passwords there, or remove its line or 'requirepass', and start. \
                 Then change the password by ACL SETUSER, or by an edit and a restart."
            ),
        }
    }

    /// Writes the ledger, and then the record: an edit that the record has is not found again.
    async fn save(&mut self, cx: &Ctx) -> io::Result<()> {
        self.driver.store(cx, self.sharing.ledger()).await?;
        self.edits.forget_others(self.sharing.ledger());
        if let Some(record) = self.edits.record() {
            self.record_file.store(cx, record).await.unwrap_or_else(|why| self.driver.complain(why));
        }
        Ok(())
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
        self.store_users(cx).await;
        Ok(())
    }

    fn note_acl_file(&mut self, filed: Filed) {
        if contradicts(&self.config, &filed, self.shared_users.as_ref()) {
            tracing::warn!(
                "{TWO_PASSWORDS}. The node may not start with both: remove 'requirepass', as CONFIG REWRITE does"
            );
        }
        if let Some(shared) = &mut self.shared_users {
            shared.edits.note_channels(self.config.acl_context(acl_catalog()).all_channels);
            shared.note_file(path(self.config.aclfile().unwrap_or_default()), &filed);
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
        for entry in names.iter().filter_map(|name| shared.sharing.ledger().find(sharing::USER, name)) {
            shared.edits.note_shared(entry, after);
        }
        shared.look_at_files();
        if !is_load {
            shared.edits.handle_command(names);
        }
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
                shared.look_at_files();
                let mut config = Config::clone(&self.config);
                apply(changes.iter(), &mut config, self.facts.start.started_ms);
                for entry in &changes {
                    if let Err(why) = shared.lay_edit_over(entry, &mut config) {
                        tracing::error!(
                            "{why} Until then the edit is not in force, and this node will not start again."
                        );
                    }
                }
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
        if shared.sharing.is_agreed() || !shared.knows_others {
            let (edited, config) = (shared.edits.handle_agreement(), Arc::clone(&self.config));
            if !edited.is_empty() {
                // The log tells of a failure, and the next second tries again.
                drop(self.share_users(cx, &edited, &config, false).await);
            }
        }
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
