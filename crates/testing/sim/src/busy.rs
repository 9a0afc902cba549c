//! Checks that clients on other cores never wait for a busy core, nor for a client that waits in BLPOP.
//!
//! The busy core gets no turn, as if one command took a minute. Some clients send it commands until its rings are full,
//! and have to wait. All other clients are served meanwhile, for many more commands than a ring has places. When the
//! core has turns again, all clients get their answers. Only the client in BLPOP, whose timeout is an hour, still
//! waits.

use crate::model::Op;
use crate::random::Random;
use crate::world::{Failure, KEYS, World};
use slot::home_of;
use std::collections::VecDeque;

/// The pipelines of each client that must not wait.
const PIPELINES: usize = 50;
/// How many clients need the busy core.
const HELD_UP: usize = 12;
/// The steps that the run may take. A pipeline takes about thirty.
const STEPS: usize = 40_000;

/// Runs a seed, and fails if a client waits that must not, or gets no answer.
pub fn run(seed: u64) -> Result<(), Failure> {
    let mut world = World::of(3, Random::new(seed));
    let home = |key: &str| usize::from(home_of(slot::slot_of(key.as_bytes()), 3));
    let busy = home(KEYS[0]);
    let (there, elsewhere): (Vec<_>, Vec<_>) = KEYS.into_iter().partition(|key| home(key) == busy);
    let free: Vec<usize> = (0..3).filter(|core| *core != busy).collect();
    let op = |world: &mut World, keys: &[&'static str]| {
        let mut key = || keys[world.random.below(keys.len() as u64) as usize];
        match (key(), key()) {
            (one, other) if one < other => Op::MSet(vec![(one, "1".into()), (other, "2".into())]),
            (one, other) if one > other => Op::MGet(vec![one, other]),
            (one, _) => Op::Get(one),
        }
    };
    world.connect(free[0], VecDeque::from([vec![Op::BlPop(vec![elsewhere[0]], 3_600_000)]]));
    for &core in &free {
        let plan =
            (0..PIPELINES).map(|_| (0..4).map(|_| op(&mut world, &elsewhere[1..])).collect()).collect();
        world.connect(core, plan);
    }
    let served = 1..=free.len();
    for number in 0..HELD_UP {
        let pipeline = vec![Op::Get(elsewhere[1]), op(&mut world, &there), Op::Get(elsewhere[2])];
        world.connect(free[number % 2], VecDeque::from([pipeline]));
    }
    world.busy = Some(busy);
    let failure =
        |what: &str, world: &World| Failure { seed, what: format!("{what}\n{}", world.described()) };
    let mut steps = 0;
    while !world.clients[served.clone()].iter().all(|client| client.has_all_answers()) {
        steps += 1;
        if steps > STEPS {
            return Err(failure("a client that does not need the busy core waits for it", &world));
        }
        world.one_step();
    }
    world.busy = None;
    while !world.clients[1..].iter().all(|client| client.has_all_answers()) {
        steps += 1;
        if steps > 2 * STEPS {
            return Err(failure("a client gets no answer although the core has turns again", &world));
        }
        world.one_step();
    }
    match world.clients[0].answered {
        0 => Ok(()),
        _ => Err(failure("the client that waits was answered", &world)),
    }
}
