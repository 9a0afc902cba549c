//! Makes random commands on sorted sets.
//!
//! Sorted sets have keys of their own. Sometimes a command gets the key of a string or a set. In two of these keys all
//! members have the same score, as ranges by member need it. Random results are compared only by their shape. No weight
//! makes a negative zero, because listpacks of Redis 7.0 keep its sign. Members come from a small range, so that sets
//! have common members, and sometimes there are many.

use super::{Args, Generator, VALUES};
use crate::compare::Mask;

pub(super) const ZSETS: &[&str] = &["z1", "z2", "z3", "{t}z1", "{t}z2", "{t}z3"];
/// The keys in which all members have the same score.
const LEX: &[&str] = &["zlex", "{t}zlex"];
/// Scores. The last four are invalid.
const SCORES: &[&str] = &[
    "0",
    "1",
    "-1",
    "0.5",
    "-2.5",
    "3",
    "7",
    "10",
    "1e3",
    "0.1",
    "3.3333333333333335",
    "-1e-9",
    "123456789012345678",
    "inf",
    "-inf",
    "x",
    "",
    "nan",
    "(1",
];
const SCORE_ENDS: &[&str] =
    &["-inf", "+inf", "0", "1", "(1", "3", "(7", "5.5", "-3", "(-inf", "(inf", "x", "", "20"];
const LEX_ENDS: &[&str] = &["-", "+", "-", "+", "[m1", "(m3", "[m", "(m9", "[m11", "[", "[1", "(5", "x", ""];
const RANKS: &[&str] = &["0", "1", "2", "5", "-1", "-2", "-5", "100", "-100", "x", "9223372036854775807"];
const COUNTS: &[&str] = &["0", "1", "2", "3", "5", "100", "-1", "x", "", "9223372036854775808"];

impl Generator {
    /// Returns a command. `other` is a key that strings use.
    pub(super) fn sorted_set_command(&mut self, other: Vec<u8>) -> (Args, Mask) {
        let key = self.one_of(ZSETS);
        let exact = |args| (args, Mask::Exact);
        match self.random.below(50) {
            40..=44 => exact(self.lex_command()),
            45 => exact(vec![self.one_of(&["ZRANK", "ZREVRANK"]), key, self.zset_member()]),
            46 | 47 => (self.zscan(key), Mask::Shape),
            48 => exact(self.blocking_pop(key)),
            0..=8 => exact(self.zadd(key)),
            9 => exact(vec![b"ZINCRBY".to_vec(), key, self.one_of(SCORES), self.zset_member()]),
            10..=12 => {
                let name = self.one_of(&["ZREM", "ZMSCORE", "ZSCORE"]);
                let mut args = vec![name.clone(), key, self.zset_member()];
                if name == b"ZREM" || name == b"ZMSCORE" {
                    args.push(self.zset_member());
                }
                exact(args)
            }
            13 => exact(vec![b"ZCARD".to_vec(), key]),
            14 | 15 => {
                let name = self.one_of(&["ZCOUNT", "ZREMRANGEBYSCORE", "ZCOUNT"]);
                exact(vec![name, key, self.one_of(SCORE_ENDS), self.one_of(SCORE_ENDS)])
            }
            16 => exact(vec![b"ZREMRANGEBYRANK".to_vec(), key, self.one_of(RANKS), self.one_of(RANKS)]),
            17..=24 => exact(self.zrange(key)),
            25..=27 => {
                let mut args = vec![self.one_of(&["ZPOPMIN", "ZPOPMAX"]), key];
                if self.random.one_in(2) {
                    args.push(self.one_of(COUNTS));
                }
                exact(args)
            }
            28 => {
                let mut args = vec![b"ZMPOP".to_vec()];
                self.push_zsets(&mut args, &key);
                args.push(self.one_of(&["MIN", "MAX", "min", "LEFT"]));
                if self.random.one_in(2) {
                    args.extend([self.one_of(&["COUNT", "count", "NOSUCH"]), self.one_of(COUNTS)]);
                }
                exact(args)
            }
            29 => {
                let mut args = vec![b"ZRANDMEMBER".to_vec(), key, self.one_of(&["1", "2", "-3", "x", "0"])];
                if self.random.one_in(2) {
                    args.push(self.one_of(&["WITHSCORES", "withscores", "WITHSCORES", "NOSUCH"]));
                }
                (args, Mask::Shape)
            }
            30..=35 => exact(self.zset_algebra(key)),
            36 => exact(vec![self.one_of(&["RENAME", "COPY"]), key, self.one_of(ZSETS)]),
            37 => exact(self.expire(key)),
            38 => exact(vec![self.one_of(&["DEL", "UNLINK", "TYPE", "EXISTS", "GET"]), key]),
            _ => exact(vec![self.one_of(&["ZCARD", "ZPOPMIN", "ZPOPMAX"]), other]),
        }
    }

    fn zset_member(&mut self) -> Vec<u8> {
        match self.random.below(12) {
            0..=5 => format!("m{}", self.random.below(12)).into_bytes(),
            6..=8 => self.random.below(12).to_string().into_bytes(),
            9 => vec![b'x'; 63 + self.random.below(4)],
            10 => self.value(),
            _ => self.one_of(VALUES),
        }
    }

    pub(super) fn zadd(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"ZADD".to_vec(), key];
        while self.random.one_in(3) {
            args.push(self.one_of(&["NX", "XX", "GT", "LT", "CH", "INCR", "ch", "gt"]));
        }
        if self.random.one_in(12) {
            let first = self.random.below(400);
            for i in 0..60 + self.random.below(120) {
                args.push((self.random.below(1000) as f64 / 7.0).to_string().into_bytes());
                args.push(format!("m{}", first + i).into_bytes());
            }
        }
        for _ in 0..1 + self.random.below(4) {
            let scores = if self.random.one_in(4) { SCORES } else { &SCORES[..13] };
            args.push(self.one_of(scores));
            args.push(self.zset_member());
        }
        args
    }

    fn zrange(&mut self, key: Vec<u8>) -> Args {
        let name = self.one_of(&[
            "ZRANGE",
            "ZRANGE",
            "ZRANGESTORE",
            "ZREVRANGE",
            "ZRANGEBYSCORE",
            "ZREVRANGEBYSCORE",
        ]);
        let mut args = vec![name.clone()];
        if name == b"ZRANGESTORE" {
            args.push(self.one_of(ZSETS));
        }
        args.push(key);
        let by_score = name.ends_with(b"BYSCORE") || name != b"ZREVRANGE" && self.random.one_in(2);
        let ends = if by_score { SCORE_ENDS } else { RANKS };
        args.extend([self.one_of(ends), self.one_of(ends)]);
        if by_score && !name.ends_with(b"BYSCORE") {
            args.push(b"BYSCORE".to_vec());
        }
        while self.random.one_in(2) {
            match self.random.below(4) {
                0 => args.push(self.one_of(&["REV", "rev"])),
                1 | 2 => args.push(self.one_of(&["WITHSCORES", "withscores"])),
                _ => args.extend([b"LIMIT".to_vec(), self.one_of(RANKS), self.one_of(RANKS)]),
            }
        }
        args
    }

    /// Returns a command for ranges of members, or one that adds members with the same score.
    fn lex_command(&mut self) -> Args {
        let key = self.one_of(LEX);
        let (first, last) = (self.one_of(LEX_ENDS), self.one_of(LEX_ENDS));
        let name = self.one_of(&[
            "ZADD",
            "ZADD",
            "ZLEXCOUNT",
            "ZRANGEBYLEX",
            "ZREVRANGEBYLEX",
            "ZREMRANGEBYLEX",
            "ZRANGE",
            "ZRANGESTORE",
        ]);
        if name == b"ZADD" {
            let mut args = vec![name, key];
            for _ in 0..1 + self.random.below(8) {
                args.extend([b"0".to_vec(), self.zset_member()]);
            }
            return args;
        }
        let mut args = vec![name.clone()];
        if name == b"ZRANGESTORE" {
            args.push(key.clone());
        }
        args.extend([key, first, last]);
        if name == b"ZRANGE" || name == b"ZRANGESTORE" {
            args.push(b"BYLEX".to_vec());
            if self.random.one_in(3) {
                args.push(b"REV".to_vec());
            }
        }
        if !name.starts_with(b"ZREMRANGE") && name != b"ZLEXCOUNT" && self.random.one_in(3) {
            args.extend([b"LIMIT".to_vec(), self.one_of(RANKS), self.one_of(RANKS)]);
        }
        args
    }

    /// Returns a ZSCAN that returns the whole set in one step, or an error. With a smaller COUNT, each version chooses
    /// how much it returns.
    pub(super) fn zscan(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![b"ZSCAN".to_vec(), key, self.one_of(&["0", "0", "0", "0", "x", ""])];
        args.extend([b"COUNT".to_vec(), b"100000".to_vec()]);
        if self.random.one_in(2) {
            args.extend([b"MATCH".to_vec(), self.one_of(&["*", "m*", "[1-3]", "m?", "nothing"])]);
        }
        args
    }

    /// Returns a blocking command with a very short timeout, because no other client adds members meanwhile.
    fn blocking_pop(&mut self, key: Vec<u8>) -> Args {
        let timeout = self.one_of(&["0.001", "0.002", "0.001", "-1", "x", ""]);
        if self.random.one_in(2) {
            let mut args = vec![self.one_of(&["BZPOPMIN", "BZPOPMAX"]), key];
            if self.random.one_in(2) {
                args.push(self.one_of(ZSETS));
            }
            args.push(timeout);
            return args;
        }
        let mut args = vec![b"BZMPOP".to_vec(), timeout];
        self.push_zsets(&mut args, &key);
        args.push(self.one_of(&["MIN", "MAX", "max"]));
        if self.random.one_in(2) {
            args.extend([b"COUNT".to_vec(), self.one_of(COUNTS)]);
        }
        args
    }

    pub(super) fn push_zsets(&mut self, args: &mut Args, key: &[u8]) {
        let count = 1 + self.random.below(3);
        let numkeys =
            if self.random.one_in(15) { self.one_of(COUNTS) } else { count.to_string().into_bytes() };
        args.extend([numkeys, key.to_vec()]);
        for _ in 1..count {
            args.push(self.one_of(ZSETS));
        }
    }

    fn zset_algebra(&mut self, key: Vec<u8>) -> Args {
        let name = self.one_of(&[
            "ZUNION",
            "ZINTER",
            "ZDIFF",
            "ZUNIONSTORE",
            "ZINTERSTORE",
            "ZDIFFSTORE",
            "ZINTERCARD",
        ]);
        let mut args = vec![name.clone()];
        if name.ends_with(b"STORE") {
            args.push(self.one_of(ZSETS));
        }
        let numkeys = args.len();
        self.push_zsets(&mut args, &key);
        while self.random.one_in(2) {
            match self.random.below(4) {
                0 => args.push(b"WITHSCORES".to_vec()),
                1 => args.extend([b"AGGREGATE".to_vec(), self.one_of(&["SUM", "MIN", "max", "x"])]),
                2 => args.extend([b"LIMIT".to_vec(), self.one_of(COUNTS)]),
                _ => {
                    args.push(b"WEIGHTS".to_vec());
                    let sets: usize = String::from_utf8_lossy(&args[numkeys]).parse().unwrap_or(1);
                    for _ in 0..sets.min(3) {
                        args.push(self.one_of(&["1", "2", "3", "0.5", "0.1", "inf", "x"]));
                    }
                }
            }
        }
        args
    }
}
