//! The command logs: the commands that took long, or had large requests or replies, with the clients that sent them.
//!
//! ```text
//!     core 0 --command of 12 ms--.
//!     core 1 --command of 30 ms--+--> slow: 7, 6, 5, ..     --> SLOWLOG GET, COMMANDLOG GET
//!     core 1 --reply of 2 MB--------> large-reply: 1, 0     --> COMMANDLOG GET
//! ```
//!
//! All cores write to the same logs, so the ids of each grow in the order in which the commands ended. A core takes a log's lock
//! only for a command that reaches its threshold, and to show the log.
//!
//! Not here: how long and how large a command is (`engine`).

use crate::clients::Session;
use crate::clients::secrets::is_secret;
use crate::clients::watching::is_watching;
use config::Config;
use resp::Args;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The most bytes of the name of a client or a user that an entry keeps.
const LONGEST_NAME: usize = 1 << 10;

/// One of the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogKind {
    /// The slow log. Its values are microseconds.
    Slow,
    /// The values are the bytes of a command.
    LargeRequest,
    /// The values are the bytes of a reply.
    LargeReply,
}

/// The logs of a node.
#[derive(Debug, Default)]
pub struct CommandLogs([Mutex<Log>; 3]);

/// One of the logs.
#[derive(Debug, Default)]
pub struct Log {
    next_id: i64,
    /// The newest entry is the first.
    pub entries: VecDeque<Entry>,
    /// The sums of its values.
    pub sums: Sums,
}

/// The values of all entries that a log has got since CONFIG RESETSTAT, also of those that it has dropped.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sums {
    /// How many there were.
    pub count: u64,
    /// Their sum.
    pub total: u64,
    /// The highest of them.
    pub highest: u64,
}

/// A command in a log.
#[derive(Debug)]
pub struct Entry {
    /// The number of the entry.
    pub id: i64,
    /// When the command ended, in unix seconds.
    pub ended_s: u64,
    /// The microseconds or the bytes, by the kind of the log.
    pub value: u64,
    /// The command, shortened and without secrets.
    pub arguments: Vec<Vec<u8>>,
    /// How many arguments the command had, with its name.
    argument_count: usize,
    /// The client's address. Commands of scripts have none.
    pub client: Arc<str>,
    /// The name that the client has set.
    pub client_name: Option<Arc<[u8]>>,
    /// The core to which the client is connected.
    pub core: u8,
    /// The name of the client's user. The node's own commands have none.
    pub user: Option<Arc<[u8]>>,
}

impl Entry {
    /// Returns the name of the command, and how many arguments follow it.
    pub fn without_arguments(&self) -> Vec<Vec<u8>> {
        let more = (self.argument_count > 1).then(|| more_arguments(self.argument_count - 1));
        self.arguments.iter().take(1).cloned().chain(more).collect()
    }
}

impl LogKind {
    /// Returns the value from which on a command is logged. No command reaches that of a log that is off.
    pub fn threshold(self, config: &Config) -> u64 {
        let threshold = match self {
            LogKind::Slow => config.slowlog_log_slower_than(),
            LogKind::LargeRequest => config.commandlog_request_larger_than(),
            LogKind::LargeReply => config.commandlog_reply_larger_than(),
        };
        u64::try_from(threshold).unwrap_or(u64::MAX)
    }

    fn max_len(self, config: &Config) -> usize {
        match self {
            LogKind::Slow => config.slowlog_max_len(),
            LogKind::LargeRequest => config.commandlog_large_request_max_len(),
            LogKind::LargeReply => config.commandlog_large_reply_max_len(),
        }
    }
}

impl CommandLogs {
    /// Locks a log, and cuts it to the length that the configuration allows.
    pub fn open(&self, kind: LogKind, config: &Config) -> MutexGuard<'_, Log> {
        // Nobody panics while holding this lock, so what it guards is whole.
        let mut log = self.0[kind as usize].lock().unwrap_or_else(PoisonError::into_inner);
        log.entries.truncate(kind.max_len(config));
        log
    }

    /// Returns how many entries a log has.
    pub fn len(&self, kind: LogKind, config: &Config) -> usize {
        self.open(kind, config).entries.len()
    }

    /// Adds a command that has ended at `now_ms`, if its value reaches the log's threshold. Returns the id of its entry.
    pub fn note(
        &self,
        (kind, value): (LogKind, u64),
        session: &Session,
        args: Args<'_>,
        config: &Config,
        now_ms: u64,
    ) -> Option<i64> {
        if value < kind.threshold(config) || is_watching(session, args) {
            return None;
        }
        let (client, client_name) = (Arc::clone(&session.peer), name_of(session));
        let (arguments, ended_s) = (shortened(args, config), now_ms / 1000);
        let mut log = self.open(kind, config);
        let id = log.next_id;
        log.next_id += 1;
        let Sums { count, total, highest } = log.sums;
        log.sums = Sums { count: count + 1, total: total.saturating_add(value), highest: highest.max(value) };
        log.entries.push_front(Entry {
            id,
            ended_s,
            value,
            arguments,
            argument_count: args.len(),
            client,
            client_name,
            core: session.listed_at(),
            user: user_of(session, config),
        });
        log.entries.truncate(kind.max_len(config));
        Some(id)
    }

    /// Sets the client of an entry of the slow log whose command ran on a core that does not know its clients.
    pub fn set_slow_client(&self, id: i64, session: &Session, config: &Config) {
        if let Some(entry) = self.open(LogKind::Slow, config).entries.iter_mut().find(|entry| entry.id == id)
        {
            (entry.client, entry.client_name) = (Arc::clone(&session.peer), name_of(session));
            (entry.core, entry.user) = (session.listed_at(), user_of(session, config));
        }
    }
}

/// Returns the name of a client as a log keeps it.
fn name_of(session: &Session) -> Option<Arc<[u8]>> {
    session.name.as_ref().map(shortened_name)
}

fn user_of(session: &Session, config: &Config) -> Option<Arc<[u8]>> {
    config.users().get(session.user).map(|user| shortened_name(user.name()))
}

fn shortened_name(name: &Arc<[u8]>) -> Arc<[u8]> {
    name.get(..LONGEST_NAME).map_or_else(|| Arc::clone(name), Arc::from)
}

fn more_arguments(count: usize) -> Vec<u8> {
    format!("... ({count} more arguments)").into_bytes()
}

/// Returns the arguments as a log keeps them: not too many, not too long, and without passwords. If some are left out, the last
/// one tells how many.
fn shortened(args: Args<'_>, config: &Config) -> Vec<Vec<u8>> {
    let (most, most_bytes) = (config.slowlog_entry_max_argc(), config.slowlog_entry_max_string_len());
    let is_whole = args.len() <= most;
    let kept = if is_whole { args.len() } else { most - 1 };
    let mut arguments: Vec<Vec<u8>> = (0..kept).map(|at| shortened_argument(args, at, most_bytes)).collect();
    if !is_whole {
        arguments.push(more_arguments(args.len() - kept));
    }
    arguments
}

fn shortened_argument(args: Args<'_>, at: usize, most_bytes: usize) -> Vec<u8> {
    let argument = args.get(at);
    match argument.len().saturating_sub(most_bytes) {
        _ if is_secret(args, at) => b"(redacted)".to_vec(),
        0 => argument.to_vec(),
        more => [&argument[..most_bytes], format!("... ({more} more bytes)").as_bytes()].concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    #[test]
    fn long_commands_are_shortened() {
        let shown = |words: &[String]| shortened(OwnedBatch::of(words).args(0), &Config::default());
        let words = |count: usize| (0..count).map(|word| word.to_string()).collect::<Vec<_>>();
        assert_eq!(shown(&words(32)).len(), 32);
        let long = shown(&words(33));
        assert_eq!(
            (long.len(), &long[30][..], &long[31][..]),
            (32, &b"30"[..], &b"... (2 more arguments)"[..])
        );
        let argument = |bytes: usize| shown(&["set".into(), "x".repeat(bytes)])[1].clone();
        assert_eq!(argument(128), vec![b'x'; 128]);
        assert_eq!(argument(129), [&[b'x'; 128][..], b"... (1 more bytes)"].concat());
    }

    #[test]
    fn a_long_name_of_a_client_is_shortened() {
        let kept = |len: usize| name_of(&Session { name: Some(vec![b'n'; len].into()), ..Session::nobody() });
        assert_eq!([5, 1 << 20].map(|len| kept(len).map(|name| name.len())), [Some(5), Some(LONGEST_NAME)]);
    }

    #[test]
    fn passwords_are_not_kept() {
        for words in [&["AUTH", "secret"][..], &["config", "set", "timeout", "0", "RequirePass", "secret"]] {
            let batch = OwnedBatch::of(words);
            let kept = shortened(batch.args(0), &Config::default());
            assert_eq!(kept.last().map(Vec::as_slice), Some(&b"(redacted)"[..]), "{words:?}");
            assert_eq!(kept[0], words[0].as_bytes());
        }
    }
}
