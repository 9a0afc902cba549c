//! A value that is too large for one RESTORE, as the ordinary commands of its type, in steps.
//!
//! ```text
//!     RPUSH key .., RPUSH key ..          XADD .., XSETID, groups with their pending entries, producers, XDEL, XTRIM
//!     ARMSET key .., ARSEEK key ..
//! ```
//!
//! 1. The key must not exist before. The commands set no expiry times, neither of the key nor of its fields.
//! 2. The place is a number, a cursor or an id, so the value may be stored elsewhere between two steps. It must not change.
//! 3. Commands cannot say when the consumers of a stream were seen, or how many messages its producers have sent.
//! 4. No commands make a sketch exactly. So a value of a further type, except for an array, is one RESTORE, whose payload is written in steps.

mod stream;

use arrays::{Array, LAST_INDEX};
use rdb::dump::COMMON_VERSION;
use rdb::{Dump, ValueRef};
use stream::StreamPieces;

/// How the name begins under which the tools write a value in pieces.
pub const DRAFT: &str = "ringslot-restore:";

/// About how many bytes a command has, and a step.
const PIECE: usize = 32 << 10;
/// What an argument takes besides its bytes.
const FRAMING: usize = 16;
/// How many elements of a table are read at once.
const SCAN: usize = 16;

/// Takes one command.
pub type Each<'a> = &'a mut dyn FnMut(&[&[u8]]);

/// How much of a value is written.
#[derive(Default)]
pub struct Pieces {
    /// Bytes of a string, elements of a list or a sorted set, the cursor of a table, or an index of an array.
    at: u64,
    stream: StreamPieces,
    payload: Option<(Dump, Vec<u8>)>,
}

impl Pieces {
    /// Calls `each` with the next commands. Returns whether they were the last ones.
    pub fn step(&mut self, key: &[u8], value: ValueRef<'_>, each: Each<'_>) -> bool {
        let from = self.at as usize;
        match value {
            ValueRef::String(text) => {
                let to = text.len().min(from + PIECE);
                each(&[b"APPEND", key, &text[from..to]]);
                self.at = to as u64;
                to == text.len()
            }
            ValueRef::List(list) => {
                let mut command = Elements::new(b"RPUSH", key, each);
                let elements = list.range(from as i64, -1);
                self.at += command.fill(elements, |command, one| one.with_bytes(|one| command.add(&[one])));
                self.at as usize == list.len()
            }
            ValueRef::SortedSet(set) => {
                let mut command = Elements::new(b"ZADD", key, each);
                self.at += command.fill(set.range(from..set.len()), |command, (member, score)| {
                    member.with_bytes(|member| command.add(&[format!("{score:?}").as_bytes(), member]))
                });
                self.at as usize == set.len()
            }
            ValueRef::Set(set) => self.scan(Elements::new(b"SADD", key, each), |cursor, command| {
                set.scan(cursor, SCAN, &mut |member| member.with_bytes(|member| command.add(&[member])))
            }),
            // At the time 0 no field has expired.
            ValueRef::Hash(hash) => self.scan(Elements::new(b"HSET", key, each), |cursor, command| {
                hash.scan(cursor, SCAN, 0, &mut |field, value| {
                    field.with_bytes(|field| value.with_bytes(|value| command.add(&[field, value])))
                })
            }),
            ValueRef::Stream(stream) => self.stream.step(key, stream.get(), each),
            ValueRef::Extension(extension) => {
                if let Some(array) = extension.downcast() {
                    return self.of_array(key, array, each);
                }
                let (dump, payload) =
                    self.payload.get_or_insert_with(|| (Dump::new(COMMON_VERSION), Vec::new()));
                let is_complete = dump.step(value, PIECE, payload);
                if is_complete {
                    each(&[b"RESTORE", key, b"0", payload]);
                }
                is_complete
            }
        }
    }

    fn of_array(&mut self, key: &[u8], array: &Array, each: Each<'_>) -> bool {
        let mut command = Elements::new(b"ARMSET", key, each);
        array.scan(self.at, LAST_INDEX, |index, element| {
            element.with_bytes(|element| command.add(&[index.to_string().as_bytes(), element]));
            self.at = index + 1;
            !command.is_step_over()
        });
        command.flush();
        let is_complete = self.at == array.length();
        if is_complete && array.cursor() != 0 {
            each(&[b"ARSEEK", key, array.cursor().to_string().as_bytes()]);
        }
        is_complete
    }

    /// Scans a table for one step. `some` adds some elements and returns the next cursor, which is 0 at the end.
    fn scan(&mut self, mut command: Elements<'_>, some: impl Fn(u64, &mut Elements<'_>) -> u64) -> bool {
        loop {
            self.at = some(self.at, &mut command);
            if self.at == 0 || command.is_step_over() {
                command.flush();
                return self.at == 0;
            }
        }
    }
}

/// Gathers elements into as few commands as their size allows.
struct Elements<'a> {
    name: &'static [u8],
    key: &'a [u8],
    each: Each<'a>,
    /// The arguments that are gathered, and where each ends.
    bytes: Vec<u8>,
    ends: Vec<usize>,
    /// Bytes of all elements of this step.
    added: usize,
}

impl<'a> Elements<'a> {
    fn new(name: &'static [u8], key: &'a [u8], each: Each<'a>) -> Elements<'a> {
        Elements { name, key, each, bytes: Vec::with_capacity(PIECE), ends: Vec::new(), added: 0 }
    }

    fn is_step_over(&self) -> bool {
        self.added >= PIECE
    }

    /// Writes elements for one step. Returns how many.
    fn fill<E>(&mut self, mut elements: impl Iterator<Item = E>, add: impl Fn(&mut Self, E)) -> u64 {
        let mut count = 0;
        while let Some(element) = elements.next().filter(|_| !self.is_step_over()) {
            add(self, element);
            count += 1;
        }
        self.flush();
        count
    }

    /// Adds the arguments of one element. A large element gets a command of its own.
    fn add(&mut self, element: &[&[u8]]) {
        let size: usize = element.iter().map(|part| part.len() + FRAMING).sum();
        self.added += size;
        if size >= PIECE {
            self.flush();
            return (self.each)(&[&[self.name, self.key], element].concat());
        }
        for part in element {
            self.bytes.extend_from_slice(part);
            self.ends.push(self.bytes.len());
        }
    }

    fn flush(&mut self) {
        if !self.ends.is_empty() {
            let (mut command, mut from) = (vec![self.name, self.key], 0);
            command.extend(self.ends.drain(..).map(|to| &self.bytes[std::mem::replace(&mut from, to)..to]));
            (self.each)(&command);
            self.bytes.clear();
        }
    }
}
