//! Makes random commands that Redis 8 or Valkey 9 has added for strings, bitmaps, sorted sets and positions.
//!
//! Strings mostly get one of a few values, so that conditions often hold.

use super::geo::MAPS;
use super::sorted_set::ZSETS;
use super::{Args, FLOATS, Family, Generator};
use crate::compare::Mask;

const COMPARED: &[&str] = &["", "v", "123"];
/// The digests of these values, and one of no value.
const DIGESTS: &[&str] = &["2d06800538d394c2", "F7042BE43FB80714", "404a763b3f4c8c9a", "zzzzzzzzzzzzzzzz"];
const COUNTERS: &[&str] = &["n1", "n2", "{t}n1"];

impl Generator {
    /// Returns a command. `key` is one that other strings use.
    pub(super) fn values_command(&mut self, family: Family, key: Vec<u8>) -> (Args, Mask) {
        let (zset, map) = (self.one_of(ZSETS), self.one_of(MAPS));
        let args = match (self.random.below(24), family) {
            (0, _) => vec![b"SET".to_vec(), key, self.value()],
            (1, _) => vec![b"GET".to_vec(), key],
            (2, _) => return (vec![b"PEXPIRETIME".to_vec(), key], Mask::Near(5_000)),
            (3..=6, _) => self.set_if(family, key),
            (7..=9, _) => self.msetex(family, key),
            (10, _) => self.zadd(zset),
            (11 | 12, Family::Redis) => {
                let condition = if self.random.one_in(5) { Vec::new() } else { self.comparison(true) };
                [vec![b"DELEX".to_vec(), key], condition].concat()
            }
            (13, Family::Redis) => vec![b"DIGEST".to_vec(), key],
            (14..=18, Family::Redis) => self.increx(key),
            (19..=21, Family::Redis) => self.newer_bitop(key),
            (_, Family::Redis) => self.aggregate_count(zset),
            (11..=13, Family::Valkey) => vec![b"DELIFEQ".to_vec(), key, self.one_of(COMPARED)],
            (14 | 15, Family::Valkey) => {
                let mut args = self.zscan(zset);
                // Redis 7.2 takes an empty cursor, and Valkey does not.
                args.splice(2..3, [b"0".to_vec(), b"NOSCORES".to_vec()]);
                return (args, Mask::Shape);
            }
            (16 | 17, Family::Valkey) => self.geoadd(map),
            (_, Family::Valkey) => self.by_polygon(map),
        };
        (args, Mask::Exact)
    }

    fn set_if(&mut self, family: Family, key: Vec<u8>) -> Args {
        let get = self.random.one_in(3);
        let mut options = vec![match family {
            // Redis sends two replies to GET with a digest of the wrong length.
            Family::Redis => self.comparison(!get),
            Family::Valkey => vec![b"IFEQ".to_vec(), self.one_of(COMPARED)],
        }];
        if get {
            options.push(vec![b"GET".to_vec()]);
        }
        if family == Family::Redis && self.random.one_in(10) {
            options.push(vec![self.one_of(&["NX", "XX"])]);
        }
        self.push_expiry(&mut options, "KEEPTTL");
        [vec![b"SET".to_vec(), key, self.one_of(COMPARED)], options.concat()].concat()
    }

    fn comparison(&mut self, may_be_wrong: bool) -> Args {
        match self.random.below(16) {
            0 if may_be_wrong => vec![self.one_of(&["IFDEQ", "IFDNE", "IF"]), self.one_of(COMPARED)],
            0..=8 => vec![self.one_of(&["IFEQ", "IFNE", "ifeq"]), self.one_of(COMPARED)],
            _ => vec![self.one_of(&["IFDEQ", "IFDNE", "ifdeq"]), self.one_of(DIGESTS)],
        }
    }

    /// Adds an expiry, `without_time`, both or neither, and shuffles the options.
    fn push_expiry(&mut self, options: &mut Vec<Args>, without_time: &str) {
        if self.random.one_in(3) {
            options.push(self.set_expiry());
        }
        if self.random.one_in(6) {
            options.push(vec![without_time.into()]);
        }
        self.shuffle(options);
    }

    fn msetex(&mut self, family: Family, mut key: Vec<u8>) -> Args {
        let count = 1 + self.random.below(4);
        let number = match self.random.one_in(30) {
            true => self.one_of(&["0", "-1", "x", "100", "4294967297"]),
            false => count.to_string().into_bytes(),
        };
        let mut args = vec![b"MSETEX".to_vec(), number];
        for _ in 0..count {
            args.extend([key.clone(), self.one_of(COMPARED)]);
            let next = self.partner(&key);
            // Valkey 9.1 does not check the slots of all keys.
            if !self.cluster || family == Family::Redis || key.starts_with(b"{t}") && next.starts_with(b"{t}")
            {
                key = next;
            }
        }
        let mut options = Vec::new();
        while self.random.one_in(3) {
            options.push(vec![self.one_of(&["NX", "XX", "nx", "xx", "GET"])]);
        }
        self.push_expiry(&mut options, "KEEPTTL");
        [args, options.concat()].concat()
    }

    fn increx(&mut self, other: Vec<u8>) -> Args {
        let key = if self.random.one_in(3) { other } else { self.one_of(COUNTERS) };
        // Only the first counter gets fractions, so that the others stay integers.
        let floats = key == COUNTERS[0].as_bytes() || self.random.one_in(2) && !key.contains(&b'n');
        let mut options = Vec::new();
        for (name, one_in) in [(if floats { "BYFLOAT" } else { "BYINT" }, 8), ("LBOUND", 2), ("ubound", 2)] {
            if !self.random.one_in(one_in) {
                options.push(vec![name.into(), if floats { self.one_of(FLOATS) } else { self.integer() }]);
            }
        }
        for (name, one_in) in [("SATURATE", 2), ("ENX", 8), ("SATURATE", 40), ("NOSUCH", 40)] {
            if self.random.one_in(one_in) {
                options.push(vec![name.into()]);
            }
        }
        self.push_expiry(&mut options, "PERSIST");
        [vec![b"INCREX".to_vec(), key], options.concat()].concat()
    }

    fn newer_bitop(&mut self, mut key: Vec<u8>) -> Args {
        let mut args = vec![b"BITOP".to_vec(), self.one_of(&["DIFF", "diff1", "ANDOR", "ONE"])];
        for _ in 0..2 + self.random.below(4) {
            args.push(key.clone());
            key = self.partner(&key);
        }
        args
    }

    fn aggregate_count(&mut self, key: Vec<u8>) -> Args {
        let mut args = vec![self.one_of(&["ZUNION", "ZINTER", "ZUNIONSTORE", "ZINTERSTORE"])];
        let stores = args[0].ends_with(b"STORE");
        if stores {
            args.push(key.clone());
        }
        let before = args.len();
        self.push_zsets(&mut args, &key);
        let mut options = vec![vec![b"AGGREGATE".to_vec(), self.one_of(&["COUNT", "count"])]];
        if self.random.one_in(2) {
            let weights = (before + 1..args.len()).map(|_| self.one_of(&["1", "2", "-3", "0.25", "inf"]));
            options.push([b"WEIGHTS".to_vec()].into_iter().chain(weights).collect());
        }
        if !stores {
            options.push(vec![b"WITHSCORES".to_vec()]);
        }
        self.shuffle(&mut options);
        [args, options.concat()].concat()
    }

    fn by_polygon(&mut self, key: Vec<u8>) -> Args {
        let stores = self.random.one_in(3);
        let args = match stores {
            true => vec![b"GEOSEARCHSTORE".to_vec(), self.found_key(&key), key],
            false => vec![b"GEOSEARCH".to_vec(), key],
        };
        let corners = 3 + self.random.below(5);
        let number = match self.random.one_in(20) {
            true => self.one_of(&["2", "-1", "x", "100", "4294967299"]),
            false => corners.to_string().into_bytes(),
        };
        let mut polygon = vec![b"BYPOLYGON".to_vec(), number];
        (0..corners).for_each(|_| self.push_position(&mut polygon));
        let mut options = vec![polygon];
        if stores && self.random.one_in(2) {
            options.push(vec![b"STOREDIST".to_vec()]);
        }
        if self.random.one_in(30) {
            options.push(["BYRADIUS", "1", "km"].map(Vec::from).into());
        }
        self.push_order(&mut options, !stores);
        self.shuffle(&mut options);
        [args, options.concat()].concat()
    }
}
