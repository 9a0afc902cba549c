//! All users of a node.
//!
//! A session names its user by a [`UserId`], and each command looks the user up in the version that its core has. So a change
//! holds for all clients of a core as soon as the core has the new version, wherever their sessions are.

use crate::password::Hash;
use crate::{Problem, User};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The name of the user that clients are at first. There is always such a user.
pub const DEFAULT: &[u8] = b"default";

/// Users that a node may have. Each change copies their table.
const MOST_USERS: usize = 100_000;

/// Names a user until it is deleted. A later user of the same name has another id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UserId(u64);

impl UserId {
    /// The user `default`.
    pub const DEFAULT: UserId = UserId(0);
    /// The node itself, which is no user and may do everything.
    pub const NODE: UserId = UserId(u64::MAX);

    /// The place in the table. The bits above it have the version that created the user.
    #[inline]
    fn place(self) -> usize {
        (self.0 & 0xf_ffff) as usize
    }
}

/// One version of the users.
#[derive(Clone, Debug)]
pub struct Users {
    places: Vec<Option<(UserId, Arc<User>)>>,
    free: Vec<usize>,
    by_name: BTreeMap<Arc<[u8]>, UserId>,
    version: u64,
    lockdowns: u64,
}

impl Default for Users {
    /// Returns the users of a node without rules: `default`, who may do everything without a password.
    fn default() -> Users {
        Users {
            places: vec![Some((UserId::DEFAULT, Arc::new(User::default_with(None))))],
            free: Vec::new(),
            by_name: BTreeMap::from([(DEFAULT.into(), UserId::DEFAULT)]),
            version: 0,
            lockdowns: 0,
        }
    }
}

impl PartialEq for Users {
    fn eq(&self, other: &Users) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Users {
    /// Returns a number that grows with each change.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns how often the node was [locked down](crate::lockdown). Each time, the clients of `default` have to be closed.
    pub fn lockdowns(&self) -> u64 {
        self.lockdowns
    }

    /// Counts a lockdown.
    pub fn note_lockdown(&mut self) {
        self.lockdowns += 1;
    }

    /// Returns the user with this id, unless it has been deleted.
    #[inline]
    pub fn get(&self, id: UserId) -> Option<&User> {
        let (known, user) = self.places.get(id.place())?.as_ref()?;
        (*known == id).then_some(user)
    }

    /// Whether this is the id of a user that has been deleted.
    pub fn has_lost(&self, id: UserId) -> bool {
        id != UserId::NODE && self.get(id).is_none()
    }

    /// Returns the user with this name.
    pub fn find(&self, name: &[u8]) -> Option<(UserId, &User)> {
        let id = *self.by_name.get(name)?;
        Some((id, self.get(id)?))
    }

    /// Returns the user `default`.
    pub fn default_user(&self) -> &User {
        self.get(UserId::DEFAULT).expect("it cannot be removed")
    }

    /// Whether a new client has to log in before it may do anything.
    pub fn need_login(&self) -> bool {
        let user = self.default_user();
        !user.takes_any_password() || !user.is_on()
    }

    /// Returns the id of the user if the password is right and the user is on. An unknown name takes as long as a wrong
    /// password does, about.
    pub fn log_in(&self, name: &[u8], password: &[u8]) -> Option<UserId> {
        let hash = std::hint::black_box(Hash::of(password));
        self.find(name).filter(|(_, user)| user.admits(hash)).map(|(id, _)| id)
    }

    /// Returns all users, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = &User> {
        self.by_name.values().filter_map(|&id| self.get(id))
    }

    /// Adds a user, or replaces the one of the same name, whose clients stay.
    pub fn put(&mut self, user: User) -> Result<(), Problem> {
        let id = match self.by_name.get(user.name()) {
            Some(&id) => id,
            None if self.by_name.len() == MOST_USERS => return Err(Problem::TooManyUsers),
            None => {
                let place = self.free.pop().unwrap_or(self.places.len());
                self.places.resize(self.places.len().max(place + 1), None);
                UserId((self.version + 1) << 20 | place as u64)
            }
        };
        self.version += 1;
        self.by_name.insert(Arc::clone(user.name()), id);
        self.places[id.place()] = Some((id, Arc::new(user)));
        Ok(())
    }

    /// Replaces the user `default`.
    pub fn put_default(&mut self, user: User) {
        assert_eq!(&user.name()[..], DEFAULT);
        self.put(user).expect("a user that exists needs no room");
    }

    /// Deletes a user. Returns whether there was one. The user `default` stays.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        let Some(id) = (name != DEFAULT).then(|| self.by_name.remove(name)).flatten() else { return false };
        self.version += 1;
        self.places[id.place()] = None;
        self.free.push(id.place());
        true
    }

    /// Makes these users equal to the others. The clients of a user that is in both stay.
    pub fn replace_by(&mut self, others: &Users) {
        let gone = self.by_name.keys().filter(|name| others.find(name).is_none());
        for name in gone.cloned().collect::<Vec<_>>() {
            self.remove(&name);
        }
        others.iter().for_each(|user| self.put(user.clone()).expect("the others had room"));
    }
}
