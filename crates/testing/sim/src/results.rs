//! Checks that a client which waits for a result as Celery does is never left waiting.
//!
//! The client sends SUBSCRIBE, does not wait for the reply, and looks for the result with another connection. At any moment, a worker
//! stores the result and announces it. If the client has found no result, it has to get the message, and exactly once.

use crate::client::encode;
use crate::listeners::{heard, new_world};
use crate::world::{Failure, World, catch_panic};

const TASKS: usize = 6;
/// The ways in which a worker announces the result in `KEY`. The last one relies on keyspace events.
const WORKERS: [&[&[&str]]; 5] = [
    &[&["SET", "KEY", "1"], &["PUBLISH", "CHANNEL", "done"]],
    &[&["MULTI"], &["SET", "KEY", "1"], &["PUBLISH", "CHANNEL", "done"], &["EXEC"]],
    &[&[
        "EVAL",
        "redis.call('set', KEYS[1], 1) redis.call(ARGV[1], ARGV[2], 1)",
        "1",
        "KEY",
        "publish",
        "CHANNEL",
    ]],
    &[&["EVAL", "redis.call('set', ARGV[1], 1) redis.call('publish', ARGV[2], 1)", "0", "KEY", "CHANNEL"]],
    &[&["MSET", "KEY", "1", "other", "1"]],
];

/// Runs a seed, and fails if a message is lost.
pub fn run(seed: u64) -> Result<(), Failure> {
    let kind = (seed % 11 % WORKERS.len() as u64) as usize;
    let checked = catch_panic(|| {
        let mut world = new_world(seed, if kind == WORKERS.len() - 1 { "K$" } else { "" });
        world.reads_all = true;
        // A core reads its clients in their order, which is that of the subscriber, the caller and the worker of each task.
        for _ in 0..3 * TASKS {
            let core = world.random.below(world.cores.len() as u64) as usize;
            world.connect_raw(core);
        }
        (0..TASKS).try_for_each(|task| play(&mut world, task, WORKERS[kind]))?;
        world.run_to_rest()?;
        (0..TASKS).try_for_each(|task| check(&world, task))
    });
    checked.flatten().map_err(|what| Failure { seed, what })
}

/// Lets the client and the worker of a task begin, in any order, and with some steps between them.
fn play(world: &mut World, task: usize, worker: &[&[&str]]) -> Result<(), String> {
    let (key, is_worker_first) = (format!("task:{task}"), world.random.below(2) == 0);
    let fill = |word: &&str| word.replace("CHANNEL", "__keyspace@0__:KEY");
    let command = |words: &[&str]| {
        let words = words.iter().map(fill).map(|word| match word.ends_with("KEY") {
            true => word.replace("KEY", &key),
            false => word,
        });
        encode(&words.collect::<Vec<_>>())
    };
    for is_worker in [is_worker_first, !is_worker_first] {
        match is_worker {
            true => world.send_raw(3 * task + 2, worker.iter().flat_map(|words| command(words))),
            false => {
                world.send_raw(3 * task, command(&["SUBSCRIBE", "CHANNEL"]));
                world.send_raw(3 * task + 1, command(&["GET", "KEY"]));
            }
        }
        for _ in 0..world.random.below(40) {
            world.count_step()?;
            world.one_step();
        }
    }
    Ok(())
}

fn check(world: &World, task: usize) -> Result<(), String> {
    let has_all = world.clients[3 * task..][..3].iter().all(|client| !client.gone);
    let (messages, found) = (heard(world, 3 * task).matches("message").count(), heard(world, 3 * task + 1));
    match (messages, &*found) {
        (1, "$-1\r\n") | (0 | 1, "$1\r\n1\r\n") => Ok(()),
        _ if !has_all => Ok(()),
        _ => Err(format!("the client of task {task} has found {found:?}, and has got {messages} messages")),
    }
}
