//! Whether something that outlasts its command has to end with a change of the users: a subscription, a monitor, or the link of
//! a replica or an import.

use super::acl_catalog;
use acl::{User, UserId, Users};
use state::clients::Session;
use state::pushes::subscribers::Kind;
use state::replication::LinkClient;

/// Whether the client has to be closed: its user is deleted, or has lost the right to something that the node sends it.
pub fn has_lost_rights(session: &Session, config: &config::Config) -> bool {
    let users = config.users();
    let lacks_broadcast = |user| !has_command(user, "client|tracking", config.usable_databases());
    let gets_broadcast = session.tracker.as_ref().is_some_and(|tracker| tracker.options().broadcast);
    if session.monitor.is_some() && !may_keep_link(users, session.user, "monitor")
        || gets_broadcast && users.get(session.user).is_some_and(lacks_broadcast)
    {
        return true;
    }
    match (users.get(session.user), &session.subscriptions) {
        (Some(user), Some(subscriptions)) if !user.has_all_channels() => {
            [Kind::Channel, Kind::Pattern, Kind::Shard].into_iter().any(|kind| {
                subscriptions.names(kind).iter().any(|name| !user.has_channel(name, kind == Kind::Pattern))
            })
        }
        _ => users.has_lost(session.user),
    }
}

/// Whether the link has to end, because its user is deleted, is off, or has lost the command.
pub fn is_revoked(link: &LinkClient, users: &Users) -> bool {
    !may_keep_link(users, link.user, link.command)
}

/// Whether a user may keep the link that the command with this name has begun: the user exists, is on, and has the command.
fn may_keep_link(users: &Users, user: UserId, command: &str) -> bool {
    user == UserId::NODE || users.get(user).is_some_and(|user| user.is_on() && has_command(user, command, 0))
}

/// Whether a user has the command with this name, together with the first `databases` databases.
fn has_command(user: &User, command: &str, databases: u16) -> bool {
    acl_catalog().find(command.as_bytes()).is_some_and(|index| user.has_command(index, databases.into()))
}
