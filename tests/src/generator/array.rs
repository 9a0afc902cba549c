//! Makes random commands on arrays.
//!
//! Indexes crowd around a few places, so that commands meet each other's elements.

use super::{Args, Generator};
use crate::compare::Mask;

pub(super) const ARRAYS: &[&str] = &["r1", "r2", "{t}r1", "{t}r2"];
/// The places. The first ones are low.
const PLACES: &[u64] = &[0, 0, 0, 0, 100, 4090, 8_388_600, 1 << 32, (1 << 63) - 10, u64::MAX - 20];
const LOW_PLACES: usize = 6;
const ODD_INDEXES: &[&str] = &["-1", "-0", "+3", "007", " 2", "2 ", "", "x", "1.0", "18446744073709551616"];
/// Parts of regular expressions. Several of them in a row may be wrong. Anchors are in groups, because Redis demands
/// even one that is optional.
const EXPRESSIONS: &[&str] = &[
    "a",
    "b",
    "B",
    "1",
    "0",
    "-",
    "l",
    ".",
    ".",
    "(^.)",
    "(.$)",
    "*",
    "+",
    "?",
    "|",
    "(",
    ")",
    "(a|1)",
    "(?:0.)",
    "[a-c]",
    "[^0-9]",
    "[]\\.]",
    "[[:digit:]]",
    "[[:upper:]x]",
    "\\d",
    "\\W",
    "\\s",
    "\\.",
    "(\\<.)",
    "(.\\>)",
    "(?i)",
    "\\x31",
    "{2}",
    "{1,2}",
    "{2,}",
    "{3,1}",
];
const WRONG_EXPRESSIONS: &[&str] =
    &["", "[a", "a{", "a{300}", "[b-a]", "[[:no:]]", "(a)\\1", "a\\", "[[.a.]]", "(?=a)"];

impl Generator {
    /// Returns a command. `other` is a key that may have another type. Writes get high indexes only if the arrays are `sparse`.
    pub(super) fn array_command(&mut self, sparse: bool, other: Vec<u8>) -> (Args, Mask) {
        let (name, rest) = match self.random.below(40) {
            0..=4 => ("ARSET", [vec![self.array_index(sparse)], self.array_elements()].concat()),
            5..=7 => ("ARMSET", self.some(|this| vec![this.array_index(sparse), this.array_element()])),
            8..=10 => ("ARINSERT", self.array_elements()),
            11 | 12 => {
                let size = self.one_of(&["1", "3", "10", "10", "100", "100", "5000", "0", "-1", "x"]);
                ("ARRING", [vec![size], self.array_elements()].concat())
            }
            13 | 14 => ("ARSEEK", vec![self.array_index(sparse)]),
            15 | 16 => ("ARDEL", self.some(|this| vec![this.array_index(true)])),
            17 => ("ARDELRANGE", self.some(|this| this.array_range(8))),
            18 => ("ARGET", vec![self.array_index(true)]),
            19 => ("ARMGET", self.some(|this| vec![this.array_index(true)])),
            20 | 21 => ("ARGETRANGE", self.array_range(30)),
            22 | 23 => {
                let mut rest = vec![self.one_of(&["1", "2", "5", "30", "1000", "0", "-1", "x"])];
                rest.extend(self.random.one_in(2).then(|| b"REV".to_vec()));
                ("ARLASTITEMS", rest)
            }
            24 | 25 => (*self.random.pick(&["ARCOUNT", "ARLEN", "ARNEXT"]), Vec::new()),
            26 => {
                // The size of Redis's directory depends on the array's history.
                let full = self.random.one_in(2).then(|| b"FULL".to_vec());
                return (
                    [b"ARINFO".to_vec(), self.one_of(ARRAYS)].into_iter().chain(full).collect(),
                    Mask::Shape,
                );
            }
            27..=29 => ("ARSCAN", [self.array_range(2), self.array_limit()].concat()),
            30..=34 => ("ARGREP", self.array_search()),
            _ => {
                let mut rest = self.array_range(2);
                match self.random.one_in(8) {
                    true => rest.extend([b"MATCH".to_vec(), self.array_element()]),
                    false => rest
                        .push(self.one_of(&["SUM", "sum", "MIN", "MAX", "AND", "OR", "XOR", "USED", "AVG"])),
                }
                ("AROP", rest)
            }
        };
        // Other groups would take an array under their keys for a fault of their own, so only reads go there.
        let is_read = name.contains("GET") || ["ARSCAN", "ARGREP", "AROP", "ARLEN"].contains(&name);
        let key = if is_read && self.random.one_in(10) { other } else { self.one_of(ARRAYS) };
        ([vec![name.into(), key], rest].concat(), Mask::Exact)
    }

    fn some(&mut self, mut one: impl FnMut(&mut Generator) -> Args) -> Args {
        (0..1 + self.random.below(3)).flat_map(|_| one(self)).collect()
    }

    fn array_place(&mut self, may_be_high: bool) -> u64 {
        *self.random.pick(if may_be_high { PLACES } else { &PLACES[..LOW_PLACES] })
    }

    fn array_index(&mut self, may_be_high: bool) -> Vec<u8> {
        match self.random.one_in(30) {
            true => self.one_of(ODD_INDEXES),
            false => (self.array_place(may_be_high) + self.random.below(21) as u64).to_string().into(),
        }
    }

    /// Returns two indexes. One in `rarely` of such pairs may be far apart.
    fn array_range(&mut self, rarely: usize) -> Args {
        if self.random.one_in(rarely) {
            return vec![self.array_index(true), self.array_index(true)];
        }
        let place = self.array_place(true);
        (0..2).map(|_| (place + self.random.below(20) as u64).to_string().into()).collect()
    }

    fn array_element(&mut self) -> Vec<u8> {
        let number = self.random.below(20_000) as i64 - 5_000;
        match self.random.below(6) {
            0 => number.to_string().into(),
            1 => (number << self.random.below(48)).to_string().into(),
            3 if self.random.one_in(3) => {
                // Redis keeps such a number as a double if it prints the same digits.
                let bits = (1000 + self.random.below(100) as u64) << 52 | self.random.next_u64() >> 14 << 2;
                format!("{}", f64::from_bits(bits)).into()
            }
            2 => format!("{:?}", number as f64 / *self.random.pick(&[1.0, 4.0, 10.0, 1e3, 1e9])).into(),
            // Redis takes a zero byte for the end of a text in some expressions.
            _ => self.value().into_iter().filter(|&byte| byte != 0).collect(),
        }
    }

    fn array_elements(&mut self) -> Args {
        let most = *self.random.pick(&[1, 4, 4, 150]);
        (0..1 + self.random.below(most)).map(|_| self.array_element()).collect()
    }

    fn array_limit(&mut self) -> Args {
        match self.random.one_in(3) {
            true => vec![b"LIMIT".to_vec(), self.one_of(&["1", "2", "7", "100", "0", "x"])],
            false => Vec::new(),
        }
    }

    fn array_search(&mut self) -> Args {
        let mut bounds = self.array_range(1);
        for bound in &mut bounds {
            if self.random.one_in(2) {
                *bound = self.one_of(&["-", "+"]);
            }
        }
        let mut parts: Vec<Args> = (0..1 + self.random.below(2)).map(|_| self.array_predicate()).collect();
        parts.push(self.array_limit());
        for option in ["AND", "OR", "WITHVALUES", "NOCASE"] {
            parts.extend(self.random.one_in(3).then(|| vec![option.into()]));
        }
        self.shuffle(&mut parts);
        [bounds, parts.concat()].concat()
    }

    fn array_predicate(&mut self) -> Args {
        match self.random.below(21) {
            0..=2 => vec![b"EXACT".to_vec(), self.array_element()],
            3..=5 => vec![b"MATCH".to_vec(), self.one_of(&["", "1", "b", "BC", ".", "00", "o w"])],
            6..=8 => {
                vec![b"GLOB".to_vec(), self.one_of(&["*", "", "?", "-*5", "[a-b]*", "*.*", "A?C", "[^1]?"])]
            }
            9 => vec![b"RE".to_vec(), self.one_of(WRONG_EXPRESSIONS)],
            _ => vec![
                b"RE".to_vec(),
                (0..1 + self.random.below(5)).flat_map(|_| self.one_of(EXPRESSIONS)).collect(),
            ],
        }
    }
}
