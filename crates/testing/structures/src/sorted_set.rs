//! A sorted set beside a map of scores and an ordered set of pairs.

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::scan::Scan;
use datatypes::listpack::Item;
use datatypes::sorted_set::{
    Added, Conditions, LexBound, LexRange, Limits, NotANumber, ScoreRange, SortedSet,
};
use fastrand::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The longest members of a listpack, of a leaf, and of the blocks of long members.
const THRESHOLDS: [usize; 4] = [12, 64, 254, 600];

type Element = (Vec<u8>, f64);

/// Returns a number that has the order of a score. 0 and -0 are one score.
fn order_of(score: f64) -> i64 {
    let bits = (score + 0.0).to_bits() as i64;
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

#[derive(Default)]
struct Model {
    scores: BTreeMap<Vec<u8>, f64>,
    order: BTreeMap<(i64, Vec<u8>), f64>,
}

impl Model {
    fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let (member, score) = self.scores.remove_entry(member)?;
        self.order.remove(&(order_of(score), member))
    }

    fn put(&mut self, member: &[u8], score: f64, adds: bool, only: Conditions) -> Result<Added, NotANumber> {
        let old = self.scores.get(member).copied();
        let new = if adds { old.unwrap_or(0.0) + score } else { score };
        let is_allowed = match old {
            None => !only.only_existing,
            Some(_) if only.only_new => false,
            Some(_) if new.is_nan() => return Err(NotANumber),
            Some(old) => (!only.only_greater || new > old) && (!only.only_less || new < old),
        };
        if !is_allowed {
            return Ok(Added::Refused);
        }
        if old == Some(new) {
            return Ok(Added::Same(new));
        }
        self.remove(member);
        self.scores.insert(member.to_vec(), new);
        self.order.insert((order_of(new), member.to_vec()), new);
        Ok(if old.is_some() { Added::Updated(new) } else { Added::New(new) })
    }

    fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], f64)> + ExactSizeIterator {
        self.order.iter().map(|((_, member), &score)| (&member[..], score))
    }

    fn ranks(&self, is_inside: impl Fn(&[u8], f64) -> bool) -> Vec<usize> {
        let inside = self.iter().enumerate().filter(|&(_, (member, score))| is_inside(member, score));
        inside.map(|(rank, _)| rank).collect()
    }
}

/// A distribution of scores.
#[derive(Clone, Copy)]
enum Scores {
    One,
    /// The number of the member, as with times.
    Ascending,
    Descending,
    Few,
    Any,
    Extreme,
}

impl Scores {
    fn draw(draw: &mut Draw) -> Scores {
        use Scores::*;
        draw.pick(&[One, Ascending, Descending, Few, Any, Extreme])
    }

    fn of(self, number: usize, rng: &mut Rng) -> f64 {
        match self {
            Scores::One => 1.0,
            Scores::Ascending => number as f64,
            Scores::Descending => -(number as f64),
            Scores::Few => f64::from(rng.i8(-3..=3)),
            Scores::Any => (rng.f64() - 0.5) * 2000.0,
            Scores::Extreme => {
                [0.0, -0.0, f64::INFINITY, f64::NEG_INFINITY, f64::MAX, 5e-324, 1e17, -9.3e18][rng.usize(..8)]
            }
        }
    }
}

struct Life {
    set: SortedSet,
    model: Model,
    limits: Limits,
    members: Elements,
    /// The number of different members.
    pool: usize,
    scan: Scan,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let limits = Limits {
        listpack_entries: draw.pick(&[128, 128, 0, 5, 64, 300]),
        listpack_value: draw.pick(&[64, 64, 4, 1000]),
        hash_seed: draw.below(256) as u64,
    };
    let (members, pool) = (draw.elements(&THRESHOLDS), draw.pick(&[30, 200, 1000, 5000, 5000, 200_000]));
    let set = SortedSet::for_members(&members.get(0), draw.size(200), &limits);
    let mut life = Life { set, model: Model::default(), limits, members, pool, scan: Scan::default() };
    while !draw.is_over() {
        match draw.below(12) {
            0..4 => life.put(draw),
            4..6 => life.remove(draw),
            6..8 => life.remove_ranks(draw),
            8 => life.read(draw),
            9 => life.scan(draw),
            10 => life.copy(draw),
            _ => life.sample(draw),
        }
        life.set.as_ref().check_invariants();
        assert_same(life.set.as_ref().iter(), life.model.iter());
        draw.spend(life.set.len() / 16);
    }
    copies::dismantle(life.set, draw);
}

fn assert_same<'a>(
    mut found: impl Iterator<Item = (Item<'a>, f64)>,
    expected: impl Iterator<Item = (&'a [u8], f64)>,
) {
    for (member, score) in expected {
        assert!(found.next().is_some_and(|found| found.0.is(member) && found.1 == score), "at {member:?}");
    }
    assert!(found.next().is_none(), "the set has more elements than the model");
}

impl Life {
    fn put(&mut self, draw: &mut Draw) {
        let (scores, adds, mut rng) = (Scores::draw(draw), draw.flag(), draw.rng());
        let bits = draw.pick(&[0, 0, 0, 0, 0, 1, 2, 4, 8, 6, 10]);
        let [only_new, only_existing, only_greater, only_less] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let only = Conditions { only_new, only_existing, only_greater, only_less };
        let numbers = draw.numbers(self.pool);
        if draw.below(8) == 1 {
            self.set.prepare_for(numbers.len(), &self.limits);
        }
        for number in numbers {
            let (member, score) = (self.members.get(number), scores.of(number, &mut rng));
            let was_large = self.set.as_ref().encoding() == "skiplist";
            let put = if adds { SortedSet::increment } else { SortedSet::add };
            let added = put(&mut self.set, &member, score, only, &self.limits);
            assert_eq!(added, self.model.put(&member, score, adds, only));
            let is_too_much = matches!(added, Ok(Added::New(_)))
                && (self.set.len() > self.limits.listpack_entries
                    || member.len() > self.limits.listpack_value);
            assert_eq!(self.set.as_ref().encoding() == "skiplist", was_large || is_too_much);
        }
    }

    /// Removes a member from the model.
    fn forget(&mut self, member: &[u8]) -> Option<f64> {
        self.scan.forget(member);
        self.model.remove(member)
    }

    fn remove(&mut self, draw: &mut Draw) {
        for number in draw.numbers(self.pool) {
            let member = self.members.get(number);
            assert_eq!(self.set.remove(&member), self.forget(&member));
        }
    }

    /// Removes one range of any size, or many small ones: at the front, at the end, at one place or anywhere.
    fn remove_ranks(&mut self, draw: &mut Draw) {
        let (place, fixed, mut rng) = (draw.below(4), draw.below(self.set.len() + 1), draw.rng());
        let width = draw.size(self.set.len() + 1);
        let mut left: Vec<Element> =
            self.model.iter().map(|(member, score)| (member.to_vec(), score)).collect();
        for _ in 0..draw.size(self.set.len() / width.max(1) + 1).clamp(1, 2000) {
            let start = [0, left.len().saturating_sub(width), fixed, rng.usize(..=left.len())][place];
            let mut removed = Vec::new();
            let count = self.set.remove_ranks(start..start + width, |member, score| {
                removed.push((member.to_bytes().into_owned(), score));
            });
            let expected = left.drain(start.min(left.len())..(start + width).min(left.len()));
            assert!(count == removed.len() && expected.as_slice() == removed, "{width} from {start} on");
            for (member, _) in removed {
                self.forget(&member);
            }
        }
    }

    fn read(&mut self, draw: &mut Draw) {
        let (set, mut rng) = (self.set.as_ref(), draw.rng());
        let all: Vec<(&[u8], f64)> = self.model.iter().collect();
        let absent = self.members.get(draw.below(self.pool));
        assert_eq!(set.score(&absent), self.model.scores.get(&absent).copied());
        for (rank, &(member, score)) in all.iter().enumerate().step_by(1 + all.len() / 100) {
            assert_eq!(set.rank(member), Some((rank, score)));
            assert_same(set.at(rank).into_iter(), [(member, score)].into_iter());
        }

        let start = draw.below(all.len() + 1);
        let ranks = start..start + draw.size(all.len() - start);
        assert_same(set.range(ranks.clone()).rev(), all[ranks.clone()].iter().copied().rev());
        let (mut found, mut expected) = (set.range(ranks.clone()), all[ranks].iter().copied());
        while expected.len() > 0 {
            match rng.bool() {
                true => assert_same(found.next().into_iter(), expected.next().into_iter()),
                false => assert_same(found.next_back().into_iter(), expected.next_back().into_iter()),
            }
        }
        assert!(found.next().is_none() && found.next_back().is_none());

        let mut end = || all.get(draw.below(all.len() + 1)).copied().unwrap_or((&absent, 0.5));
        let ((low, min), (high, max)) = (end(), end());
        let (above_min, below_max) = (draw.flag(), draw.flag());
        let listed = |ranks: Range<usize>| ranks.collect::<Vec<_>>();
        let by_score = set.ranks_by_score(&ScoreRange { min, max, above_min, below_max });
        let is_inside = |_: &[u8], score: f64| {
            (score > min || score == min && !above_min) && (score < max || score == max && !below_max)
        };
        assert_eq!(listed(by_score), self.model.ranks(is_inside));

        // A range of members has a meaning only in a set of one score.
        let bound = |member, excludes| {
            if excludes { LexBound::Excluding(member) } else { LexBound::Including(member) }
        };
        let range = LexRange { min: bound(low, above_min), max: bound(high, below_max) };
        let by_member = set.ranks_by_lex(&range, draw.flag());
        assert!(by_member.start <= by_member.end && by_member.end <= all.len());
        if all.first().map(|first| first.1) == all.last().map(|last| last.1) {
            let is_inside = |member: &[u8], _| {
                (member > low || member == low && !above_min)
                    && (member < high || member == high && !below_max)
            };
            assert_eq!(listed(by_member), self.model.ranks(is_inside));
        }
    }

    fn scan(&mut self, draw: &mut Draw) {
        self.scan.go_on(draw, self.model.scores.keys(), |cursor, count, shown| {
            self.set.as_ref().scan(cursor, count, &mut |member, score| {
                assert_eq!(self.model.scores.get(&*member.to_bytes()), Some(&score));
                shown(&member.to_bytes());
            })
        });
    }

    fn sample(&mut self, draw: &mut Draw) {
        let (count, mut rng, mut shown) = (draw.size(self.set.len() + 1), draw.rng(), BTreeSet::new());
        self.set.as_ref().sample(count, &mut || rng.u64(..), &mut |member, score| {
            let member = member.to_bytes().into_owned();
            assert_eq!(self.model.scores.get(&member), Some(&score));
            assert!(shown.insert(member), "a sample has each member once");
        });
        assert_eq!(shown.len(), count.min(self.set.len()));
    }

    fn copy(&mut self, draw: &mut Draw) {
        match draw.below(4) {
            0 => self.set = self.set.clone(),
            1 => _ = self.set.make_large(&self.limits),
            2 if !self.set.is_empty() => {
                let limits = rdb::Limits { sorted_set: self.limits, ..rdb::Limits::with_seed(0) };
                let loaded = copies::loaded(rdb::ValueRef::SortedSet(self.set.as_ref()), &limits);
                let rdb::Value::SortedSet(set) = loaded else { panic!("the type has changed") };
                draw.spend(set.len() / 2);
                self.set = set;
            }
            _ => self.set = copies::stored(std::mem::take(&mut self.set), draw),
        }
    }
}
