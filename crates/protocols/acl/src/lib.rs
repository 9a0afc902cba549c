//! Access control lists: users, their passwords, and the commands, keys, channels and databases that they may use.
//!
//! ```text
//!     ACL SETUSER, `user` lines, aclfile --rules--> User --> Users: an immutable version that all cores read
//!                                                     '--check(Call)--> Ok, or Refusal
//!     acl-cluster: Sharing <--messages--> Sharing of other nodes
//! ```
//!
//! 1. The rules are those of Redis 7.2, with Valkey 9.1's for databases.
//! 2. A list of rules is applied as a whole or not at all.
//! 3. [`User::rules`] gives rules that make the same user again, on any node and whatever `acl-pubsub-default` is.
//! 4. A check allocates nothing.
//!
//! Not here: which arguments of a command are keys (`commands` implements [`Call`]); files, sockets and clocks.

mod catalog;
mod check;
mod error;
mod file;
pub mod lockdown;
mod password;
mod reload;
mod renames;
mod selector;
pub mod sharing;
mod user;
mod users;

pub use catalog::{Catalog, Entry};
pub use check::{Access, Call, Databases, Reason, Refusal};
pub use error::{BadRule, Problem};
pub use file::{FileErrors, is_unmarked, read_file, write_file};
pub use reload::Filed;
pub use renames::{Name, RenameError, Renames};
pub use selector::Selector;
pub use user::{Context, User};
pub use users::{DEFAULT, UserId, Users};

#[cfg(test)]
mod tests;
