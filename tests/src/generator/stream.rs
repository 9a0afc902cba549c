//! Makes random commands on streams and their groups.
//!
//! There are two kinds of streams, each with keys of its own, so that ids are the same on both servers:
//!
//! 1. Most streams get ids from a counter that only grows, and sometimes an older id or none.
//! 2. Some streams have only ids in the far future. `*` continues these, whatever the time is. A stream never begins
//!    with `*`.
//!
//! Pending entries were delivered just now or days ago. `min-idle-time` is never between the two, so the clocks of both
//! servers lead to the same result.

use super::{Args, Generator};
use crate::compare::Mask;

const STREAMS: &[&str] = &["x1", "x2", "{t}x1", "{t}x2", "{t}x3"];
const FUTURE_STREAMS: &[&str] = &["y1", "{t}y1", "{t}y2"];
/// The milliseconds of the first id of the second kind: the year 2100.
const FUTURE: u64 = 4_102_444_800_000;
const GROUPS: &[&str] = &["g1", "g1", "g2", "g3"];
const CONSUMERS: &[&str] = &["c1", "c2", "c3", "c4", ""];
const ODD_IDS: &[&str] = &[
    "0",
    "0-0",
    "0-1",
    "x",
    "",
    "-",
    "+",
    "$",
    ">",
    "1-",
    "-1",
    "1-2-3",
    "1-x",
    "18446744073709551615-18446744073709551615",
    "18446744073709551616",
];
const COUNTS: &[&str] = &["1", "2", "3", "5", "10", "100", "0", "-1", "x", "", "9223372036854775807"];
/// Values for `min-idle-time`: an hour or nothing. No pending entry has an age near an hour.
const MIN_IDLES: &[&str] = &["0", "0", "0", "0", "3600000", "-1", "x"];
/// Idle times for pending entries: several days, or nothing.
const IDLES: &[&str] = &["0", "500000000", "800000000", "-1", "x"];

impl Generator {
    /// Returns a command. `other` is a key that strings use.
    pub(super) fn stream_command(&mut self, other: Vec<u8>) -> (Args, Mask) {
        let key = self.stream_key();
        let exact = |args| (args, Mask::Exact);
        match self.random.below(72) {
            0..=17 => exact(self.xadd(key)),
            18 | 19 => {
                let mut args = vec![b"XTRIM".to_vec(), key.clone()];
                self.push_trimming(&mut args, &key);
                exact(args)
            }
            20..=22 => exact(self.with_ids(vec![b"XDEL".to_vec(), key.clone()], &key)),
            23 => exact(vec![b"XLEN".to_vec(), key]),
            24..=28 => exact(self.xrange(key)),
            29..=31 => exact(self.xread(key)),
            32..=39 => exact(self.xreadgroup(key)),
            40..=43 => {
                let group = self.one_of(GROUPS);
                exact(self.with_ids(vec![b"XACK".to_vec(), key.clone(), group], &key))
            }
            44..=47 => exact(self.xclaim(key)),
            48..=50 => exact(self.xautoclaim(key)),
            51..=54 => (self.xpending(key), Mask::Times),
            55..=58 => (self.xinfo(key), Mask::Times),
            59 | 60 => exact(self.xsetid(key)),
            61..=67 => exact(self.xgroup(key)),
            68 if self.random.one_in(8) => exact(vec![self.one_of(&["XINFO", "XGROUP"]), b"HELP".to_vec()]),
            68 => {
                let to = self.other_stream(&key);
                exact(vec![self.one_of(&["RENAME", "RENAMENX", "COPY"]), key, to])
            }
            69 => exact(match self.random.below(5) {
                0 => self.expire(key),
                1 => vec![self.one_of(&["DEL", "UNLINK"]), key],
                _ => vec![self.one_of(&["TYPE", "EXISTS", "PERSIST", "GET", "TOUCH"]), key],
            }),
            70 => exact(vec![b"OBJECT".to_vec(), b"ENCODING".to_vec(), key]),
            _ => exact(match self.random.below(6) {
                0 => vec![
                    b"XADD".to_vec(),
                    other,
                    b"NOMKSTREAM".to_vec(),
                    b"*".to_vec(),
                    b"f".to_vec(),
                    b"v".to_vec(),
                ],
                1 => vec![self.one_of(&["XLEN", "XACK", "XINFO"]), other],
                2 => vec![b"XRANGE".to_vec(), other, b"-".to_vec(), b"+".to_vec()],
                3 => vec![b"XREAD".to_vec(), b"STREAMS".to_vec(), key, other, b"0".to_vec(), b"0".to_vec()],
                4 => vec![b"XGROUP".to_vec(), b"CREATE".to_vec(), other, b"g1".to_vec(), b"0".to_vec()],
                _ => vec![b"XTRIM".to_vec(), other, b"MAXLEN".to_vec(), b"0".to_vec()],
            }),
        }
    }

    fn stream_key(&mut self) -> Vec<u8> {
        if self.random.one_in(5) { self.one_of(FUTURE_STREAMS) } else { self.one_of(STREAMS) }
    }

    /// Returns another stream of the same kind, in cluster mode mostly one of the same slot.
    fn other_stream(&mut self, key: &[u8]) -> Vec<u8> {
        let keys = if in_future(key) { FUTURE_STREAMS } else { STREAMS };
        if self.cluster && !self.random.one_in(8) {
            if !key.starts_with(b"{t}") {
                return key.to_vec();
            }
            let tagged: Vec<&str> = keys.iter().copied().filter(|key| key.starts_with("{t}")).collect();
            return self.one_of(&tagged);
        }
        self.one_of(keys)
    }

    /// Returns an id, mostly one of an entry that exists or existed.
    fn stream_id(&mut self, key: &[u8]) -> Vec<u8> {
        let back = match self.random.below(4) {
            0 => self.random.below(400),
            _ => self.random.below(40),
        } as u64;
        let ms = self.stream_ms.saturating_sub(back) + if in_future(key) { FUTURE } else { 0 };
        match self.random.below(6) {
            0 => ms.to_string(),
            1 => format!("{ms}-{}", 1 + self.random.below(3)),
            _ => format!("{ms}-0"),
        }
        .into_bytes()
    }

    fn with_ids(&mut self, mut args: Args, key: &[u8]) -> Args {
        let count = if self.random.one_in(8) { self.random.below(40) } else { 1 + self.random.below(4) };
        for _ in 0..count {
            args.push(self.stream_id(key));
        }
        if self.random.one_in(25) {
            args.push(self.one_of(ODD_IDS));
        }
        args
    }

    fn xadd(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"XADD".to_vec(), key.clone()];
        let automatic = in_future(&key) && self.random.one_in(2);
        if automatic || self.random.one_in(12) {
            args.push(self.one_of(&["NOMKSTREAM", "nomkstream"]));
        }
        if self.random.one_in(6) {
            self.push_trimming(&mut args, &key);
        }
        self.stream_ms += self.random.below(3) as u64;
        let ms = self.stream_ms + if in_future(&key) { FUTURE } else { 0 };
        args.push(match self.random.below(24) {
            _ if automatic => b"*".to_vec(),
            0 if !in_future(&key) => self.one_of(ODD_IDS),
            1 | 2 => self.stream_id(&key),
            3..=8 => format!("{ms}-*").into_bytes(),
            9..=12 => ms.to_string().into_bytes(),
            13 => format!("{ms}-{}", self.random.below(1000)).into_bytes(),
            _ => format!("{ms}-0").into_bytes(),
        });
        // Mostly the fields are those of the entry before, which listpacks store only once.
        let fields: &[&str] = match self.random.below(8) {
            0 => &["other"],
            1 => &["age", "name"],
            2 => &[],
            _ => &["name", "age"],
        };
        for field in fields {
            args.extend([field.as_bytes().to_vec(), self.value()]);
        }
        if fields.is_empty() {
            for _ in 0..self.random.below(12) {
                args.push(self.value());
            }
        }
        args
    }

    fn push_trimming(&mut self, args: &mut Args, key: &[u8]) {
        let by_length = self.random.one_in(2);
        args.push(self.one_of(if by_length { &["MAXLEN", "maxlen"] } else { &["MINID", "minid"] }));
        let about = self.random.one_in(2);
        if about {
            args.push(b"~".to_vec());
        } else if self.random.one_in(3) {
            args.push(b"=".to_vec());
        }
        args.push(match self.random.below(12) {
            0 => self.one_of(&["0", "-1", "x", "", "9223372036854775807"]),
            _ if by_length => (10 + self.random.below(150)).to_string().into_bytes(),
            _ => {
                let key = key.to_vec();
                self.stream_id(&key)
            }
        });
        if self.random.one_in(if about { 2 } else { 20 }) {
            args.extend([
                b"LIMIT".to_vec(),
                self.one_of(&["0", "1", "2", "5", "10", "50", "100", "1000", "-1", "x"]),
            ]);
        }
        if self.random.one_in(40) {
            args.extend([self.one_of(&["MAXLEN", "MINID", "LIMIT"]), b"3".to_vec()]);
        }
    }

    fn range_end(&mut self, key: &[u8], all: &str) -> Vec<u8> {
        match self.random.below(10) {
            0..=3 => all.as_bytes().to_vec(),
            4 => self.one_of(ODD_IDS),
            5 | 6 => [b"(".to_vec(), self.stream_id(key)].concat(),
            _ => self.stream_id(key),
        }
    }

    fn xrange(&mut self, key: Vec<u8>) -> Args {
        let reverse = self.random.one_in(2);
        let (first, last) = if reverse { ("+", "-") } else { ("-", "+") };
        let name = if reverse { b"XREVRANGE".to_vec() } else { b"XRANGE".to_vec() };
        let (first, last) = (self.range_end(&key, first), self.range_end(&key, last));
        let mut args = vec![name, key, first, last];
        if self.random.one_in(2) {
            args.extend([self.one_of(&["COUNT", "count"]), self.one_of(COUNTS)]);
        }
        args
    }

    /// Adds COUNT and BLOCK. The timeout is very short, because no other client adds entries meanwhile.
    fn push_reading(&mut self, args: &mut Args) {
        if self.random.one_in(2) {
            args.extend([b"COUNT".to_vec(), self.one_of(COUNTS)]);
        }
        if self.random.one_in(12) {
            args.extend([b"BLOCK".to_vec(), self.one_of(&["1", "2", "1", "-1", "x"])]);
        }
    }

    fn push_streams(&mut self, args: &mut Args, key: Vec<u8>, newest: &str) {
        args.push(self.one_of(&["STREAMS", "streams"]));
        let mut keys = vec![key];
        while self.random.one_in(4) {
            let other = self.other_stream(&keys[0]);
            keys.push(other);
        }
        args.extend(keys.iter().cloned());
        for key in &keys {
            let id = match self.random.below(10) {
                0..=4 => newest.as_bytes().to_vec(),
                5 => b"0".to_vec(),
                6 => self.one_of(ODD_IDS),
                _ => self.stream_id(key),
            };
            args.push(id);
        }
    }

    fn xread(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"XREAD".to_vec()];
        self.push_reading(&mut args);
        self.push_streams(&mut args, key, "0-1");
        // Redis 7.2 refuses the id of the last entry.
        args.iter_mut().filter(|arg| *arg == b"+").for_each(|arg| *arg = b"-".to_vec());
        args
    }

    fn xreadgroup(&mut self, key: Vec<u8>) -> Args {
        let mut args =
            vec![b"XREADGROUP".to_vec(), b"GROUP".to_vec(), self.one_of(GROUPS), self.one_of(CONSUMERS)];
        self.push_reading(&mut args);
        if self.random.one_in(6) {
            args.push(b"NOACK".to_vec());
        }
        self.push_streams(&mut args, key, ">");
        args
    }

    fn xclaim(&mut self, key: Vec<u8>) -> Args {
        let start = vec![
            b"XCLAIM".to_vec(),
            key.clone(),
            self.one_of(GROUPS),
            self.one_of(CONSUMERS),
            self.one_of(MIN_IDLES),
        ];
        let mut args = self.with_ids(start, &key);
        let mut options: Vec<Args> = Vec::new();
        match self.random.below(6) {
            0 => options.push(vec![b"IDLE".to_vec(), self.one_of(IDLES)]),
            // These times are long past, or in the future, which counts as now.
            1 => {
                options.push(vec![b"TIME".to_vec(), self.one_of(&["1000", "0", "4102444800000", "-1", "x"])])
            }
            _ => {}
        }
        if self.random.one_in(4) {
            options.push(vec![b"RETRYCOUNT".to_vec(), self.one_of(&["0", "1", "7", "-1", "x"])]);
        }
        if self.random.one_in(3) {
            options.push(vec![self.one_of(&["FORCE", "force"])]);
        }
        if self.random.one_in(4) {
            options.push(vec![b"JUSTID".to_vec()]);
        }
        if self.random.one_in(8) {
            let id = self.stream_id(&key);
            options.push(vec![b"LASTID".to_vec(), id]);
        }
        if self.random.one_in(40) {
            options.push(vec![self.one_of(&["NOSUCH", "IDLE", ""])]);
        }
        self.shuffle(&mut options);
        args.extend(options.concat());
        args
    }

    fn xautoclaim(&mut self, key: Vec<u8>) -> Args {
        let start = self.range_end(&key, "-");
        let mut args = vec![
            b"XAUTOCLAIM".to_vec(),
            key,
            self.one_of(GROUPS),
            self.one_of(CONSUMERS),
            self.one_of(MIN_IDLES),
            start,
        ];
        if self.random.one_in(2) {
            args.extend([b"COUNT".to_vec(), self.one_of(COUNTS)]);
        }
        if self.random.one_in(4) {
            args.push(b"JUSTID".to_vec());
        }
        args
    }

    fn xpending(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"XPENDING".to_vec(), key.clone(), self.one_of(GROUPS)];
        if self.random.one_in(3) {
            return args;
        }
        if self.random.one_in(3) {
            args.extend([b"IDLE".to_vec(), self.one_of(MIN_IDLES)]);
        }
        let (first, last) = (self.range_end(&key, "-"), self.range_end(&key, "+"));
        args.extend([first, last, self.one_of(COUNTS)]);
        if self.random.one_in(2) {
            args.push(self.one_of(CONSUMERS));
        }
        args
    }

    fn xinfo(&mut self, key: Vec<u8>) -> Args {
        let what = self.one_of(&["STREAM", "STREAM", "stream", "GROUPS", "CONSUMERS", "CONSUMERS", "NOSUCH"]);
        let mut args = vec![b"XINFO".to_vec(), what.clone(), key];
        if what == b"CONSUMERS" {
            args.push(self.one_of(GROUPS));
        } else if what != b"GROUPS" && self.random.one_in(2) {
            args.push(b"FULL".to_vec());
            if self.random.one_in(2) {
                args.extend([b"COUNT".to_vec(), self.one_of(COUNTS)]);
            }
        }
        args
    }

    fn xsetid(&mut self, key: Vec<u8>) -> Args {
        self.stream_ms += self.random.below(2) as u64;
        let id = self.stream_id(&key);
        let mut args = vec![b"XSETID".to_vec(), key.clone(), id];
        if self.random.one_in(2) {
            args.extend([b"ENTRIESADDED".to_vec(), self.one_of(&["0", "1", "50", "100000", "-1", "x"])]);
        }
        if self.random.one_in(2) {
            let id = self.stream_id(&key);
            args.extend([b"MAXDELETEDID".to_vec(), id]);
        }
        args
    }

    fn xgroup(&mut self, key: Vec<u8>) -> Args {
        let group = self.one_of(GROUPS);
        let what = self.one_of(&[
            "CREATE",
            "CREATE",
            "CREATE",
            "create",
            "SETID",
            "SETID",
            "DESTROY",
            "CREATECONSUMER",
            "DELCONSUMER",
            "DELCONSUMER",
            "NOSUCH",
        ]);
        let mut args = vec![b"XGROUP".to_vec(), what.clone(), key.clone(), group];
        if what.ends_with(b"CONSUMER") {
            args.push(self.one_of(CONSUMERS));
        }
        if !what.eq_ignore_ascii_case(b"CREATE") && what != b"SETID" {
            return args;
        }
        let id = match self.random.below(10) {
            0..=2 => b"$".to_vec(),
            3..=5 => b"0".to_vec(),
            6 => self.one_of(ODD_IDS),
            _ => self.stream_id(&key),
        };
        args.push(id);
        if self.random.one_in(4) {
            args.extend([b"ENTRIESREAD".to_vec(), self.one_of(&["0", "1", "5", "100", "-1", "-2", "x"])]);
        }
        // MKSTREAM makes a stream that begins at 0-0. There `*` would take the present time.
        if !in_future(&key) && what != b"SETID" && self.random.one_in(4) {
            args.push(b"MKSTREAM".to_vec());
        }
        args
    }
}

fn in_future(key: &[u8]) -> bool {
    FUTURE_STREAMS.iter().any(|future| future.as_bytes() == key)
}
