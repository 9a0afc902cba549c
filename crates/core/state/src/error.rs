//! The errors that clients see when a command is refused. Every text stands here and in the files
//! below `error/`.
//!
//! The texts are those of Redis 7.2.4, byte for byte, because clients compare them: the first word
//! (the code) decides what a client does, and some clients look for whole sentences. Where 7.0.15 has
//! another text, the variant says so.
//!
//! A variant carries facts; [`CommandError::text`] makes the text. Input of a client is quoted as
//! bytes, since it need not be UTF-8. `Reply::error_bytes` turns line ends in it into spaces, as Redis
//! does, so that the input cannot forge a reply.
//!
//! This file has the errors of the gates and of commands on keys and strings; `error/server.rs` has
//! those of connections, the server and the cluster. The texts of protocol errors are in `resp`.

mod access;
mod array;
mod bitmap;
mod blocking;
mod dump;
mod geo;
mod hash;
mod json;
mod list;
mod persistence;
mod plain;
mod replication;
mod scan;
mod search;
mod server;
mod set;
mod sketch;
mod slot_export;
mod slot_import;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod time_series;
mod tracking;
mod vector_set;

pub use access::{Denial, Way};
pub use array::ArrayError;
pub use persistence::DiskFault;
pub use vector_set::VectorError;

use resp::{Args, Reply};
use std::borrow::Cow;
use std::fmt;

/// Why a command was refused. `Display` gives the reply without its leading `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandError {
    // Errors about arguments and values.
    /// An option is unknown, misplaced, or contradicts another.
    Syntax,
    /// An argument or a value is not an integer, or does not fit in 64 bits.
    NotInteger,
    /// An argument or a value is not a float.
    NotFloat,
    /// The key holds another type.
    WrongType,
    /// There is no such key.
    NoSuchKey,
    /// COPY or MOVE onto itself.
    SameObject,
    /// The database does not exist.
    NoSuchDb,
    /// The result of INCR or a similar command does not fit in 64 bits.
    IncrementOverflow,
    /// DECRBY by the smallest integer.
    DecrementOverflow,
    /// The result of INCRBYFLOAT is infinite or not a number.
    NotFinite,
    /// The offset of SETRANGE is below zero.
    OffsetOutOfRange,
    /// APPEND or SETRANGE would make a string longer than `proto-max-bulk-len`.
    StringTooLong,
    /// The system has no memory for the value as the command would leave it.
    NoMemory,
    /// The expiry is not positive, or too far away. The command's name is part of the text.
    InvalidExpireTime(&'static str),
    /// EXPIRE with NX and another condition.
    ExpireNxAndOther,
    /// EXPIRE with GT and LT.
    ExpireGtAndLt,
    /// The cursor of SCAN is not a number.
    InvalidCursor,
    /// MOVE in a cluster.
    MoveInCluster,
    /// SWAPDB in a cluster.
    SwapdbInCluster,
    /// The first argument of SWAPDB is not a number.
    InvalidFirstDb,
    /// The second argument of SWAPDB is not a number.
    InvalidSecondDb,
    /// LCS of values that are not strings.
    LcsNotStrings,
    /// LCS with LEN and IDX.
    LcsLenAndIdx,
    /// LCS of strings of 4 GiB or more.
    LcsTooLong,
    /// LCS would need more memory than `proto-max-bulk-len`.
    LcsTooMuchMemory,
    /// OBJECT IDLETIME under an LFU policy.
    IdleTimeUnderLfu,
    /// OBJECT FREQ without an LFU policy.
    FreqWithoutLfu,

    // Errors of gates, in the order in which the gates are asked.
    /// The command does not take so many arguments. The value is its name, `container|sub` for a
    /// subcommand.
    WrongArity(&'static str),
    /// The client must authenticate first.
    NoAuth,
    /// The client's user lacks a right.
    Denied(Box<Denial>),
    /// Another node serves the slot (MOVED).
    Moved {
        /// The slot.
        slot: slot::Slot,
        /// The address of the node that serves the slot; may be empty or `?`.
        endpoint: String,
        /// The port of that node.
        port: u16,
    },
    /// Another node serves this one command (ASK).
    Ask {
        /// The slot.
        slot: slot::Slot,
        /// The address of the node that imports it.
        endpoint: String,
        /// The port of that node.
        port: u16,
    },
    /// The keys belong to several slots.
    CrossSlot,
    /// Some of the keys have moved to another node, others have not.
    TryAgain,
    /// The cluster is down.
    ClusterDown,
    /// The cluster is down, and this command writes.
    ClusterDownReadsOnly,
    /// No node serves the slot.
    SlotNotServed,
    /// No memory is left, and the command may need some.
    OutOfMemory,
    /// Too few replicas are connected and up to date (`min-replicas-to-write`).
    NoReplicas,
    /// A replica takes no writes.
    ReadOnly,
    /// A replica without a link to its primary does not answer from old data
    /// (`replica-serve-stale-data`).
    MasterDown,
    /// The data is not loaded yet.
    Loading,
    /// A script takes long, and other commands are refused meanwhile.
    BusyScript {
        /// Whether FCALL has begun it.
        is_function: bool,
    },

    // Errors that end a wait.
    /// The node has become a replica while the client waited.
    NoLongerPrimary,
    /// CLIENT UNBLOCK with ERROR has ended the wait.
    Unblocked,

    // Errors about connections.
    /// The node has as many clients as `maxclients` allows.
    MaxClients,
    /// The node has as many clients as `maxclients` allows. In a cluster the text also names the links
    /// to other nodes, which count, too.
    MaxClientsAndLinks,
    /// Protected mode refuses a client from another machine.
    ProtectedMode,

    /// Any other text, complete with its code.
    Text(Cow<'static, str>),
    /// Like `Text`, but with input of a client in it.
    Bytes(Vec<u8>),
}

/// Redis quotes at most this many bytes of an unknown command or its arguments.
const QUOTED: usize = 128;

impl From<keyspace::WrongType> for CommandError {
    fn from(_: keyspace::WrongType) -> CommandError {
        CommandError::WrongType
    }
}

impl CommandError {
    /// The error for a command whose name does not exist.
    #[cold]
    pub fn unknown_command(args: Args<'_>) -> CommandError {
        let mut quoted = Vec::new();
        for arg in args.iter().skip(1) {
            if quoted.len() >= QUOTED {
                break;
            }
            let room = QUOTED - quoted.len();
            quoted.push(b'\'');
            quoted.extend_from_slice(first_bytes(arg, room));
            quoted.extend_from_slice(b"' ");
        }
        let name = first_bytes(args.get(0), QUOTED);
        CommandError::Bytes(
            [b"ERR unknown command '", name, b"', with args beginning with: ", &quoted].concat(),
        )
    }

    /// The error for a subcommand that the container does not have.
    #[cold]
    pub fn unknown_subcommand(container: &str, sub: &[u8]) -> CommandError {
        let container = container.to_ascii_uppercase();
        let sub = first_bytes(sub, QUOTED);
        CommandError::Bytes(
            [b"ERR unknown subcommand '", sub, b"'. Try ", container.as_bytes(), b" HELP."].concat(),
        )
    }

    /// The error for an option that EXPIRE does not know.
    pub fn unsupported_option(option: &[u8]) -> CommandError {
        CommandError::Bytes([b"ERR Unsupported option ", first_bytes(option, usize::MAX)].concat())
    }

    /// Writes the error as the reply.
    #[cold]
    pub fn write(&self, reply: &mut Reply) {
        reply.error_bytes(&self.text());
    }

    /// Returns the code: the first word of the text, by which INFO errorstats counts.
    pub fn code(&self) -> String {
        let text = self.text();
        let code = text.split(|&byte| byte == b' ').next().unwrap_or_default();
        String::from_utf8_lossy(code).into_owned()
    }

    /// Returns the reply without its leading `-`.
    pub fn text(&self) -> Cow<'_, [u8]> {
        use CommandError::*;
        let fixed = match self {
            Syntax => "ERR syntax error",
            NotInteger => "ERR value is not an integer or out of range",
            NotFloat => "ERR value is not a valid float",
            WrongType => "WRONGTYPE Operation against a key holding the wrong kind of value",
            NoSuchKey => "ERR no such key",
            SameObject => "ERR source and destination objects are the same",
            NoSuchDb => "ERR DB index is out of range",
            IncrementOverflow => "ERR increment or decrement would overflow",
            DecrementOverflow => "ERR decrement would overflow",
            NotFinite => "ERR increment would produce NaN or Infinity",
            OffsetOutOfRange => "ERR offset is out of range",
            NoMemory => "OOM insufficient memory",
            StringTooLong => "ERR string exceeds maximum allowed size (proto-max-bulk-len)",
            InvalidExpireTime(name) => return made(format!("ERR invalid expire time in '{name}' command")),
            ExpireNxAndOther => "ERR NX and XX, GT or LT options at the same time are not compatible",
            ExpireGtAndLt => "ERR GT and LT options at the same time are not compatible",
            InvalidCursor => "ERR invalid cursor",
            MoveInCluster => "ERR MOVE is not allowed in cluster mode",
            SwapdbInCluster => "ERR SWAPDB is not allowed in cluster mode",
            InvalidFirstDb => "ERR invalid first DB index",
            InvalidSecondDb => "ERR invalid second DB index",
            LcsNotStrings => "ERR The specified keys must contain string values",
            LcsLenAndIdx => "ERR If you want both the length and indexes, please just use IDX.",
            LcsTooLong => "ERR String too long for LCS",
            LcsTooMuchMemory => {
                "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
            }
            IdleTimeUnderLfu => {
                "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when \
                 switching between policies at runtime LRU and LFU data will take some time to adjust."
            }
            FreqWithoutLfu => {
                "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note \
                 that when switching between policies at runtime LRU and LFU data will take some time to \
                 adjust."
            }
            WrongArity(name) => return made(format!("ERR wrong number of arguments for '{name}' command")),
            NoAuth => "NOAUTH Authentication required.",
            Denied(denial) => return Cow::Owned(denial.text()),
            Moved { slot, endpoint, port } => return made(format!("MOVED {slot} {endpoint}:{port}")),
            Ask { slot, endpoint, port } => return made(format!("ASK {slot} {endpoint}:{port}")),
            CrossSlot => "CROSSSLOT Keys in request don't hash to the same slot",
            TryAgain => "TRYAGAIN Multiple keys request during rehashing of slot",
            ClusterDown => "CLUSTERDOWN The cluster is down",
            ClusterDownReadsOnly => "CLUSTERDOWN The cluster is down and only accepts read commands",
            SlotNotServed => "CLUSTERDOWN Hash slot not served",
            OutOfMemory => "OOM command not allowed when used memory > 'maxmemory'.",
            NoReplicas => "NOREPLICAS Not enough good replicas to write.",
            ReadOnly => "READONLY You can't write against a read only replica.",
            MasterDown => "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
            Loading => "LOADING Redis is loading the dataset in memory",
            BusyScript { is_function: false } => {
                "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
            }
            BusyScript { is_function: true } => {
                "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
            }
            NoLongerPrimary => {
                "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
            }
            Unblocked => "UNBLOCKED client unblocked via CLIENT UNBLOCK",
            MaxClients => "ERR max number of clients reached",
            MaxClientsAndLinks => "ERR max number of clients + cluster connections reached",
            ProtectedMode => {
                "DENIED Redis is running in protected mode because protected mode is enabled and no \
                 password is set for the default user. In this mode connections are only accepted from \
                 the loopback interface. If you want to connect from external computers to Redis you may \
                 adopt one of the following solutions: 1) Just disable protected mode sending the command \
                 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis from \
                 the same host the server is running, however MAKE SURE Redis is not publicly accessible \
                 from internet if you do so. Use CONFIG REWRITE to make this change permanent. 2) \
                 Alternatively you can just disable the protected mode by editing the Redis configuration \
                 file, and setting the protected mode option to 'no', and then restarting the server. 3) \
                 If you started the server manually just for testing, restart it with the \
                 '--protected-mode no' option. 4) Set up an authentication password for the default user. \
                 NOTE: You only need to do one of the above things in order for the server to start \
                 accepting connections from the outside."
            }
            Text(text) => return Cow::Borrowed(text.as_bytes()),
            Bytes(text) => return Cow::Borrowed(text),
        };
        Cow::Borrowed(fixed.as_bytes())
    }
}

/// Makes an error whose text is always the same.
fn fixed(text: &'static str) -> CommandError {
    CommandError::Text(Cow::Borrowed(text))
}

fn made(text: String) -> Cow<'static, [u8]> {
    Cow::Owned(text.into_bytes())
}

/// Returns what C's `%.*s` prints: at most `most` bytes, and nothing from the first zero byte on.
fn first_bytes(bytes: &[u8], most: usize) -> &[u8] {
    let end = bytes.iter().take(most).position(|&byte| byte == 0);
    &bytes[..end.unwrap_or(bytes.len().min(most))]
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.text()))
    }
}

impl std::error::Error for CommandError {}

/// Returns the text of the operating system for an error, without Rust's "(os error 2)". Redis prints the same.
pub fn reason(error: &std::io::Error) -> String {
    let text = error.to_string();
    match text.rsplit_once(" (os error ") {
        Some((reason, _)) => reason.to_owned(),
        None => text,
    }
}

#[cfg(test)]
mod tests;
