//! ACL LOAD: which users follow from the file, and from the users in force.
//!
//! The file may be older than a change of a password. So it is compared with what it said when the node last read or wrote it.
//!
//! 1. `default` stays as it is if the file lacks it, and keeps its passwords if the file has `nopass`.
//! 2. What nobody has edited undoes no revocation of `default` or, with `acl-cluster`, of any user: a password that was
//!    removed, `off`, or a deletion. Another node's file cannot know of them.
//! 3. In all else the file holds, as in Redis. Each user whose passwords change has a line in the log.

use crate::{DEFAULT, Problem, User, Users};

/// The users of an ACL file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filed {
    /// The users. If the file lacks `default`, that is as on a node without rules.
    pub users: Users,
    /// Whether the file has a line for `default`.
    pub has_default: bool,
    /// Whether that line is [unmarked](crate::is_unmarked).
    pub is_default_unmarked: bool,
}

impl Filed {
    /// Returns the user of this name, if the file has a line for it.
    pub fn find(&self, name: &[u8]) -> Option<&User> {
        self.users.find(name).filter(|_| name != DEFAULT || self.has_default).map(|(_, user)| user)
    }

    /// Returns the users after ACL LOAD of this file, and warnings for the log. `before` is what the file said earlier.
    pub fn reload(
        &self,
        before: &Filed,
        in_force: &Users,
        is_shared: bool,
    ) -> Result<(Users, Vec<String>), Problem> {
        let (mut users, mut warnings) = (Users::default(), Vec::new());
        let mut warn = |user: &User, what: &str| {
            warnings.push(format!("ACL LOAD: the user '{}' {what}", user.name().escape_ascii()));
        };
        for filed in self.users.iter() {
            let name = &filed.name()[..];
            let earlier = before.find(name).filter(|_| is_shared || name == DEFAULT);
            let Some((_, now)) = in_force.find(name) else {
                match earlier == Some(filed) {
                    true => {
                        warn(filed, "stays deleted: its line is older than that. ACL SAVE removes the line")
                    }
                    false => users.put(filed.clone())?,
                }
                continue;
            };
            if self.find(name).is_none() {
                if now != before.users.default_user() || before.has_default {
                    warn(now, "is not in the file, and stays as it is. ACL SAVE writes it");
                }
                users.put(now.clone())?;
                continue;
            }
            let mut user = filed.clone();
            let is_old = earlier.is_some_and(|earlier| earlier.has_passwords_of(filed));
            if name == DEFAULT && filed.takes_any_password() && now.has_password() {
                warn(
                    now,
                    "keeps its password in spite of 'nopass'. ACL SETUSER removes it, and ACL SAVE writes it",
                );
                user = user.with_passwords_of(now);
            } else if is_old && filed.takes_more_passwords_than(now) {
                warn(now, "keeps its passwords: those of the file are older. ACL SAVE writes them");
                user = user.with_passwords_of(now);
            } else if !filed.has_passwords_of(now) {
                warn(now, "has the passwords of the file in place of its former ones");
            }
            if earlier == Some(filed) && filed.is_on() && !now.is_on() {
                warn(now, "stays off: its line is older than that. ACL SAVE writes it");
                user = user.turned_off();
            }
            users.put(user)?;
        }
        for gone in in_force.iter().filter(|user| self.users.find(user.name()).is_none()) {
            warn(gone, "is not in the file, and is deleted");
        }
        Ok((users, warnings))
    }
}
