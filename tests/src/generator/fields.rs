//! Makes random commands on the expiry of hash fields, and HGETDEL, HGETEX and HSETEX.
//!
//! Redis takes options behind the fields, too. Valkey takes repeated options, XX beside GT or LT, and NX and XX in HSETEX.

use super::{Args, FUTURE_MILLIS, FUTURE_SECONDS, Family, Generator};
use crate::compare::Mask;

const HASHES: &[&str] = &["hf1", "hf2", "{t}hf1"];
/// Times that are refused, and times in the past.
const ODD_TIMES: &[&str] = &["0", "0", "-1", "x", "", "1.5", "99999999999999999999"];

impl Generator {
    /// Returns a command. `other` is a key that strings use.
    pub(super) fn fields_command(&mut self, family: Family, other: Vec<u8>) -> (Args, Mask) {
        let key = self.one_of(HASHES);
        let plain = |this: &mut Self, names: &[&str], key: Vec<u8>| {
            [vec![this.one_of(names), key], this.counted_fields(false)].concat()
        };
        let args = match self.random.below(24) {
            0..=3 => vec![b"HSET".to_vec(), key, self.field(), self.value(), self.field(), self.integer()],
            4..=8 => self.hexpire(family, key),
            9..=13 => self.hsetex(family, key),
            14..=16 => self.hgetex(family, key),
            17 => plain(self, &["HPERSIST", "HGETDEL"], key),
            18 => plain(self, &["HPERSIST", "HGETDEL"], other),
            19 => return (plain(self, &["HTTL", "HEXPIRETIME"], key), Mask::Near(5)),
            20 | 21 => return (plain(self, &["HPTTL", "HPEXPIRETIME"], key), Mask::Near(5_000)),
            22 => vec![self.one_of(&["HINCRBY", "HINCRBYFLOAT", "HSETNX"]), key, self.field(), b"2".to_vec()],
            _ if self.random.one_in(8) => vec![b"DEL".to_vec(), key],
            _ => vec![b"HLEN".to_vec(), key],
        };
        (args, Mask::Exact)
    }

    fn hexpire(&mut self, family: Family, key: Vec<u8>) -> Args {
        let (unit, time) = self.field_time();
        let name = ["HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT"][unit];
        let mut options = Vec::new();
        let most = if family == Family::Valkey { 2 } else { 1 };
        for _ in 0..self.random.below(most + 1) {
            options.push(vec![self.one_of(&["NX", "XX", "GT", "LT", "lt"])]);
        }
        self.with_options(family, vec![name.into(), key, time], options, false)
    }

    fn hgetex(&mut self, family: Family, key: Vec<u8>) -> Args {
        let options = self.field_expiry(family, "PERSIST");
        self.with_options(family, vec![b"HGETEX".to_vec(), key], options, false)
    }

    fn hsetex(&mut self, family: Family, key: Vec<u8>) -> Args {
        let mut options = self.field_expiry(family, "KEEPTTL");
        if self.random.one_in(3) {
            options.push(vec![self.one_of(&["FNX", "FXX", "fxx"])]);
        }
        while family == Family::Valkey && self.random.one_in(3) {
            options.push(vec![self.one_of(&["NX", "XX", "xx", "FNX"])]);
        }
        self.with_options(family, vec![b"HSETEX".to_vec(), key], options, true)
    }

    /// Returns the options about the expiry: mostly one, which is a time or `without_time`.
    fn field_expiry(&mut self, family: Family, without_time: &str) -> Vec<Args> {
        let count = [0, 1, 1, 1, 1, 1, 1, 1 + usize::from(family == Family::Valkey)][self.random.below(8)];
        let option = |_| match self.random.one_in(4) {
            true => vec![without_time.into()],
            false => {
                let (unit, time) = self.field_time();
                vec![["EX", "px", "EXAT", "PXAT"][unit].into(), time]
            }
        };
        (0..count).map(option).collect()
    }

    /// Returns a time, and its unit: 0 for seconds, 1 for milliseconds, 2 and 3 for the same since 1970.
    fn field_time(&mut self) -> (usize, Vec<u8>) {
        let unit = self.random.below(4);
        let time = match unit {
            _ if self.random.one_in(6) => self.one_of(ODD_TIMES),
            0 => self.relative_seconds(),
            1 => self.relative_millis(),
            2 => self.one_of(FUTURE_SECONDS),
            _ => self.one_of(FUTURE_MILLIS),
        };
        (unit, time)
    }

    /// Adds the options and the fields to the beginning of a command.
    fn with_options(&mut self, family: Family, front: Args, mut options: Vec<Args>, pairs: bool) -> Args {
        if self.random.one_in(40) {
            options.push(vec![b"NOSUCH".to_vec()]);
        }
        self.shuffle(&mut options);
        let at = match family {
            Family::Redis => self.random.below(options.len() + 1),
            Family::Valkey => options.len(),
        };
        options.insert(at, self.counted_fields(pairs));
        [front, options.concat()].concat()
    }

    /// Returns FIELDS with a number, which is seldom wrong, and the fields, with values if `pairs`.
    fn counted_fields(&mut self, pairs: bool) -> Args {
        let count = 1 + self.random.below(4);
        let number = match self.random.one_in(30) {
            true => self.one_of(&["0", "-1", "x", "100", "9223372036854775807"]),
            false => count.to_string().into_bytes(),
        };
        let mut args = vec![self.one_of(&["FIELDS", "fields"]), number];
        for _ in 0..count {
            args.push(self.field());
            if pairs {
                args.push(self.value());
            }
        }
        args
    }
}
