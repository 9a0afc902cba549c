//! Checks that figures count each key once, while slots are lent and keys move from core to core.
//!
//! Each worker has a list that it renames all the time, by commands, scripts and transactions. Beside these names lie big strings,
//! which stay. So the node always has the same number of keys, and the same strings.
//!
//! Of the commands here, only the script may count as a stop of all cores, and at most once for each call.

use crate::listeners::{heard, new_world};
use crate::world::{Failure, World, catch_panic};
use state::statistics::StopKind;

const WORKERS: usize = 3;
/// The hash tags between which the lists move.
const TAGS: [&str; 4] = ["a", "b", "c", "d"];
const ROUNDS: usize = 6;
const OBSERVER: usize = WORKERS;

/// Runs a seed, and fails if a figure is wrong.
pub fn run(seed: u64) -> Result<(), Failure> {
    let checked = catch_panic(|| {
        let mut world = new_world(seed, "");
        play(&mut world).and_then(|scripts| check(&world).and(check_stops(&world, scripts)))
    });
    checked.flatten().map_err(|what| Failure { seed, what })
}

/// Returns how many scripts the workers have sent.
fn play(world: &mut World) -> Result<u64, String> {
    for _ in 0..=OBSERVER {
        let core = world.random.below(world.cores.len() as u64) as usize;
        world.connect_raw(core);
    }
    let strings =
        TAGS.iter().map(|tag| format!("SETRANGE {{{tag}}}big 2000 x\r\nEXPIRE {{{tag}}}big 9999\r\n"));
    let lists = (0..WORKERS).map(|worker| format!("RPUSH {{a}}{worker} x\r\n"));
    world.send_raw(OBSERVER, strings.chain(lists).collect::<String>().bytes());
    await_observer(world, "filled")?;
    let (mut tags, mut scripts) = ([TAGS[0]; WORKERS], 0);
    for _ in 0..ROUNDS {
        for (worker, tag) in tags.iter_mut().enumerate() {
            for _ in 0..3 {
                let next = TAGS[world.random.below(TAGS.len() as u64) as usize];
                let (from, to) =
                    (format!("{{{}}}{worker}", std::mem::replace(tag, next)), format!("{{{next}}}{worker}"));
                let line = match world.random.below(4) {
                    0 => format!("EVAL \"redis.call('rename', ARGV[1], ARGV[2])\" 0 {from} {to}"),
                    1 => format!("MULTI\r\nDEL {from}\r\nRPUSH {to} x\r\nEXEC"),
                    _ => format!("RENAME {from} {to}"),
                };
                scripts += u64::from(line.starts_with("EVAL"));
                world.send_raw(worker, line.bytes().chain(*b"\r\n"));
            }
        }
        world.send_raw(OBSERVER, *b"INFO keyspace\r\nINFO keysizes\r\nBIGKEYS GET\r\nMEMORY STATS\r\n");
        for _ in 0..world.random.below(150) {
            world.count_step()?;
            world.one_step();
        }
    }
    await_observer(world, "ended")?;
    world.run_to_rest().map(|()| scripts)
}

/// Runs until the observer has all its replies, of which the last is this word.
fn await_observer(world: &mut World, word: &str) -> Result<(), String> {
    world.send_raw(OBSERVER, format!("ECHO {word}\r\n").bytes());
    while !world.clients[OBSERVER].gone
        && !world.clients[OBSERVER].inbox.trim_ascii_end().ends_with(word.as_bytes())
    {
        world.count_step()?;
        world.one_step();
    }
    Ok(())
}

fn check(world: &World) -> Result<(), String> {
    let (heard, keys, strings) = (heard(world, OBSERVER), TAGS.len() + WORKERS, TAGS.len());
    for (beginning, figure) in [
        ("# Keyspace", format!("db0:keys={keys},expires={strings},")),
        ("# Keysizes", format!("strings_sizes:1K={strings}\r\n")),
        ("keys.count", format!("keys.count\r\n:{keys}\r\n")),
        ("{a}big", "{d}big".to_owned()),
    ] {
        let expected = if world.clients[OBSERVER].gone { heard.matches(beginning).count() } else { ROUNDS };
        if [beginning, &figure].iter().any(|text| heard.matches(text).count() != expected) {
            return Err(format!("some figure is not {figure:?}: {heard}"));
        }
    }
    Ok(())
}

fn check_stops(world: &World, scripts: u64) -> Result<(), String> {
    let table = world.cores[0].facts().node.stops.table();
    let counts = Vec::from_iter(table.causes.iter().map(|(cause, tally)| (cause.kind, tally.total.count)));
    match counts[..] {
        [] if table.all.total.count == 0 => Ok(()),
        [(StopKind::Script, count)] if count == table.all.total.count && count <= scripts => Ok(()),
        _ => Err(format!("{scripts} scripts have made {} stops: {counts:?}", table.all.total.count)),
    }
}
