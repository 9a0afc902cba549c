//! Makes random commands of everything that is built, from a seed.
//!
//! There are few keys, so that many commands use the same one, and many edge values. Some replies depend on the moment.
//! These rules keep them comparable:
//!
//! 1. An expiry is far in the past, far in the future, or relative. No two relative ones of a run are equal, and they
//!    only grow. With equal ones, the clocks of the two servers would decide what GT and LT do.
//! 2. SET and GETEX get no time in the past: no server promises when such a key leaves DBSIZE.
//! 3. RANDOMKEY and SCAN are steps of their own: RANDOMKEY may return any existing key, and SCAN has to return all of
//!    them. Payloads that one server makes and both read are steps of their own, too.
//! 4. Commands that Redis 7.2 has changed are not left out. `exceptions` handles the differences.
//! 5. The groups of a [`Family`] have only commands and options which that family has. They make their own data, so they
//!    can run without the other groups, whose replies differ from those of Redis 7.2 in newer servers.

mod array;
mod bits;
mod fields;
mod geo;
mod hash;
mod list;
mod queues;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod values;

use crate::compare::Mask;
use crate::program::Program;
use crate::random::Random;

/// A step of a sequence, for both servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A command whose replies are compared under a mask.
    Command {
        /// The number of the connection.
        connection: usize,
        /// The command's name and arguments.
        args: Vec<Vec<u8>>,
        /// How to compare the replies.
        mask: Mask,
    },
    /// RANDOMKEY on each server. Both servers must have the returned keys.
    RandomKey {
        /// The number of the connection.
        connection: usize,
    },
    /// A complete SCAN iteration with these options. Both servers have to return the same keys.
    Scan {
        /// The number of the connection.
        connection: usize,
        /// The arguments after the cursor.
        options: Vec<Vec<u8>>,
    },
    /// DUMP on one server, and RESTORE with that payload on both.
    Payload {
        /// The number of the connection.
        connection: usize,
        /// Whether the subject makes the payload. Otherwise the reference does.
        by_subject: bool,
        /// The key that is dumped.
        from: Vec<u8>,
        /// The arguments of RESTORE without the payload: the key, the time, and options.
        restore: Vec<Vec<u8>>,
    },
}

/// A group of commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// Strings, and commands for keys of any type.
    Generic,
    /// Bitmaps, bitfields, HyperLogLogs.
    Bits,
    /// Lists.
    List,
    /// Hashes.
    Hash,
    /// Sets.
    Set,
    /// Sorted sets.
    SortedSet,
    /// Streams.
    Stream,
    /// Geographic positions.
    Geo,
    /// SORT.
    Sort,
    /// What a family has added for strings, bitmaps, sorted sets and positions.
    Values(Family),
    /// The expiry of hash fields, HGETDEL, HGETEX and HSETEX, with the options of a family.
    Fields(Family),
    /// What Redis 8 has added for streams.
    Queues,
    /// The arrays of Redis 8.8, with low indexes.
    Arrays,
    /// The same with any indexes. DEBUG DIGEST of Redis visits each index, and never ends with these.
    SparseArrays,
}

/// The servers that have come after Redis 7.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Redis 8.
    Redis,
    /// Valkey 9.
    Valkey,
}

impl Family {
    /// Returns the family of a peer.
    pub fn of(peer: &Program) -> Family {
        match peer.is_valkey() {
            true => Family::Valkey,
            false => Family::Redis,
        }
    }

    /// Returns the groups of the commands that this family has and Redis 7.2 has not.
    pub fn groups(self) -> Vec<Group> {
        let own = [Group::Queues, Group::Arrays].into_iter().filter(|_| self == Family::Redis);
        [Group::Values(self), Group::Fields(self)].into_iter().chain(own).collect()
    }
}

impl Group {
    /// The groups of Redis 7.2, with their names on the command line.
    pub const ALL: &[(&str, Group)] = &[
        ("generic", Group::Generic),
        ("bits", Group::Bits),
        ("list", Group::List),
        ("hash", Group::Hash),
        ("set", Group::Set),
        ("zset", Group::SortedSet),
        ("stream", Group::Stream),
        ("geo", Group::Geo),
        ("sort", Group::Sort),
    ];
}

/// A setting that is chosen once for a sequence: Redis keeps it with each list, and Ringslot does not
/// (docs/reference/differences.md).
const LIST_SETTING: (&str, &str, &[&str]) =
    ("list-max-listpack-size", "-2", &["-2", "-2", "-1", "-5", "3", "20", "1"]);
/// Settings that change encodings: the name, the default, and other values for sequences.
pub const SETTINGS: &[(&str, &str, &[&str])] = &[
    ("hash-max-listpack-entries", "512", &["5", "10", "50", "512"]),
    ("hash-max-listpack-value", "64", &["0", "10", "64", "1000"]),
    ("zset-max-listpack-entries", "128", &["5", "10", "50", "128"]),
    ("zset-max-listpack-value", "64", &["0", "10", "64", "1000"]),
    ("set-max-intset-entries", "512", &["5", "10", "50", "512"]),
    ("set-max-listpack-entries", "128", &["0", "5", "50", "128"]),
    ("set-max-listpack-value", "64", &["0", "10", "64"]),
    LIST_SETTING,
    ("stream-node-max-entries", "100", &["0", "1", "3", "10", "100"]),
    ("stream-node-max-bytes", "4096", &["0", "100", "1000", "4096"]),
    ("hll-sparse-max-bytes", "3000", &["0", "100", "3000", "16000"]),
];

/// How many connections a sequence uses.
pub const CONNECTIONS: usize = 2;

const KEYS: &[&str] =
    &["a", "b", "c", "d", "key:1", "key:2", "{t}1", "{t}2", "{t}3", "{u}1", "", "\u{1}\r\n$\u{7f}"];
const PATTERNS: &[&str] =
    &["*", "?", "key:*", "{t}*", "[ab]", "[^ab]", "[a-c]", "*1", "\\*", "[", "a*b", "", "**?", "nothing"];
const VALUES: &[&str] = &[
    "",
    "0",
    "1",
    "-1",
    "10",
    "9999",
    "10000",
    "42",
    "-0",
    "+1",
    "01",
    " 1",
    "1 ",
    "abc",
    "ABC",
    "hello world",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "-9223372036854775809",
    "1.5",
    "3.0e3",
    "0.1",
    "-2.75",
    "1e400",
    "inf",
    "nan",
    "0x10",
    "\r\n",
    "\u{0}\u{1}\u{ff}",
];
const INTEGERS: &[&str] = &[
    "0",
    "1",
    "-1",
    "2",
    "3",
    "5",
    "7",
    "-2",
    "-5",
    "10",
    "100",
    "-100",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "x",
    "",
    "1.0",
    " 1",
    "+1",
    "00",
    "4294967296",
];
const FLOATS: &[&str] = &[
    "0",
    "1",
    "-1",
    "0.1",
    "0.25",
    "1.5",
    "-3.75",
    "10.5e2",
    "1e10",
    "3.0",
    "200",
    "-0.5",
    "x",
    "",
    "nan",
    "inf",
    "-inf",
    " 1",
    "1e-3",
    "5.0e3",
    "123456789.125",
];
const FUTURE_SECONDS: &[&str] = &["4102444800", "4102444801", "7258118400"];
const FUTURE_MILLIS: &[&str] = &["4102444800000", "4102444800001", "7258118400123"];
const BAD_TIMES: &[&str] = &[
    "0",
    "-1",
    "x",
    "",
    "9223372036854775000",
    "9223372036854775807",
    "-9223372036854775808",
    "1.5",
    "99999999999999999999",
];

/// A command with its arguments, or some arguments of one.
type Args = Vec<Vec<u8>>;

/// Makes random steps.
#[derive(Clone, Debug)]
pub struct Generator {
    random: Random,
    /// Whether the servers are cluster nodes. Then the keys of a command mostly share a hash tag.
    cluster: bool,
    groups: Vec<Group>,
    /// Grows with every relative expiry (rule 1).
    seconds: u64,
    /// Grows with the entries of streams.
    stream_ms: u64,
}

impl Generator {
    /// Makes a generator for this seed and these groups of commands.
    pub fn new(seed: u64, cluster: bool, groups: &[Group]) -> Generator {
        let groups = groups.to_vec();
        Generator { random: Random::new(seed), cluster, groups, seconds: 100_000, stream_ms: 1_000 }
    }

    /// Returns a sequence: pipelines with at least `steps` steps together. It starts with empty databases and new
    /// connections.
    pub fn sequence(&mut self, steps: usize) -> Vec<Vec<Step>> {
        let mut pipelines = vec![vec![self.setting(0, LIST_SETTING)]];
        let mut drawn = 0;
        while drawn < steps {
            let length = match self.random.below(4) {
                0 => 1,
                1 => 1 + self.random.below(4),
                _ => 1 + self.random.below(200),
            };
            let connection = self.random.below(CONNECTIONS);
            drawn += length;
            pipelines.push((0..length).map(|_| self.step(connection)).collect());
        }
        pipelines
    }

    fn step(&mut self, connection: usize) -> Step {
        match self.random.below(300) {
            0 => Step::RandomKey { connection },
            1 | 2 => {
                let options = self.scan_options();
                Step::Scan { connection, options }
            }
            3..=6 => self.payload(connection),
            7 => match *self.random.pick(SETTINGS) {
                LIST_SETTING => Step::RandomKey { connection },
                setting => self.setting(connection, setting),
            },
            _ => {
                let (mut args, mut mask) = self.command();
                if self.random.one_in(40) {
                    // With an argument more or less, the command is an error or another command, and both servers have
                    // to agree on that. SPOP without a count is left out: it would pop different members.
                    if self.random.one_in(2) && args.len() > 1 && args[0] != b"SPOP" {
                        args.pop();
                    } else if !waits(&args[0]) {
                        let extra = self.value();
                        args.push(extra);
                    }
                    mask = loosest(&args, mask);
                }
                let name = self.any_case(&args[0]);
                args[0] = name;
                Step::Command { connection, args, mask }
            }
        }
    }

    fn command(&mut self) -> (Args, Mask) {
        let k = self.key();
        match *self.random.pick(&self.groups) {
            Group::Generic => self.generic_command(k),
            Group::Bits => self.bits_command(k),
            Group::List => self.list_command(k),
            Group::Hash => self.hash_command(k),
            Group::Set => self.set_command(k),
            Group::SortedSet => self.sorted_set_command(k),
            Group::Stream => self.stream_command(k),
            Group::Geo => self.geo_command(k),
            Group::Sort => self.sort_command(k),
            Group::Values(family) => self.values_command(family, k),
            Group::Fields(family) => self.fields_command(family, k),
            Group::Queues => self.queues_command(k),
            Group::Arrays => self.array_command(false, k),
            Group::SparseArrays => self.array_command(true, k),
        }
    }

    fn setting(&mut self, connection: usize, (name, _, values): (&str, &str, &[&str])) -> Step {
        let args = vec![b"CONFIG".to_vec(), b"SET".to_vec(), name.into(), self.one_of(values)];
        Step::Command { connection, args, mask: Mask::Exact }
    }

    /// Returns a step that restores the payload of a key at another key of the same kind.
    fn payload(&mut self, connection: usize) -> Step {
        let kinds: &[&[&str]] = &[
            &["l1", "l2", "{t}l1", "{t}l2"],
            &["h1", "h2", "{t}h1", "{t}h2"],
            &["s1", "s2", "{t}s1", "{t}s2"],
            &["z1", "z2", "{t}z1", "{t}z2"],
            &["x1", "x2", "{t}x1", "{t}x2"],
            &["g1", "g2", "{t}g1", "{t}g2"],
            &["p1", "p2", "{t}p1", "{t}p2"],
            &["a", "b", "{t}1", "{t}2"],
        ];
        let has_arrays = self.groups.iter().any(|group| matches!(group, Group::Arrays | Group::SparseArrays));
        let keys = if has_arrays && self.random.one_in(2) { array::ARRAYS } else { *self.random.pick(kinds) };
        let time = self.one_of(&["0", "0", "0", "100000000", "-1", "x"]);
        let mut options: Vec<Args> = Vec::new();
        if !self.random.one_in(4) {
            options.push(vec![b"REPLACE".to_vec()]);
        }
        if self.random.one_in(8) {
            options.push(vec![
                self.one_of(&["IDLETIME", "FREQ"]),
                self.one_of(&["0", "5", "255", "-1", "256", "x"]),
            ]);
        }
        if self.random.one_in(30) {
            options.push(vec![self.one_of(&["NOSUCH", "IDLETIME"])]);
        }
        self.shuffle(&mut options);
        let mut restore = vec![self.one_of(keys), time];
        restore.extend(options.concat());
        Step::Payload { connection, by_subject: self.random.one_in(2), from: self.one_of(keys), restore }
    }

    fn generic_command(&mut self, k: Vec<u8>) -> (Args, Mask) {
        let exact = |w: Args| (w, Mask::Exact);
        match self.random.below(96) {
            0..=11 => exact(self.set(k)),
            12..=17 => exact(vec![b"GET".to_vec(), k]),
            18 => exact(vec![b"GETDEL".to_vec(), k]),
            19 | 20 => exact(self.getex(k)),
            21 => exact(vec![b"GETSET".to_vec(), k, self.value()]),
            22 => exact(vec![b"SETNX".to_vec(), k, self.value()]),
            23 => exact(vec![b"SETEX".to_vec(), k, self.relative_seconds(), self.value()]),
            24 => exact(vec![b"PSETEX".to_vec(), k, self.relative_millis(), self.value()]),
            25..=27 => exact(vec![b"APPEND".to_vec(), k, self.value()]),
            28 => exact(vec![b"STRLEN".to_vec(), k]),
            29 | 30 => exact(vec![self.one_of(&["INCR", "DECR"]), k]),
            31..=33 => exact(vec![self.one_of(&["INCRBY", "DECRBY"]), k, self.integer()]),
            34 | 35 => exact(vec![b"INCRBYFLOAT".to_vec(), k, self.one_of(FLOATS)]),
            36 | 37 => exact(vec![self.one_of(&["GETRANGE", "SUBSTR"]), k, self.integer(), self.integer()]),
            38 | 39 => exact(vec![b"SETRANGE".to_vec(), k, self.offset(), self.value()]),
            40 | 41 => exact(self.mset()),
            42..=44 => exact(self.with_keys("MGET")),
            45 => exact(self.lcs(k)),
            46..=48 => {
                let name = self.one_of(&["DEL", "UNLINK", "EXISTS", "TOUCH"]);
                exact(self.with_keys(&String::from_utf8_lossy(&name)))
            }
            49..=56 => exact(self.expire(k)),
            57 | 58 => (vec![b"TTL".to_vec(), k], Mask::Near(5)),
            59 | 60 => (vec![b"PTTL".to_vec(), k], Mask::Near(5_000)),
            61 => (vec![b"EXPIRETIME".to_vec(), k], Mask::Near(5)),
            62 => (vec![b"PEXPIRETIME".to_vec(), k], Mask::Near(5_000)),
            63 | 64 => exact(vec![b"PERSIST".to_vec(), k]),
            65 => exact(vec![b"TYPE".to_vec(), k]),
            66..=69 => {
                let name = self.one_of(&["RENAME", "RENAMENX"]);
                let to = self.partner(&k);
                exact(vec![name, k, to])
            }
            70..=72 => exact(self.copy(k)),
            73 => exact(vec![b"MOVE".to_vec(), k, self.database()]),
            74 => exact(vec![
                b"OBJECT".to_vec(),
                // The case files test REFCOUNT: here a small integer that COPY made counts as shared
                // (docs/reference/differences.md).
                self.one_of(&["ENCODING", "encoding", "FREQ", "NOSUCH"]),
                k,
            ]),
            75 if self.random.one_in(8) => exact(vec![b"OBJECT".to_vec(), b"HELP".to_vec()]),
            // In Redis, a small integer is an object that all keys share, so its idle time has no meaning.
            75 => (vec![b"OBJECT".to_vec(), b"IDLETIME".to_vec(), k], Mask::Type),
            76 | 77 => (vec![b"KEYS".to_vec(), self.one_of(PATTERNS)], Mask::Unordered),
            78 => exact(vec![b"DBSIZE".to_vec()]),
            79..=81 => exact(vec![b"SELECT".to_vec(), self.database()]),
            82 => exact(vec![b"SWAPDB".to_vec(), self.database(), self.database()]),
            // This is rare, so that databases can grow.
            83 if self.random.one_in(10) => exact(self.flush()),
            83 => exact(vec![b"DBSIZE".to_vec()]),
            84 => exact(vec![b"PING".to_vec(), self.value()]),
            85 => exact(vec![b"ECHO".to_vec(), self.value()]),
            86 => exact(vec![
                b"CLIENT".to_vec(),
                b"SETNAME".to_vec(),
                self.one_of(&["x", "y z", "", "\n", "name"]),
            ]),
            87 => exact(vec![b"CLIENT".to_vec(), b"GETNAME".to_vec()]),
            88 => exact(vec![
                b"CLIENT".to_vec(),
                self.one_of(&["NOSUCH", "NO-EVICT", "REPLY"]),
                self.one_of(&["on", "x"]),
            ]),
            89 => exact(vec![b"CLUSTER".to_vec(), b"KEYSLOT".to_vec(), k]),
            90 => exact(vec![self.one_of(&["NOSUCH", "GE T", "LRANGEX", ""]), k, self.value()]),
            91 => exact(vec![
                b"COMMAND".to_vec(),
                b"GETKEYS".to_vec(),
                self.one_of(&["MSET", "GET", "RENAME"]),
                k,
                self.value(),
            ]),
            92 if self.cluster => exact(vec![self.one_of(&["READONLY", "READWRITE", "ASKING", "PING"])]),
            // Redis refuses READONLY outside of a cluster, and Ringslot takes it as Valkey does.
            92 => exact(vec![self.one_of(&["ASKING", "PING"])]),
            93 => exact(vec![
                b"CONFIG".to_vec(),
                b"GET".to_vec(),
                self.one_of(&["maxmemory", "proto-max-bulk-len", "save", "nosuch*"]),
            ]),
            94 => exact(vec![b"SELECT".to_vec(), b"0".to_vec()]),
            _ => exact(self.mset()),
        }
    }

    fn set(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"SET".to_vec(), key, self.value()];
        let mut options: Vec<Args> = Vec::new();
        if self.random.one_in(3) {
            options.push(self.set_expiry());
        }
        if self.random.one_in(4) {
            options.push(vec![self.one_of(&["NX", "XX", "nx", "xX"])]);
        }
        if self.random.one_in(4) {
            options.push(vec![self.one_of(&["GET", "get"])]);
        }
        if self.random.one_in(8) {
            options.push(vec![b"KEEPTTL".to_vec()]);
        }
        if self.random.one_in(30) {
            options.push(vec![self.one_of(&["NOSUCH", "EX", "NX", "XX", "PERSIST", ""])]);
        }
        self.shuffle(&mut options);
        args.extend(options.concat());
        args
    }

    fn getex(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"GETEX".to_vec(), key];
        match self.random.below(5) {
            0 => {}
            1 => args.push(b"PERSIST".to_vec()),
            2 => args.push(self.one_of(&["persist", "KEEPTTL", "NX", "EX"])),
            _ => args.extend(self.set_expiry()),
        }
        args
    }

    fn set_expiry(&mut self) -> Args {
        match self.random.below(9) {
            0 | 1 => vec![b"EX".to_vec(), self.relative_seconds()],
            2 | 3 => vec![b"PX".to_vec(), self.relative_millis()],
            4 => vec![b"EXAT".to_vec(), self.one_of(FUTURE_SECONDS)],
            5 => vec![b"pxat".to_vec(), self.one_of(FUTURE_MILLIS)],
            // PXAT and EXAT refuse "1.5" and the like as well, and read none of these values as a time in the past.
            _ => vec![self.one_of(&["EX", "PX", "EXAT", "PXAT"]), self.one_of(BAD_TIMES)],
        }
    }

    fn expire(&mut self, key: Vec<u8>) -> Args {
        let mut args = match self.random.below(8) {
            0 | 1 => vec![b"EXPIRE".to_vec(), key, self.relative_seconds()],
            2 | 3 => vec![b"PEXPIRE".to_vec(), key, self.relative_millis()],
            4 => vec![b"EXPIREAT".to_vec(), key, self.one_of(FUTURE_SECONDS)],
            5 => vec![b"PEXPIREAT".to_vec(), key, self.one_of(FUTURE_MILLIS)],
            6 => vec![self.one_of(&["EXPIREAT", "PEXPIREAT"]), key, self.one_of(&["1", "0", "-5", "1000"])],
            _ => {
                let name = self.one_of(&["EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT"]);
                vec![name, key, self.one_of(BAD_TIMES)]
            }
        };
        for _ in 0..[0, 0, 0, 1, 1, 1, 2][self.random.below(7)] {
            args.push(self.one_of(&["NX", "XX", "GT", "LT", "gt", "NOSUCH"]));
        }
        args
    }

    fn copy(&mut self, key: Vec<u8>) -> Args {
        let to = self.partner(&key);
        let mut args = vec![b"COPY".to_vec(), key, to];
        let mut options: Vec<Args> = Vec::new();
        if self.random.one_in(3) {
            options.push(vec![b"DB".to_vec(), self.database()]);
        }
        if self.random.one_in(3) {
            options.push(vec![b"REPLACE".to_vec()]);
        }
        if self.random.one_in(20) {
            options.push(vec![self.one_of(&["DB", "NOSUCH"])]);
        }
        self.shuffle(&mut options);
        args.extend(options.concat());
        args
    }

    fn lcs(&mut self, key: Vec<u8>) -> Args {
        let other = self.partner(&key);
        let mut args = vec![b"LCS".to_vec(), key, other];
        for option in ["LEN", "IDX", "WITHMATCHLEN"] {
            if self.random.one_in(3) {
                args.push(option.into());
            }
        }
        if self.random.one_in(4) {
            args.push(b"MINMATCHLEN".to_vec());
            args.push(self.integer());
        }
        args
    }

    fn mset(&mut self) -> Args {
        let mut args = vec![self.one_of(&["MSET", "MSET", "MSETNX"])];
        let mut key = self.key();
        for _ in 0..1 + self.random.below(5) {
            args.push(key.clone());
            args.push(self.value());
            key = self.partner(&key);
        }
        args
    }

    fn with_keys(&mut self, name: &str) -> Args {
        let mut args = vec![name.as_bytes().to_vec()];
        let mut key = self.key();
        for _ in 0..1 + self.random.below(6) {
            args.push(key.clone());
            key = self.partner(&key);
        }
        args
    }

    fn flush(&mut self) -> Args {
        let mut args = vec![self.one_of(&["FLUSHDB", "FLUSHDB", "FLUSHALL"])];
        match self.random.below(4) {
            0 => args.push(self.one_of(&["ASYNC", "SYNC", "async"])),
            1 => args.push(b"NOSUCH".to_vec()),
            _ => {}
        }
        args
    }

    fn scan_options(&mut self) -> Args {
        let mut options: Vec<Args> = Vec::new();
        if self.random.one_in(2) {
            options.push(vec![b"MATCH".to_vec(), self.one_of(PATTERNS)]);
        }
        if self.random.one_in(2) {
            options.push(vec![b"COUNT".to_vec(), self.one_of(&["1", "2", "10", "1000"])]);
        }
        if self.random.one_in(3) {
            let types = &["string", "list", "STRING", "hash", "set", "zset", "stream", "nosuch"];
            options.push(vec![b"TYPE".to_vec(), self.one_of(types)]);
        }
        self.shuffle(&mut options);
        options.concat()
    }

    fn key(&mut self) -> Vec<u8> {
        self.one_of(KEYS)
    }

    /// Returns another key, in cluster mode mostly one of the same slot.
    fn partner(&mut self, key: &[u8]) -> Vec<u8> {
        if self.cluster && !self.random.one_in(8) {
            return if key.starts_with(b"{t}") {
                self.one_of(&["{t}1", "{t}2", "{t}3"])
            } else {
                key.to_vec()
            };
        }
        self.key()
    }

    fn value(&mut self) -> Vec<u8> {
        match self.random.below(40) {
            // 44 bytes is the longest string that Redis embeds in its object.
            0 => vec![b'x'; 44],
            1 => vec![b'x'; 45],
            2 => vec![b'y'; 1 + self.random.below(300)],
            3 => (0..5_000 + self.random.below(20_000)).map(|i| (i * 7 % 251) as u8).collect(),
            4 => self.random.below(20_000).to_string().into_bytes(),
            5 => (0..self.random.below(40)).map(|_| self.random.below(256) as u8).collect(),
            _ => self.one_of(VALUES),
        }
    }

    fn integer(&mut self) -> Vec<u8> {
        self.one_of(INTEGERS)
    }

    /// Returns an offset that never makes a value of hundreds of megabytes.
    fn offset(&mut self) -> Vec<u8> {
        self.one_of(&["0", "1", "2", "5", "100", "5000", "-1", "536870912", "9223372036854775807", "x", ""])
    }

    fn database(&mut self) -> Vec<u8> {
        self.one_of(&[
            "0",
            "0",
            "1",
            "1",
            "9",
            "15",
            "16",
            "-1",
            "x",
            "",
            "9223372036854775807",
            "4294967296",
        ])
    }

    fn relative_seconds(&mut self) -> Vec<u8> {
        self.seconds += 7;
        self.seconds.to_string().into_bytes()
    }

    fn relative_millis(&mut self) -> Vec<u8> {
        self.seconds += 7;
        (self.seconds * 1000).to_string().into_bytes()
    }

    fn one_of(&mut self, texts: &[&str]) -> Vec<u8> {
        self.random.pick(texts).as_bytes().to_vec()
    }

    fn any_case(&mut self, name: &[u8]) -> Vec<u8> {
        match self.random.below(6) {
            0 => name.to_ascii_lowercase(),
            1 => {
                name.iter().map(|b| if self.random.one_in(2) { b.to_ascii_lowercase() } else { *b }).collect()
            }
            _ => name.to_vec(),
        }
    }

    fn shuffle(&mut self, items: &mut [Args]) {
        for i in (1..items.len()).rev() {
            items.swap(i, self.random.below(i + 1));
        }
    }
}

/// Returns whether the last argument of a command is a timeout.
fn waits(name: &[u8]) -> bool {
    name.starts_with(b"BLPOP") || name.starts_with(b"BRPOP") || name.starts_with(b"BZPOP")
}

/// Returns a mask for a command that has lost or got an argument. The command may have become another one, which needs
/// a looser mask.
fn loosest(args: &[Vec<u8>], mask: Mask) -> Mask {
    match args[0].as_slice() {
        b"TTL" | b"PTTL" | b"EXPIRETIME" | b"PEXPIRETIME" | b"KEYS" => mask,
        b"OBJECT" => Mask::Type,
        b"SRANDMEMBER" | b"HRANDFIELD" | b"ZRANDMEMBER" => Mask::Shape,
        // Without arguments, COMMAND lists all commands, and those are not compared here.
        b"COMMAND" | b"CONFIG" | b"CLIENT" => Mask::Type,
        _ => mask,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<Group> {
        Group::ALL.iter().map(|(_, group)| *group).collect()
    }

    #[test]
    fn a_seed_gives_the_same_steps_always() {
        let draw = |seed| Generator::new(seed, false, &all()).sequence(100);
        assert_eq!(draw(3), draw(3));
        assert_ne!(draw(3), draw(4));
    }
}
