//! DEBUG: commands for tests and for looking inside. They are refused unless `enable-debug-command` allows
//! them.
//!
//! DEBUG is one command, not a container: its handler checks the permission first and then reads the
//! subcommand. DEBUG visits every core while the whole node is locked, because SLEEP and SET-ACTIVE-EXPIRE
//! concern all cores, and because OBJECT then finds its key on its home core.
//!
//! ```text
//!     digest     forty hex digits, equal to Redis's for the same values
//!     object     how one value is stored
//!     protocol   a reply of each type
//!     reload     writes a snapshot, deletes all keys, and loads it
//! ```
//!
//! RELOAD and LOADAOF change keys, and no subcommand is logged. The files are the hub's: it does the work when all cores
//! have been visited ([`crate::needs_hub`]).

mod digest;
mod object;
mod populate;
mod protocol;
#[cfg(test)]
mod tests;

pub use digest::are_same;

use crate::framework::table::{Command, EveryCore, Flags, Run};
use crate::framework::{Exec, Gathered, Visit};
use datatypes::list;
use keyspace::Entry;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::facts::CoreChoice;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// DEBUG.
pub const TABLE: &[Command] =
    &[Command::running("debug", Run::EveryCore(EveryCore { locked: true, check, visit, finish }))
        .arity(-2)
        .flags(&[Flags::ADMIN, Flags::NOSCRIPT, Flags::LOADING, Flags::STALE])];

/// Redis's upper limit for QUICKLIST-PACKED-THRESHOLD, somewhat below 4 GiB.
const MOST_PACKED: u64 = (1 << 32) - (1 << 20);

enum Request<'a> {
    Help,
    ActiveCores(CoreChoice),
    ChangeReplId,
    /// The process ends at once, as after a bug.
    Crash,
    /// The last core panics, as it would for a bug.
    Panic,
    Digest,
    /// The keys are the arguments from the index 2 on.
    DigestValue,
    /// The type of messages between nodes that are ignored.
    DropClusterPacketFilter(i64),
    /// The text of the error that is answered.
    Error(&'a [u8]),
    HtstatsKey(&'a [u8]),
    /// JMAP does nothing. Redis's own test suite sends it.
    Jmap,
    Listpack(&'a [u8]),
    /// A line for the server's log.
    Log(&'a [u8]),
    Object(&'a [u8]),
    Populate(populate::Keys<'a>),
    Protocol(&'a [u8]),
    /// The threshold in bytes.
    QuicklistPackedThreshold(usize),
    /// What RELOAD does besides loading.
    Reload(Reload),
    /// The arguments from the index 2 on go to the replicas as a command.
    Replicate,
    /// REPLYBUFFER changes when Redis shrinks the buffers of clients' replies. Here a buffer is as large as what waits in
    /// it, so there is nothing to change.
    ReplyBuffer,
    LoadAof,
    SetActiveExpire(bool),
    SetDisableDenyScripts(bool),
    PauseCron(bool),
    /// The time in microseconds.
    Sleep(u64),
    /// The time in microseconds, and the number of the core.
    SleepCore(u64, i64),
}

fn parse(args: Args<'_>) -> Result<Request<'_>> {
    let sub = args.get(1);
    Ok(match (sub.to_ascii_lowercase().as_slice(), args.len()) {
        (b"help", 2) => Request::Help,
        (b"active-cores", 3) => Request::ActiveCores(core_choice(args.get(2))?),
        (b"change-repl-id", 2) => Request::ChangeReplId,
        (b"digest", 2) => Request::Digest,
        (b"digest-value", _) => Request::DigestValue,
        (b"drop-cluster-packet-filter", 3) => {
            let kind = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
            Request::DropClusterPacketFilter(kind)
        }
        (b"error", 3) => Request::Error(args.get(2)),
        (b"htstats-key", 3..) => Request::HtstatsKey(args.get(2)),
        (b"jmap", 2) => Request::Jmap,
        (b"listpack", 3) => Request::Listpack(args.get(2)),
        (b"log", 3) => Request::Log(args.get(2)),
        (b"object", 3) => Request::Object(args.get(2)),
        (b"assert" | b"segfault", 2) => Request::Crash,
        (b"panic", 2) => Request::Panic,
        (b"pause-cron", 3) => Request::PauseCron(leading_integer(args.get(2)) != 0),
        (b"populate", 3..=5) => Request::Populate(populate::parse(args)?),
        (b"protocol", 3) => Request::Protocol(args.get(2)),
        (b"quicklist-packed-threshold", 3) => {
            Request::QuicklistPackedThreshold(packed_threshold(args.get(2))?)
        }
        (b"loadaof", 2) => Request::LoadAof,
        (b"reload", _) => Request::Reload(reload_options(args)?),
        (b"replicate", 3..) => Request::Replicate,
        (b"replybuffer", 4) => reply_buffer(args)?,
        (b"set-active-expire", 3) => Request::SetActiveExpire(leading_integer(args.get(2)) != 0),
        (b"set-disable-deny-scripts", 3) => Request::SetDisableDenyScripts(leading_integer(args.get(2)) != 0),
        (b"sleep", 3) => Request::Sleep(microseconds(args.get(2))),
        (b"sleep-core", 4) => Request::SleepCore(microseconds(args.get(2)), leading_integer(args.get(3))),
        _ => return Err(CommandError::unknown_or_arity("DEBUG", sub)),
    })
}

/// DEBUG ACTIVE-CORES (number | AUTO | RANDOM)
fn core_choice(text: &[u8]) -> Result<CoreChoice> {
    match (text.to_ascii_lowercase().as_slice(), parse_integer(text)) {
        (b"auto", _) => Ok(CoreChoice::Auto),
        (b"random", _) => Ok(CoreChoice::Random),
        (_, Some(cores @ 1..=255)) => Ok(CoreChoice::Fixed(cores as u8)),
        _ => Err(CommandError::NotInteger),
    }
}

/// DEBUG REPLYBUFFER PEAK-RESET-TIME (NEVER | RESET | milliseconds), DEBUG REPLYBUFFER RESIZING (0 | 1)
fn reply_buffer(args: Args<'_>) -> Result<Request<'_>> {
    let (what, value) = (args.get(2), args.get(3));
    let is_word = || [b"never", b"reset"].iter().any(|word| value.eq_ignore_ascii_case(*word));
    if what.eq_ignore_ascii_case(b"peak-reset-time") {
        return match is_word() || parse_integer(value).is_some() {
            true => Ok(Request::ReplyBuffer),
            false => Err(CommandError::NotInteger),
        };
    }
    match what.eq_ignore_ascii_case(b"resizing") {
        true => Ok(Request::ReplyBuffer),
        false => Err(CommandError::unknown_or_arity("DEBUG", args.get(1))),
    }
}

/// Reads the size from which an element of a list gets a node of its own. 0 restores the default.
fn packed_threshold(text: &[u8]) -> Result<usize> {
    match config::parse_memory(text) {
        Some(0) => Ok(list::Limits::default().unpacked_from),
        Some(bytes @ ..=MOST_PACKED) => Ok(bytes as usize),
        _ => Err(CommandError::bad_packed_threshold()),
    }
}

/// What DEBUG RELOAD does besides loading the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reload {
    /// Whether a snapshot is written first.
    pub saves: bool,
    /// Whether all keys are deleted before the snapshot is loaded.
    pub flushes: bool,
    /// Whether a key of the snapshot replaces a key that is there. Otherwise such a key is an error.
    pub merges: bool,
}

fn reload_options(args: Args<'_>) -> Result<Reload> {
    let mut reload = Reload { saves: true, flushes: true, merges: false };
    for option in args.iter().skip(2) {
        if option.eq_ignore_ascii_case(b"nosave") {
            reload.saves = false;
        } else if option.eq_ignore_ascii_case(b"merge") {
            reload.merges = true;
        } else if option.eq_ignore_ascii_case(b"noflush") {
            reload.flushes = false;
        } else {
            return Err(CommandError::bad_reload_option());
        }
    }
    Ok(reload)
}

/// What a DEBUG command has the hub load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loads {
    /// The last snapshot.
    Snapshot(Reload),
    /// The journal.
    Journal,
}

/// Returns what this command has the hub load, if it is a DEBUG that loads anything.
pub fn loads(args: Args<'_>) -> Option<Loads> {
    if args.len() < 2 || !args.get(0).eq_ignore_ascii_case(b"debug") {
        return None;
    }
    match parse(args) {
        Ok(Request::Reload(reload)) => Some(Loads::Snapshot(reload)),
        Ok(Request::LoadAof) => Some(Loads::Journal),
        _ => None,
    }
}

/// Returns the command that the hub has to send to the replicas, if this is DEBUG REPLICATE.
pub fn replicated(args: Args<'_>) -> Option<Args<'_>> {
    let is_debug = args.len() > 1 && args.get(0).eq_ignore_ascii_case(b"debug");
    (is_debug && matches!(parse(args), Ok(Request::Replicate))).then(|| args.from(2))
}

/// Reads an ordinary decimal number as C's `strtod` does: text after the number is ignored, and text without a
/// number counts as zero.
fn leading_float(text: &[u8]) -> f64 {
    let text = String::from_utf8_lossy(text);
    let text = text.trim_start();
    let good = (0..=text.len()).rev().filter(|&end| text.is_char_boundary(end));
    let number = good.filter_map(|end| text[..end].parse::<f64>().ok()).next();
    number.filter(|number| number.is_finite()).unwrap_or(0.0)
}

fn microseconds(seconds: &[u8]) -> u64 {
    (leading_float(seconds) * 1e6) as u64
}

/// Reads an integer as C's `atoi` does.
fn leading_integer(text: &[u8]) -> i64 {
    leading_float(text) as i64
}

fn check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    if !cx.config.enable_debug_command().allows(cx.session.is_local) {
        return Err(CommandError::debug_not_allowed());
    }
    match parse(args)? {
        Request::Populate(keys) => keys.check(cx),
        Request::ActiveCores(CoreChoice::Fixed(cores)) if cores > cx.facts.node.cores => {
            Err(CommandError::NotInteger)
        }
        _ => Ok(()),
    }
}

fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let now_ms = visit.now.unix_ms();
    match parse(args).expect("the check has passed") {
        Request::ChangeReplId => visit.facts.changes_replication_id = visit.is_first(),
        Request::Panic => assert!(visit.core + 1 < visit.facts.node.cores, "DEBUG PANIC called"),
        Request::Crash => (visit.facts.node.shell.crash)(),
        Request::Digest => {
            let databases = 0..visit.keyspace.setup().databases;
            for db in databases.filter(|&db| visit.keyspace.len(db) > 0) {
                let digest = digest::of_keys(visit.keyspace, db, now_ms);
                gathered.numbered.push((db.into(), digest.to_vec()));
            }
        }
        Request::DigestValue => {
            for at in 2..args.len() {
                if let Some(entry) = entry(visit, args.get(at)) {
                    gathered.numbered.push((at as u64, digest::of_value(entry, now_ms).to_vec()));
                }
            }
        }
        Request::HtstatsKey(key) => describe(visit, key, gathered, |entry| object::table(entry.value())),
        Request::Listpack(key) => describe(visit, key, gathered, |entry| object::listpack(entry.value())),
        Request::Object(key) => {
            let config = visit.config;
            describe(visit, key, gathered, |entry| Some(object::line(entry, config, now_ms)));
        }
        Request::Populate(keys) => keys.make(visit),
        Request::QuicklistPackedThreshold(bytes) => visit.limits.list.unpacked_from = bytes,
        Request::SetActiveExpire(on) => visit.facts.active_expire = on,
        Request::PauseCron(on) => visit.facts.cron_is_paused = on,
        Request::SetDisableDenyScripts(on) => visit.facts.scripts_may_all = on,
        Request::Sleep(us) => visit.facts.sleep_us = us,
        Request::SleepCore(us, core) if core == i64::from(visit.core) => visit.facts.sleep_us = us,
        Request::SleepCore(..)
        | Request::ActiveCores(_)
        | Request::DropClusterPacketFilter(_)
        | Request::Error(_)
        | Request::Help
        | Request::Jmap
        | Request::Log(_)
        | Request::Protocol(_)
        | Request::Reload(_)
        | Request::Replicate
        | Request::ReplyBuffer
        | Request::LoadAof => {}
    }
}

/// Returns a key of the session's database if the key lives on this core. As in Redis, the key may have
/// expired without having been removed.
fn entry<'v>(visit: &'v Visit<'_>, key: &[u8]) -> Option<Entry<'v>> {
    visit.keyspace.find(visit.session.db, visit.keyspace.locate(key), key)
}

/// If the key exists on this core, counts it and adds the text that `text_of` returns for it.
fn describe(
    visit: &Visit<'_>,
    key: &[u8],
    gathered: &mut Gathered,
    text_of: impl FnOnce(Entry<'_>) -> Option<String>,
) {
    if let Some(entry) = entry(visit, key) {
        gathered.count += 1;
        gathered.rows.extend(text_of(entry).map(String::into_bytes));
    }
}

fn finish(cx: &mut Exec<'_>, args: Args<'_>, mut gathered: Gathered, reply: &mut Reply) -> Result {
    let request = parse(args)?;
    let text = gathered.rows.first().map(|row| String::from_utf8_lossy(row));
    match request {
        Request::Help => crate::spec::help::write(reply, "DEBUG", HELP),
        Request::Digest => {
            reply.simple(&digest::hex(&digest::of_all(&mut gathered.numbered)));
        }
        Request::DigestValue => {
            reply.array(args.len() - 2);
            for at in 2..args.len() as u64 {
                let found = gathered.numbered.iter().find(|(place, _)| *place == at);
                reply.simple(&digest::hex(found.map_or(&[0; 20], |(_, digest)| digest)));
            }
        }
        Request::HtstatsKey(_) | Request::Listpack(_) | Request::Object(_) if gathered.count == 0 => {
            return Err(CommandError::NoSuchKey);
        }
        Request::HtstatsKey(_) => {
            reply.verbatim("txt", text.ok_or_else(CommandError::not_a_table)?.as_bytes());
        }
        Request::Listpack(_) => {
            reply.verbatim("txt", text.ok_or_else(CommandError::not_a_listpack)?.as_bytes());
        }
        Request::Object(_) => reply.simple(&text.expect("a line for each key")),
        Request::Protocol(kind) => protocol::answer(kind, reply)?,
        Request::Error(text) => reply.error_bytes(text),
        Request::Log(text) => {
            (cx.facts.node.shell.log)(&format!("DEBUG LOG: {}", String::from_utf8_lossy(text)));
            reply.ok();
        }
        Request::ActiveCores(choice) => {
            cx.facts.node.debug.choose_cores(choice);
            reply.ok();
        }
        Request::DropClusterPacketFilter(kind) => {
            cx.facts.node.debug.drop_messages(kind);
            reply.ok();
        }
        Request::ChangeReplId
        | Request::Crash
        | Request::Panic
        | Request::Jmap
        | Request::LoadAof
        | Request::Populate(_)
        | Request::QuicklistPackedThreshold(_)
        | Request::Reload(_)
        | Request::Replicate
        | Request::ReplyBuffer
        | Request::SetActiveExpire(_)
        | Request::PauseCron(_)
        | Request::SetDisableDenyScripts(_) => reply.ok(),
        Request::Sleep(us) | Request::SleepCore(us, _) => {
            // The cores sleep when their turn is over.
            cx.session.spent_ns += us.saturating_mul(1_000);
            reply.ok();
        }
    }
    Ok(())
}

const HELP: &[&str] = &[
    "ACTIVE-CORES (<number>|AUTO|RANDOM)",
    "    Keeps so many cores active, lets the load decide, or parks and wakes cores all the time.",
    "ASSERT",
    "    Ends the process as a bug does, without saving anything.",
    "CHANGE-REPL-ID",
    "    Draws a new replication id.",
    "DIGEST",
    "    A digest of all keys, values and of whether they expire.",
    "DIGEST-VALUE <key> [<key> ...]",
    "    A digest of each value; zeros for a key that is not there.",
    "DROP-CLUSTER-PACKET-FILTER <packet-type>",
    "    Ignores messages of this type from other nodes; -1 ends that.",
    "ERROR <string>",
    "    Answers this error.",
    "HTSTATS-KEY <key>",
    "    What is known of the table that holds the value of the key.",
    "JMAP",
    "    Does nothing.",
    "LOADAOF",
    "    Deletes all keys, and loads the AOF.",
    "LISTPACK <key>",
    "    The elements of a value that is kept in a listpack.",
    "LOG <message>",
    "    Writes the message to the server's log.",
    "OBJECT <key>",
    "    How the value of the key is kept.",
    "PANIC",
    "    Does the same as ASSERT.",
    "POPULATE <count> [<prefix>] [<size>]",
    "    Makes keys named <prefix>:<number>, of which replicas hear nothing.",
    "PROTOCOL <type>",
    "    A reply of this type: string, integer, double, bignum, null, array, set, map,",
    "    attrib, push, verbatim, true or false.",
    "QUICKLIST-PACKED-THRESHOLD <size>",
    "    Elements of lists of so many bytes get a node of their own; 0 restores the bound.",
    "PAUSE-CRON (0|1)",
    "    Whether the background work, which runs ten times a second, is paused.",
    "RELOAD [MERGE] [NOFLUSH] [NOSAVE]",
    "    Writes a snapshot, deletes all keys, and loads the snapshot.",
    "REPLICATE <command> [<arg> ...]",
    "    Sends a command to the replicas, and does not run it here.",
    "REPLYBUFFER (PEAK-RESET-TIME <time>|RESIZING <0|1>)",
    "    Does nothing: a reply has a buffer of its own size.",
    "SEGFAULT",
    "    Does the same as ASSERT.",
    "SET-ACTIVE-EXPIRE (0|1)",
    "    Whether keys expire that nobody asks for.",
    "SET-DISABLE-DENY-SCRIPTS (0|1)",
    "    Whether scripts may call commands that are refused there.",
    "SLEEP <seconds>",
    "    Holds up all cores; fractions of a second are allowed.",
    "SLEEP-CORE <seconds> <core>",
    "    Holds up one core; the first is 0.",
];
