//! A node in small: keys, and indexes over which they are spread by slot.

// Each program uses a part of this.
#![allow(dead_code)]

use datatypes::extension::Extension;
use datatypes::hash::{Hash, Limits, SetExpiry};
use resp::{Protocol, Reply};
use search::{Answer, Content, Corpus, Definition, Documents, Error, Index, Part, Request, Run, Statistics};
use slot::{slot_of, Slot};
use std::collections::BTreeMap;
use std::sync::Arc;

pub enum Stored {
    Hash(Hash),
    Json(Extension),
}

impl Stored {
    pub fn hash<T: AsRef<[u8]>>(pairs: &[T]) -> Stored {
        let mut hash = Hash::new();
        for pair in pairs.chunks_exact(2) {
            hash.set(pair[0].as_ref(), pair[1].as_ref(), SetExpiry::End, 0, &Limits::with_seed(1));
        }
        Stored::Hash(hash)
    }

    pub fn json(text: &[u8]) -> Option<Stored> {
        json::parse_document(text).ok().map(Stored::Json)
    }

    pub fn content(&self, now_ms: u64) -> Content<'_> {
        match self {
            Stored::Hash(hash) => Content::Hash(hash.as_ref(), now_ms),
            Stored::Json(document) => Content::Json(document.as_ref()),
        }
    }
}

#[derive(Default)]
pub struct Keys {
    /// The value and the expiry of each key.
    pub values: BTreeMap<Vec<u8>, (Stored, Option<u64>)>,
    pub now_ms: u64,
    pub invisible: Option<Slot>,
}

impl Documents for Keys {
    fn content(&self, key: &[u8]) -> Option<Content<'_>> {
        let (value, expiry) = self.values.get(key)?;
        expiry.is_none_or(|expiry| expiry > self.now_ms).then(|| value.content(self.now_ms))
    }

    fn is_visible(&self, slot: Slot, _: &[u8]) -> bool {
        self.invisible != Some(slot)
    }

    fn shows_all(&self, slots: &slot::SlotSet) -> bool {
        self.invisible.is_none_or(|slot| !slots.contains(slot))
    }
}

pub struct Node {
    pub definition: Arc<Definition>,
    pub keys: Keys,
    pub indexes: Vec<Index>,
}

/// Splits a line at spaces. Single quotes hold an argument together.
pub fn split(line: &str) -> Vec<Vec<u8>> {
    let (mut rest, mut args) = (line.trim(), Vec::new());
    while !rest.is_empty() {
        let (arg, after) = match rest.strip_prefix('\'') {
            Some(quoted) => {
                // Quotes within come in pairs.
                let mut ends = quoted.match_indices('\'').step_by(2).map(|(at, _)| at);
                let end = ends.find(|&at| matches!(quoted.as_bytes().get(at + 1), None | Some(b' ')));
                let (arg, after) = quoted.split_at(end.expect("the quote is closed"));
                (arg, &after[1..])
            }
            None => rest.split_once(' ').unwrap_or((rest, "")),
        };
        args.push(arg.into());
        rest = after.trim_start();
    }
    args
}

pub fn slices(args: &[Vec<u8>]) -> impl Iterator<Item = &[u8]> {
    args.iter().map(Vec::as_slice)
}

impl Node {
    /// Makes a node from the arguments of FT.CREATE.
    pub fn new(args: &[Vec<u8>], indexes: usize) -> Result<Node, Error> {
        let definition = Arc::new(Definition::parse(slices(args))?);
        assert_eq!(Definition::parse(slices(&definition.arguments())).as_ref(), Ok(&*definition));
        let indexes = (0..indexes).map(|seed| Index::new(definition.clone(), seed as u64)).collect();
        Ok(Node { definition, keys: Keys::default(), indexes })
    }

    pub fn index_of(&mut self, slot: Slot) -> &mut Index {
        let count = self.indexes.len();
        &mut self.indexes[slot.index() % count]
    }

    pub fn put(&mut self, key: &[u8], value: Stored, expiry: Option<u64>) {
        let fields = match &value {
            Stored::Hash(hash) => hash.as_ref().next_expiry(),
            Stored::Json(_) => None,
        };
        let (slot, now_ms) = (slot_of(key), self.keys.now_ms);
        self.index_of(slot).update(key, slot, value.content(now_ms), expiry.into_iter().chain(fields).min());
        self.keys.values.insert(key.to_vec(), (value, expiry));
    }

    pub fn delete(&mut self, key: &[u8]) {
        self.keys.values.remove(key);
        self.index_of(slot_of(key)).remove(key);
    }

    /// Parses FT.SEARCH or FT.AGGREGATE, with the name of the command.
    pub fn request(&self, command: &[Vec<u8>]) -> Result<Arc<Request>, Error> {
        let request = match command[0].eq_ignore_ascii_case(b"FT.AGGREGATE") {
            true => Request::aggregate(&self.definition, slices(&command[1..])),
            false => Request::search(&self.definition, slices(&command[1..])),
        };
        request.map(Arc::new)
    }

    /// Runs a command, and calls `between` after each step that was not the last. Parts and statistics go through their bytes.
    pub fn run(
        &mut self,
        command: &[Vec<u8>],
        budget: usize,
        between: &mut dyn FnMut(&mut Node),
    ) -> Result<Answer, Error> {
        let request = self.request(command)?;
        let statistics = request.needs_statistics().then(|| {
            let (mut sum, mut bytes) = (Statistics::default(), Vec::new());
            self.indexes.iter().for_each(|index| _ = sum.count(&request, index));
            sum.encode(&mut bytes);
            Statistics::decode(&bytes).expect("statistics are read as they were written")
        });
        let mut parts = Vec::new();
        // One core has the third index, and another one all others.
        let all = u64::MAX >> (64 - self.indexes.len());
        for mut left in [all & !0b100, all & 0b100] {
            let (mut run, mut bytes) = (Run::new(request.clone(), statistics.as_ref()), Vec::new());
            while left != 0 {
                let index_of = &|slice: u8| &self.indexes[usize::from(slice)];
                run.step(
                    &Corpus { index_of, documents: &self.keys, now_ms: self.keys.now_ms },
                    &mut left,
                    budget,
                )?;
                if left != 0 {
                    between(self);
                }
            }
            run.into_part().encode(&mut bytes);
            parts.push(Part::decode(&bytes).expect("a part is read as it was written"));
        }
        request.merge(parts)
    }

    /// Returns the reply to a command in RESP2.
    pub fn ask(&mut self, command: &[Vec<u8>]) -> Result<Vec<u8>, Error> {
        self.run(command, search::STEP, &mut |_| {}).map(|answer| bytes_of(&answer, Protocol::Resp2))
    }
}

pub fn bytes_of(answer: &Answer, protocol: Protocol) -> Vec<u8> {
    let mut reply = Reply::new(protocol);
    answer.write(&mut reply);
    reply.to_vec()
}

/// Returns a reply as one line, with brackets around an array and braces around a map. Panics if it is not exactly one reply.
pub fn show(mut bytes: &[u8]) -> String {
    fn next(bytes: &mut &[u8]) -> String {
        let end = bytes.windows(2).position(|pair| pair == b"\r\n").expect("a line ends");
        let (kind, line) = (bytes[0], String::from_utf8_lossy(&bytes[1..end]).into_owned());
        *bytes = &bytes[end + 2..];
        let mut items = |count: usize| (0..count).map(|_| next(bytes)).collect::<Vec<_>>().join(" ");
        match (kind, line.parse::<usize>()) {
            (b'*', Ok(count)) => format!("[{}]", items(count)),
            (b'%', Ok(count)) => format!("{{{}}}", items(2 * count)),
            (b'$', Ok(length)) => {
                String::from_utf8_lossy(&bytes.split_off(..length + 2).expect("a string is whole")[..length])
                    .into()
            }
            (b'$' | b'_', _) => "nil".into(),
            _ => line,
        }
    }
    let shown = next(&mut bytes);
    assert!(bytes.is_empty(), "something follows the reply");
    shown
}

/// Numbers that follow from a seed.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.0 >> 33) as usize % end
    }

    pub fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }
}
