//! The errors of ACL: a user lacks a right, or the command ACL is refused.

use super::{CommandError, QUOTED, first_bytes, fixed};
use acl::{BadRule, Problem, Reason};
use std::sync::Arc;

/// The way by which a command came that a user may not call. Redis has other words for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// The client has sent it.
    Sent,
    /// The command is EXEC itself.
    Exec,
    /// EXEC runs it, and the user had the right when it was queued.
    Queued,
    /// A script calls it.
    Script,
}

/// A command that a user may not call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// What the user lacks.
    pub reason: Reason,
    /// The name of that command, key, channel or database.
    pub object: Vec<u8>,
    /// The name of the user.
    pub user: Arc<[u8]>,
    /// How the command came.
    pub way: Way,
}

impl Denial {
    /// Returns the reply of ACL DRYRUN, which names the object.
    pub fn explained(&self) -> Vec<u8> {
        let (before, behind) = match self.reason {
            Reason::Command => ("run the '", "' command"),
            Reason::Key => ("access the '", "' key"),
            Reason::Channel => ("access the '", "' channel"),
            Reason::Database => ("access database ", ""),
        };
        [
            b"User ",
            &self.user[..],
            b" has no permissions to ",
            before.as_bytes(),
            &self.object,
            behind.as_bytes(),
        ]
        .concat()
    }

    pub(super) fn text(&self) -> Vec<u8> {
        let (what, changed): (Vec<u8>, &str) = match self.reason {
            Reason::Command => (self.explained(), "no permission to execute the command or subcommand"),
            Reason::Key => {
                ("No permissions to access a key".into(), "no permission to touch the specified keys")
            }
            Reason::Channel => (
                "No permissions to access a channel".into(),
                "no permission to access one of the channels used as arguments",
            ),
            Reason::Database => ("No permissions to access database".into(), "no permission"),
        };
        match self.way {
            Way::Sent => [b"NOPERM ", &what[..]].concat(),
            Way::Exec => [b"EXECABORT Transaction discarded because of: NOPERM ", &what[..]].concat(),
            Way::Script => [b"ERR ACL failure in script: ", &what[..]].concat(),
            Way::Queued => format!(
                "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This \
                 command is no longer allowed for the following reason: {changed}"
            )
            .into(),
        }
    }
}

fn quoting(before: &str, input: &[u8], behind: &str) -> CommandError {
    CommandError::Bytes([before.as_bytes(), first_bytes(input, usize::MAX), behind.as_bytes()].concat())
}

impl CommandError {
    /// ACL SETUSER has a rule or a name that is not valid.
    pub fn bad_rule(BadRule { rule, problem }: &BadRule) -> CommandError {
        match problem {
            Problem::OpenSelector => {
                quoting("ERR Unmatched parenthesis in acl selector starting at '", rule, "'.")
            }
            _ if rule.is_empty() => CommandError::Text(format!("ERR {problem}").into()),
            _ => quoting("ERR Error in ACL SETUSER modifier '", rule, &format!("': {problem}")),
        }
    }

    /// ACL DELUSER names the user `default`.
    pub fn default_user_stays() -> CommandError {
        fixed("ERR The 'default' user cannot be removed")
    }

    /// ACL DRYRUN names a user that does not exist.
    pub fn user_not_found(name: &[u8]) -> CommandError {
        quoting("ERR User '", name, "' not found")
    }

    /// ACL DRYRUN names a command that does not exist.
    pub fn command_not_found(name: &[u8]) -> CommandError {
        quoting("ERR Command '", name, "' not found")
    }

    /// ACL CAT names a category that does not exist.
    pub fn unknown_category(name: &[u8]) -> CommandError {
        quoting("ERR Unknown category '", first_bytes(name, QUOTED), "'")
    }

    /// ACL LOAD or ACL SAVE without `aclfile`.
    pub fn no_acl_file() -> CommandError {
        fixed(
            "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL \
             SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order \
             to store users in the Redis configuration.",
        )
    }

    /// ACL SAVE could not write the file.
    pub fn acl_not_saved() -> CommandError {
        fixed(
            "ERR There was an error trying to save the ACLs. Please check the server logs for more information",
        )
    }

    /// The users stay as they are, because a file could not be read or written.
    pub fn users_unchanged(why: &str) -> CommandError {
        CommandError::Text(format!("ERR {why}").into())
    }

    /// RESTORE of a series with rules, by a user that may only write its key.
    pub fn rules_need_reading() -> CommandError {
        CommandError::Text(
            "NOPERM A series with compaction rules needs the permission to read its key".into(),
        )
    }

    /// A node without a password does not know yet whether its cluster has one.
    pub fn cluster_not_heard() -> CommandError {
        CommandError::Text("LOADING This node has not heard its cluster yet".into())
    }

    /// A node without a password refuses a change that would reach nodes with one.
    pub fn lacks_password_of_cluster() -> CommandError {
        let text = "NOPERM This node lacks the password of its cluster, so the user 'default' cannot change users, directives or functions, or forget nodes";
        CommandError::Text(text.into())
    }

    /// With `acl-cluster` or `config-cluster`, a change could not be written to the disk.
    pub fn not_stored(why: &str) -> CommandError {
        let text = format!(
            "ERR The change is in force and sent to the other nodes, but this node cannot store it: {why}"
        );
        CommandError::Text(text.into())
    }

    /// ACL GENPASS is asked for too few or too many bits.
    pub fn bad_password_bits() -> CommandError {
        fixed(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        )
    }

    /// The system has given no random numbers for ACL GENPASS.
    pub fn no_randomness() -> CommandError {
        fixed("ERR The system's source of random numbers cannot be read")
    }

    /// SORT has a pattern after this option, and its user may not read all keys.
    pub fn sort_pattern_denied(option: &str) -> CommandError {
        CommandError::Text(
            format!("ERR {option} option of SORT denied due to insufficient ACL permissions.").into(),
        )
    }
}
