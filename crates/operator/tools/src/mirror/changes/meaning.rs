//! What a command of a replication stream, or a keyspace event, means for the mirror. There is no I/O here.

use super::expiries::Part;
use crate::mirror::key::Key;
use commands::table::{Flags, KeyFlags, Run};
use commands::{Command, Table};
use resp::{Args, Response, parse_integer};
use slot::{Slot, SlotRange, SlotSet};

pub enum Meaning<'a> {
    Write(Write<'a>),
    Select(u64),
    Multi,
    Exec,
    /// The selected database was emptied, or all of them.
    Flush {
        is_of_all: bool,
    },
    /// Any key of these slots may have changed.
    Slots(Box<SlotSet>),
    /// Functions or indexes have changed.
    Definitions,
    /// The command changes no data.
    Nothing,
    /// The effect of the command is unknown.
    Unknown,
}

/// A command that changes keys.
#[derive(Clone, Copy)]
pub struct Write<'a> {
    pub args: Args<'a>,
    row: &'static Command,
}

/// The two commands that do what LMOVE, RPOPLPUSH or SMOVE does.
#[derive(Clone, Copy)]
pub struct Transfer<'a> {
    pub take: &'static [u8],
    pub from: &'a [u8],
    pub add: &'static [u8],
    pub to: &'a [u8],
    /// The element, if the command names it.
    pub member: Option<&'a [u8]>,
}

fn number(text: Option<&[u8]>) -> Option<u64> {
    parse_integer(text?)?.try_into().ok()
}

pub fn of_command(args: Args<'_>) -> Meaning<'_> {
    let is_script = |row: &Command| matches!(row.name, "eval" | "evalsha" | "fcall");
    let changes_keys =
        |row: &Command| (row.is_write() || row.name == "pfcount") && row.first_key(args).is_some();
    let row = Table::standard().find(args).map(|(_, row)| row);
    if let Some(row) = row.filter(|row| changes_keys(row) && !is_script(row) && !row.name.starts_with("ft."))
    {
        return Meaning::Write(Write { args, row });
    }
    let slot = |at: usize| Slot::new(number(args.try_get(at))?.try_into().ok()?);
    let slots = |ranges: Option<Vec<SlotRange>>| match ranges {
        Some(ranges) => Meaning::Slots(Box::new(ranges.into_iter().flat_map(SlotRange::slots).collect())),
        None => Meaning::Slots(Box::new(SlotSet::full())),
    };
    match &args.get(0).to_ascii_lowercase()[..] {
        b"multi" => Meaning::Multi,
        b"exec" => Meaning::Exec,
        b"select" => number(args.try_get(1)).map_or(Meaning::Unknown, Meaning::Select),
        name @ (b"flushall" | b"flushdb") => Meaning::Flush { is_of_all: name == b"flushall" },
        b"swapdb" | b"sflush" => slots(None),
        b"trimslots" => {
            slots((3..args.len()).step_by(2).map(|at| SlotRange::new(slot(at)?, slot(at + 1)?)).collect())
        }
        b"cluster" if args.try_get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"flushslot")) => {
            slots(slot(2).map(|slot| vec![SlotRange::one(slot)]))
        }
        b"ping" | b"replconf" | b"publish" | b"spublish" | b"script" | b"cluster" => Meaning::Nothing,
        // Suggestions are keys of a type that Ringslot lacks.
        b"ft.sugadd" => Meaning::Unknown,
        name if name == b"function" || name.starts_with(b"ft.") || name.starts_with(b"_ft.") => {
            Meaning::Definitions
        }
        _ if row.is_some_and(is_for_replicas_only) => Meaning::Nothing,
        _ => Meaning::Unknown,
    }
}

/// Returns whether a command of the table changes no data, such as the ECHO that carries a note to a successor. The table decides, so
/// that a node can put any such command into its stream.
fn is_for_replicas_only(row: &Command) -> bool {
    !row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE)) && !matches!(row.run, Run::Script(_))
}

/// Returns the key that a keyspace event has changed, and whether the event is a deletion.
pub fn of_event(args: Args<'_>) -> Option<(Key, bool)> {
    let (channel, message) = (args.try_get(2)?, args.try_get(3)?);
    let (head, subject) = channel.split_at(channel.iter().position(|&byte| byte == b':')? + 1);
    let (database, name, event) = match head.strip_prefix(b"__keyspace@") {
        Some(database) => (database, subject, message),
        None => (head.strip_prefix(b"__keyevent@")?, message, subject),
    };
    let key = Key::new(number(database.strip_suffix(b"__:"))?, name);
    (event != b"keymiss").then_some((key, matches!(event, b"del" | b"expired" | b"hexpired" | b"evicted")))
}

impl<'a> Write<'a> {
    /// Calls `each` with each key, and with whether the command may change it.
    pub fn for_each_key(self, mut each: impl FnMut(&'a [u8], bool)) {
        commands::rights::for_each_key_with_flags(self.row, self.args, |at, flags| {
            each(self.args.get(at), !flags.has(KeyFlags::RO))
        });
    }

    /// Returns whether expiry causes this command, too.
    pub fn is_deletion(self) -> bool {
        matches!(self.row.name, "del" | "unlink" | "hdel")
    }

    /// Returns the command for a single key and how many arguments each key has, if the keys do not depend on each other.
    pub fn divided(self) -> Option<(&'static [u8], usize)> {
        match self.row.name {
            "del" | "unlink" => Some((b"UNLINK", 1)),
            "mset" | "msetnx" if self.args.len() % 2 == 1 => Some((b"SET", 2)),
            _ => None,
        }
    }

    /// Returns the halves of a command that moves one element to another key.
    pub fn transfer(self) -> Option<Transfer<'a>> {
        let is_left = |at: usize| self.args.get(at).eq_ignore_ascii_case(b"LEFT");
        let (take, add, member): (&[u8], &[u8], _) = match (self.row.name, self.args.len()) {
            ("rpoplpush", 3) => (b"RPOP", b"LPUSH", None),
            ("lmove", 5) => (
                if is_left(3) { b"LPOP" } else { b"RPOP" },
                if is_left(4) { b"LPUSH" } else { b"RPUSH" },
                None,
            ),
            ("smove", 4) => (b"SREM", b"SADD", Some(self.args.get(3))),
            _ => return None,
        };
        Some(Transfer { take, from: self.args.get(1), add, to: self.args.get(2), member })
    }

    /// Returns whether the command has a time to live, as Redis before 7.0 sends it, and not the time of the expiry.
    pub fn has_relative_time(self) -> bool {
        match self.row.name {
            "expire" | "pexpire" | "setex" | "psetex" => true,
            name => name == "set" && self.option(3, &["EX", "PX"]).is_some(),
        }
    }

    /// Returns whether the reply has elements of a value, so that it may be much longer than the command.
    pub fn returns_elements(self) -> bool {
        matches!(
            self.row.name,
            "lpop" | "rpop" | "lmove" | "rpoplpush" | "zpopmin" | "zpopmax" | "json.arrpop"
        )
    }

    /// Returns whether the result does not depend on the old value.
    pub fn overwrites(self) -> bool {
        self.row.name == "set" && self.option(3, &["XX", "KEEPTTL", "IFEQ", "IFDEQ"]).is_none()
            || matches!(self.row.name, "setex" | "psetex")
    }

    /// Returns the database and the name of the key that the command makes in another database.
    pub fn other_database(self) -> Option<(u64, &'a [u8])> {
        let (name, database) = match self.row.name {
            "move" => (1, 2),
            "copy" => (2, self.option(3, &["DB"])? + 1),
            _ => return None,
        };
        Some((number(self.args.try_get(database))?, self.args.get(name)))
    }

    /// Returns whether the command has the same effect on the target, given equal values of its keys.
    pub fn can_be_replayed(self, is_between_ringslots: bool) -> bool {
        match self.row.name {
            // SORT may read keys that it does not name.
            "sort" => false,
            "move" | "copy" => self.other_database().is_none(),
            // The modules for JSON and sketches differ between servers in their paths, defaults and random numbers.
            name => is_between_ringslots || !name.contains('.'),
        }
    }

    /// Returns whether this is one of the JSON commands.
    pub fn is_on_json(&self) -> bool {
        self.row.name.starts_with("json.")
    }

    /// Returns whether the command makes a time series if its key is missing.
    pub fn may_make_series(self) -> bool {
        matches!(self.row.name, "ts.add" | "ts.incrby" | "ts.decrby")
    }

    /// Returns the expiry that the command gives to its keys or their fields. An unknown time is `u64::MAX`.
    pub fn expiry(self) -> Option<(Part, u64)> {
        let time = |at: usize| number(self.args.try_get(at)).unwrap_or(u64::MAX);
        match self.row.name {
            "pexpireat" => Some((Part::Key, time(2))),
            "hpexpireat" => Some((Part::Field, time(2))),
            "set" => match self.option(3, &["PXAT"]) {
                Some(at) => Some((Part::Key, time(at + 1))),
                None => self.option(3, &["EXAT", "EX", "PX"]).map(|_| (Part::Key, u64::MAX)),
            },
            "restore" | "restore-asking" => match self.args.get(3).first() {
                Some(rdb::kind::HASH_EXPIRING_DRAFT..=rdb::kind::HASH_EXPIRING_LISTPACK) => {
                    Some((Part::Field, u64::MAX))
                }
                _ => (time(2) > 0)
                    .then(|| (Part::Key, self.option(4, &["ABSTTL"]).map_or(u64::MAX, |_| time(2)))),
            },
            "expire" | "pexpire" | "setex" | "psetex" => Some((Part::Key, u64::MAX)),
            "expireat" | "getex" | "msetex" | "increx" => Some((Part::Key, u64::MAX)),
            "hexpire" | "hpexpire" | "hexpireat" | "hsetex" | "hgetex" => Some((Part::Field, u64::MAX)),
            _ => None,
        }
    }

    /// Returns whether the second key gets the expiries of the first.
    pub fn passes_expiry_on(self) -> bool {
        matches!(self.row.name, "rename" | "renamenx" | "copy")
    }

    /// Returns whether the command depends on a field of a hash that was missing, as far as the target's reply tells.
    pub fn may_have_missed_field(self, reply: &Response) -> bool {
        match (self.row.name, reply) {
            ("hincrby", Response::Integer(sum)) => parse_integer(self.args.get(3)) == Some(*sum),
            (
                "hexpire" | "hpexpire" | "hexpireat" | "hpexpireat" | "hpersist" | "hgetex",
                Response::Array(fields),
            ) => fields.iter().any(|field| matches!(field, Response::Integer(-2) | Response::Null)),
            ("hsetex", _) => self.option(2, &["KEEPTTL", "FXX", "XX"]).is_some(),
            (name, _) => name == "hincrbyfloat",
        }
    }

    /// Returns whether the target's reply shows that it has not done what the source has.
    pub fn has_failed(self, reply: &Response) -> bool {
        match reply {
            // XNACK is replicated as XCLAIM without a consumer. From a client, that drops a pending entry whose message is deleted.
            Response::Array(ids) => {
                ids.is_empty() && self.row.name == "xclaim" && self.args.get(3).is_empty()
            }
            _ => matches!(reply, Response::Error(_)),
        }
    }

    /// Returns the place of the first of these words, from an argument on.
    fn option(self, from: usize, words: &[&str]) -> Option<usize> {
        (from..self.args.len())
            .find(|&at| words.iter().any(|word| self.args.get(at).eq_ignore_ascii_case(word.as_bytes())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn words(text: &str) -> OwnedBatch {
        OwnedBatch::of(&text.split(' ').collect::<Vec<_>>())
    }

    fn ask<T>(command: &str, question: impl Fn(Write<'_>) -> T) -> T {
        match of_command(words(command).args(0)) {
            Meaning::Write(write) => question(write),
            _ => panic!("{command} is no write"),
        }
    }

    #[test]
    fn only_commands_with_a_sure_effect_are_replayed() {
        for command in ["SET k EX PXAT 5", "COPY a b", "XGROUP CREATE s g 0", "PFCOUNT h", "VREM v e"] {
            assert!(ask(command, |write| write.can_be_replayed(false)), "{command}");
        }
        for command in ["COPY a b DB 1", "MOVE a 1", "SORT a STORE b", "JSON.DEL j $.a", "BF.ADD f e"] {
            assert!(!ask(command, |write| write.can_be_replayed(false)), "{command}");
        }
        for command in ["EVAL x 1 k", "GRAPH.QUERY g x", "SELECT x"] {
            assert!(matches!(of_command(words(command).args(0)), Meaning::Unknown), "{command}");
        }
    }

    /// A replica applies only commands of the table. So this is all that a node can put into its stream.
    #[test]
    fn each_command_of_the_table_has_a_meaning() {
        let is_unknown = |row: &&Command| {
            let mut command: Vec<&str> = row.name.split('|').collect();
            command.resize(command.len().max(row.arity.unsigned_abs().into()), "1");
            matches!(of_command(OwnedBatch::of(&command).args(0)), Meaning::Unknown)
        };
        // A node sends the effects of these, or their subcommands.
        let is_sent = |row: &&Command| {
            !matches!(row.run, Run::Script(_) | Run::Container)
                && !["migrate", "xreadgroup"].contains(&row.name)
        };
        let unknown = Table::standard().rows().filter(is_sent).filter(is_unknown);
        assert_eq!(Vec::from_iter(unknown.map(|row| row.name)), [""; 0]);
    }

    #[test]
    fn expiries_are_found_among_the_options() {
        assert_eq!(ask("SET k PXAT NX pxat 7", |write| write.expiry()), Some((Part::Key, 7)));
        assert_eq!(ask("RESTORE k 7 x ABSTTL", |write| write.expiry()), Some((Part::Key, 7)));
        assert_eq!(ask("RESTORE k 0 x", |write| write.expiry()), None);
        assert_eq!(ask("HPEXPIREAT k 7 FIELDS 1 f", |write| write.expiry()), Some((Part::Field, 7)));
    }

    #[test]
    fn both_kinds_of_events_name_their_key() {
        let event = |text: &str| of_event(words(text).args(0));
        assert_eq!(event("pmessage p __keyspace@3__:a:b set"), Some((Key::new(3, b"a:b"), false)));
        assert_eq!(event("pmessage p __keyevent@0__:expired a"), Some((Key::new(0, b"a"), true)));
        assert_eq!([event("pmessage p __keyevent@0__:keymiss a"), event("pong ")], [None, None]);
    }
}
