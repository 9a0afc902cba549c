//! Makes random SORT and SORT_RO commands.
//!
//! SORT reads the lists and sets of their groups. Its sorted set is its own, because in Redis SORT changes the encoding
//! of a sorted set to the large one, and here it does not (docs/reference/differences.md). Patterns name keys with the same
//! hash tag and others. On a server with several cores, the others may be on another core than the sorted key.

use super::{Args, Generator};
use crate::compare::Mask;

const PATTERNS: &[&str] =
    &["{t}*", "{t}h*->f1", "h*->f1", "{t}h*->f*", "key:*", "*", "nosort", "nosort", "{t}1", "{t}*->", ""];
const GETS: &[&str] = &["#", "#", "{t}*", "*", "key:*", "{t}h*->f1", "h*->f2", "{t}n*", "fixed"];
const LIMITS: &[&str] = &["0", "1", "2", "5", "100", "-1", "-5", "9223372036854775807", "x"];

impl Generator {
    /// Returns a SORT command, or a command that writes the data for one.
    pub(super) fn sort_command(&mut self, other: Vec<u8>) -> (Args, Mask) {
        let key = match self.random.below(12) {
            0..=4 => self.one_of(&["{t}l1", "{t}l2", "{t}n"]),
            5..=7 => self.one_of(&["{t}s1", "{t}sn"]),
            8 => self.one_of(&["l1", "s1"]),
            9 => b"{t}zsort".to_vec(),
            10 => {
                // These elements are all numbers, which is rare in the lists and sets of other commands.
                let mut args = match self.random.below(3) {
                    0 => vec![b"SADD".to_vec(), b"{t}sn".to_vec()],
                    _ => vec![self.one_of(&["RPUSH", "LPUSH"]), b"{t}n".to_vec()],
                };
                for _ in 0..1 + self.random.below(8) {
                    args.push(self.random.below(30).to_string().into_bytes());
                }
                return (args, Mask::Exact);
            }
            _ => {
                let mut args = vec![b"ZADD".to_vec(), b"{t}zsort".to_vec()];
                for _ in 0..1 + self.random.below(8) {
                    args.push(self.random.below(9).to_string().into_bytes());
                    args.push(self.random.below(30).to_string().into_bytes());
                }
                return (args, Mask::Exact);
            }
        };
        let key = if self.random.one_in(20) { other } else { key };
        let name = self.one_of(&["SORT", "SORT", "SORT_RO"]);
        let mut args = vec![name.clone(), key.clone()];
        let mut options: Vec<Args> = Vec::new();
        let set = key.starts_with(b"{t}s") || key.starts_with(b"s");
        let tagged = key.starts_with(b"{t}");
        // Sets are sorted from the order of their hash table, which differs between the servers. That order shows where
        // texts are equal up to a zero byte, where patterns find nothing, and where nothing is sorted.
        let large = set || key.ends_with(b"zsort");
        let alpha = !self.random.one_in(3);
        let mut unordered = set && alpha && !key.ends_with(b"n");
        if alpha {
            options.push(vec![b"ALPHA".to_vec()]);
        }
        // In cluster mode, each version refuses this option with another text.
        if !self.cluster && self.random.one_in(3) {
            let pattern = self.one_of(PATTERNS);
            unordered |= if pattern.contains(&b'*') { large && alpha } else { set };
            options.push(vec![b"BY".to_vec(), pattern]);
        }
        if !unordered && self.random.one_in(3) {
            options.push(vec![b"LIMIT".to_vec(), self.one_of(LIMITS), self.one_of(LIMITS)]);
        }
        while !self.cluster && self.random.one_in(3) {
            options.push(vec![self.one_of(&["GET", "get"]), self.one_of(GETS)]);
        }
        if self.random.one_in(3) {
            options.push(vec![self.one_of(&["ASC", "DESC", "desc"])]);
        }
        // The key of a set must not become a list, because the encodings of lists differ in other ways.
        if !unordered && (tagged || !set) && self.random.one_in(if name == b"SORT" { 4 } else { 20 }) {
            let to = if tagged { self.one_of(&["{t}l1", "{t}l3"]) } else { key };
            options.push(vec![b"STORE".to_vec(), to]);
        }
        if self.random.one_in(40) {
            options.push(vec![self.one_of(&["NOSUCH", "LIMIT", "GET"])]);
        }
        self.shuffle(&mut options);
        args.extend(options.concat());
        (args, if unordered { Mask::Unordered } else { Mask::Exact })
    }
}
