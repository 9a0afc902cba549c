//! The files of users, and their way to the other nodes: `aclfile`, and the ledger of `acl-cluster`.
//!
//! ```text
//!     start:         `user` lines or aclfile --> the stored ledger on top --> the first configuration
//!     ACL SETUSER:   ledger --> the other nodes, the ledger's file --> all cores --> +OK
//!     another node:  ledger --> all cores; the file within a second
//! ```
//!
//! Not here: what is sent when, and which change wins (`acl::sharing`).

use super::Admin;
use crate::control::storage::places::path;
use crate::messages::ToBus;
use acl::sharing::{self, Ledger, Sharing};
use acl::Users;
use cluster::NodeId;
use commands::{acl_catalog, reason, CommandError};
use config::Config;
use runtime::control::{read_file, replace_secret_file, unless_missing, Ctx};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Seconds between two lines in the log about one lasting problem.
const QUIET_S: u32 = 60;

/// This node's part in `acl-cluster`.
pub struct SharedUsers {
    sharing: Sharing<NodeId>,
    file: PathBuf,
    /// Whether the file lacks something of the ledger.
    is_unsaved: bool,
    /// Seconds until the next problem is logged.
    quiet_s: u32,
}

/// Returns the configuration with the users of `aclfile` and of the stored ledger. Fails if one of the two cannot be read.
pub fn load_at_start(config: &Config) -> Result<(Config, Option<SharedUsers>), String> {
    let mut config = config.clone();
    if config.aclfile().is_some() {
        let users =
            read_acl_file(&config).map_err(|why| format!("Aborting startup because of ACL errors: {why}"))?;
        config.users_mut().replace_by(&users);
    }
    if !config.acl_cluster() {
        return Ok((config, None));
    }
    let file = path(&[config.cluster_config_file().unwrap_or(b"nodes.conf"), b".users"].concat()).to_owned();
    let ledger = match unless_missing(read_file(&file)).map_err(|error| reason(&error)) {
        Ok(Some(text)) => Ledger::from_text(&text).map_err(|damage| damage.to_string()),
        Ok(None) => Ok(Ledger::default()),
        Err(why) => Err(why),
    };
    let ledger = ledger.map_err(|why| {
        format!(
            "The cluster's users cannot be read from {}: {why}. Without this file the node gets them from the other nodes.",
            file.display()
        )
    })?;
    let own = config.users().clone();
    apply(ledger.entries(), &mut config);
    for user in own.iter().filter(|user| config.users().find(user.name()).is_none_or(|(_, now)| now != *user))
    {
        tracing::info!(
            "The user '{}' is as the cluster has changed it, not as configured",
            user.name().escape_ascii()
        );
    }
    Ok((config, Some(SharedUsers { sharing: Sharing::new(ledger), file, is_unsaved: false, quiet_s: 0 })))
}

fn read_acl_file(config: &Config) -> Result<Users, String> {
    let file = path(config.aclfile().unwrap_or_default());
    let name = file.display().to_string();
    let text = read_file(file)
        .map_err(|error| format!("Error loading ACLs, opening file '{name}': {}", reason(&error)))?;
    acl::read_file(&name, &text, config.requirepass(), config.acl_context(acl_catalog()))
        .map_err(|errors| errors.to_string())
}

fn apply<'a>(entries: impl IntoIterator<Item = &'a Arc<sharing::Entry>>, config: &mut Config) {
    let context = config.acl_context(acl_catalog());
    sharing::apply(entries, config.users_mut(), context)
        .iter()
        .for_each(|complaint| tracing::warn!("{complaint}"));
}

impl SharedUsers {
    async fn save(&mut self, cx: &Ctx) -> io::Result<()> {
        let (file, ledger) = (self.file.clone(), self.sharing.ledger().clone());
        let result = cx.spawn_io(move || replace_secret_file(&file, &ledger.to_text())).await;
        self.is_unsaved = result.is_err();
        result
    }

    fn complain(&mut self, text: std::fmt::Arguments<'_>) {
        if self.quiet_s == 0 {
            self.quiet_s = QUIET_S;
            tracing::warn!("{text}");
        }
    }
}

impl Admin {
    /// ACL LOAD: puts the users of the file into `next`, and returns the names of all users that it has or had.
    pub(super) async fn load_users(
        &self,
        cx: &Ctx,
        next: &mut Config,
    ) -> Result<Vec<Arc<[u8]>>, CommandError> {
        let config = Arc::clone(&self.config);
        let users = cx.spawn_io(move || Ok(read_acl_file(&config))).await.map_err(|error| reason(&error));
        let users = users.flatten().map_err(|why| CommandError::users_unchanged(&why))?;
        let gone = next.users().iter().filter(|user| users.find(user.name()).is_none());
        let names = users.iter().chain(gone).map(|user| Arc::clone(user.name())).collect();
        next.users_mut().replace_by(&users);
        Ok(names)
    }

    /// ACL SAVE.
    pub(super) async fn save_users(&self, cx: &Ctx) -> Result<(), CommandError> {
        let (config, file) =
            (Arc::clone(&self.config), path(self.config.aclfile().unwrap_or_default()).to_owned());
        let write = move || replace_secret_file(&file, &acl::write_file(config.users()));
        cx.spawn_io(write).await.map_err(|error| {
            tracing::warn!("Writing the ACL file for ACL SAVE: {error}");
            CommandError::acl_not_saved()
        })
    }

    /// With `acl-cluster`: tells the other nodes what these users are in `next`, and stores that. A user can be locked out
    /// while the disk is full, so the change holds even if it cannot be stored. The error says so.
    pub(super) async fn share_users(
        &mut self,
        cx: &Ctx,
        names: &[Arc<[u8]>],
        next: &Config,
    ) -> Result<(), CommandError> {
        let Some(shared) = &mut self.shared_users else { return Ok(()) };
        let changes = shared.sharing.ledger().stamp(runtime::clock::unix_ms(), names, next.users());
        shared.sharing.publish(changes);
        let saved = shared.save(cx).await;
        self.send_users().await;
        saved.map_err(|error| CommandError::users_not_stored(&reason(&error)))
    }

    /// Takes another node's message about users.
    pub(super) async fn receive_users(&mut self, from: NodeId, text: &[u8]) {
        let Some(shared) = &mut self.shared_users else { return };
        match shared.sharing.handle_message(from, text) {
            Err(damage) => {
                shared.complain(format_args!("A message of node {from} about users is ignored: {damage}"))
            }
            Ok(changes) if changes.is_empty() => {}
            Ok(changes) => {
                shared.is_unsaved = true;
                tracing::info!("Node {from} has sent changes of {} users", changes.len());
                let mut config = Config::clone(&self.config);
                apply(&changes, &mut config);
                self.publish(config).await;
            }
        }
        self.send_users().await;
    }

    /// Once a second: lets the other nodes compare their users with ours, and stores what they have sent.
    pub(super) async fn compare_users(&mut self, cx: &Ctx) {
        let Some(shared) = &mut self.shared_users else { return };
        shared.quiet_s = shared.quiet_s.saturating_sub(1);
        shared.sharing.handle_tick();
        self.store_users(cx).await;
        self.send_users().await;
    }

    /// Writes the ledger's file if it lacks something.
    pub(super) async fn store_users(&mut self, cx: &Ctx) {
        let Some(shared) = self.shared_users.as_mut().filter(|shared| shared.is_unsaved) else { return };
        if let Err(error) = shared.save(cx).await {
            shared.complain(format_args!(
                "The cluster's users cannot be stored, which is tried each second: {error}"
            ));
        }
    }

    async fn send_users(&mut self) {
        let (Some(shared), Some(bus)) = (&mut self.shared_users, &self.bus) else { return };
        for message in shared.sharing.take_messages() {
            let _ = bus.push(ToBus::Users(message)).await;
        }
    }
}
