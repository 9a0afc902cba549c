//! ACL LOG: the last commands and logins that were refused, and the counters of all.
//!
//! All cores write to one log. A core takes the lock only when it refuses something, and for ACL LOG and INFO.

use crate::clients::Session;
use crate::error::Way;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Bytes that an entry keeps of a name that a client has sent.
pub const LONGEST_NAME: usize = 4096;
/// Entries among which an equal refusal is looked for, and for how many milliseconds it counts as the same.
const GROUPED: (usize, u64) = (10, 60_000);

/// What was refused.
#[allow(missing_docs, reason = "the names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    Password,
    Command,
    Key,
    Channel,
    Certificate,
    Database,
}

impl Refused {
    /// All of them, with the ends of their names in INFO.
    pub const IN_INFO: [(Refused, &'static str); 6] = [
        (Refused::Password, "auth"),
        (Refused::Command, "cmd"),
        (Refused::Key, "key"),
        (Refused::Channel, "channel"),
        (Refused::Certificate, "tls_cert"),
        (Refused::Database, "db"),
    ];

    /// Returns the reason in ACL LOG.
    pub fn reason(self) -> &'static str {
        ["auth", "command", "key", "channel", "tls-cert", "database"][self as usize]
    }
}

impl From<acl::Reason> for Refused {
    fn from(reason: acl::Reason) -> Refused {
        match reason {
            acl::Reason::Command => Refused::Command,
            acl::Reason::Key => Refused::Key,
            acl::Reason::Channel => Refused::Channel,
            acl::Reason::Database => Refused::Database,
        }
    }
}

/// One refusal.
#[derive(Clone, Copy, Debug)]
pub struct Attempt<'a> {
    /// What was refused.
    pub refused: Refused,
    /// The name of the command, key, channel or database.
    pub object: &'a [u8],
    /// The user that the client is, or wanted to be.
    pub user: &'a [u8],
    /// How the command came.
    pub way: Way,
}

/// Equal refusals.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The number of the entry.
    pub id: u64,
    /// How many refusals it stands for.
    pub count: u64,
    /// What was refused.
    pub refused: Refused,
    /// Where the command came from, in the words of ACL LOG.
    pub context: &'static str,
    /// The name of the command, key or channel.
    pub object: Vec<u8>,
    /// The name of the user.
    pub user: Vec<u8>,
    /// The last client, without what it had queued or subscribed to.
    pub client: Session,
    /// The time of the first refusal, unix milliseconds.
    pub created_ms: u64,
    /// The time of the last one.
    pub updated_ms: u64,
}

/// The refusals of a node.
#[derive(Debug, Default)]
pub struct AclLog(Mutex<Entries>);

/// The entries of the log, and its counters.
#[derive(Debug, Default)]
pub struct Entries {
    next_id: u64,
    /// The newest entry is the first.
    pub entries: VecDeque<Entry>,
    /// By [`Refused`], since the start or CONFIG RESETSTAT.
    pub counts: [u64; Refused::IN_INFO.len()],
}

impl AclLog {
    /// Nobody panics while holding this lock, so what it guards is whole.
    pub fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a refusal. Of all entries the log keeps the newest `most`.
    #[cold]
    pub fn add(&self, attempt: Attempt<'_>, session: &Session, now_ms: u64, most: usize) {
        let short = |name: &[u8]| name[..name.len().min(LONGEST_NAME)].to_vec();
        let mut new = Entry {
            id: 0,
            count: 1,
            refused: attempt.refused,
            context: match attempt.way {
                Way::Script => "lua",
                _ if session.in_exec || session.transaction.is_some() => "multi",
                _ => "toplevel",
            },
            object: short(attempt.object),
            user: short(attempt.user),
            client: session.likeness(),
            created_ms: now_ms,
            updated_ms: now_ms,
        };
        let mut log = self.entries();
        log.counts[attempt.refused as usize] += 1;
        let is_same = |old: &Entry| {
            (old.refused, old.context, &old.object, &old.user)
                == (new.refused, new.context, &new.object, &new.user)
                && old.updated_ms.abs_diff(now_ms) <= GROUPED.1
        };
        let same = log.entries.iter().take(GROUPED.0).position(is_same);
        match same.and_then(|at| log.entries.remove(at)) {
            Some(old) => (new.id, new.count, new.created_ms) = (old.id, old.count + 1, old.created_ms),
            None => (new.id, log.next_id) = (log.next_id, log.next_id + 1),
        }
        log.entries.push_front(new);
        log.entries.truncate(most);
    }
}
