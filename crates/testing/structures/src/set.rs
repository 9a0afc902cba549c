//! Three sets beside ordered sets, and their intersections, unions and differences.

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::scan::Scan;
use crate::upkeep::Upkeep;
use datatypes::listpack::Item;
use datatypes::set::{self, Limits, Set, SetRef};
use std::collections::BTreeSet;

/// The longest members of a listpack, of 64 flat ones, of a bucket, and of a flat set.
const THRESHOLDS: [usize; 6] = [6, 12, 64, 128, 254, 8192];

type Model = BTreeSet<Vec<u8>>;

struct Life {
    set: Set,
    model: Model,
    scan: Scan,
    upkeep: Upkeep,
}

/// What the sets have in common.
struct World {
    limits: Limits,
    members: Elements,
    /// The number of different members.
    pool: usize,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let (limits, kinds) = (limits(draw.below(256) as u64, draw), draw.pick(&[3, 5, 6]));
    let (members, pool) =
        (draw.elements(&THRESHOLDS[..kinds]), draw.pick(&[10, 64, 130, 520, 5000, 200_000]));
    let world = &mut World { limits, members, pool };
    let mut lives = [(); 3].map(|()| Life {
        set: Set::new(),
        model: Model::new(),
        scan: Scan::default(),
        upkeep: Upkeep::new(),
    });
    while !draw.is_over() {
        let which = draw.pick(&[0, 0, 0, 1, 2]);
        let life = &mut lives[which];
        match draw.below(16) {
            0..5 => life.add(world, draw),
            5 | 6 => life.remove(world, draw),
            7 | 8 => life.pop(world, draw),
            9 => life.scan(draw),
            10 => life.sample(draw),
            11 | 12 => life.copy(world, draw),
            _ => combine(&mut lives, which, world, draw),
        }
        let Life { set, model, .. } = &lives[which];
        set.as_ref().check_invariants();
        assert_eq!((set.len(), set.as_ref().iter().count()), (model.len(), model.len()));
        assert!(set.as_ref().iter().all(|member| model.contains(&*member.to_bytes())));
        draw.spend(set.len() / 8);
    }
    lives.into_iter().for_each(|life| copies::dismantle(life.set, draw));
}

fn limits(hash_seed: u64, draw: &mut Draw) -> Limits {
    Limits {
        intset_entries: draw.pick(&[512, 512, 0, 12, 100]),
        listpack_entries: draw.pick(&[128, 128, 0, 8, 64]),
        listpack_value: draw.pick(&[64, 64, 6, 1000]),
        hash_seed,
    }
}

/// Stores the intersection, the union or the difference of some sets in one of them.
fn combine(lives: &mut [Life], into: usize, world: &World, draw: &mut Draw) {
    let chosen: Vec<&Life> = (0..=draw.below(5)).map(|_| &lives[draw.below(lives.len())]).collect();
    let sets: Vec<SetRef<'_>> = chosen.iter().map(|life| life.set.as_ref()).collect();
    let (first, others) = (chosen[0].model.iter(), || chosen[1..].iter().map(|life| &life.model));
    draw.spend(sets.iter().map(|set| set.len()).sum::<usize>() / 4);
    let (set, model): (Set, Model) = match draw.below(3) {
        0 => (set::union(&sets, &world.limits, |_| ()), first.chain(others().flatten()).cloned().collect()),
        1 => {
            let model = first.filter(|&member| !others().any(|other| other.contains(member)));
            (set::difference(sets[0], &sets[1..], &world.limits, |_| ()), model.cloned().collect())
        }
        _ => {
            let model: Model =
                first.filter(|&member| others().all(|other| other.contains(member))).cloned().collect();
            let (most, mut count) = (1 + draw.size(model.len()), 0);
            set::intersect(&sets, |_| (), &mut |member| {
                count += usize::from(model.contains(&*member.to_bytes()));
                count < most
            });
            assert_eq!(count, most.min(model.len()));
            (set::intersection(&sets, &world.limits, |_| ()), model)
        }
    };
    let life = &mut lives[into];
    life.model.difference(&model).for_each(|member| life.scan.forget(member));
    (life.set, life.model) = (set, model);
}

impl World {
    /// Returns the members for a repeated operation: of the distribution, or integers of some width. A compact set is searched for
    /// each, so it gets fewer.
    fn batch(&self, set: &Set, draw: &mut Draw) -> Vec<Vec<u8>> {
        let mut members = match draw.pick(&[0, 0, 0, 0, 1, 1, 1 << 9, 1 << 40]) {
            0 => draw.batch(&self.members, self.pool),
            factor => {
                let integer = |number: usize| ((number as i64 - 5) * factor).to_string().into_bytes();
                draw.numbers(self.pool).into_iter().map(integer).collect()
            }
        };
        if !matches!(set, Set::Large(_)) {
            members.truncate(2 * self.pool.min(600));
        }
        members
    }
}

impl Life {
    fn add(&mut self, world: &World, draw: &mut Draw) {
        let (members, limits) = (world.batch(&self.set, draw), &world.limits);
        match draw.below(4) {
            1 if self.set.is_empty() => self.set = Set::for_members(&members[0], members.len(), limits),
            1 => self.set.prepare_for(members.len(), limits),
            _ => {}
        }
        for member in members {
            let (before, is_new) = (self.set.as_ref().encoding(), !self.model.contains(&member));
            assert_eq!(self.set.add(&member, limits), is_new);
            let len = self.set.len();
            match self.set.as_ref().encoding() {
                after if !is_new => assert_eq!(after, before),
                "intset" => assert!(before == "intset" && len <= limits.intset_entries),
                "listpack" => assert!(
                    before != "hashtable"
                        && len <= limits.listpack_entries
                        && member.len() <= limits.listpack_value
                ),
                _ => {}
            }
            self.model.insert(member);
        }
    }

    fn remove(&mut self, world: &World, draw: &mut Draw) {
        for member in world.batch(&self.set, draw) {
            self.scan.forget(&member);
            let was_there = self.model.remove(&member);
            assert_eq!(
                (self.set.as_ref().contains(&member), self.set.remove(&member)),
                (was_there, was_there)
            );
        }
    }

    /// Pops a few members or nearly all, one by one or at once.
    fn pop(&mut self, world: &World, draw: &mut Draw) {
        let (len, mut rng) = (self.set.len(), draw.rng());
        let count = if draw.flag() { draw.size(len + 1) } else { len - draw.size(len) };
        let popped = &mut |member: Item<'_>| {
            self.scan.forget(&member.to_bytes());
            assert!(self.model.remove(&*member.to_bytes()));
        };
        if draw.flag() {
            (0..count).for_each(|nth| assert_eq!(self.set.pop(&mut || rng.u64(..), popped), nth < len));
        } else if let Some(rest) = self.set.pop_many(count, &world.limits, &mut || rng.u64(..), popped) {
            copies::dismantle(Set::Large(rest), draw);
        }
        assert_eq!(self.model.len(), len.saturating_sub(count));
    }

    fn scan(&mut self, draw: &mut Draw) {
        self.scan.go_on(draw, self.model.iter(), |cursor, count, shown| {
            self.set.as_ref().scan(cursor, count, &mut |member| {
                assert!(self.model.contains(&*member.to_bytes()));
                shown(&member.to_bytes());
            })
        });
    }

    fn sample(&self, draw: &mut Draw) {
        let (set, mut rng, mut shown) = (self.set.as_ref(), draw.rng(), Model::new());
        let count = draw.size(set.len() + 1);
        set.sample(count, &mut || rng.u64(..), &mut |member| {
            assert!(shown.insert(member.to_bytes().into_owned()))
        });
        assert!(shown.len() == count.min(set.len()) && shown.is_subset(&self.model));
        let random = set.random(&mut || rng.u64(..));
        assert!(random.map_or(set.is_empty(), |member| self.model.contains(&*member.to_bytes())));
    }

    fn copy(&mut self, world: &mut World, draw: &mut Draw) {
        match draw.below(6) {
            0 => self.set = self.set.as_ref().copied(),
            1 => self.upkeep.step(&mut self.set, draw),
            2 | 3 if !self.set.is_empty() => {
                if draw.below(4) == 1 {
                    world.limits = limits(world.limits.hash_seed, draw);
                }
                let limits = rdb::Limits { set: world.limits, ..rdb::Limits::with_seed(0) };
                let (value, version) = (rdb::ValueRef::Set(self.set.as_ref()), draw.pick(&[10, 12]));
                let loaded = copies::loaded_in_steps(value, version, &limits, draw);
                let rdb::Value::Set(set) = loaded else { panic!("the type has changed") };
                self.set = set;
            }
            _ => self.set = copies::stored(std::mem::take(&mut self.set), draw),
        }
    }
}
