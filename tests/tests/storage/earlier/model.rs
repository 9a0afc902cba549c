//! Restores each second of a run with writes of all types, rewrites, a slot move and a failover, and compares it with a model.
//!
//! The model is a standalone node that gets the acknowledged writes in their order. One client sends one write at a time, so at most one
//! is under way when a second begins. Only that one may be there or not. `RINGSLOT_MOMENTS` sets the number of seconds.

use super::*;
use ringslot_tests::nodes::{await_in_sync_set, is_primary, slots};
use ringslot_tests::random::Random;
use ringslot_tests::router::{self, Request, Router};
use ringslot_tests::values;

const KEYS: usize = 40;
/// Writes that `values::make` does not have. `K` stands for a key, and `N` for a number.
const FURTHER: [&str; 14] = [
    "DEL K",
    "RENAME K K:other",
    "PEXPIREAT K 4000000000N",
    "INCRBY K:count N",
    "LPOP K",
    "HSET K:fields fN v",
    "HPEXPIREAT K:fields 4000000000N FIELDS 1 fN",
    "JSON.SET K:json $ {\"a\":[N]}",
    "JSON.ARRAPPEND K:json $.a N",
    "BF.ADD K:bloom N",
    "TS.ADD K:series N 1.5",
    "ARSET K:array N value",
    "VADD K:vectors VALUES 2 N 1 eN",
    "EVAL redis.call('append',KEYS[1],'N');redis.call('sadd',KEYS[2],'N') 2 K:text K:set",
];

/// A write that was acknowledged.
struct Write {
    sent_ms: u64,
    answered_ms: u64,
    command: Vec<Vec<u8>>,
}

struct Writer {
    router: Router<'static>,
    random: Random,
    written: Vec<Write>,
}

impl Writer {
    /// Writes until this second has begun.
    fn write_until(&mut self, second: u64) {
        while now_ms() / 1000 < second {
            let key = format!("{{{}}}", self.random.below(KEYS));
            let line = self.random.pick(&FURTHER).replace('\'', "\"");
            let words = line.split(' ').enumerate().map(|(at, word)| match word.strip_prefix('K') {
                Some(rest) => format!("{key}{rest}"),
                None if at == 0 || word.chars().all(|it| it.is_ascii_uppercase()) && word != "N" => {
                    word.to_owned()
                }
                None => word.replace('N', &(100 + self.random.below(20)).to_string()),
            });
            let further = vec![words.map(String::into_bytes).collect()];
            let mut commands =
                if self.random.one_in(4) { values::make(&mut self.random, &key) } else { further };
            commands.truncate(40);
            commands.into_iter().for_each(|command| self.write(&key, command));
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Sends a write until a node runs it. A node is killed only between two writes, so one without a reply has not run.
    fn write(&mut self, key: &str, command: Vec<Vec<u8>>) {
        let sent_ms = wait::until_ok("a node takes the write", AGREE, || {
            let sent_ms = now_ms();
            match self.router.call(Request::at(key.as_bytes(), vec![command.clone()])) {
                router::Answer::Reply(_) => Ok(sent_ms),
                other => Err(format!("{other:?}")),
            }
        });
        self.written.push(Write { sent_ms, answered_ms: now_ms(), command });
    }
}

#[test]
fn each_second_of_a_run_with_rewrites_a_slot_move_and_a_failover_equals_the_model() {
    let moments: u64 =
        std::env::var("RINGSLOT_MOMENTS").map_or(12, |text| text.parse().expect("it is a number"));
    let setup = timed()
        .with("sync-commit", "yes")
        .with("sync-commit-lease", "500")
        .with("cluster-node-timeout", "5000");
    let mut cluster = Cluster::join(vec![setup.clone(); 3]).with_replicas(&setup, &[0]);
    await_in_sync_set(&cluster.servers[0], 2);
    let first = now_ms() / 1000 + 2;
    let mut writer =
        Writer { router: Router::to(&cluster.ports()), random: Random::new(first), written: Vec::new() };
    for step in 0..moments {
        writer.write_until(first + step);
        cluster.servers[writer.random.below(4)].client().call(&["BGREWRITEAOF"]);
        if step == moments / 4 {
            let target = my_id(&mut cluster.servers[0].client());
            send(&cluster.servers[1], &[&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 5461 9999 NODE {target}")]);
        }
        if step == moments / 2 {
            while !slots(&mut cluster.servers[2].client())
                .expect("it answers")
                .iter()
                .any(|range| (range.0, range.1) == (0, 9999))
            {
                assert!(now_ms() / 1000 < first + step + AGREE.as_secs(), "the slots have not moved");
                writer.write_until(now_ms() / 1000 + 1);
            }
            cluster.restart(0, |server, others| {
                let stopped = server.crash();
                wait::until_ok("the replica takes over", AGREE, || {
                    is_primary(&others.servers[2]).then_some(()).ok_or("not yet".into())
                });
                writer.write_until(now_ms() / 1000 + 1);
                stopped
            });
        }
    }
    let last = (first + moments).max(now_ms() / 1000 + 2);
    writer.write_until(last);
    await_second(&cluster.servers.iter().collect::<Vec<_>>(), last + 3);

    let (model, target) = (ours(&[]), ours(&[]));
    let (mut client, from) = (model.client(), cluster.servers.iter().map(Server::dir).collect::<Vec<_>>());
    let mut writes = writer.written.iter().peekable();
    // On a busy machine the run is longer, and only some of its seconds are restored.
    for second in (first..=last).step_by(((last - first) / moments).max(1) as usize) {
        while let Some(write) = writes.next_if(|write| write.answered_ms < second * 1000) {
            client.call(&write.command);
        }
        send(&target, &["FLUSHALL"]);
        let told = restored(&from, &target, &["--at", &format!("@{second}")]);
        let digest = ask(&target, "DEBUG DIGEST");
        if let Some(write) =
            writes.next_if(|write| write.sent_ms < second * 1000 && digest != ask(&model, "DEBUG DIGEST"))
        {
            client.call(&write.command);
        }
        if digest != ask(&model, "DEBUG DIGEST") {
            let differences = ringslot_tests::replicas::differences(&mut client, &mut target.client());
            panic!("second {} with the seed {first}: {told}{differences:?}", second - first);
        }
    }
    assert!(keys(&target, 0).len() > KEYS, "the writes have made few keys");
}
