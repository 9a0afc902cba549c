//! A stream beside ordered maps: of its entries (`entries.rs`), its groups (`groups.rs`) and its producers (`producers.rs`).

mod entries;
mod groups;
mod producers;

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::upkeep::Upkeep;
use datatypes::stored::Nodes;
use datatypes::stream::{Limits, NewId, SetIdError, Stream, StreamId, Trim, Trimmed, Trimming};
use entries::{Entries, Pairs};
use fastrand::Rng;
use groups::Groups;
use producers::Producers;

/// Values of which a node has hundreds, some, and one.
const THRESHOLDS: [usize; 5] = [2, 10, 63, 125, 4096];

struct Life {
    stream: Stream,
    entries: Entries,
    groups: Groups,
    producers: Producers,
    limits: Limits,
    values: Elements,
    /// The ids of all entries that were ever added, after 0-0.
    ids: Vec<StreamId>,
    now_ms: u64,
    upkeep: Upkeep,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (limits, kinds) = (limits(draw), draw.pick(&[2, 4, 5]));
    let mut life = Life {
        stream: Stream::new(),
        entries: Entries::default(),
        groups: Groups::default(),
        producers: Producers::default(),
        limits,
        values: draw.elements(&THRESHOLDS[..kinds]),
        ids: vec![StreamId::MIN],
        now_ms: 1_000_000,
        upkeep: Upkeep::new(),
    };
    while !draw.is_over() {
        life.now_ms += draw.size(3000) as u64;
        match draw.below(32) {
            0..5 => life.add(draw),
            5..8 => life.delete(draw),
            8 | 9 => life.trim(draw),
            10 => life.trim_with_groups(draw),
            11 => life.set_id(draw),
            20 => {
                [Life::set_id, Life::add, Life::trim].into_iter().for_each(|change| change(&mut life, draw))
            }
            12 => life.undo(draw),
            13 => life.read(draw),
            14 => life.producers.change(&mut life.stream, life.now_ms, draw),
            15 | 16 => life.upkeep.step(&mut life.stream, draw),
            17 | 18 => life.copy(draw),
            19 => life.limits = self::limits(draw),
            _ => life.change_group(draw),
        }
        life.stream.check_invariants();
        life.entries.compare(&life.stream);
        life.groups.compare(&life.stream);
        life.producers.compare(&life.stream);
        draw.spend((life.entries.live.len() + life.groups.pending_len()) / 8 + life.stream.memory() / 8192);
    }
    let steps = 1 + draw.size(100);
    assert!((0..life.stream.memory()).any(|_| life.stream.dismantle(steps)), "freeing ends");
    if life.stream.producers().is_none() {
        assert_eq!(life.stream.memory(), Stream::new().memory(), "no memory stays counted");
    }
}

fn limits(draw: &mut Draw) -> Limits {
    let node_bytes = draw.pick(&[4096, 4096, 0, 200]);
    // Without any limit, each change would move all entries.
    Limits {
        node_bytes,
        node_entries: draw.pick(&[100, 100, 1, 4, 10, if node_bytes == 0 { 200 } else { 0 }]),
    }
}

fn slices(pairs: &Pairs) -> impl Iterator<Item = (&[u8], &[u8])> + Clone {
    pairs.iter().map(|(field, value)| (&field[..], &value[..]))
}

impl Life {
    /// Returns the id of an entry that is or was there, one beside it, or an extreme one.
    fn id(&self, draw: &mut Draw) -> StreamId {
        let last = self.ids.len() - 1;
        let id = self.ids[if draw.flag() { draw.below(last + 1) } else { last - draw.size(last) }];
        match draw.below(12) {
            0..8 => id,
            8 => id.next().unwrap_or(id),
            9 => id.previous().unwrap_or(id),
            10 => StreamId::MIN,
            _ => StreamId::MAX,
        }
    }

    /// Returns the ids for a repeated operation: of all entries, or of the latest ones.
    fn some_ids(&self, draw: &mut Draw) -> Vec<StreamId> {
        let pool = if draw.flag() { self.ids.len() } else { 1 + draw.size(self.ids.len() - 1) };
        let numbers =
            draw.numbers(pool).into_iter().take(if draw.flag() { pool } else { 1 + draw.size(pool) });
        numbers.map(|number| self.ids[self.ids.len() - pool + number]).collect()
    }

    /// Returns the fields of an entry, which has one of so many `shapes`.
    fn pairs(&self, value: Vec<u8>, shapes: usize, rng: &mut Rng) -> Pairs {
        let field = |name: &str| name.as_bytes().to_vec();
        match rng.usize(..shapes) {
            0 => vec![(field("field"), value)],
            1 => vec![(field("7"), value)],
            2 => vec![(field("field"), value), (field(""), self.values.get(1))],
            _ => vec![(value, field("-5")), (field("field"), field("07"))],
        }
    }

    /// Returns how a client asks for an id, and the id that follows from it, if there is one.
    fn new_id(&self, how: usize, rng: &mut Rng) -> (NewId, Option<StreamId>) {
        let last = self.entries.counters.last_id;
        let ms = last.ms.saturating_add(rng.u64(..2));
        let given = |id: StreamId| (NewId::Given(id), Some(id).filter(|&id| id > last));
        match how {
            0 | 1 => (NewId::Auto, last.next().map(|next| next.max(StreamId::new(self.now_ms, 0)))),
            2 if ms == last.ms => (NewId::AutoSeq(ms), last.next().filter(|next| next.ms == ms)),
            2 => (NewId::AutoSeq(ms), Some(StreamId::new(ms, 0))),
            3 => given(StreamId::new(ms, rng.u64(..) >> rng.u32(..64))),
            _ => given(StreamId::new(last.ms.saturating_add(rng.u64(..) >> rng.u32(8..64)), u64::MAX)),
        }
    }

    /// Adds entries. Producers may send them, and the stream may be capped.
    fn add(&mut self, draw: &mut Draw) {
        let (how, shapes, most_ms, mut rng) = (draw.below(5), 1 + draw.below(4), draw.size(300), draw.rng());
        let senders = (draw.below(4) == 1).then(|| (1 + draw.size(20), 1 + draw.size(1000)));
        let cap = (draw.below(4) == 1).then(|| self.trimming(draw));
        let values = draw.batch(&self.values, 100_000);
        for value in values.into_iter().take(if draw.flag() { usize::MAX } else { 1 + draw.size(200) }) {
            self.now_ms += rng.u64(..=most_ms as u64);
            let message =
                senders.map(|(producers, messages)| [producers, messages].map(|bound| rng.usize(..bound)));
            if message
                .is_some_and(|message| self.producers.is_duplicate(&mut self.stream, message, self.now_ms))
            {
                continue;
            }
            let ((wanted, expected), pairs) =
                (self.new_id(how, &mut rng), self.pairs(value, shapes, &mut rng));
            let nodes = self.stream.nodes().len();
            assert_eq!(self.stream.add(wanted, slices(&pairs), self.limits, self.now_ms).ok(), expected);
            let Some(id) = expected else { continue };
            self.entries.add(id, pairs, self.stream.nodes().len() > nodes, self.limits);
            self.ids.push(id);
            message.into_iter().for_each(|message| self.producers.record(&mut self.stream, message, id));
            cap.into_iter().for_each(|cap| self.trim_by(cap));
        }
    }

    fn delete(&mut self, draw: &mut Draw) {
        let at_once = 1 + draw.size(10);
        for ids in self.some_ids(draw).chunks(at_once) {
            let count = self.delete_all(ids);
            if self.stream.savings().stored > 0 {
                // An inner node is compressed again after each deletion.
                draw.spend(8 * count);
                if draw.is_over() {
                    return;
                }
            }
        }
    }

    fn delete_all(&mut self, ids: &[StreamId]) -> usize {
        let deleted: Vec<StreamId> = ids.iter().copied().filter(|&id| self.entries.delete(id)).collect();
        assert_eq!(self.stream.delete(ids.iter().copied()), deleted.len());
        let highest = &mut self.entries.counters.max_deleted_id;
        *highest = deleted.iter().copied().fold(*highest, StreamId::max);
        deleted.len()
    }

    fn trimming(&self, draw: &mut Draw) -> Trimming {
        let len = self.entries.live.len();
        let to = match draw.below(4) {
            0 => Trim::MaxLen(draw.size(len + 300) as u64),
            1 => Trim::MaxLen((len - draw.size(len)) as u64),
            _ => Trim::MinId(self.id(draw)),
        };
        Trimming {
            to,
            approximate: draw.flag(),
            limit: if draw.below(3) == 1 { draw.size(len) as u64 } else { 0 },
        }
    }

    fn trim(&mut self, draw: &mut Draw) {
        let trimming = self.trimming(draw);
        self.trim_by(trimming);
    }

    fn trim_by(&mut self, trimming: Trimming) {
        let (has_no_effect, expected) =
            (trimming.has_no_effect(self.stream.counters()), self.entries.trim(trimming));
        assert!(!has_no_effect || expected == 0);
        assert_trimmed(trimming.run(&mut self.stream), expected);
    }

    /// Trims with DELREF or ACKED.
    fn trim_with_groups(&mut self, draw: &mut Draw) {
        let Trimming { to, limit, .. } = self.trimming(draw);
        let spares_referenced = draw.flag();
        let gone = self.entries.choose(to, limit, |id| !spares_referenced || !self.groups.refer_to(id));
        let front = self.entries.live.keys().zip(&gone).take_while(|(id, gone)| id == gone).count();
        let to_front = Trim::MaxLen((self.entries.live.len() - front) as u64);
        self.entries.trim(Trimming { to: to_front, approximate: false, limit: 0 });
        gone[front..].iter().for_each(|&id| assert!(self.entries.delete(id)));
        if spares_referenced {
            let (trimmed, holes) = self.stream.trim_acknowledged(to, limit);
            assert_eq!(holes, gone[front..]);
            assert_trimmed(trimmed, gone.len());
        } else {
            let (trimmed, pending) = self.stream.trim_referenced(to, limit);
            self.stream.drop_references(&pending, |_, ids| assert!(!ids.is_empty()));
            self.groups.forget(|id| gone.binary_search(&id).is_ok());
            assert_trimmed(trimmed, gone.len());
        }
    }

    /// Sets the last id, often as low as the entries allow, and below those that were just deleted.
    fn set_id(&mut self, draw: &mut Draw) {
        for _ in 0..draw.pick(&[0, 1, 3]) {
            let last = self.entries.live.keys().next_back().copied();
            self.delete_all(last.as_slice());
        }
        let (top, len) = (self.entries.live.keys().next_back().copied(), self.entries.live.len() as u64);
        let id = if draw.flag() { self.id(draw) } else { top.unwrap_or(StreamId::MIN) };
        let added = draw.flag().then(|| draw.size(100_000) as u64);
        let deleted = if draw.flag() { self.id(draw).min(id) } else { StreamId::MIN };
        let expected = match added {
            _ if top > Some(id) => Err(SetIdError::BelowTop),
            Some(added) if added < len => Err(SetIdError::AddedBelowLength),
            _ => Ok(()),
        };
        assert_eq!(self.stream.set_id(id, added, deleted), expected);
        if expected.is_ok() {
            self.entries.set_id(id, added, deleted);
            // A new entry with the id of a pending one would stay out of the index of idle entries.
            let above: Vec<StreamId> = self.ids.iter().copied().filter(|&other| other > id).collect();
            self.stream.drop_references(&above, |_, _| ());
            self.groups.forget(|other| other > id);
        }
    }

    /// Adds an entry and trims, and undoes both. The model stays as it is.
    fn undo(&mut self, draw: &mut Draw) {
        let trimming = draw.flag().then(|| self.trimming(draw));
        let ends = self.stream.copy_ends(trimming, |_| Some(())).expect("all is paid");
        if draw.flag() {
            let pairs = self.pairs(self.values.get(draw.below(256)), 4, &mut draw.rng());
            _ = self.stream.add(NewId::Auto, slices(&pairs), self.limits, self.now_ms);
        }
        trimming.into_iter().for_each(|trimming| _ = trimming.run(&mut self.stream));
        self.stream.restore_ends(ends);
    }

    fn read(&self, draw: &mut Draw) {
        let (start, end, live) = (self.id(draw), self.id(draw), &self.entries.live);
        let expected = || live.keys().copied().filter(|id| (start..=end).contains(id));
        assert!(self.stream.range(start, end).map(|entry| entry.id()).eq(expected()));
        assert!(self.stream.range_reversed(start, end).map(|entry| entry.id()).eq(expected().rev()));
        assert_eq!(self.stream.has_after(start), live.keys().next_back() > Some(&start));
        for id in self.some_ids(draw).into_iter().take(200) {
            assert_eq!(self.stream.is_referenced(id), self.groups.refer_to(id));
            assert_eq!(self.stream.get(id).is_some(), live.contains_key(&id));
        }
    }

    fn copy(&mut self, draw: &mut Draw) {
        match draw.below(3) {
            0 => self.stream = self.stream.as_ref().copied(),
            1 => self.stream = copies::stored(std::mem::take(&mut self.stream), draw),
            _ => {
                let limits = rdb::Limits { compresses_streams: draw.flag(), ..rdb::Limits::with_seed(0) };
                let loaded =
                    copies::loaded_in_steps(rdb::ValueRef::Stream(self.stream.as_ref()), 12, &limits, draw);
                let rdb::Value::Stream(stream) = loaded else { panic!("the type has changed") };
                let read = |stream: &Stream| {
                    stream.groups().map(|(_, group)| group.entries_read()).collect::<Vec<_>>()
                };
                assert_eq!(read(&stream), read(&self.stream));
                self.stream = stream;
                self.groups.forget_turns();
            }
        }
    }
}

fn assert_trimmed(trimmed: Trimmed, removed: usize) {
    assert_eq!(trimmed.removed, removed as u64);
    if let Some(mut rest) = trimmed.rest {
        assert!(rest.dismantle(usize::MAX) && rest.memory() == Stream::new().memory());
    }
}
