//! Who looks at the console, and which keys that user may see.

use crate::admin_port::Client;
use acl::{Access, Databases, User};
use config::Config;

/// A login, while the users of the node are unchanged.
#[derive(PartialEq, Eq)]
pub struct Identity {
    pub user: Vec<u8>,
    /// The password of the request. It has none if the user needs none, or has shown a certificate.
    pub password: Option<Vec<u8>>,
    users_version: u64,
    /// Whether what is kept for the login may have values.
    pub sees_values: bool,
}

impl Identity {
    pub fn of(client: &Client, config: &Config) -> Identity {
        Identity {
            user: client.user().to_vec(),
            password: client.login().map(|(_, password)| password.to_vec()),
            users_version: config.users().version(),
            sees_values: sees_values(client, config),
        }
    }
}

/// Returns whether a request has shown a password of its user. A user with `nopass` takes any, which proves nothing.
pub fn has_shown_password(client: &Client, config: &Config) -> bool {
    let user = config.users().find(client.user());
    client.login().is_some() && user.is_some_and(|(_, user)| !user.takes_any_password())
}

/// Returns whether a request may see values, as far as its user may read them.
pub fn sees_values(client: &Client, config: &Config) -> bool {
    config.admin_show_values() || has_shown_password(client, config)
}

/// The rights of a user on keys, whichever commands the user may run, and on commands.
pub struct KeyRights<'a>(&'a User, &'a Client);

impl<'a> KeyRights<'a> {
    /// Returns the rights of a client. Fails with a sentence.
    pub fn of(client: &'a Client, config: &'a Config) -> Result<KeyRights<'a>, String> {
        let (_, user) = config.users().find(client.user()).ok_or("The user is deleted.")?;
        Ok(KeyRights(user, client))
    }
}

impl console::browser::BrowsingRights for KeyRights<'_> {
    fn has_database(&self, db: u64) -> bool {
        u32::try_from(db).is_ok_and(|db| self.0.has_database(db))
    }

    fn may_run(&self, db: u64, command: &[&[u8]]) -> bool {
        u16::try_from(db).is_ok_and(|db| self.1.may_in(db, command))
    }
}

impl console::keys::Rights for KeyRights<'_> {
    fn may_read(&self, db: u64, key: &[u8]) -> bool {
        self.0.check(&Reading(Some((db, key)))).is_ok()
    }

    fn may_read_all(&self) -> bool {
        self.0.reads_all_keys_in(&Reading(None)) && self.0.has_all_channels()
    }

    fn may_read_none(&self) -> bool {
        self.0.reads_no_key()
    }
}

/// The reading of a key in a database. `None` stands for all databases.
struct Reading<'a>(Option<(u64, &'a [u8])>);

impl acl::Call for Reading<'_> {
    fn command(&self) -> Option<usize> {
        None
    }

    fn first_argument(&self) -> Option<&[u8]> {
        None
    }

    fn find_key(&self, allows: impl Fn(&[u8], Access) -> bool) -> Option<usize> {
        self.0.filter(|(_, key)| !allows(key, Access { read: true, write: false })).map(|_| 0)
    }

    fn find_channel(&self, _: impl Fn(&[u8], bool) -> bool) -> Option<usize> {
        None
    }

    fn find_database(&self, allowed: &Databases) -> Option<usize> {
        let db = self.0.and_then(|(db, _)| u32::try_from(db).ok());
        (!db.is_some_and(|db| allowed.contains(db))).then_some(0)
    }
}
