//! A node in small: keys, and indexes over which they are spread by slot.

// Each program uses a part of this.
#![allow(dead_code)]

use datatypes::extension::Extension;
use datatypes::hash::{Hash, Limits, SetExpiry};
use resp::{Protocol, Reply};
use search::{
    Answer, Content, Corpus, Definition, Documents, Error, Hybrid, Index, Need, Part, Request, Round, Run,
    Statistics,
};
use slot::{Slot, slot_of};
use std::collections::BTreeMap;
use std::sync::Arc;

pub enum Stored {
    Hash(Hash),
    Json(Extension),
}

impl Stored {
    pub fn hash<T: AsRef<[u8]>>(pairs: &[T]) -> Stored {
        let mut hash = Hash::new();
        for pair in pairs.as_chunks::<2>().0 {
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
    /// Whether the third index is on a node that knows only [`Round::Whole`].
    pub has_old_node: bool,
    /// The most bytes that a run or an answer has held, and how many rounds were done.
    pub most_held: usize,
    pub rounds: usize,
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
        Ok(Node { definition, keys: Keys::default(), indexes, has_old_node: false, most_held: 0, rounds: 0 })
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

    /// Runs a command up to its first reply, and calls `between` after each step of a run that was not the last, and between rounds.
    pub fn run(
        &mut self,
        command: &[Vec<u8>],
        budget: usize,
        between: &mut dyn FnMut(&mut Node),
    ) -> Result<Vec<u8>, Error> {
        self.run_in(Protocol::Resp2, command, budget, between).map(|mut answer| bytes_of(&mut answer))
    }

    /// Does the same, and returns the answer.
    pub fn run_in(
        &mut self,
        protocol: Protocol,
        command: &[Vec<u8>],
        budget: usize,
        between: &mut dyn FnMut(&mut Node),
    ) -> Result<Answer, Error> {
        let mut answer = match command[0].eq_ignore_ascii_case(b"FT.HYBRID") {
            true => Answer::hybrid(Hybrid::parse(&self.definition, slices(&command[1..]))?, protocol),
            false => Answer::new(self.request(command)?, protocol, search::PAGE_ROWS),
        };
        self.do_round(&mut answer, budget, between)?;
        self.complete(&mut answer, budget, between).map(|()| answer)
    }

    /// Goes on until the next reply of an answer can be written.
    pub fn complete(
        &mut self,
        answer: &mut Answer,
        budget: usize,
        between: &mut dyn FnMut(&mut Node),
    ) -> Result<(), Error> {
        loop {
            let need = answer.step(budget)?;
            self.most_held = self.most_held.max(answer.memory());
            match need {
                Need::Step => {}
                Need::Nothing => return Ok(()),
                Need::Parts => {
                    between(self);
                    self.do_round(answer, budget, between)?;
                }
            }
        }
    }

    /// Gives an answer the parts of its round. The statistics and the parts of the third index go through their bytes.
    pub fn do_round(
        &mut self,
        answer: &mut Answer,
        budget: usize,
        between: &mut dyn FnMut(&mut Node),
    ) -> Result<(), Error> {
        let request = answer.request().clone();
        let statistics = request.needs_statistics().then(|| {
            let (mut sum, mut bytes) = (Statistics::default(), Vec::new());
            self.indexes.iter().for_each(|index| _ = sum.count(&request, index));
            sum.encode(&mut bytes);
            Statistics::decode(&bytes).expect("statistics are read as they were written")
        });
        let mut parts = Vec::new();
        // Another node has the third index, and one core all others.
        let all = u64::MAX >> (64 - self.indexes.len());
        for (mut left, is_remote) in [(all & !0b100, false), (all & 0b100, true)] {
            let round =
                if is_remote && self.has_old_node { Arc::new(Round::Whole) } else { answer.round().clone() };
            let mut run = Run::new(request.clone(), statistics.as_ref(), round);
            while left != 0 {
                let index_of = &|slice: u8| &self.indexes[usize::from(slice)];
                let corpus = Corpus {
                    index_of,
                    slices: self.indexes.len() as u8,
                    documents: &self.keys,
                    now_ms: self.keys.now_ms,
                    has_room: &|_| true,
                };
                run.step(&corpus, &mut left, budget)?;
                self.most_held = self.most_held.max(run.memory());
                if left != 0 {
                    between(self);
                }
            }
            parts.extend(run.into_parts().map(|mut part| {
                let mut bytes = Vec::new();
                while is_remote && !part.encode_some(&mut bytes, budget) {}
                if is_remote {
                    part = Part::decode(&bytes).expect("a part is read as it was written");
                }
                part
            }));
        }
        self.rounds += 1;
        answer.handle_parts(parts);
        Ok(())
    }

    /// Returns the reply to a command in RESP2.
    pub fn ask(&mut self, command: &[Vec<u8>]) -> Result<Vec<u8>, Error> {
        self.run(command, search::STEP, &mut |_| {})
    }
}

/// Returns the next reply of an answer. A cursor has the number 1 as long as it goes on.
pub fn bytes_of(answer: &mut Answer) -> Vec<u8> {
    let mut reply = Reply::default();
    let goes_on = answer.write(0, &mut reply);
    if answer.request().cursor().is_some() {
        reply.integer(goes_on.into());
    }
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
