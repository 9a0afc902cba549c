//! The users and the renamed commands, which are published with the directives: a change holds on all cores together.
//!
//! 1. `user` lines are read when all directives are known, because `acl-pubsub-default` may stand behind them.
//! 2. `requirepass` is the password of the user `default`, unless a `user` line gives it one. CONFIG SET replaces all of its
//!    passwords.

use crate::{Config, Id};
use acl::{BadRule, Catalog, Context, Renames, User, Users};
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

    /// Makes `requirepass` the only password of the user `default`.
    pub(crate) fn apply_requirepass(&mut self) {
        let user = self.users.default_user().with_only_password(self.requirepass());
        self.users_mut().put_default(user);
    }

    /// Adds the user of a `user` line.
    pub(crate) fn declare(
        &mut self,
        name: &[u8],
        rules: &[Vec<u8>],
        catalog: &Catalog,
    ) -> Result<(), BadRule> {
        let context = self.acl_context(catalog);
        let mut user = User::new(name, context)?.with_rules(rules, context)?;
        // CONFIG REWRITE of Redis writes `nopass`. Whoever adds `requirepass` to such a file expects it to hold.
        if name == acl::DEFAULT && user.takes_any_password() {
            user = user.with_only_password(self.requirepass());
        }
        Ok(self.users_mut().put(user)?)
    }

    /// Returns the users that need a `user` line. An ACL file has them all, and `requirepass` may say all about `default`.
    pub(crate) fn users_to_declare(&self) -> Vec<&User> {
        let implied = User::default_with(self.requirepass());
        self.users.iter().filter(|user| self.aclfile().is_none() && **user != implied).collect()
    }

    /// Whether CONFIG REWRITE has to leave a directive out, because its value would undo a later ACL SETUSER.
    pub(crate) fn is_overruled(&self, id: Id) -> bool {
        id == Id::Requirepass
            && self.requirepass().is_some()
            && self.users.default_user().takes_any_password()
    }

    /// Returns what gives rules their meaning on this node.
    pub fn acl_context<'a>(&self, catalog: &'a Catalog) -> Context<'a> {
        Context { catalog, all_channels: self.new_users_have_all_channels(), keeps_unknown_names: false }
    }
}
