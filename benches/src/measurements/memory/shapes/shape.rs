//! A shape of data, and the commands that give it to many keys. `sweep.txt` explains the words of its name.

use ringslot_tests::random::Random;
use std::fmt;
use std::ops::Range;
use workloads::realistic::Command;

/// The most elements of one command, and about its most bytes.
const COMMAND_ELEMENTS: usize = 500;
const COMMAND_BYTES: usize = 32 << 10;
/// The elements that a spike adds.
const SPIKE: usize = 300;
/// The bytes that are needed to tell members apart.
const SHORT: usize = 8;
/// How much [work](Shape::work) is spent for each megabyte, unless that leaves less than half of the megabytes.
const WORK_PER_MEGABYTE: f64 = 100_000.0;
const TTL_S: &str = "100000";

#[derive(Clone, Copy, PartialEq)]
enum Type {
    String,
    Hash,
    WideHash,
    Set,
    Integers,
    SortedSet,
    List,
    Stream,
}

#[derive(Clone, Copy, PartialEq)]
enum History {
    Fresh,
    Appended,
    Overwritten,
    Shrunk,
    Spiked,
    Thinned,
    Capped,
    Queue,
}

#[derive(Clone, Copy, PartialEq)]
enum Expiry {
    OfKeys,
    OfFields,
}

const TYPES: [(&str, Type); 8] = [
    ("string", Type::String),
    ("hash", Type::Hash),
    ("wide-hash", Type::WideHash),
    ("set", Type::Set),
    ("integers", Type::Integers),
    ("zset", Type::SortedSet),
    ("list", Type::List),
    ("stream", Type::Stream),
];
const HISTORIES: [(&str, History); 8] = [
    ("fresh", History::Fresh),
    ("appended", History::Appended),
    ("overwritten", History::Overwritten),
    ("shrunk", History::Shrunk),
    ("spiked", History::Spiked),
    ("thinned", History::Thinned),
    ("capped", History::Capped),
    ("queue", History::Queue),
];
const EXPIRIES: [(&str, Expiry); 2] = [("ttl", Expiry::OfKeys), ("field-ttls", Expiry::OfFields)];

fn by_name<T: Copy>(names: &[(&str, T)], name: &str) -> Option<T> {
    names.iter().find(|entry| entry.0 == name).map(|entry| entry.1)
}

fn name_of<T: PartialEq>(names: &[(&'static str, T)], value: T) -> &'static str {
    names.iter().find(|entry| entry.1 == value).expect("each value has a name").0
}

/// What each key holds in the end, and how it got there.
#[derive(Clone, Copy)]
pub struct Shape {
    kind: Type,
    elements: usize,
    bytes: usize,
    history: History,
    expiry: Option<Expiry>,
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}x{}", name_of(&TYPES, self.kind), self.elements, self.bytes)?;
        if self.history != History::Fresh {
            write!(f, "/{}", name_of(&HISTORIES, self.history))?;
        }
        self.expiry.iter().try_for_each(|&expiry| write!(f, "/{}", name_of(&EXPIRIES, expiry)))
    }
}

impl Shape {
    /// Returns the shape with this name, if it can be built.
    pub fn named(name: &str) -> Option<Shape> {
        let mut parts = name.split('/').peekable();
        let kind = by_name(&TYPES, parts.next()?)?;
        let (elements, bytes) = parts.next()?.split_once('x')?;
        let history =
            parts.next_if_map(|part| by_name(&HISTORIES, part).ok_or(part)).unwrap_or(History::Fresh);
        let expiry = parts.next_if_map(|part| by_name(&EXPIRIES, part).ok_or(part));
        let shape =
            Shape { kind, elements: elements.parse().ok()?, bytes: bytes.parse().ok()?, history, expiry };
        (parts.next().is_none() && shape.is_possible()).then_some(shape)
    }

    fn is_possible(self) -> bool {
        let has_size = match self.kind {
            Type::String => self.elements == 1,
            Type::Integers => {
                (1..=18).contains(&self.bytes) && self.written() as u64 <= 9 * self.least_integer()
            }
            Type::Set | Type::SortedSet => self.bytes >= SHORT,
            _ => true,
        };
        let has_history = match self.history {
            History::Fresh => true,
            History::Overwritten => !matches!(self.kind, Type::Set | Type::Integers | Type::Stream),
            History::Appended | History::Shrunk | History::Spiked => self.kind != Type::String,
            History::Thinned => !matches!(self.kind, Type::String | Type::List),
            History::Capped => matches!(self.kind, Type::List | Type::Stream),
            History::Queue => self.kind == Type::List,
        };
        let has_expiry = !self.has_field_ttls() || matches!(self.kind, Type::Hash | Type::WideHash);
        self.elements > 0 && has_size && has_history && has_expiry
    }

    /// Returns whether the shape needs HEXPIRE.
    pub fn has_field_ttls(self) -> bool {
        self.expiry == Some(Expiry::OfFields)
    }

    /// Returns how many keys take about so much memory. A shape that is much work gets fewer.
    pub fn keys(self, megabytes: f64) -> usize {
        let for_memory = megabytes * 1e6 / self.rough_bytes() as f64;
        let for_work = megabytes * WORK_PER_MEGABYTE / self.work() as f64;
        for_work.clamp(for_memory / 2.0, for_memory).ceil() as usize
    }

    /// Returns roughly what a key takes in Valkey.
    fn rough_bytes(self) -> usize {
        let most = if self.history == History::Thinned { self.written() } else { self.elements };
        let is_compact = |limit: usize| self.bytes <= 64 && self.written() <= limit && !self.has_field_ttls();
        let (of_key, of_element) = match self.kind {
            Type::String => (40, self.bytes),
            Type::Hash if is_compact(512) => (60, self.bytes + 10),
            Type::Hash => (250, self.bytes + 40),
            Type::WideHash => (250 + self.bytes, 40),
            Type::Integers if is_compact(512) => (60, self.bytes / 2),
            Type::Set | Type::SortedSet if is_compact(128) => (60, self.bytes + 4),
            Type::Set | Type::Integers => (250, self.bytes + 20),
            Type::SortedSet => (800, self.bytes + 60),
            Type::List => (60, self.bytes + 3),
            Type::Stream => (2000, self.bytes + 10),
        };
        of_key + most * of_element
    }

    /// Returns how many elements a key gets in its life.
    fn written(self) -> usize {
        match self.history {
            History::Fresh | History::Appended | History::Overwritten => self.elements,
            History::Shrunk | History::Thinned => 4 * self.elements,
            History::Spiked => self.elements + SPIKE,
            History::Capped | History::Queue => 3 * self.elements,
        }
    }

    /// Returns the time that a key takes to build, in elements. A command costs as much as four, and so does the search in
    /// a long listpack.
    fn work(self) -> usize {
        let commands: Vec<Command> = self.commands(1).collect();
        let arguments: usize = commands.iter().map(|command| command.len() - 2).sum();
        let is_searched = matches!(self.kind, Type::Hash | Type::Set | Type::SortedSet) && self.bytes <= 64;
        let searches = if is_searched && self.written() <= 513 { self.written().pow(2) / 64 } else { 0 };
        4 * commands.len() + arguments + searches
    }

    /// Returns the commands that build so many keys. Each pass goes over all keys.
    pub fn commands(self, keys: usize) -> impl Iterator<Item = Command> {
        let passes = match self.history {
            History::Fresh | History::Shrunk | History::Spiked => 1,
            History::Thinned => 2,
            History::Overwritten => 3,
            History::Appended | History::Capped | History::Queue => self.written(),
        };
        let of_key = move |pass: usize, number: usize| {
            let mut key = Key { shape: self, number, pass, commands: Vec::new() };
            key.change();
            if pass + 1 == passes {
                key.expire();
            }
            key.commands
        };
        (0..passes).flat_map(move |pass| (0..keys).flat_map(move |number| of_key(pass, number)))
    }

    fn least_integer(self) -> u64 {
        10_u64.pow(self.bytes as u32 - 1)
    }
}

/// One key in one pass. Its elements have numbers, in the order in which they are added.
struct Key {
    shape: Shape,
    number: usize,
    pass: usize,
    commands: Vec<Command>,
}

impl Key {
    fn change(&mut self) {
        let (Shape { kind, elements, history, .. }, written, pass) =
            (self.shape, self.shape.written(), self.pass);
        match history {
            History::Overwritten if kind == Type::List && pass > 0 => {
                (0..elements).for_each(|at| self.push("LSET", [text(at), self.value(at)]));
            }
            History::Fresh | History::Overwritten => self.add(0..elements),
            History::Appended => self.add(pass..pass + 1),
            History::Shrunk | History::Spiked => {
                self.add(0..written);
                self.remove(&Vec::from_iter(0..written - elements));
            }
            History::Thinned if pass == 0 => self.add(0..written),
            History::Thinned => self.remove(&Vec::from_iter((0..written).filter(|at| at % 4 != 0))),
            History::Capped if kind == Type::List => {
                self.push("LPUSH", [self.value(pass)]);
                self.push("LTRIM", [text(0), text(elements - 1)]);
            }
            History::Capped => {
                self.push("XADD", [text("MAXLEN"), text(elements)].into_iter().chain(self.element(pass)));
            }
            History::Queue => {
                self.add(pass..pass + 1);
                self.remove(pass.checked_sub(elements).as_slice());
            }
        }
    }

    fn add(&mut self, elements: Range<usize>) {
        let many = (COMMAND_BYTES / self.shape.bytes.max(1)).clamp(1, COMMAND_ELEMENTS);
        let (name, at_once) = match self.shape.kind {
            Type::String => ("SET", 1),
            Type::Hash | Type::WideHash => ("HSET", many),
            Type::Set | Type::Integers => ("SADD", many),
            Type::SortedSet => ("ZADD", many),
            Type::List => ("RPUSH", many),
            Type::Stream => ("XADD", 1),
        };
        for first in elements.clone().step_by(at_once) {
            let arguments: Vec<_> =
                (first..elements.end.min(first + at_once)).flat_map(|at| self.element(at)).collect();
            self.push(name, arguments);
        }
    }

    /// Removes elements. In a list, they must be the oldest ones.
    fn remove(&mut self, elements: &[usize]) {
        for some in elements.chunks(COMMAND_ELEMENTS) {
            let (name, arguments) = match self.shape.kind {
                Type::String => unreachable!("a string has no such history"),
                Type::Hash | Type::WideHash => ("HDEL", some.iter().map(|&at| field(at)).collect()),
                Type::Set | Type::Integers => ("SREM", some.iter().map(|&at| self.member(at)).collect()),
                Type::SortedSet => ("ZREM", some.iter().map(|&at| self.member(at)).collect()),
                Type::List => ("LPOP", vec![text(some.len())]),
                Type::Stream => ("XDEL", some.iter().map(|&at| stream_id(at)).collect()),
            };
            self.push(name, arguments);
        }
    }

    fn expire(&mut self) {
        match self.shape.expiry {
            None => {}
            Some(Expiry::OfKeys) => self.push("EXPIRE", [text(TTL_S)]),
            // Fields that were removed make no difference.
            Some(Expiry::OfFields) => {
                let count = self.shape.written();
                self.push(
                    "HEXPIRE",
                    [text(TTL_S), text("FIELDS"), text(count)].into_iter().chain((0..count).map(field)),
                );
            }
        }
    }

    fn push(&mut self, name: &str, arguments: impl IntoIterator<Item = Vec<u8>>) {
        let key = format!("shape:{:010}", self.number).into_bytes();
        self.commands.push([name.into(), key].into_iter().chain(arguments).collect());
    }

    /// Returns the arguments that add an element.
    fn element(&self, at: usize) -> Vec<Vec<u8>> {
        match self.shape.kind {
            Type::String | Type::List => vec![self.value(at)],
            Type::Hash | Type::WideHash => vec![field(at), self.value(at)],
            Type::Set | Type::Integers => vec![self.member(at)],
            Type::SortedSet => vec![text(self.random(at, self.pass).below(1_000_000)), self.member(at)],
            Type::Stream => vec![stream_id(at), text("data"), self.value(at)],
        }
    }

    /// Returns a value. One that will be overwritten has from half to twice the final length.
    fn value(&self, at: usize) -> Vec<u8> {
        let Shape { kind, bytes, history, .. } = self.shape;
        let is_short = kind == Type::WideHash && at != self.first_that_stays();
        let (bytes, mut random) = (if is_short { SHORT } else { bytes }, self.random(at, self.pass));
        let is_final = history != History::Overwritten || self.pass == 2;
        let length = if is_final { bytes } else { bytes / 2 + random.below(bytes * 3 / 2 + 1) };
        letters(&mut random, length)
    }

    fn first_that_stays(&self) -> usize {
        let has_lost_oldest = matches!(self.shape.history, History::Shrunk | History::Spiked);
        if has_lost_oldest { self.shape.written() - self.shape.elements } else { 0 }
    }

    /// Returns a member, which is the same in each pass. Members are not added in their order.
    fn member(&self, at: usize) -> Vec<u8> {
        if self.shape.kind != Type::Integers {
            return letters(&mut self.random(at, 0), self.shape.bytes);
        }
        // The factor is prime, so no number comes twice.
        let least = self.shape.least_integer();
        text(least + (self.number + at) as u64 * 2_654_435_761 % (9 * least))
    }

    fn random(&self, at: usize, pass: usize) -> Random {
        Random::new((self.number as u64) << 36 ^ (at as u64) << 12 ^ pass as u64)
    }
}

fn text(value: impl ToString) -> Vec<u8> {
    value.to_string().into_bytes()
}

fn field(at: usize) -> Vec<u8> {
    format!("field{at}").into_bytes()
}

fn stream_id(at: usize) -> Vec<u8> {
    format!("{}-0", 1_800_000_000_000 + 250 * at).into_bytes()
}

/// Returns random bytes from `@` to DEL, which are never a number.
fn letters(random: &mut Random, length: usize) -> Vec<u8> {
    let mut letters = Vec::with_capacity(length + 8);
    while letters.len() < length {
        letters.extend((random.next_u64() & 0x3f3f_3f3f_3f3f_3f3f | 0x4040_4040_4040_4040).to_le_bytes());
    }
    letters.truncate(length);
    letters
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    fn commands(name: &str, keys: usize) -> Vec<Command> {
        Shape::named(name).unwrap().commands(keys).collect()
    }

    /// Returns the name of each command, with the last digit of its key.
    fn outline(name: &str, keys: usize) -> String {
        let word = |command: &Command| format!("{}{}", command[0].escape_ascii(), char::from(command[1][15]));
        commands(name, keys).iter().map(word).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_history_goes_key_by_key_or_in_turns() {
        assert_eq!(outline("hash/2x8/shrunk/ttl", 2), "HSET0 HDEL0 EXPIRE0 HSET1 HDEL1 EXPIRE1");
        assert_eq!(outline("hash/2x8/thinned/field-ttls", 2), "HSET0 HSET1 HDEL0 HEXPIRE0 HDEL1 HEXPIRE1");
        assert_eq!(outline("list/1x8/queue", 1), "RPUSH0 RPUSH0 LPOP0 RPUSH0 LPOP0");
    }

    #[test]
    fn a_set_ends_with_its_number_of_members_of_its_length() {
        for (kind, bytes) in [("set", 8), ("integers", 4), ("integers", 18)] {
            for history in ["fresh", "appended", "shrunk", "spiked", "thinned"] {
                let mut members = HashSet::new();
                for command in commands(&format!("{kind}/600x{bytes}/{history}"), 1) {
                    for member in &command[2..] {
                        let is_added = command[0] == b"SADD";
                        assert!(if is_added {
                            members.insert(member.clone())
                        } else {
                            members.remove(member)
                        });
                    }
                }
                assert!(members.len() == 600 && members.iter().all(|member| member.len() == bytes));
            }
        }
    }

    #[test]
    fn only_the_last_write_has_the_final_lengths() {
        let lengths = |hset: &Command| hset[3..].iter().step_by(2).map(Vec::len).collect::<Vec<_>>();
        let writes = commands("wide-hash/3x1000/overwritten", 1);
        assert_ne!(lengths(&writes[1]), [1000, 8, 8]);
        assert_eq!(lengths(&writes[2]), [1000, 8, 8]);
    }

    #[test]
    fn much_work_leaves_half_of_the_memory() {
        let megabytes =
            |name| Shape::named(name).map(|shape| shape.keys(40.0) * shape.rough_bytes() / 1_000_000);
        assert_eq!(["string/1x1000", "list/10x8/capped"].map(megabytes), [Some(40), Some(20)]);
    }
}
