//! Gives a node without a password the user `default` of its cluster. `acl::lockdown` decides.

use super::Admin;
use crate::messages::ToBus;
use acl::lockdown::{Lockdown, Origin, Reaction};
use cluster::NodeId;
use commands::{acl_catalog, Table};
use config::Config;

/// Returns the node's part in the protocol, if it shares changes. Then its bus is authenticated and encrypted, as hashes of
/// passwords need.
pub fn begin(config: &Config) -> Option<Lockdown<NodeId>> {
    (config.acl_cluster() || config.config_cluster()).then(|| Lockdown::new(is_open(config)))
}

/// Returns whether a client without a password may change users or directives.
pub fn is_open(config: &Config) -> bool {
    let rows = ["acl|setuser", "config|set"].map(|name| Table::standard().find_full_name(name.as_bytes()));
    let users = config.users();
    !users.need_login()
        && rows.into_iter().flatten().any(|(index, _)| users.default_user().has_command(index.into(), 0))
}

impl Admin {
    /// Asks the other nodes for their user `default`, if this node is open.
    pub(super) async fn ask_for_password(&self) {
        if let (Some(question), Some(bus)) = (self.lockdown.as_ref().and_then(Lockdown::question), &self.bus)
        {
            let _ = bus.push(ToBus::Lockdown(question)).await;
        }
    }

    /// Takes another node's question or answer.
    pub(super) async fn receive_lockdown(&mut self, from: Origin<NodeId>, text: &[u8]) {
        let (Some(lockdown), Some(bus)) = (&mut self.lockdown, &self.bus) else { return };
        match lockdown.handle_message(from, text, self.config.users().default_user()) {
            None => {}
            Some(Reaction::Answer(answer)) => drop(bus.push(ToBus::Lockdown(answer)).await),
            Some(Reaction::Close(entry)) => {
                let mut config = Config::clone(&self.config);
                let context = config.acl_context(acl_catalog());
                let complaints = acl::sharing::apply([&entry], config.users_mut(), context);
                // Another version may judge the same rules otherwise, and clients must not be closed each second.
                if is_open(&config) {
                    return;
                }
                complaints.iter().for_each(|complaint| tracing::warn!("{complaint}"));
                tracing::warn!(
                    "This node has no password, unlike most of its cluster, so it takes their user 'default'. Add 'requirepass' or the users to its configuration"
                );
                config.users_mut().note_lockdown();
                self.publish(config).await;
            }
        }
    }
}
