//! The model of a stream's groups, and the commands of their consumers.

use super::Life;
use super::entries::Pairs;
use crate::copies;
use crate::draw::Draw;
use datatypes::stream::{
    self, Claim, Claimed, ConsumerId, Deliveries, MOST_DELIVERIES, RELEASED, Stream, StreamId,
};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

type Name = &'static [u8];

#[derive(Clone, Copy)]
struct Pending {
    consumer: Name,
    time: i64,
    count: u64,
    /// Orders the deliveries of one millisecond.
    turn: u64,
}

#[derive(Default)]
struct Group {
    last_id: StreamId,
    pending: BTreeMap<StreamId, Pending>,
    /// When each consumer was seen, and when it was active.
    consumers: BTreeMap<Name, (i64, Option<i64>)>,
    turns: u64,
}

#[derive(Default)]
pub struct Groups(BTreeMap<Name, Group>);

impl Groups {
    pub fn compare(&self, stream: &Stream) {
        assert!(stream.groups().map(|(name, _)| name).eq(self.0.keys().copied()));
        stream.groups().zip(self.0.values()).for_each(|((_, group), model)| model.compare(group));
    }

    pub fn pending_len(&self) -> usize {
        self.0.values().map(|group| group.pending.len()).sum()
    }

    pub fn refer_to(&self, id: StreamId) -> bool {
        self.0.values().any(|group| id > group.last_id || group.pending.contains_key(&id))
    }

    /// Removes the pending entries that `is_gone` accepts.
    pub fn forget(&mut self, is_gone: impl Fn(StreamId) -> bool) {
        self.0.values_mut().for_each(|group| group.pending.retain(|&id, _| !is_gone(id)));
    }

    /// Gives the deliveries the order of a payload: by consumer, and then by id.
    pub fn forget_turns(&mut self) {
        for group in self.0.values_mut() {
            let mut pending: Vec<&mut Pending> = group.pending.values_mut().collect();
            pending.sort_by_key(|pending| pending.consumer);
            (0..).zip(pending).for_each(|(turn, pending)| pending.turn = turn);
            group.turns = group.pending.len() as u64;
        }
    }
}

impl Group {
    fn compare(&self, group: &stream::Group) {
        assert_eq!((group.last_id(), group.pending_len()), (self.last_id, self.pending.len()));
        let mut ids = self.pending.keys().copied();
        assert_eq!(group.pending_span(), ids.clone().next().zip(ids.next_back()));
        self.assert_listed(group.pending(StreamId::MIN, StreamId::MAX, None), |_, _| true);
        let consumers = group.consumers().map(|(_, one)| (one.name(), (one.seen_time(), one.active_time())));
        assert!(consumers.eq(self.consumers.iter().map(|(&name, &times)| (name, times))));
        assert_eq!(group.visible_len(), self.consumers.keys().filter(|&&name| name != RELEASED).count());
    }

    fn assert_listed(&self, found: Deliveries<'_>, is_listed: impl Fn(StreamId, &Pending) -> bool) {
        let expected = self.pending.iter().filter(|&(&id, pending)| is_listed(id, pending));
        let expected = expected.map(|(&id, pending)| (id, pending.consumer, pending.time, pending.count));
        assert!(found.map(|one| (one.id, one.consumer, one.delivery_time, one.delivery_count)).eq(expected));
    }

    fn assign(&mut self, id: StreamId, consumer: Name, time: i64, count: u64) {
        self.turns += 1;
        self.pending.insert(id, Pending { consumer, time, count, turn: self.turns });
    }
}

fn one_more(count: u64) -> u64 {
    count + u64::from(count != MOST_DELIVERIES)
}

/// Returns the id of a claimed entry, and whether it is still in the stream.
fn outcome(claimed: Claimed<'_>) -> (StreamId, bool) {
    match claimed {
        Claimed::Moved { entry, .. } => (entry.id(), true),
        Claimed::Gone { delivery } => (delivery.id, false),
    }
}

impl Life {
    pub(super) fn change_group(&mut self, draw: &mut Draw) {
        let group: Name = draw.pick(&[&b"main"[..], b"main", b"main", b"other"]);
        let name: Name = draw.pick(&[&b"a"[..], b"ab", b"", b"z"]);
        let (id, what, now) = (self.id(draw), draw.below(24), self.now_ms as i64);
        let ids = if what < 9 { self.some_ids(draw) } else { Vec::new() };
        let first = if draw.flag() { id } else { StreamId::MIN };
        assert_eq!(self.stream.create_group(group, first, None), !self.groups.0.contains_key(group));
        let model =
            self.groups.0.entry(group).or_insert_with(|| Group { last_id: first, ..Group::default() });
        let mut real = self.stream.group_mut(group).expect("it was created");
        match what {
            0..4 => ids
                .into_iter()
                .for_each(|id| assert_eq!(real.acknowledge(id), model.pending.remove(&id).is_some())),
            4 | 5 => {
                let count = draw.pick(&[0, 3, MOST_DELIVERIES]);
                for id in ids {
                    if model.pending.contains_key(&id) {
                        real.release(id, count);
                        model.consumers.entry(RELEASED).or_default();
                        model.assign(id, RELEASED, 0, count);
                    }
                }
            }
            9 => {
                let name = draw.pick(&[name, name, RELEASED]);
                let before = model.pending.len();
                model.pending.retain(|_, pending| pending.consumer != name);
                let expected = model.consumers.remove(name).map(|_| before - model.pending.len());
                assert_eq!(real.delete_consumer(name), expected);
            }
            10 if draw.flag() => {
                assert_eq!(real.advance_to(id), id > model.last_id);
                model.last_id = model.last_id.max(id);
            }
            10 => {
                real.set_id(first, None);
                model.last_id = first;
            }
            11 if draw.below(4) == 1 => {
                drop(real);
                self.groups.0.remove(group);
                copies::dismantle(self.stream.destroy_group(group).expect("it is there"), draw);
            }
            _ => {
                let (consumer, is_new) = real.see_consumer(name, now);
                assert_eq!(is_new, !model.consumers.contains_key(name));
                model.consumers.entry(name).or_default().0 = now;
                let is_listed =
                    |other, pending: &Pending| (first..=id).contains(&other) && pending.consumer == name;
                model.assert_listed(real.pending(first, id, Some(consumer)), is_listed);
                drop(real);
                let (stream, live) = (&mut self.stream, &self.entries.live);
                let mut client = Client { stream, live, model, group, name, consumer, now };
                let count = draw.size(live.len() + 1);
                let read = match what {
                    6..9 => client.claim(&ids, &claim(now, draw)),
                    11..18 => client.read_new(count, draw.below(8) == 1),
                    18 | 19 => client.read_history(first, count),
                    20 | 21 => client.read_idle(draw.size(5000) as i64, count),
                    _ => client.auto_claim(first, 1 + count, &claim(now, draw)),
                };
                draw.spend(read);
            }
        }
    }
}

fn claim(now: i64, draw: &mut Draw) -> Claim {
    Claim {
        min_idle: draw.size(5000) as i64,
        delivery_time: draw.flag().then(|| now + 2 - draw.size(5000) as i64),
        retry_count: draw.flag().then(|| draw.size(10) as u64),
        force: draw.flag(),
        just_id: draw.flag(),
    }
}

/// A consumer that sends a command. Each command returns how many entries it has touched.
struct Client<'a> {
    stream: &'a mut Stream,
    live: &'a BTreeMap<StreamId, Pairs>,
    model: &'a mut Group,
    group: Name,
    name: Name,
    consumer: ConsumerId,
    now: i64,
}

/// Returns how many entries a read with this count gets at most.
fn most(count: usize) -> usize {
    count.checked_sub(1).map_or(usize::MAX, |_| count)
}

impl Client<'_> {
    fn take(&mut self, id: StreamId, time: i64, count: u64) {
        self.model.assign(id, self.name, time, count);
        self.model.consumers.insert(self.name, (self.now, Some(self.now)));
    }

    fn read_new(&mut self, count: usize, no_ack: bool) -> usize {
        let new = self.live.range((Excluded(self.model.last_id), Unbounded)).take(most(count));
        let (expected, mut found): (Vec<StreamId>, _) = (new.map(|(&id, _)| id).collect(), Vec::new());
        let read = self
            .stream
            .read_new(self.group, self.consumer, count, no_ack, self.now, |entry| found.push(entry.id()));
        assert_eq!((read.entries, read.moved, &found), (expected.len(), !expected.is_empty(), &expected));
        for id in expected {
            self.model.last_id = id;
            if !no_ack {
                self.take(id, self.now, 1);
            }
        }
        read.entries
    }

    fn read_history(&mut self, above: StreamId, count: usize) -> usize {
        let own = self
            .model
            .pending
            .range((Excluded(above), Unbounded))
            .filter(|(_, one)| one.consumer == self.name);
        let expected: Vec<_> =
            own.take(most(count)).map(|(id, _)| (*id, self.live.contains_key(id))).collect();
        let mut found = Vec::new();
        let read =
            self.stream.read_history(self.group, self.consumer, above, count, self.now, |id, entry| {
                found.push((id, entry.is_some_and(|entry| entry.id() == id)));
            });
        assert_eq!((read, &found), (expected.len(), &expected));
        for (id, _) in expected.into_iter().filter(|&(_, is_live)| is_live) {
            self.model.assign(id, self.name, self.now, one_more(self.model.pending[&id].count));
        }
        read
    }

    fn read_idle(&mut self, min_idle: i64, count: usize) -> usize {
        let all = self.model.pending.iter().filter(|(id, _)| self.live.contains_key(id));
        let mut idle: Vec<(StreamId, Pending)> = all.map(|(&id, &pending)| (id, pending)).collect();
        idle.sort_by_key(|(_, pending)| (pending.consumer != RELEASED, pending.time, pending.turn));
        assert_eq!(self.stream.oldest_delivery(self.group), idle.first().map(|(_, pending)| pending.time));
        idle.retain(|(_, pending)| self.now - pending.time >= min_idle);
        idle.truncate(most(count));
        let mut expected = idle.iter().map(|(id, pending)| (*id, self.now - pending.time, pending.count));
        let read = self.stream.read_idle(self.group, self.consumer, min_idle, count, self.now, |one| {
            assert_eq!(Some((one.entry.id(), one.idle, one.earlier)), expected.next());
        });
        assert_eq!(read, idle.len());
        idle.into_iter().for_each(|(id, pending)| self.take(id, self.now, one_more(pending.count)));
        read
    }

    /// Claims an entry in the model, and returns the [`outcome`] if the client is told one.
    fn claim_one(&mut self, id: StreamId, how: &Claim) -> Option<(StreamId, bool)> {
        if !self.live.contains_key(&id) {
            return self.model.pending.remove(&id).map(|_| (id, false));
        }
        let count = match self.model.pending.get(&id) {
            Some(old) => {
                (old.consumer == RELEASED || self.now - old.time >= how.min_idle).then_some(old.count)?
            }
            None => how.force.then_some(1)?,
        };
        let count = how.retry_count.unwrap_or(if how.just_id { count } else { one_more(count) });
        self.take(id, how.delivery_time.unwrap_or(self.now).min(self.now), count);
        Some((id, true))
    }

    fn claim(&mut self, ids: &[StreamId], how: &Claim) -> usize {
        let expected: Vec<_> = ids.iter().filter_map(|&id| self.claim_one(id, how)).collect();
        let (ids, mut found) = (ids.iter().copied(), Vec::new());
        self.stream.claim(self.group, self.consumer, ids, how, self.now, |one| found.push(outcome(one)));
        assert_eq!(found, expected);
        found.len()
    }

    fn auto_claim(&mut self, start: StreamId, count: usize, how: &Claim) -> usize {
        let mut ids = self.model.pending.range(start..).map(|(&id, _)| id).collect::<Vec<_>>().into_iter();
        let claimed = ids.by_ref().take(10 * count).filter_map(|id| self.claim_one(id, how));
        let (expected, mut found): (Vec<_>, _) = (claimed.take(count).collect(), Vec::new());
        let next = self.stream.auto_claim(self.group, self.consumer, start, count, how, self.now, |one| {
            found.push(outcome(one));
        });
        assert_eq!((next, &found), (ids.next().unwrap_or(StreamId::MIN), &expected));
        found.len()
    }
}
