//! Tests what a node does when `maxmemory` is reached: keys go as the policy says, replicas and the journal hear of it, and the
//! limit is one for all cores.

use ringslot_tests::client::Client;
use ringslot_tests::replicas::{follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use std::time::Duration;

/// How long a change may take to reach everybody. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
const MIB: u64 = 1 << 20;
const LIMIT: u64 = 16 * MIB;
/// Memory above the limit for a moment: the commands of a turn, and what cores do not tell each other.
const SLACK: u64 = MIB / 2;
const VALUE: usize = 2000;
/// Keys that are stored in one pipeline.
const TOGETHER: usize = 50;
/// Twice as much as there is room for.
const KEYS: usize = 2 * LIMIT as usize / VALUE;

fn start(cores: usize, policy: &str) -> Setup {
    Setup::subject(cores).with("maxmemory", &LIMIT.to_string()).with("maxmemory-policy", policy)
}

/// Stores keys, each second one with an expiry. Returns the first error.
fn store(client: &mut Client, numbers: std::ops::Range<usize>) -> Option<String> {
    let value = "x".repeat(VALUE);
    let command = |number: usize| {
        let mut command = vec!["SET".to_owned(), format!("key:{number}"), value.clone()];
        if number % 2 == 1 {
            command.extend(["EX".to_owned(), (10_000 + number).to_string()]);
        }
        command
    };
    let numbers: Vec<usize> = numbers.collect();
    numbers.chunks(TOGETHER).find_map(|numbers| {
        let commands: Vec<_> = numbers.iter().map(|number| command(*number)).collect();
        client.pipeline(&commands).into_iter().find_map(|reply| match reply {
            Value::Error(error) => Some(error),
            _ => None,
        })
    })
}

fn number(server: &Server, section: &str, field: &str) -> u64 {
    info(&mut server.client(), section, field).parse().expect("a number")
}

#[test]
fn a_full_node_makes_room_as_the_policy_says() {
    let policies = [
        "allkeys-lru",
        "allkeys-lfu",
        "allkeys-random",
        "allkeys-adaptive",
        "volatile-lru",
        "volatile-ttl",
        "volatile-adaptive",
    ];
    for (cores, policy) in [1, 2].into_iter().flat_map(|cores| policies.map(|policy| (cores, policy))) {
        let server = start(cores, policy).start();
        let mut client = server.client();
        let is_volatile = policy.starts_with("volatile");
        // Of keys without an expiry, there have to be fewer than fit.
        let keys = if is_volatile { KEYS * 5 / 8 } else { KEYS };
        assert_eq!(store(&mut client, 0..keys), None, "{policy} on {cores} cores");
        let used = number(&server, "memory", "used_memory");
        assert!(used <= LIMIT + SLACK && used > LIMIT / 2, "{policy} on {cores} cores: {used} bytes");
        assert!(number(&server, "stats", "evicted_keys") > 0, "{policy}");
        if is_volatile {
            let is_left =
                |number: &usize| client.call(&["EXISTS", &format!("key:{number}")]) == Value::Integer(1);
            let left = (0..keys).step_by(2).filter(is_left).count();
            assert_eq!(left, keys.div_ceil(2), "{policy}: keys without an expiry stay");
        }
    }
}

#[test]
fn nothing_is_stored_when_no_key_may_go() {
    for (cores, policy) in [
        (1, "noeviction"),
        (2, "noeviction"),
        (1, "volatile-lru"),
        (2, "volatile-lru"),
        (2, "volatile-adaptive"),
    ] {
        let server = start(cores, policy).start();
        let mut client = server.client();
        let refusal = (0..KEYS).find_map(|number| {
            let reply = client.call(&["SET", &format!("key:{number}"), &"x".repeat(VALUE)]);
            matches!(reply, Value::Error(_)).then_some(reply)
        });
        let refusal = refusal.unwrap_or_else(|| panic!("{policy} on {cores} cores accepts everything"));
        assert_eq!(refusal, Value::Error("OOM command not allowed when used memory > 'maxmemory'.".into()));
        assert!(number(&server, "memory", "used_memory") <= LIMIT + SLACK, "{policy} on {cores} cores");
        let script = "for _ = 1, 3e6 do end return redis.call('set', KEYS[1], ARGV[1])";
        let late_write =
            |number| client.call(&["EVAL", script, "1", &format!("late:{number}"), &"x".repeat(50_000)]);
        assert!((0..5).map(late_write).any(|reply| reply.is_error()), "{policy} on {cores} cores");
        (0..200).for_each(|number| drop(client.call(&["DEL", &format!("key:{number}")])));
        wait::until_ok("there is room again", PATIENCE, || match client.call(&["SET", "a", "1"]) {
            Value::Error(error) => Err(error),
            _ => Ok(()),
        });
    }
}

#[test]
fn a_paused_write_on_a_full_node_gets_the_answer_of_the_time_after_the_pause() {
    // Under a new policy, a core accepts writes until the others have looked for victims, too.
    for (policy, cores, is_refused) in [("allkeys-lru", 2, false), ("volatile-random", 1, true)] {
        let server = Setup::subject(cores).start();
        let (mut client, value) = (server.client(), "x".repeat(1 << 20));
        (0..8).for_each(|number| client.call(&["SET", &number.to_string(), &value]).ok());
        client.call(&["CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", "4mb"]).ok();
        wait::until(PATIENCE, || client.call(&["SET", "a", "1"]).is_error().then_some(()))
            .expect("it is full");
        client.call(&["CLIENT", "PAUSE", "300", "WRITE"]).ok();
        client.call(&["CONFIG", "SET", "maxmemory-policy", policy]).ok();
        assert_eq!(client.call(&["SET", "a", "1"]).is_error(), is_refused, "{policy}");
    }
}

#[test]
fn no_write_is_refused_while_commands_across_cores_lock_the_keys_that_may_go() {
    let others: Vec<String> = (0..6).map(|number| format!("other:{number}")).collect();
    for policy in ["allkeys-lru", "volatile-adaptive"] {
        let server = start(3, policy).start();
        std::thread::scope(|scope| {
            for writer in 0..4 {
                let (mut client, others) = (server.client(), &others);
                scope.spawn(move || {
                    let script =
                        "redis.call('setex', KEYS[1], 1000, ARGV[1]) redis.call('del', unpack(KEYS, 2))";
                    for number in 0..KEYS / 20 {
                        let (key, value) = (format!("{{cache}}{writer}:{number}"), "x".repeat(10 * VALUE));
                        let mut command = vec!["EVAL", script, "7", &key];
                        command.extend(others.iter().chain([&value]).map(String::as_str));
                        let reply = client.call(&command);
                        assert!(!reply.is_error(), "{policy}: {reply:?}");
                    }
                });
            }
        });
        wait::until(PATIENCE, || (number(&server, "memory", "used_memory") <= LIMIT + SLACK).then_some(()))
            .expect("keys are evicted");
        assert!(number(&server, "stats", "evicted_keys") > 0);
    }
}

#[test]
fn replicas_and_the_journal_lose_the_same_keys() {
    ["allkeys-lru", "allkeys-adaptive"].into_iter().for_each(lose_the_same_keys);
}

fn lose_the_same_keys(policy: &str) {
    let primary = start(2, policy).with("appendonly", "yes").start();
    let replica = Setup::subject(2).start();
    follow(&mut replica.client(), primary.port());
    assert_eq!(store(&mut primary.client(), 0..KEYS), None);
    wait_in_sync(&mut primary.client(), &mut replica.client());
    let digest = |server: &Server| server.client().call(&["DEBUG", "DIGEST"]);
    let kept = digest(&primary);
    assert_eq!(digest(&replica), kept);
    let primary = primary.stop().start_again();
    assert_eq!(digest(&primary), kept);
}

#[test]
fn the_greediest_clients_of_all_cores_are_closed() {
    // The fifth client takes most. It is closed, unless it is protected: then the next ones are.
    for (is_protected, expected) in
        [(false, [true, true, true, true, false]), (true, [true, true, false, false, true])]
    {
        let server = Setup::subject(2).with("maxmemory-clients", "1mb").start();
        let queue = |number: usize| {
            let mut client = server.client();
            if is_protected && number == 5 {
                client.call(&["CLIENT", "NO-EVICT", "on"]).ok();
            }
            client.call(&["MULTI"]).ok();
            let _ = client.send(&["SET", &format!("key:{number}"), &"x".repeat(number * 100_000)]);
            let _ = client.try_read();
            client
        };
        let mut clients: Vec<Client> = (1..=5).map(queue).collect();
        let closed = expected.iter().filter(|stays| !**stays).count() as u64;
        wait::until(PATIENCE, || (number(&server, "stats", "evicted_clients") == closed).then_some(()))
            .expect("the greediest clients are closed");
        let stay = |client: &mut Client| client.send(&["EXEC"]).is_ok() && client.try_read().is_ok();
        assert_eq!(clients.iter_mut().map(stay).collect::<Vec<_>>(), expected, "protected: {is_protected}");
        let logged = || server.log().matches("Evicting client: id=").count() as u64;
        wait::until(Duration::from_secs(20), || (logged() >= closed).then_some(()));
        assert_eq!(logged(), closed);
    }
}

#[test]
fn a_lower_limit_takes_no_more_keys_than_it_has_to() {
    for (cores, policy) in
        [(1, "allkeys-lru"), (2, "allkeys-lru"), (3, "allkeys-lru"), (3, "allkeys-adaptive")]
    {
        let server = Setup::subject(cores).start();
        let mut client = server.client();
        assert_eq!(store(&mut client, 0..KEYS), None);
        let before = number(&server, "memory", "used_memory");
        let limit = before / 2;
        client.call(&["CONFIG", "SET", "maxmemory-policy", policy, "maxmemory", &limit.to_string()]).ok();
        let used = wait::until(PATIENCE, || {
            Some(number(&server, "memory", "used_memory")).filter(|used| *used <= limit + SLACK)
        })
        .expect("keys are evicted");
        std::thread::sleep(Duration::from_millis(500));
        let left = number(&server, "memory", "used_memory");
        // Cores hear of each other's evictions a moment later, and may take some keys too many.
        assert!(
            left > limit * 3 / 4,
            "{cores} cores: {before} bytes, then {used} and {left}; the limit is {limit}"
        );
    }
}

#[test]
fn keys_that_a_script_has_stored_for_other_cores_are_evicted_like_any() {
    for size in [100, 1_100] {
        let server = Setup::subject(2).start();
        let mut client = server.client();
        let script =
            format!("for i = 1, 3e7 / {size} do redis.call('set', i, ('x'):rep({size})) end return 1");
        assert_eq!(client.call(&["EVAL", &script, "0"]).integer(), 1);
        let limit = number(&server, "memory", "used_memory") / 2;
        client
            .call(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", &limit.to_string()])
            .ok();
        wait::until(PATIENCE, || (number(&server, "memory", "used_memory") <= limit + SLACK).then_some(()))
            .expect("keys are evicted");
        let left = client.call(&["DBSIZE"]).integer();
        assert!(left > 30_000_000 / size / 4, "{left} values of {size} bytes are left");
    }
}

/// Stores keys with this beginning of their names, which expire after so many seconds.
fn store_named(client: &mut Client, name: &str, keys: usize, size: usize, seconds: usize) {
    let (value, seconds) = ("x".repeat(size), seconds.to_string());
    let set =
        |number| ["SET", &format!("{name}:{number}"), &value, "EX", &seconds].map(String::from).to_vec();
    for commands in (0..keys).map(set).collect::<Vec<_>>().chunks(TOGETHER) {
        client.pipeline(commands).iter().for_each(Value::ok);
    }
}

/// Hot keys and new ones are in one place, and cold keys in another. Then the limit is lowered, and more is written.
#[test]
fn cold_keys_go_first_in_whatever_database_slot_or_core_they_are() {
    const HOT: usize = 1000;
    const COLD: usize = 4000;
    // The cores, the database of the hot keys, and the tags of hot and cold keys. `{f}` is on core 0, and `{a}` on core 1.
    let layouts = [(1, "2", "", ""), (1, "0", "{f}", ""), (2, "0", "{f}", "{a}"), (2, "2", "{a}", "{f}")];
    for policy in ["allkeys-lru", "allkeys-lfu", "allkeys-adaptive", "volatile-ttl"] {
        for (cores, db, hot_tag, cold_tag) in layouts {
            // At the turn of a minute, decay would make the hot keys as good victims as new ones.
            let setup = Setup::subject(cores).with("lfu-decay-time", "0");
            let server = setup.with("maxmemory-policy", policy).start();
            let (mut cold, mut hot) = (server.client(), server.client());
            hot.call(&["SELECT", db]).ok();
            store_named(&mut cold, &format!("{cold_tag}cold"), COLD, VALUE, 1000);
            store_named(&mut hot, &format!("{hot_tag}hot"), HOT, VALUE, 100_000);
            let names: Vec<String> = (0..HOT).map(|number| format!("{hot_tag}hot:{number}")).collect();
            let touch = [vec!["TOUCH".to_owned()], names.clone()].concat();
            assert_eq!(hot.call(&touch).integer(), HOT as i64);
            if policy == "allkeys-lru" {
                // The cold keys are an hour old.
                let payload = cold.call(&["DUMP", &format!("{cold_tag}cold:0")]).bytes().to_vec();
                let restore = |number| {
                    let name = format!("{cold_tag}cold:{number}");
                    [b"RESTORE", name.as_bytes(), b"0", &payload, b"REPLACE", b"IDLETIME", b"3600"]
                        .map(<[u8]>::to_vec)
                        .to_vec()
                };
                cold.pipeline(&(0..COLD).map(restore).collect::<Vec<_>>()).iter().for_each(Value::ok);
            }
            let limit = number(&server, "memory", "used_memory") - 2 * MIB;
            let is_within = || (number(&server, "memory", "used_memory") <= limit + SLACK).then_some(());
            cold.call(&["CONFIG", "SET", "maxmemory", &limit.to_string()]).ok();
            wait::until(PATIENCE, is_within).expect("keys are evicted");
            for round in 0..20 {
                let name = format!("{hot_tag}new{round}");
                store_named(&mut hot, &name, TOGETHER, VALUE, 100_000);
                (0..TOGETHER).for_each(|number| drop(hot.call(&["TOUCH", &format!("{name}:{number}")])));
            }
            wait::until(PATIENCE, is_within).expect("keys are evicted");
            let case = format!("{policy}, {cores} cores, hot keys in database {db} with the tag {hot_tag:?}");
            assert!(number(&server, "stats", "evicted_keys") > 1000, "{case}");
            assert_eq!(hot.call(&touch).integer(), HOT as i64, "{case}");
        }
    }
}

/// Each key is an hour old before its command. Redis 8.8 counts the same commands as changes.
#[test]
fn under_an_adaptive_policy_counters_outlast_a_restart_and_info_estimates_misses() {
    let server = start(2, "allkeys-adaptive").with("save", "3600 1").start();
    let mut client = server.client();
    assert_eq!(store(&mut client, 0..KEYS), None);
    let payload = client.call(&["DUMP", &format!("key:{}", KEYS - 1)]).bytes().to_vec();
    for (key, counter, kept) in [("cold", "0", 5), ("warm", "9", 9), ("hot", "200", 13)] {
        client.call(&[b"RESTORE", key.as_bytes(), b"0", &payload, b"FREQ", counter.as_bytes()]).ok();
        assert_eq!(client.call(&["OBJECT", "FREQ", key]).integer(), kept);
    }
    assert!(matches!(client.call(&["OBJECT", "IDLETIME", "hot"]), Value::Error(_)));

    client.call(&["CONFIG", "RESETSTAT"]).ok();
    (0..KEYS).for_each(|number| drop(client.call(&["STRLEN", &format!("key:{number}")])));
    let ratio =
        |size| info(&mut client, "memory", &format!("miss_ratio_{size}")).parse::<f64>().expect("a number");
    let [half, now, double, quadruple] = ["half", "now", "double", "quadruple"].map(ratio);
    assert!(
        half > now && (0.3..0.8).contains(&now) && double < now / 2.0 && quadruple < 0.05,
        "{half} {now} {double} {quadruple}"
    );

    let server = server.stop().start_again();
    assert_eq!(server.client().call(&["OBJECT", "FREQ", "hot"]).integer(), 13);
}

#[test]
fn under_lrm_only_changes_make_a_key_young() {
    let server = Setup::subject(2).with("maxmemory-policy", "volatile-lrm").start();
    let mut client = server.client();
    for (made, kept, renewed) in [
        (
            "SET k v",
            &["GET k", "TOUCH k", "SET k w NX", "PERSIST k", "GETEX k", "COPY k other"][..],
            &["SET k v", "APPEND k x", "SETRANGE k 0 x", "EXPIRE k 100", "GETEX k EX 100"][..],
        ),
        (
            "HSET k f v g v",
            &["HGET k f", "HSETNX k f v", "HDEL k x"],
            &["HDEL k f", "HEXPIRE k 100 FIELDS 1 f"],
        ),
        ("SADD k a", &["SADD k a", "SREM k x", "SUNIONSTORE other k"], &["SADD k b"]),
    ] {
        client.call(&["FLUSHALL"]).ok();
        client.call(&made.split(' ').collect::<Vec<_>>());
        let payload = client.call(&["DUMP", "k"]).bytes().to_vec();
        for command in kept.iter().chain(renewed) {
            client.call(&[b"RESTORE", &b"k"[..], b"0", &payload, b"REPLACE", b"IDLETIME", b"3600"]).ok();
            assert!(!client.call(&command.split(' ').collect::<Vec<_>>()).is_error(), "{command}");
            let is_old = client.call(&["OBJECT", "IDLETIME", "k"]).integer() >= 3600;
            assert_eq!(is_old, kept.contains(command), "{command}");
        }
    }
}

/// The messages are longer than what their keys took, and nobody reads them.
#[test]
fn news_of_evicted_keys_evict_no_more_keys() {
    const KEYS: i64 = 60_000;
    let listening = [&["CLIENT", "TRACKING", "ON", "BCAST"][..], &["SUBSCRIBE", "__keyevent@0__:evicted"]];
    for (cores, listen) in [1, 2].into_iter().flat_map(|cores| listening.map(|listen| (cores, listen))) {
        let setup = Setup::subject(cores).with("maxmemory-policy", "allkeys-lru");
        let server = setup.with("notify-keyspace-events", "Ee").start();
        let mut client = server.client().with_deadline(PATIENCE);
        client.call(&["DEBUG", "POPULATE", &KEYS.to_string(), &"k".repeat(400), "1"]).ok();
        let listener = |_| {
            let mut listener = server.client();
            assert!(!listener.call(&["HELLO", "3"]).is_error() && !listener.call(listen).is_error());
            listener
        };
        let _listeners: Vec<Client> = (0..6).map(listener).collect();
        let limit = number(&server, "memory", "used_memory") * 2 / 3;
        client.call(&["CONFIG", "SET", "maxmemory", &limit.to_string()]).ok();
        wait::until_ok("eviction ends", PATIENCE, || {
            let memory = client.call(&["INFO", "memory"]).text();
            let field = |name: &str| -> u64 {
                memory.lines().find_map(|line| line.strip_prefix(name)?.parse().ok()).expect(name)
            };
            let counted = field("used_memory:") - field("mem_not_counted_for_evict:");
            (counted <= limit + SLACK).then_some(()).ok_or(format!("{counted} bytes count"))
        });
        let left = client.call(&["DBSIZE"]).integer();
        // The memory of the whole process may cost a further fifth of the limit.
        assert!(left > KEYS * 2 / 5, "{listen:?} on {cores} cores: {left} keys are left");
    }
}

#[test]
fn a_string_that_is_made_at_an_offset_takes_its_own_size() {
    const SIZE: u64 = 500_000;
    let server = Setup::subject(1).start();
    let mut client = server.client();
    let (byte, bit) = ((SIZE - 1).to_string(), (8 * (SIZE - 1)).to_string());
    for command in [
        &["SETRANGE", "a", &byte, "x"][..],
        &["SETBIT", "b", &bit, "1"],
        &["BITFIELD", "c", "SET", "u8", &bit, "1"],
    ] {
        assert!(!client.call(command).is_error());
        let usage = client.call(&["MEMORY", "USAGE", command[1]]).integer() as u64;
        assert!((SIZE..SIZE + SIZE / 20).contains(&usage), "{command:?}: {usage} bytes");
    }
}
