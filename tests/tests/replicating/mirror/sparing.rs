//! A DUMP stalls the source, so a large key that changes all the time must not be dumped all the time.

use ringslot_tests::cluster::Cluster;
use ringslot_tests::mirror::Mirror;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{Stream, info};
use ringslot_tests::server::Server;

use super::clusters::cluster_of;
use super::data::{await_equal, finish_equal};
use super::{run, setup};

const JOBS: &str = "RPOPLPUSH mail:wait mail:active; LMOVE mail:wait mail:active LEFT RIGHT; LMOVE mail:active a RIGHT LEFT; \
    LMOVE a b LEFT LEFT; MULTI; SPOP nothing; LMOVE mail:wait b RIGHT RIGHT; LPOP mail:active; EXEC; SMOVE open done 1; SMOVE done open 1";

fn dumps(source: &Server) -> u64 {
    let row = info(&mut source.client(), "commandstats", "cmdstat_dump");
    row.strip_prefix("calls=").and_then(|row| row.split(',').next()?.parse().ok()).unwrap_or(0)
}

/// Starts a source with a queue.
fn source_with_jobs() -> Server {
    let source = setup().start();
    let jobs: String = (0..200).map(|job| format!(" job{job}")).collect();
    run(&source, &format!("SADD open 1 2; RPUSH mail:wait{jobs}"));
    source
}

#[test]
fn jobs_move_between_the_shards_of_a_target_without_a_dump() {
    let (source, target) = (source_with_jobs(), cluster_of(&Program::subject(), 2));
    let mut mirror = Mirror::between(&source, target.primaries()[0], &[]).following();
    for _ in 0..30 {
        run(&source, JOBS);
    }
    await_equal(&mut mirror, &[&source], &target.primaries());
    assert_eq!(dumps(&source), 0);
}

#[test]
fn a_target_with_one_address_gets_commands_over_several_slots_whole() {
    let (source, shard) = (source_with_jobs(), Cluster::one_address(&setup().cores(2), 1));
    let target = &shard.servers[0];
    let mut stream = Stream::attach(target.port());
    let mut mirror = Mirror::between(&source, target, &[]).following();
    run(&source, JOBS);
    run(
        &source,
        "RENAME mail:wait other; SUNIONSTORE all open done; MSET c 1 d 2; MULTI; DECR e; INCR f; EXEC; SET end 1",
    );
    let commands =
        std::iter::repeat_with(|| stream.next_command()).take_while(|command| !command.contains(" end "));
    assert!(commands.collect::<Vec<_>>().join("; ").contains("MULTI; DECR e; INCR f; EXEC"));
    await_equal(&mut mirror, &[&source], &[target]);
    assert_eq!(dumps(&source), 0);
    // Other clients of that port still find their missing hash tags.
    assert!(target.client().call(&["MGET", "c", "d"]).text().starts_with("CROSSSLOT"));
}

#[test]
fn without_psync_a_large_queue_rests_until_the_switch() {
    let (source, target) = (setup().with("rdbcompression", "no").start(), setup().start());
    let mut mirror = Mirror::between(&source, &target, &["--scan"]).following();
    // 28 MB rest for longer than the test waits for anything.
    let mut random = Random::new(1);
    let job: String = (0..50_000).map(|_| format!("{:020}", random.next_u64())).collect();
    source.client().call(&[&["RPUSH", "wait"][..], &[job.as_str(); 28]].concat()).integer();
    mirror.until("the queue arrives", |_| {
        (run(&target, "EXISTS wait").integer() == 1).then_some(()).ok_or(String::new())
    });
    let before = dumps(&source);
    for _ in 0..7 {
        run(&source, "RPUSH wait job");
        mirror.await_state("following");
    }
    assert_eq!(dumps(&source), before);
    run(&source, "LTRIM wait -3 -1");
    finish_equal(mirror, &[&source], &[&target]);
}
