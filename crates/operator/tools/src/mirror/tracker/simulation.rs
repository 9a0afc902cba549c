//! Runs the tracker between a modelled source and target, with lag, lost replies, failovers of both sides, restarts and too little memory.
//! A value is the list of the writes that have made it.

use super::*;
use proptest::prelude::*;

const NAMES: [&str; 4] = ["{a}1", "{a}2", "{a}3", "b"];

#[derive(Clone, Debug)]
enum Event {
    /// The source appends to the first key, and with another second key it copies that one before.
    Write(usize, usize),
    /// The next write of the stream is judged. A replay may get no reply, and may have run all the same.
    Follow {
        is_answered: bool,
        has_run: bool,
    },
    /// A due key is dumped, with a write to it between the first offset and DUMP, or between DUMP and the second offset.
    Dump(bool, bool),
    Sweep,
    SourceFailsOver,
    TargetLoses(usize),
    Checkpoint,
    /// A new run goes on from the checkpoint. The target may have lost all writes since then.
    Restart {
        has_lost: bool,
    },
}

#[derive(Clone)]
struct Checkpoint {
    followed: usize,
    slots: SlotSet,
    target: [Vec<u32>; 4],
}

struct World {
    tracker: Tracker,
    /// The source's writes: a number, and the two keys. The offset of a write is its index plus one.
    stream: Vec<(u32, usize, usize)>,
    written: u32,
    followed: usize,
    target: [Vec<u32>; 4],
    /// The next key of the sweep.
    sweep: Option<usize>,
    checkpoint: Option<Checkpoint>,
}

fn key(index: usize) -> Key {
    Key::new(0, NAMES[index].as_bytes())
}

fn slots() -> SlotSet {
    (0..NAMES.len()).map(|index| key(index).slot()).collect()
}

fn apply(values: &mut [Vec<u32>; 4], (number, to, from): (u32, usize, usize)) {
    values[to] = [&values[from][..], &[number]].concat();
}

impl World {
    fn source_at(&self, offset: usize) -> [Vec<u32>; 4] {
        let mut values = Default::default();
        self.stream[..offset].iter().for_each(|&write| apply(&mut values, write));
        values
    }

    fn copy(&mut self, index: usize) {
        self.target[index] = self.source_at(self.stream.len())[index].clone();
    }

    fn handle(&mut self, event: &Event) {
        match *event {
            Event::Write(to, from) => {
                self.written += 1;
                self.stream.push((self.written, to, from));
            }
            Event::Follow { is_answered, has_run } => self.follow(is_answered, has_run),
            Event::Dump(writes_before, writes_after) => {
                let Some(due) = self.tracker.poll_due(0, 1).pop() else { return };
                let index = (0..NAMES.len()).find(|&index| key(index) == due).expect("a key of the model");
                let before = self.stream.len() as u64;
                if writes_before {
                    self.handle(&Event::Write(index, index));
                }
                self.copy(index);
                if writes_after {
                    self.handle(&Event::Write(index, index));
                }
                self.tracker.handle_dump(due, Some(Between { before, after: self.stream.len() as u64 }), 0);
            }
            Event::Sweep => self.sweep(),
            Event::SourceFailsOver => {
                self.stream.truncate(self.followed);
                self.checkpoint = None;
                self.tracker.handle_failover(&slots(), self.followed as u64);
            }
            Event::TargetLoses(index) => {
                self.target[index].pop();
                self.tracker.doubt_slots(&[key(index).slot()].into_iter().collect());
                self.checkpoint
                    .iter_mut()
                    .for_each(|checkpoint| _ = checkpoint.slots.remove(key(index).slot()));
            }
            Event::Checkpoint => {
                let mut slots = slots();
                slots.difference_with(&self.tracker.unsettled());
                self.checkpoint =
                    Some(Checkpoint { followed: self.followed, slots, target: self.target.clone() });
            }
            Event::Restart { has_lost } => {
                let Some(Checkpoint { followed, slots, target }) = self.checkpoint.clone() else { return };
                (self.tracker, self.followed, self.sweep) =
                    (Tracker::new(self.tracker.most_bytes), followed, None);
                self.tracker.handle_checkpoint(&slots, self.stream.len() as u64);
                if has_lost {
                    self.target = target;
                }
            }
        }
    }

    fn follow(&mut self, is_answered: bool, has_run: bool) {
        let Some(&write @ (_, to, from)) = self.stream.get(self.followed) else { return };
        let before = self.source_at(self.followed);
        self.followed += 1;
        let offset = self.followed as u64;
        match [to, from].map(key).map(|key| self.tracker.verdict(key.slot(), 0, &key.name, offset)) {
            [Verdict::Replay, Verdict::Replay] => {
                assert_eq!([&self.target[to], &self.target[from]], [&before[to], &before[from]]);
                if is_answered || has_run {
                    apply(&mut self.target, write);
                }
                if !is_answered {
                    self.tracker.doubt_key(key(to));
                }
            }
            [Verdict::Skip, Verdict::Skip] => {}
            _ => self.tracker.doubt_key(key(to)),
        }
        self.tracker.handle_progress(&slots(), offset, 0);
    }

    fn sweep(&mut self) {
        match self.sweep {
            None => {
                let mut stale = slots();
                stale.intersect_with(self.tracker.stale());
                self.tracker.begin_sweep(&stale);
            }
            Some(index) if index == NAMES.len() => self.tracker.end_sweep(&slots(), self.stream.len() as u64),
            Some(index) if self.tracker.swept().contains(key(index).slot()) => self.copy(index),
            Some(_) => {}
        }
        self.sweep = Some(self.sweep.map_or(0, |index| index + 1)).filter(|&index| index <= NAMES.len());
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        8 => (0..NAMES.len()).prop_map(|index| Event::Write(index, index)),
        2 => (0..NAMES.len(), 0..NAMES.len()).prop_map(|(to, from)| Event::Write(to, from)),
        16 => any::<(u8, bool)>().prop_map(|(luck, has_run)| Event::Follow { is_answered: luck > 60, has_run }),
        8 => any::<(bool, bool)>().prop_map(|(before, after)| Event::Dump(before, after)),
        16 => Just(Event::Sweep),
        3 => Just(Event::Checkpoint),
        1 => any::<bool>().prop_map(|has_lost| Event::Restart { has_lost }),
        1 => Just(Event::SourceFailsOver),
        1 => (0..NAMES.len()).prop_map(Event::TargetLoses),
    ]
}

proptest! {
    #[test]
    fn a_write_is_replayed_only_onto_the_value_that_it_met_and_both_sides_end_equal(
        events in prop::collection::vec(event(), 0..300),
        room in 1..10 * KEY_OVERHEAD,
    ) {
        let tracker = Tracker::new(room);
        let mut world = World { tracker, stream: Vec::new(), written: 0, followed: 0, target: Default::default(), sweep: None, checkpoint: None };
        for event in &events {
            world.handle(event);
            prop_assert!(world.tracker.bytes <= room);
        }
        (world.followed..world.stream.len()).for_each(|_| world.follow(true, true));
        for _ in 0..3 * NAMES.len() {
            world.sweep();
            world.handle(&Event::Dump(false, false));
        }
        prop_assert_eq!(&world.target, &world.source_at(world.stream.len()));
    }
}

#[test]
fn the_lag_begins_where_the_oldest_key_has_become_due() {
    let mut tracker = Tracker::new(1 << 20);
    assert_eq!(tracker.handle_judged(10), None);
    tracker.handle_snapshot(&SlotSet::full());
    tracker.doubt_key(key(0));
    assert_eq!(tracker.handle_judged(20), Some(10));
    [0, 1].into_iter().for_each(|index| tracker.doubt_key(key(index)));
    assert_eq!(tracker.handle_judged(30), Some(10));
    tracker.handle_dump(key(0), Some(Between::default()), 0);
    assert_eq!(tracker.handle_judged(40), Some(20));
    tracker.handle_dump(key(1), Some(Between::default()), 0);
    assert_eq!(tracker.handle_judged(50), Some(50));
}
