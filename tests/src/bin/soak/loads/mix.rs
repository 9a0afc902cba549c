//! The random commands of the differential tests and those of JSON and the sketches, in two databases of their own. Some run in transactions or scripts.
//!
//! Any reply is right here. What the commands do to replicas, files and moves shows in the other checks.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ringslot_tests::generator::{Family, Generator, Group, Step};
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Answer, Request, command};
use ringslot_tests::values::Args;

use super::MIX_DBS;
use crate::loads::routing::LoadRouter;
use crate::soak::{Outcome, Soak, Tally, lock};

/// These would reach the data or the settings of other loads.
const LEFT_OUT: &[&[u8]] = &[b"FLUSHALL", b"FLUSHDB", b"SWAPDB", b"CONFIG"];
/// The pause for each command of a pipeline.
const PAUSE: Duration = Duration::from_millis(3);
/// How many commands of a pipeline are those of further types.
const FURTHER: usize = 4;
const SCRIPT: &str = "return redis.pcall(unpack(ARGV))";

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let mut groups: Vec<Group> = Group::ALL.iter().map(|(_, group)| *group).collect();
    groups.extend([Family::Redis, Family::Valkey].into_iter().flat_map(Family::groups));
    let mut generator = Generator::new(soak.options.seed, soak.setting.has_slots(), &groups);
    let (mut router, mut random) = (LoadRouter::new(soak, MIX_DBS[0]), Random::new(soak.options.seed));
    let mut comparisons = 0;
    lock(tally).awaits = "the replies to a pipeline".into();
    while soak.goes_on() {
        // Values only grow, so they are deleted now and then: when their digests have just been compared.
        if std::mem::replace(&mut comparisons, soak.comparisons.load(Relaxed)) != comparisons {
            clear(soak)?;
        }
        for pipeline in generator.sequence(1) {
            let start = Instant::now();
            let mut requests = Vec::new();
            for step in pipeline {
                let args = arguments(step, &mut router)?.and_then(confined);
                requests.extend(args.map(|args| wrapped(args, &mut random)));
            }
            for _ in 0..FURTHER {
                let further = workloads::of_further_types("{t}", &mut |bound| random.next_u64() % bound);
                requests.push(wrapped(further.into_iter().map(String::into_bytes).collect(), &mut random));
            }
            let answers = router.send(&requests)?;
            let done = answers.iter().filter(|answer| matches!(answer, Answer::Reply(_))).count();
            if done > 0 {
                let mut tally = lock(tally);
                (tally.balanced, tally.done) = (Some(start), tally.done + done as u64);
            }
            std::thread::sleep(PAUSE * requests.len() as u32);
        }
    }
    Ok(())
}

/// Returns the command of a step. There is none for the payload of a key that does not exist.
fn arguments(step: Step, router: &mut LoadRouter) -> Outcome<Option<Args>> {
    Ok(match step {
        Step::Command { args, .. } => Some(args),
        Step::RandomKey { .. } => Some(command(&["RANDOMKEY"])),
        Step::Scan { options, .. } => Some([command(&["SCAN", "0"]), options].concat()),
        Step::Payload { from, restore, .. } => {
            match router.send(&[Request::of(vec![b"DUMP".into(), from])])?.pop() {
                Some(Answer::Reply(Value::Bulk(payload))) => {
                    Some([&[b"RESTORE".into()], &restore[..2], &[payload], &restore[2..]].concat())
                }
                _ => None,
            }
        }
    })
}

/// Keeps a command within the databases of the mix.
fn confined(mut args: Args) -> Option<Args> {
    let name = args[0].to_ascii_uppercase();
    if [&b"SELECT"[..], b"MOVE", b"COPY"].contains(&&name[..]) {
        for arg in &mut args {
            if let Ok(db @ 0..16) = String::from_utf8_lossy(arg).parse::<usize>() {
                *arg = MIX_DBS[db % 2].to_string().into();
            }
        }
    }
    (!LEFT_OUT.contains(&&name[..])).then_some(args)
}

fn wrapped(args: Args, random: &mut Random) -> Request {
    let key = args.get(1).cloned().unwrap_or_default();
    match random.below(30) {
        0 => Request::at(&key, vec![command(&["MULTI"]), args.clone(), args, command(&["EXEC"])]),
        1 => Request::at(&key, vec![[command(&["EVAL", SCRIPT, "1"]), vec![key.clone()], args].concat()]),
        _ => Request::of(args),
    }
}

/// Deletes the keys of the mix on the nodes that are up.
fn clear(soak: &Soak) -> Outcome {
    for db in MIX_DBS {
        let mut requests = Vec::new();
        for node in &soak.fleet.nodes {
            let keys = node.operator().and_then(|mut client| {
                node.ask(&mut client, &["SELECT", &db.to_string()])?;
                node.ask(&mut client, &["KEYS", "*"])
            });
            let unlink = |key: &Value| Request::of(vec![b"UNLINK".into(), key.bytes().into()]);
            requests.extend(keys.iter().flat_map(Value::items).map(unlink));
        }
        LoadRouter::new(soak, db).insist(&requests)?;
    }
    Ok(())
}
