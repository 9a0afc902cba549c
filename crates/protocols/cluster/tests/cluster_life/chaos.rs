//! Random faults, repeated by seed. What must never happen does not happen (`referee.rs`), and the cluster recovers
//! when the faults end.
//!
//! `RINGSLOT_SEEDS=1000 cargo test -p ringslot-cluster chaos` runs more seeds than the quick set, `RINGSLOT_SEED=7` a
//! single one.

use crate::world::{NODE_TIMEOUT, World};
use cluster::{FailoverKind, Settings};
use std::collections::BTreeSet;

pub struct Random(u64);

impl Random {
    pub fn of(seed: u64) -> Random {
        Random(seed.wrapping_add(1).wrapping_mul(0x9E37_79B9_7F4A_7C15))
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }
}

pub fn seeds(quick: u64) -> std::ops::Range<u64> {
    let number = |name| std::env::var(name).ok().map(|value| value.parse::<u64>().expect("a number"));
    match (number("RINGSLOT_SEED"), number("RINGSLOT_SEEDS")) {
        (Some(seed), _) => seed..seed + 1,
        (None, count) => 0..count.unwrap_or(quick),
    }
}

/// Makes one thing fail, or work again.
pub fn disturb(world: &mut World, random: &mut Random) {
    let count = world.members.len();
    let (victim, other) = (random.below(count), random.below(count));
    match random.below(16) {
        0 | 1 if world.is_up(victim) => world.kill(victim),
        2 if world.is_up(victim) => world.cut_power(victim, random.below(2) == 0),
        0..=5 if !world.is_up(victim) => world.start(victim),
        3 => world.freeze(victim),
        4 => (0..count).for_each(|index| world.thaw(index)),
        5 if victim != other => world.cut(&[victim], &[other]),
        6 if victim != other => world.cut_one_way(&[victim], &[other]),
        7 => {
            let (these, those): (Vec<_>, Vec<_>) = (0..count).partition(|_| random.below(2) == 0);
            world.cut(&these, &those);
        }
        8 => {
            let wires = world.network.wires.len();
            (0..10).for_each(|_| world.break_wire(wires - 1 - random.below(wires.min(2 * count * count))));
        }
        // The member's clock is set.
        9 => world.members[victim].skew_ms = random.below(4000) as i64 - 2000,
        10 if world.is_up(victim) => {
            let kind =
                [FailoverKind::Coordinated, FailoverKind::Force, FailoverKind::TakeOver][random.below(3)];
            let _ = world.with_node(victim, |cluster, now| cluster.failover(now, kind));
        }
        11 if world.is_up(victim) => {
            world.with_node(victim, |cluster, now| cluster.bump_epoch(now));
        }
        _ => world.heal(),
    }
}

pub fn end_faults(world: &mut World) {
    world.heal();
    for index in 0..world.members.len() {
        world.thaw(index);
        if !world.is_up(index) {
            world.start(index);
        }
    }
}

/// Returns whether the cluster has recovered: every slot has one owner, every node without slots follows one with
/// slots, all members agree, and all serve.
pub fn is_well(world: &World) -> bool {
    let all: Vec<usize> = (0..world.members.len()).collect();
    world.all_ok(&all)
        && world.agree(&all)
        && all.iter().all(|&index| {
            world.leads(index) || world.primary_of(index).is_some_and(|primary| world.leads(primary))
        })
}

/// Runs every fourth seed, so that four tests share the work.
fn survive(chunk: u64) {
    for seed in seeds(40).filter(|seed| seed % 4 == chunk) {
        let mut random = Random::of(seed);
        let settings = |_| Settings { replica_validity_factor: 0, ..Settings::default() };
        let (primaries, each) = [(3, 1), (3, 2), (5, 1)][random.below(3)];
        let mut world = World::with_replicas_seeded(seed, primaries, each, settings);
        for member in &mut world.members {
            member.data.is_persistent = random.below(3) > 0;
        }
        for _ in 0..40 {
            disturb(&mut world, &mut random);
            world.run_for(50 + random.below(2 * NODE_TIMEOUT as usize) as u64);
        }
        end_faults(&mut world);
        world.run_until(40 * NODE_TIMEOUT, &format!("seed {seed}: all is well in the end"), is_well);
        let shards: BTreeSet<_> =
            (0..world.members.len()).map(|index| world.node(index).my_shard_id()).collect();
        assert!(shards.len() <= primaries, "seed {seed}: {}", world.describe());
    }
}

#[test]
fn a_cluster_survives_what_it_is_put_through_0() {
    survive(0);
}

#[test]
fn a_cluster_survives_what_it_is_put_through_1() {
    survive(1);
}

#[test]
fn a_cluster_survives_what_it_is_put_through_2() {
    survive(2);
}

#[test]
fn a_cluster_survives_what_it_is_put_through_3() {
    survive(3);
}
