//! Checks many clients that all use the same few keys, so that loans, tours and late commands meet all the time.
//!
//! No search can try the orders of so many commands. So the clients keep rules that show in each answer:
//!
//! 1. The keys of [`TWINS`] are only written together. A command that reads several of them finds them equal.
//! 2. Each client increments [`FIRST`] before [`SECOND`]. A client that has seen a count of the second sees at least that
//!    of the first.
//! 3. No counter goes back, within a connection or between a reply and a later request.

use crate::history::Event;
use crate::model::{Answer, Key, Op, Outcome};
use crate::random::Random;
use crate::world::{Failure, World, catch_panic};

const TWINS: [Key; 3] = ["a", "b", "e"];
const FIRST: Key = "i";
const SECOND: Key = "m";
/// The target of copies, which are made for the sake of their loans, and of appends, whose order the log has to keep.
const SCRATCH: Key = "e{a}";

/// The numbers by which [`commands()`] chooses.
const KINDS: u64 = 40;
const CLIENTS: usize = 8;
const PIPELINES: usize = 6;

/// Runs a seed, and fails if a rule is broken, or if the log does not give the node's keys.
pub fn run(seed: u64) -> Result<(), Failure> {
    let checked = catch_panic(|| {
        let mut random = Random::new(seed);
        let cores = 2 + random.below(3);
        let mut world = World::of(cores as usize, random);
        world.park_by(seed);
        world.disturb_under_load();
        // Every other run has a few kinds of commands only, which then meet more often.
        let kinds: Vec<u64> = match seed % 2 {
            0 => (0..8).map(|_| world.random.below(KINDS)).collect(),
            _ => (0..KINDS).collect(),
        };
        for _ in 0..CLIENTS {
            let plan = (0..PIPELINES).map(|_| pipeline(&mut world.random, &kinds)).collect();
            let core = world.random.below(cores) as usize;
            world.connect(core, plan);
        }
        world.use_scripts_sometimes(seed);
        let checked = world.run_to_rest().and_then(|()| check(&world)).and_then(|()| world.check_log());
        checked.map_err(|what| format!("in a crowd: {what}\n{}", world.described()))
    });
    checked.flatten().map_err(|what| Failure { seed, what })
}

fn pipeline(random: &mut Random, kinds: &[u64]) -> Vec<Op> {
    (0..1 + random.below(3)).flat_map(|_| commands(random, kinds)).collect()
}

/// Returns a command, or two that belong together.
fn commands(random: &mut Random, kinds: &[u64]) -> Vec<Op> {
    let value = random.bits().to_string();
    let twin = TWINS[random.below(3) as usize];
    let any = [twin, FIRST, SECOND][random.below(3) as usize];
    let (twins, counters) = (Op::MGet(TWINS.into()), Op::MGet(vec![SECOND, FIRST]));
    let mark = Op::Append(SCRATCH, value[..1].into());
    match kinds[random.below(kinds.len() as u64) as usize] {
        0..=3 => vec![Op::MSet(TWINS.map(|key| (key, value.clone())).into())],
        4 => vec![Op::Transaction(TWINS.map(|key| Op::Set(key, value.clone())).into())],
        5 => vec![Op::Del(TWINS.into())],
        6..=11 => vec![Op::Incr(FIRST), Op::Incr(SECOND)],
        12..=13 => vec![twins],
        14..=15 => vec![counters],
        16..=17 => vec![Op::Get(SECOND), Op::Get(FIRST)],
        18..=19 => vec![Op::Get(SECOND), Op::Transaction(vec![Op::Get(FIRST), Op::Get(SCRATCH)])],
        20 => vec![Op::Transaction(vec![twins, counters])],
        21 => vec![Op::Script(vec![twins, counters])],
        22..=26 => vec![Op::Copy(any, SCRATCH)],
        27..=28 => vec![Op::AddName(twin), Op::SortGet],
        29..=32 => vec![mark],
        33..=35 => vec![Op::Transaction(vec![mark, Op::Incr(FIRST)])],
        36 => vec![Op::SlowScript(FIRST, vec![Op::Incr(FIRST), Op::Get(any)])],
        37 => vec![Op::Keys],
        _ => vec![Op::Migrate(Outcome::Copied, vec![any])],
    }
}

/// The counts of [`FIRST`] and [`SECOND`] that a client knows to be reached.
type Counts = [i64; 2];

fn check(world: &World) -> Result<(), String> {
    let mut answered = Vec::new();
    for (number, client) in world.clients.iter().enumerate() {
        let events = client.events.iter();
        answered.extend(events.filter_map(|event| Some((event.answered.as_ref()?, number, event))));
    }
    answered.sort_by_key(|((at, _), ..)| *at);
    let mut known: Vec<(u64, usize, Counts)> = Vec::new();
    for ((at, answer), client, Event { op, sent, .. }) in answered {
        let before = known.iter().filter(|(at, by, _)| at < sent || *by == client);
        let mut counts = before.fold([0; 2], |[a, b]: Counts, (.., [c, d])| [a.max(*c), b.max(*d)]);
        if !is_possible(op, answer, &mut counts) {
            return Err(format!("client {client} knows {counts:?}, and gets {answer:?} for {op:?} at {at}"));
        }
        known.push((*at, client, counts));
    }
    Ok(())
}

/// Returns whether an answer keeps the rules, and adds what it tells to `counts`.
fn is_possible(op: &Op, answer: &Answer, counts: &mut Counts) -> bool {
    match (op, answer) {
        (_, Answer::Error(_)) => false,
        (
            Op::Transaction(ops) | Op::Script(ops) | Op::SlowScript(_, ops) | Op::Named(_, ops),
            Answer::Array(items),
        ) => ops.iter().zip(items).all(|(op, item)| is_possible(op, item, counts)),
        (Op::MGet(keys), Answer::Array(items)) if *keys == TWINS => {
            items.iter().all(|item| *item == items[0])
        }
        (Op::MGet(keys), Answer::Array(items)) => {
            keys.iter().zip(items).all(|(key, item)| is_possible(&Op::Get(key), item, counts))
        }
        (Op::SortGet, Answer::Array(items)) => items.iter().step_by(2).all(|item| *item == items[0]),
        (Op::Get(key @ (FIRST | SECOND)), Answer::Bulk(text)) => {
            sees(key, text.as_ref().map_or(0, |text| text.parse().expect("a count")), counts)
        }
        (Op::Incr(key), Answer::Integer(count)) => sees(key, count - 1, counts) && sees(key, *count, counts),
        _ => true,
    }
}

fn sees(key: Key, count: i64, counts: &mut Counts) -> bool {
    let counter = usize::from(key == SECOND);
    let is_new = count >= counts[counter];
    counts[..=counter].iter_mut().for_each(|known| *known = count.max(*known));
    is_new
}
