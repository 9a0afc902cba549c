//! How long does a script take that calls one command, from `begin` to its reply? Run with
//! `cargo bench -p ringslot-script`;
//! a number after `--` chooses one of the scripts.

use resp::{Protocol, Reply};
use script::{Answer, Scripting, Setup, Wish};
use std::time::Instant;

/// The fastest of these batches counts, since other processes may run beside.
const BATCHES: u32 = 4_000;
const ROUNDS: u32 = 100;

fn main() {
    let mut scripting =
        Scripting::new(Setup { memory_limit: 64 << 20, server: script::Server::redis([7, 2, 4]) });
    let scripts = [
        "return 1",
        "return redis.call('get', KEYS[1])",
        "for i = 1, 10 do redis.call('get', KEYS[1]) end",
        "return redis.call('mget', KEYS[1])",
        "local t = {} for i = 1, 100 do table.insert(t, tonumber('7') + math.max(i, 9)) end return #t",
    ];
    let mut answers = [Reply::default(), Reply::default()];
    answers[0].bulk(b"a value");
    answers[1].array(100);
    (0..100).for_each(|_| answers[1].bulk(b"a value"));
    let mut reply = Reply::default();
    let chosen: Option<usize> = std::env::args().find_map(|arg| arg.parse().ok());
    for (number, script) in scripts.iter().enumerate().filter(|(i, _)| chosen.is_none_or(|one| one == *i)) {
        let answer = &answers[usize::from(number == 3)];
        let batch = |_| {
            let start = Instant::now();
            (0..ROUNDS).for_each(|_| run(&mut scripting, script, answer, &mut reply));
            start.elapsed() / ROUNDS
        };
        let fastest = (0..BATCHES).map(batch).min().unwrap_or_default();
        println!("{:>6} ns  {script}", fastest.as_nanos());
    }
}

fn run(scripting: &mut Scripting, script: &str, value: &Reply, reply: &mut Reply) {
    reply.clear();
    let sha = scripting.load(script.as_bytes()).expect("it compiles");
    scripting.begin(&sha, [&b"key"[..]].into_iter(), std::iter::empty(), Protocol::Resp2);
    let mut answer = Answer::Go;
    while !matches!(scripting.resume(answer), Wish::Ended) {
        answer = Answer::Reply(value);
    }
    scripting.write_result(reply);
}
