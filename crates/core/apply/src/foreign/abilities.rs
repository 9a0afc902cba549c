//! What a Redis or Valkey server knows, and what each command and each value needs.
//!
//! A server tells its commands and its databases. An option or a type is known if a command is that has come with it.

use commands::table::Flags;
use commands::{Command, Table};
use rdb::dump::{COMMON_VERSION, open_with_optional_checksum, version};
use rdb::file::{ARRAYS, FIELD_EXPIRY, PRODUCERS, read_functions};
use rdb::read::Reader;
use rdb::{FIRST_VALKEY_VERSION, ModuleId, Newer, kind};
use resp::{Args, Response, parse_integer};
use script::needs_valkey;
use std::fmt;

/// The formats of further types, each with a command of the servers that read it. Only Ringslot reads the others.
const FORMATS: [(&str, &str); 9] = [
    ("RSlot-arr", "arset"),
    ("ReJSON-RL", "json.set"),
    // Valkey has BF.ADD, and a format of its own.
    ("MBbloom--", "bf.loadchunk"),
    ("MBbloomCF", "cf.add"),
    ("CMSk-TYPE", "cms.incrby"),
    ("TopK-TYPE", "topk.add"),
    ("TDIS-TYPE", "tdigest.add"),
    ("TSDB-TYPE", "ts.add"),
    ("vectorset", "vadd"),
];
/// A command of Redis 7.2.
const OF_RDB_11: &str = "waitaof";
/// The databases of a server with the default configuration, outside of a cluster.
const DEFAULT_DATABASES: u64 = 16;

/// What a replica lacks. Displayed, it has no data of users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The command with this name.
    Command(&'static str),
    /// A command that this version does not know either.
    UnknownCommand,
    /// An option, with its command.
    Option(&'static str),
    /// The type whose format has this name.
    Type(&'static str),
    /// The version of a payload of RESTORE.
    Payload(u16),
    /// The expiry of hash fields.
    FieldExpiry,
    /// The database with this number.
    Database(u64),
    /// Valkey's name for the API of functions.
    LibraryOfValkey,
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Lack::Command(name) => write!(f, "the command {}", name.to_uppercase().replace('|', " ")),
            Lack::UnknownCommand => f.write_str("a command that is unknown here"),
            Lack::Option(option) => f.write_str(option),
            Lack::Type(name) => write!(f, "the type {name}"),
            Lack::Payload(version) => write!(f, "RESTORE of RDB version {version}"),
            Lack::FieldExpiry => f.write_str("the expiry of hash fields"),
            Lack::Database(number) => write!(f, "database {number}"),
            Lack::LibraryOfValkey => f.write_str("the global server in libraries"),
        }
    }
}

/// What one server knows.
#[derive(Clone, Debug)]
pub struct Abilities {
    /// Whether it has each command, by the index in the table.
    commands: Vec<bool>,
    /// How many databases it has.
    pub databases: u64,
    /// The version of its snapshots.
    rdb_version: u16,
}

/// Returns whether a replica has to know a command of the stream. The steps of a slot migration change no key.
fn is_needed(row: &Command) -> bool {
    row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE)) && row.name != "cluster|syncslots"
}

/// Returns the commands about which a replica is asked, with their indexes.
fn asked() -> impl Iterator<Item = (usize, &'static Command)> {
    Table::standard().rows().enumerate().filter(|(_, row)| is_needed(row) || row.name == OF_RDB_11)
}

fn require(is_known: bool, lack: Lack) -> Result<(), Lack> {
    is_known.then_some(()).ok_or(lack)
}

impl Abilities {
    /// Returns what is sure by the handshake alone: the commands of Redis 7.0, and the newer ones of hashes in Redis 8 and Valkey 9.
    /// `rdb_version` is that of the snapshots which the server gets.
    pub fn assumed(rdb_version: u16, is_cluster: bool) -> Abilities {
        let is_sure = |row: &Command| match commands::origin(row.name) {
            Some(("hash", _)) if rdb_version >= FIELD_EXPIRY => true,
            // The commands of modules have versions of their own.
            Some((group, since)) => since <= (7, 0) && !row.name.contains('.') && group != "vector_set",
            None => false,
        };
        Abilities {
            commands: Table::standard().rows().map(is_sure).collect(),
            databases: if is_cluster { 1 } else { DEFAULT_DATABASES },
            rdb_version,
        }
    }

    /// Returns the command that asks a server for its commands.
    pub fn question() -> Vec<&'static str> {
        ["COMMAND", "INFO"].into_iter().chain(asked().map(|(_, row)| row.name)).collect()
    }

    /// Takes the reply to [`Abilities::question`]. Returns whether it is an answer.
    pub fn handle_answer(&mut self, reply: &Response) -> bool {
        match reply {
            Response::Array(rows) if rows.len() == asked().count() => {
                for ((index, _), row) in asked().zip(rows) {
                    self.commands[index] = matches!(row, Response::Array(_));
                }
                true
            }
            _ => false,
        }
    }

    /// Fails if the server would refuse a command of the stream.
    pub(super) fn check_command(&self, args: Args<'_>) -> Result<(), Lack> {
        let (index, row) = Table::standard().find(args).ok_or(Lack::UnknownCommand)?;
        require(!is_needed(row) || self.commands[usize::from(index)], Lack::Command(row.name))?;
        let database = |at: usize| {
            let number = args.try_get(at).and_then(parse_integer);
            self.check_database(number.map_or(0, i64::unsigned_abs))
        };
        match row.name {
            "select" => database(1),
            "move" => database(2),
            "swapdb" => database(1).and(database(2)),
            "copy" => (3..args.len())
                .filter(|&at| args.get(at).eq_ignore_ascii_case(b"DB"))
                .try_for_each(|at| database(at + 1)),
            "xadd" => require(!names_producer(args) || self.knows("xcfgset"), Lack::Option("XADD IDMP")),
            "restore" | "restore-asking" => self.check_payload(args.get(3)),
            "function|load" => self.check_library(needs_valkey(args.get(args.len() - 1))),
            "function|restore" => {
                let codes = open_with_optional_checksum(args.get(2)).and_then(read_functions);
                self.check_library(codes.iter().flatten().any(|code| needs_valkey(code)))
            }
            _ => Ok(()),
        }
    }

    /// Fails if the server cannot load a snapshot with these values.
    pub(super) fn check_values(&self, values: Newer) -> Result<(), Lack> {
        values.formats().try_for_each(|name| self.check_format(name))?;
        require(!values.has_field_expiry || self.knows("hpexpireat"), Lack::FieldExpiry)?;
        // Snapshots of other versions leave the producers out.
        let has_producers = values.with_producers > 0 && self.rdb_version == PRODUCERS;
        require(!has_producers || self.knows("xcfgset"), Lack::Option("XADD IDMP"))?;
        self.check_database(values.last_database.into())
    }

    pub(super) fn check_library(&self, needs_valkey: bool) -> Result<(), Lack> {
        require(!needs_valkey || self.is_valkey(), Lack::LibraryOfValkey)
    }

    fn check_database(&self, number: u64) -> Result<(), Lack> {
        require(number < self.databases, Lack::Database(number))
    }

    fn check_format(&self, name: &'static str) -> Result<(), Lack> {
        require(
            FORMATS.iter().any(|&(format, command)| format == name && self.knows(command)),
            Lack::Type(name),
        )
    }

    fn check_payload(&self, payload: &[u8]) -> Result<(), Lack> {
        let version = version(payload).unwrap_or(0);
        let is_read = match version {
            ..=COMMON_VERSION => true,
            11 => self.knows(OF_RDB_11) || self.rdb_version > COMMON_VERSION,
            FIRST_VALKEY_VERSION.. => self.rdb_version == FIRST_VALKEY_VERSION,
            FIELD_EXPIRY => self.knows("hpexpireat") && !self.is_valkey(),
            PRODUCERS => self.knows("xcfgset"),
            ARRAYS.. => self.knows("arset"),
        };
        require(is_read, Lack::Payload(version))?;
        let [kind::MODULE, value @ ..] = payload else { return Ok(()) };
        let found = Reader::new(value, 0).length().ok().and_then(|id| ModuleId(id).find());
        self.check_format(found.map_or("of a module", |(_, format)| format.name))
    }

    fn knows(&self, name: &str) -> bool {
        let row = Table::standard().find_full_name(name.as_bytes());
        row.is_some_and(|(index, _)| self.commands[usize::from(index)])
    }

    /// Only Valkey tells its release in the handshake, and so gets one of these versions.
    fn is_valkey(&self) -> bool {
        matches!(self.rdb_version, 11 | FIRST_VALKEY_VERSION)
    }
}

/// Returns whether an XADD has IDMP or IDMPAUTO among its options, which end at the id.
fn names_producer(args: Args<'_>) -> bool {
    let is = |at: usize, words: &[&str]| {
        args.try_get(at).is_some_and(|arg| words.iter().any(|word| arg.eq_ignore_ascii_case(word.as_bytes())))
    };
    let mut at = 2;
    loop {
        at += match () {
            () if is(at, &["NOMKSTREAM", "KEEPREF", "DELREF", "ACKED"]) => 1,
            () if is(at, &["MAXLEN", "MINID", "LIMIT"]) => 2 + usize::from(is(at + 1, &["=", "~"])),
            () => return is(at, &["IDMP", "IDMPAUTO"]),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn assumed(rdb_version: u16) -> Abilities {
        Abilities::assumed(rdb_version, false)
    }

    /// Returns a server that has answered that it has all commands but those that begin like one of these.
    fn without(starts: &[&str]) -> Abilities {
        let row = |name: &&str| match starts.iter().any(|start| name.starts_with(start)) {
            true => Response::Null,
            false => Response::Array(Vec::new()),
        };
        let mut abilities = assumed(PRODUCERS);
        assert!(
            abilities.handle_answer(&Response::Array(Abilities::question()[2..].iter().map(row).collect()))
        );
        abilities
    }

    fn check(abilities: &Abilities, line: &str) -> Result<(), Lack> {
        abilities.check_command(OwnedBatch::of(&line.split(' ').collect::<Vec<_>>()).args(0))
    }

    #[test]
    fn the_handshake_vouches_only_for_what_every_such_server_has() {
        let (old, valkey) = (assumed(COMMON_VERSION), assumed(FIRST_VALKEY_VERSION));
        for line in
            ["SET k v", "ping", "ECHO note", "FUNCTION FLUSH", "SPUBLISH c m", "CLUSTER SYNCSLOTS ACK"]
        {
            assert_eq!(check(&old, line), Ok(()), "{line}");
        }
        for line in ["JSON.DEL k", "VREM k e", "ARSET k 0 a", "TS.ADD k 1 1", "XCFGSET k IDMP-MAXSIZE 5"] {
            assert!(matches!(check(&valkey, line), Err(Lack::Command(_))), "{line}");
        }
        let expires = [&old, &valkey].map(|it| check(it, "HPEXPIREAT k 1 FIELDS 1 f"));
        assert_eq!(expires, [Err(Lack::Command("hpexpireat")), Ok(())]);
    }

    #[test]
    fn the_answer_of_a_server_adds_its_modules_and_removes_renamed_commands() {
        let server = without(&["flushall", "ts."]);
        assert_eq!(check(&server, "JSON.DEL k"), Ok(()));
        assert_eq!(check(&server, "FLUSHALL"), Err(Lack::Command("flushall")));
        assert_eq!(check(&server, "TS.ADD k 1 1"), Err(Lack::Command("ts.add")));
        assert!(!assumed(PRODUCERS).handle_answer(&Response::Array(Vec::new())));
    }

    #[test]
    fn databases_and_options_are_found_among_the_arguments() {
        let server = without(&["xcfgset"]);
        for line in ["SELECT 15", "COPY DB 16", "XADD IDMP 1-1 IDMP v", "XADD s MAXLEN = 5 1-1 IDMP v"] {
            assert_eq!(check(&server, line), Ok(()), "{line}");
        }
        for line in ["SELECT 16", "MOVE k 16", "SWAPDB 0 16", "COPY a b REPLACE db 16"] {
            assert_eq!(check(&server, line), Err(Lack::Database(16)), "{line}");
        }
        for line in ["XADD s IDMP p m 1-1 f v", "XADD s NOMKSTREAM MINID ~ 1 LIMIT 5 idmpauto p 2-1 f v"] {
            assert_eq!(check(&server, line), Err(Lack::Option("XADD IDMP")), "{line}");
            assert_eq!(check(&without(&[]), line), Ok(()));
        }
    }

    #[test]
    fn each_further_type_names_a_command_that_is_asked_for() {
        let formats = || rdb::module::KINDS.iter().flat_map(|kind| kind.formats).map(|format| format.name);
        let (all, none) = (without(&[]), without(&[""]));
        let unread: Vec<&str> = formats().filter(|name| all.check_format(name).is_err()).collect();
        assert!(unread.iter().all(|name| name.starts_with("RSlot-")), "add these to FORMATS: {unread:?}");
        assert!(formats().all(|name| none.check_format(name).is_err()));
        assert!(formats().count() <= u32::BITS as usize, "Newer has a bit for each format");
    }
}
