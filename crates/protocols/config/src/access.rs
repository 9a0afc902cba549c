//! The users and the renamed commands, which are published with the directives: a change holds on all cores together.
//!
//! 1. `user` lines are read when all directives are known, because `acl-pubsub-default` may stand behind them.
//! 2. `requirepass` is the password of the user `default`, also beside `nopass`. A line with only other passwords contradicts
//!    it. CONFIG SET replaces all passwords of that user.

use crate::{Config, Id, Value};
use acl::{Catalog, Context, Renames, User, Users};
use std::sync::Arc;

impl Config {
    /// Returns the users.
    #[inline]
    pub fn users(&self) -> &Users {
        &self.users
    }

    /// Returns the users, to be changed.
    pub fn users_mut(&mut self) -> &mut Users {
        Arc::make_mut(&mut self.users)
    }

    /// Returns what `rename-command` lines say.
    #[inline]
    pub fn renames(&self) -> &Arc<Renames> {
        &self.renames
    }

    /// Returns whether protected mode keeps out the clients of other machines, because `default` has no password.
    pub fn is_protected(&self) -> bool {
        self.protected_mode() && self.users.default_user().takes_any_password()
    }

    /// Makes `requirepass` the only password of the user `default`.
    pub(crate) fn apply_requirepass(&mut self) {
        let user = self.users.default_user().with_only_password(self.requirepass());
        self.users_mut().put_default(user);
    }

    /// Returns a user as a file has it, with `requirepass` in place of the `nopass` of `default`. CONFIG REWRITE of Redis and
    /// ACL SAVE write `nopass`. Whoever adds `requirepass` beside such a file expects it to hold.
    pub fn with_requirepass(&self, user: &User) -> User {
        match &user.name()[..] == acl::DEFAULT && user.takes_any_password() {
            true => user.with_only_password(self.requirepass()),
            false => user.clone(),
        }
    }

    /// Whether `default`, as a file has it, would let clients in with other passwords, and not with `requirepass`.
    pub fn contradicts_requirepass(&self, default: &User) -> bool {
        default.is_on() && default.has_password() && self.requirepass().is_some_and(|own| !default.takes(own))
    }

    /// Unsets `requirepass`, and leaves the passwords of `default` as they are.
    pub fn forget_requirepass(&mut self) {
        self.values[Id::Requirepass as usize] = Value::Text(None);
    }

    /// Whether CONFIG REWRITE has to leave `requirepass` out, because ACL SETUSER has changed the passwords since. An ACL file
    /// may lack the new ones.
    pub(crate) fn is_requirepass_overruled(&self) -> bool {
        let user = self.users.default_user();
        user.takes_any_password() || self.aclfile().is_none() && self.contradicts_requirepass(user)
    }

    /// Returns what gives rules their meaning on this node.
    pub fn acl_context<'a>(&self, catalog: &'a Catalog) -> Context<'a> {
        Context { catalog, all_channels: self.new_users_have_all_channels(), keeps_unknown_names: false }
    }
}
