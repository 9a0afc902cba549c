//! Replaces the nodes of a Valkey cluster with four databases one by one, and back, while a client writes to all of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use ringslot_tests::nodes::create;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Request, Router};
use ringslot_tests::server::Server;
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};

use super::{CLIENTS, TAGS, replace, setup};

const DATABASES: usize = 4;
/// How many transactions are acknowledged before each replacement, and after the last.
const BETWEEN: usize = 200;

/// The value of each key, by database and name.
type Contents = BTreeMap<(usize, String), String>;

/// A client that writes to the primary of each of the [`TAGS`].
struct Writer {
    router: Router<'static>,
    acknowledged: Contents,
}

impl Writer {
    /// Writes a new key, and counts it in a key that stays. Some keys are moved or copied to another database.
    fn write(&mut self, number: usize, random: &mut Random) {
        let (shard, db) = (number % TAGS.len(), random.below(DATABASES));
        let other = (db + 1 + random.below(DATABASES - 1)) % DATABASES;
        let [key, counter] = [&number.to_string(), "count"].map(|name| format!("{{{}}}{name}", TAGS[shard]));
        let (last, homes) = match random.below(4) {
            0 => (format!("MOVE {key} {other}"), vec![other]),
            1 => (format!("COPY {key} {key} DB {other}"), vec![db, other]),
            _ => (format!("EXPIRE {key} 100000"), vec![db]),
        };
        let (select, set) = (format!("SELECT {db}"), format!("SET {key} {db}"));
        let results = self.run(shard, &["MULTI", &select, &set, &last, &format!("INCR {counter}"), "EXEC"]);
        let count =
            self.acknowledged.get(&(db, counter.clone())).map_or(0, |n| n.parse().expect("a number")) + 1;
        assert_eq!([results.items()[2].integer(), results.items()[3].integer()], [1, count], "{last}");
        self.acknowledged.insert((db, counter), count.to_string());
        self.acknowledged.extend(homes.into_iter().map(|home| ((home, key.clone()), db.to_string())));
    }

    /// Runs a transaction on a shard, and follows redirections. Returns its results. Panics at any other error.
    fn run(&mut self, shard: usize, commands: &[&str]) -> Value {
        let request = Request::at(TAGS[shard].as_bytes(), commands.iter().map(|line| args(line)).collect());
        self.router.call(request).success().unwrap_or_else(|error| panic!("{commands:?}: {error}"))
    }
}

fn contents(servers: &[Server]) -> Contents {
    let mut all = Contents::new();
    for (server, db) in servers.iter().flat_map(|server| (0..DATABASES).map(move |db| (server, db))) {
        let mut client = server.client();
        client.call(&["SELECT", &db.to_string()]).ok();
        let keys: Vec<String> = client.call(&["KEYS", "*"]).items().iter().map(Value::text).collect();
        let values = client.pipeline(&keys.iter().map(|key| vec!["GET", key]).collect::<Vec<_>>());
        all.extend(keys.into_iter().map(|key| (db, key)).zip(values.iter().map(Value::text)));
    }
    all
}

with_peers!(four_databases_lose_no_key_on_the_way_to_ringslot_and_back: valkey);
fn four_databases_lose_no_key_on_the_way_to_ringslot_and_back(valkey: &Program) {
    let node =
        |program: &Program| setup(program).cores(2).with("cluster-databases", &DATABASES.to_string()).start();
    let mut servers = [valkey; 3].map(node);
    create(&servers.iter().collect::<Vec<_>>());
    let mut writer = Writer { router: Router::to(&[servers[0].port()]), acknowledged: Contents::new() };
    let shared = Arc::new((AtomicUsize::new(0), AtomicBool::new(false)));
    let thread = thread::spawn({
        let shared = Arc::clone(&shared);
        move || {
            let ((done, is_over), mut random) = (&*shared, Random::new(38));
            while !is_over.load(Relaxed) {
                writer.write(done.load(Relaxed), &mut random);
                done.fetch_add(1, Relaxed);
                thread::sleep(Duration::from_millis(2));
            }
            writer.acknowledged
        }
    });
    let (done, is_over) = &*shared;
    let await_writes = || {
        let goal = done.load(Relaxed) + BETWEEN;
        wait::until(CLIENTS, || (done.load(Relaxed) >= goal || thread.is_finished()).then_some(()))
            .expect("it writes");
    };
    for program in [&Program::subject(), valkey] {
        for number in 0..servers.len() {
            await_writes();
            replace(&mut servers, number, node(program), await_writes);
        }
    }
    is_over.store(true, Relaxed);
    let (acknowledged, held) = (thread.join().expect("the client sees no error"), contents(&servers));
    let lost: Vec<_> =
        acknowledged.iter().filter(|&(key, value)| held.get(key) != Some(value)).take(5).collect();
    assert!(lost.is_empty(), "{lost:?}");
    assert_eq!(held.len(), acknowledged.len(), "no database has a key of another");
}
