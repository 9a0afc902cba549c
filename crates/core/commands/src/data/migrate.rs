//! MIGRATE: sends keys to another server.
//!
//! ```text
//!     handler: reads options, looks for keys --> Steps::Migrate --> `node` locks the keys and dumps them
//!         --> `server` sends RESTOREs and reads replies (by [`Dialogue`]) --> `node` deletes the keys that arrived
//! ```
//!
//! 1. A key is deleted only after the target has confirmed it. Whatever fails in between, the key exists here or
//!    there, or on both sides.
//! 2. The remaining time of a key is computed when its RESTORE is sent. A key that has expired by then is not
//!    sent, and expires here.
//! 3. A hash whose fields expire is sent in the form of Redis. If the target refuses that, it is sent again in the form of
//!    Valkey.
//! 4. No key is sent before the target has agreed to change its database. It would put the key into the wrong one.

use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, Trait, at};
use crate::framework::{Exec, Steps};
use rdb::{Corrupt, Dump, FIRST_VALKEY_VERSION, Limits, kind};
use resp::write_command;
use resp::{Args, Reply, format_integer, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, INCOMPLETE, RW};
use std::sync::Arc;

pub use crate::framework::later::Migration;

type Outcome<T = ()> = Result<T, CommandError>;

const MOVED: &[KeyFlags] = &[RW, ACCESS, DELETE];
const LISTED: KeySpec = KeySpec {
    flags: KeyFlags::of(&[RW, ACCESS, DELETE, INCOMPLETE]),
    begin: Begin::Keyword("KEYS", -2),
    find: Find::Range { last: -1, step: 1, limit: 0 },
    notes: None,
};

pub(crate) const TABLE: &[Command] = &[Command::new("migrate", migrate)
    .with_trait(Trait::MovesKeys)
    .in_steps()
    .arity(-6)
    .keys(&[at(3, MOVED), LISTED])
    .keys_found_by(keys)
    .flags(&[Flags::WRITE])
    .acl(Categories::KEYSPACE.or(Categories::DANGEROUS))
    .tips(&["nondeterministic_output"])];

/// The timeout if the client gives none, or one that is not positive.
const DEFAULT_TIMEOUT_MS: u64 = 1_000;

/// Calls `each` with the index of each key: the third argument, or those after KEYS.
fn keys(args: Args, each: &mut dyn FnMut(usize)) {
    let mut i = 6;
    while let Some(option) = args.try_get(i) {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        match () {
            // A key in both places is an error, which the handler reports.
            () if is(b"keys") && !args.get(3).is_empty() => return,
            () if is(b"keys") => return (i + 1..args.len()).for_each(each),
            () if is(b"auth") => i += 2,
            () if is(b"auth2") => i += 3,
            () => i += 1,
        }
    }
    if args.len() > 3 {
        each(3);
    }
}

/// `MIGRATE host port key|"" db timeout [COPY] [REPLACE] [AUTH password | AUTH2 user password] [KEYS key ...]`
fn migrate(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let migration = Migration::read(args)?;
    if cx.facts.routing.as_ref().is_some_and(|routing| routing.sync.is_on) {
        return Err(CommandError::cluster(&cluster::ClusterError::MovesOnlyAtomically));
    }
    let mut found = false;
    keys(args, &mut |at| {
        let key = cx.key(args, at);
        found |= cx.keys.find(&key).is_some();
    });
    if !found {
        reply.simple("NOKEY");
        return Ok(());
    }
    // Only a client's connection can wait for the reply, not the primary's stream.
    match cx.session.stream.is_none() && cx.take_steps(Steps::Migrate(Box::new(migration))) {
        true => Ok(()),
        false => Err(CommandError::migrate_takes_steps()),
    }
}

impl Migration {
    fn read(args: Args<'_>) -> Outcome<Migration> {
        let (mut copy, mut replace, mut auth) = (false, false, None);
        let mut i = 6;
        while let Some(option) = args.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let following =
                |count: usize| args.try_get(i + count).map(<[u8]>::to_vec).ok_or(CommandError::Syntax);
            i += match () {
                () if is(b"copy") => {
                    copy = true;
                    1
                }
                () if is(b"replace") => {
                    replace = true;
                    1
                }
                () if is(b"auth") => {
                    // If an earlier AUTH2 has named a user, the user is kept, as in Redis.
                    let user = auth.take().and_then(|(user, _)| user);
                    auth = Some((user, following(1)?));
                    2
                }
                () if is(b"auth2") => {
                    let password = following(2)?;
                    auth = Some((Some(following(1)?), password));
                    3
                }
                () if is(b"keys") && !args.get(3).is_empty() => {
                    return Err(CommandError::migrate_keys_and_key());
                }
                () if is(b"keys") => break,
                () => return Err(CommandError::Syntax),
            };
        }
        let timeout = parse_integer(args.get(5)).ok_or(CommandError::NotInteger)?;
        let db = parse_integer(args.get(4)).ok_or(CommandError::NotInteger)?;
        let timeout_ms = u64::try_from(timeout).ok().filter(|&ms| ms > 0).unwrap_or(DEFAULT_TIMEOUT_MS);
        let (host, port) = (args.get(1).to_vec(), args.get(2).to_vec());
        Ok(Migration { host, port, db, timeout_ms, copy, replace, auth })
    }
}

/// A key that is being sent.
#[derive(Clone, Debug)]
pub struct Parcel {
    /// The name of the key.
    pub key: Vec<u8>,
    /// When the key expires, in unix milliseconds.
    pub expiry: Option<u64>,
    /// The value in the format of DUMP, in pieces.
    pub payload: Vec<Arc<Vec<u8>>>,
}

impl Parcel {
    /// Returns whether the target, which has answered with this line, may take the value in the form of Valkey.
    pub fn may_suit_valkey(&self, line: &[u8]) -> bool {
        let kind = self.payload.first().and_then(|piece| piece.first());
        matches!(kind, Some(&(kind::HASH_EXPIRING | kind::HASH_EXPIRING_LISTPACK)))
            && line.starts_with(b"-ERR ")
    }

    /// Returns the parcel in the form of Valkey. It takes as long as to read and write the whole value. `hash_seed` is the seed
    /// of hash tables.
    pub fn for_valkey(self, hash_seed: u64) -> Result<Parcel, Corrupt> {
        let limits = Limits { string_bytes: usize::MAX, ..Limits::with_seed(hash_seed) };
        let pieces: Vec<&[u8]> = self.payload.iter().map(|piece| &piece[..]).collect();
        let value = rdb::restore(&pieces.concat(), &limits)?;
        let mut payload = Vec::new();
        Dump::new(FIRST_VALKEY_VERSION).step(value.as_ref(), usize::MAX, &mut payload);
        Ok(Parcel { payload: vec![Arc::new(payload)], ..self })
    }
}

/// The commands that are sent to the target, and the meaning of its replies.
///
///     AUTH, SELECT  --> one line each     RESTORE, RESTORE, .. --> one line each
pub struct Dialogue<'m> {
    migration: &'m Migration,
    /// Whether keys are sent with RESTORE-ASKING, because the target may not own the slot yet.
    in_cluster: bool,
    /// How many replies to AUTH and SELECT are still missing.
    missing_login_replies: usize,
    /// The first error in the target's replies.
    first_error: Option<Vec<u8>>,
    /// Whether AUTH or SELECT was refused. Then no later reply counts as a success.
    login_failed: bool,
}

impl<'m> Dialogue<'m> {
    /// Makes a dialogue in which nothing has been sent.
    pub fn new(migration: &'m Migration, in_cluster: bool) -> Dialogue<'m> {
        Dialogue { migration, in_cluster, missing_login_replies: 0, first_error: None, login_failed: false }
    }

    /// Returns the commands before the first RESTORE: AUTH and SELECT, as far as they are needed. `selected` is the
    /// database that a reused connection has selected.
    pub fn login(&mut self, selected: Option<i64>) -> Vec<u8> {
        let mut bytes = Vec::new();
        let Migration { auth, db, .. } = self.migration;
        if let Some((user, password)) = auth {
            resp::Login::new(user.as_deref(), password).write(&mut bytes);
            self.missing_login_replies += 1;
        }
        if selected != Some(*db) {
            write_command(&mut bytes, [&b"SELECT"[..], &format_integer(*db)]);
            self.missing_login_replies += 1;
        }
        bytes
    }

    /// Returns the bytes before and after the payload in a key's RESTORE, or `None` if the key has expired.
    pub fn restore(&self, parcel: &Parcel, now_ms: u64) -> Option<(Vec<u8>, Vec<u8>)> {
        let ttl = match parcel.expiry {
            None => 0,
            Some(at) => at.checked_sub(now_ms)?.max(1),
        };
        let name: &[u8] = if self.in_cluster { b"RESTORE-ASKING" } else { b"RESTORE" };
        let args: [&[u8]; 3] = [name, &parcel.key, &format_integer(ttl as i64)];
        let mut front = format!("*{}\r\n", args.len() + 1 + usize::from(self.migration.replace)).into_bytes();
        for arg in args {
            front.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
            front.extend_from_slice(arg);
            front.extend_from_slice(b"\r\n");
        }
        let len: usize = parcel.payload.iter().map(|piece| piece.len()).sum();
        front.extend_from_slice(format!("${len}\r\n").as_bytes());
        let back: &[u8] = if self.migration.replace { b"\r\n$7\r\nREPLACE\r\n" } else { b"\r\n" };
        Some((front, back.to_vec()))
    }

    /// Takes one line of the target's replies, without its line end. Returns whether the key has arrived, or `None`
    /// if the line does not answer a RESTORE.
    pub fn handle_reply(&mut self, line: &[u8]) -> Option<bool> {
        // Any line that does not begin with `+` counts as an error, even from a server that does not speak RESP.
        let agrees = line.starts_with(b"+");
        if !agrees && self.first_error.is_none() {
            self.first_error = Some(line.strip_prefix(b"-").unwrap_or(line).to_vec());
        }
        if self.missing_login_replies > 0 {
            self.missing_login_replies -= 1;
            self.login_failed |= !agrees;
            return None;
        }
        Some(agrees && !self.login_failed)
    }

    /// Whether the keys have to wait for the answers to the login (rule 4). A new connection is in database 0.
    pub fn changes_database(&self, selected: Option<i64>) -> bool {
        selected.unwrap_or(0) != self.migration.db
    }

    /// Whether the target has refused AUTH or SELECT.
    pub fn has_login_failed(&self) -> bool {
        self.login_failed
    }

    /// Whether the target has answered AUTH and SELECT.
    pub fn is_login_answered(&self) -> bool {
        self.missing_login_replies == 0
    }

    /// Returns the first error of the target, in the form that the client gets.
    pub fn first_error(&self) -> Option<CommandError> {
        self.first_error.as_deref().map(CommandError::target_refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestNode;
    use resp::OwnedBatch;

    fn found(line: &str) -> Vec<usize> {
        let args: Vec<&str> = line.split(' ').collect();
        let mut at = Vec::new();
        keys(OwnedBatch::of(&args).args(0), &mut |i| at.push(i));
        at
    }

    #[test]
    fn keys_are_the_third_argument_or_follow_keys() {
        assert_eq!(found("MIGRATE h 1 k 0 0"), [3]);
        assert_eq!(found("MIGRATE h 1 k 0 0 COPY REPLACE AUTH keys"), [3]);
        assert_eq!(found("MIGRATE h 1  0 0 AUTH2 keys keys KEYS a b"), [10, 11]);
        assert!(found("MIGRATE h 1 k 0 0 KEYS a").is_empty());
    }

    #[test]
    fn options_are_checked_as_in_redis() {
        let mut node = TestNode::new();
        node.run("SET k v");
        for (line, reply) in [
            ("MIGRATE h 1 none 0 0", "+NOKEY"),
            ("MIGRATE h 1 none 0 0 COPY REPLACE AUTH2 u p", "+NOKEY"),
            ("MIGRATE h 1 k 0 0 AUTH", "-ERR syntax error"),
            ("MIGRATE h 1 k 0 0 AUTH2 u", "-ERR syntax error"),
            ("MIGRATE h 1 k 0 0 MOVE", "-ERR syntax error"),
            ("MIGRATE h 1 k 0 x", "-ERR value is not an integer or out of range"),
            ("MIGRATE h 1 k x 0", "-ERR value is not an integer or out of range"),
            (
                "MIGRATE h 1 k 0 0 KEYS a",
                "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty string",
            ),
        ] {
            node.check(line, reply);
        }
    }

    fn migration(auth: Option<(Option<Vec<u8>>, Vec<u8>)>, replace: bool) -> Migration {
        let (host, port) = (b"h".to_vec(), b"1".to_vec());
        Migration { host, port, db: 3, timeout_ms: 1, copy: false, replace, auth }
    }

    #[test]
    fn a_target_gets_commands_of_redis() {
        let migration = migration(Some((Some(b"u".to_vec()), b"p".to_vec())), true);
        let mut dialogue = Dialogue::new(&migration, true);
        let begun = dialogue.login(Some(0));
        assert_eq!(
            begun.escape_ascii().to_string(),
            r"*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$1\r\np\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n"
        );
        let payload = vec![Arc::new(b"pay".to_vec()), Arc::new(b"load".to_vec())];
        let mut parcel = Parcel { key: b"k".to_vec(), expiry: Some(105), payload };
        let (front, back) = dialogue.restore(&parcel, 100).unwrap();
        let whole = [&front[..], b"payload", &back].concat();
        assert_eq!(
            whole.escape_ascii().to_string(),
            r"*5\r\n$14\r\nRESTORE-ASKING\r\n$1\r\nk\r\n$1\r\n5\r\n$7\r\npayload\r\n$7\r\nREPLACE\r\n"
        );
        assert!(dialogue.restore(&parcel, 106).is_none(), "its time is over");
        assert!(dialogue.restore(&parcel, 105).unwrap().0.ends_with(b"$1\r\n1\r\n$7\r\n"));
        parcel.expiry = None;
        assert!(dialogue.restore(&parcel, 105).unwrap().0.ends_with(b"$1\r\n0\r\n$7\r\n"));
    }

    #[test]
    fn a_refused_key_has_not_arrived() {
        let open = migration(None, false);
        let mut dialogue = Dialogue::new(&open, false);
        assert!(dialogue.login(Some(3)).is_empty());
        assert_eq!(dialogue.handle_reply(b"+OK"), Some(true));
        assert_eq!(dialogue.handle_reply(b"-BUSYKEY Target key name already exists."), Some(false));
        assert_eq!(dialogue.handle_reply(b"+OK"), Some(true));
        assert_eq!(
            dialogue.first_error().unwrap().to_string(),
            "ERR Target instance replied with error: BUSYKEY Target key name already exists."
        );
        let mut other = Dialogue::new(&open, false);
        other.login(Some(3));
        assert_eq!(other.handle_reply(b"HTTP/1.1 400 Bad Request"), Some(false));
        let locked = migration(Some((None, b"wrong".to_vec())), false);
        let mut dialogue = Dialogue::new(&locked, false);
        dialogue.login(None);
        assert_eq!((dialogue.handle_reply(b"-WRONGPASS no"), dialogue.handle_reply(b"+OK")), (None, None));
        assert!(dialogue.is_login_answered());
        assert_eq!(dialogue.handle_reply(b"+OK"), Some(false), "where it went, we do not know");
    }
}
