//! Tests scripts on several cores: atomicity, long scripts, and what replicas get.
//!
//! The case file `scripting.txt` compares single commands with a real Redis, and the tests of the crate `script` the scripts
//! themselves.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ringslot_tests::active_cores::force;
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, info};
use ringslot_tests::reply::Value;
use ringslot_tests::router::slot_of;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::together;
use ringslot_tests::wait;

/// What a machine under load may need for anything that takes a moment.
const LONG: Duration = Duration::from_secs(30);

fn error_of(value: &Value) -> &str {
    match value {
        Value::Error(text) => text,
        other => panic!("no error: {other:?}"),
    }
}

fn client(server: &Server) -> Client {
    server.client().with_deadline(LONG)
}

/// Returns a key of each core, and the core of a client: a script that names only its own core's key stops nobody else.
fn keys_by_core(server: &Server) -> [String; 2] {
    let busy_key = |core: usize| {
        (0..)
            .map(|i| format!("key:{i}"))
            .find(|key| slot_of(key.as_bytes()) / 128 % 2 == core)
            .expect("there are many")
    };
    assert!(server.port() > 0);
    [busy_key(0), busy_key(1)]
}

#[test]
fn scripts_that_declare_that_they_only_read_run_while_writes_are_paused() {
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        let mut admin = client(&server);
        admin.call(&["SET", "page", "cached"]).ok();
        let script = "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])";
        let library = "#!lua name=pages\nredis.register_function{function_name='read', flags={'no-writes'}, \
                       callback=function(keys) return redis.call('GET', keys[1]) end}";
        admin.call(&["FUNCTION", "LOAD", library]).text();
        let name = admin.call(&["SCRIPT", "LOAD", script]).text();
        admin.call(&["CLIENT", "PAUSE", "600000", "WRITE"]).ok();
        // The clients are on different cores.
        for mut reader in [client(&server), client(&server)] {
            let calls = [["EVAL", script], ["EVALSHA", &name], ["FCALL", "read"]];
            for [command, what] in calls {
                assert_eq!(reader.call(&[command, what, "1", "page"]), Value::Bulk(b"cached".to_vec()));
            }
            reader.call(&["MULTI"]).ok();
            calls.iter().for_each(|[command, what]| drop(reader.call(&[command, what, "1", "page"])));
            assert_eq!(reader.call(&["EXEC"]), Value::Array(vec![Value::Bulk(b"cached".to_vec()); 3]));
        }
        admin.call(&["CLIENT", "UNPAUSE"]).ok();
    }
}

#[test]
fn script_flush_gives_the_memory_of_scripts_back() {
    let server = Setup::subject(1).start();
    let mut client = client(&server);
    let memory = |client: &mut Client| -> u64 {
        info(client, "memory", "used_memory_vm_eval").parse().expect("a number")
    };
    client.call(&["EVAL", "return 1", "0"]);
    let before = memory(&mut client);
    for number in 0..2_000 {
        client.call(&["EVAL", &format!("return {number} + #ARGV"), "0"]);
    }
    assert!(memory(&mut client) > 2 * before);
    client.call(&["SCRIPT", "FLUSH"]).ok();
    client.call(&["EVAL", "return 1", "0"]);
    let after = memory(&mut client);
    assert!(after < before + before / 4, "{before} bytes, and {after} afterwards");
}

#[test]
fn an_endless_script_runs_until_it_is_killed_and_others_go_on() {
    for script in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "string.find(string.rep('a', 60), string.rep('a?', 60) .. string.rep('a', 60) .. 'b')",
        // Each command takes tens of milliseconds.
        "while true do redis.call('lcs', KEYS[2], KEYS[2], 'len') end",
    ] {
        let server =
            Setup::subject(2).with("busy-reply-threshold", "50").with("min-active-cores", "all").start();
        let [busy, free] = keys_by_core(&server);
        let mut caller = client(&server);
        let text = format!("{{{busy}}}text");
        caller.call(&["SET", &text, &"x".repeat(8000)]).ok();
        caller.send(&["EVAL", script, "2", &busy, &text]).expect("it is sent");
        let mut other = client(&server);
        let refused = wait::until(LONG, || {
            let reply = other.call(&["GET", &busy]);
            matches!(reply, Value::Error(_)).then_some(reply)
        });
        let refused = refused.expect("the script's core says that it is busy");
        assert!(error_of(&refused).starts_with("BUSY Redis is busy running a script."), "{refused:?}");
        for mut watcher in [client(&server), client(&server), client(&server)] {
            assert!(error_of(&watcher.call(&["PING"])).starts_with("BUSY"), "every connection is told");
        }
        other.call(&["SET", &free, "1"]).ok();
        assert_eq!(other.call(&["GET", &free]).text(), "1", "the other core serves its keys");
        other.call(&["SCRIPT", "KILL"]).ok();
        let reply = caller.try_read().expect("the caller is told");
        assert!(error_of(&reply).contains("Script killed by user with SCRIPT KILL"), "{reply:?}");
        assert_eq!(other.call(&["GET", &busy]), Value::Null);
        assert!(error_of(&other.call(&["SCRIPT", "KILL"])).starts_with("NOTBUSY"));
    }
}

#[test]
fn a_script_that_has_written_cannot_be_killed() {
    let mut server = Setup::subject(2).with("busy-reply-threshold", "50").start();
    let mut caller = client(&server);
    caller.send(&["EVAL", "redis.call('set', KEYS[1], 1) while true do end", "1", "k"]).expect("it is sent");
    let mut other = client(&server);
    let refused = wait::until(LONG, || {
        let reply = other.call(&["SCRIPT", "KILL"]);
        error_of(&reply).starts_with("UNKILLABLE").then_some(())
    });
    assert!(refused.is_some(), "the script has written");
    let _ = other.try_call(&["SHUTDOWN", "NOSAVE"]);
    assert!(server.wait_end(LONG).is_some(), "SHUTDOWN NOSAVE ends the server");
}

#[test]
fn scripts_that_want_too_much_get_an_error() {
    let server = Setup::subject(2).with("script-memory-limit", "32mb").start();
    let mut client = client(&server);
    let reply = client.call(&["EVAL", "local function f() return f() + 1 end return f()", "0"]);
    assert!(error_of(&reply).contains("stack overflow"), "{reply:?}");
    let reply =
        client.call(&["EVAL", "local t = {} while true do t[#t + 1] = string.rep('x', 1e6) .. #t end", "0"]);
    assert!(error_of(&reply).contains("not enough memory"), "{reply:?}");
    assert_eq!(client.call(&["EVAL", "return 1", "0"]), Value::Integer(1), "the next script runs");
    let large = "local s, t = string.rep('x', 1e6), {} for i = 1, 50 do t[i] = s .. i end return #t";
    assert!(error_of(&client.call(&["EVAL", large, "0"])).contains("not enough memory"));
    client.call(&["CONFIG", "SET", "script-memory-limit", "64mb"]).ok();
    assert_eq!(client.call(&["EVAL", large, "0"]), Value::Integer(50));
}

/// Transfers between accounts on both cores: by scripts that name their keys, by scripts that do not, by transactions
/// and by plain commands. Whoever looks at all accounts sees the same sum.
#[test]
fn nobody_sees_a_part_of_a_script() {
    const ACCOUNTS: usize = 6;
    const MOVE: &str = "redis.call('decrby', KEYS[1], ARGV[1]) redis.call('incrby', KEYS[2], ARGV[1]) \
                        return redis.call('incr', 'moves')";
    const MOVE_UNNAMED: &str = "redis.call('decrby', 'account:' .. ARGV[1], 3) \
                                redis.call('incrby', 'account:' .. ARGV[2], 3) return redis.call('incr', 'moves')";
    let server = Setup::subject(2).start();
    let mut setup = client(&server);
    for account in 0..ACCOUNTS {
        setup.call(&["SET".to_string(), format!("account:{account}"), "100".to_string()]).ok();
    }
    let moves = AtomicU64::new(0);
    together::numbered(10, 1_000, |thread, rounds| {
        let mut client = client(&server);
        let mut at = thread;
        while rounds.goes_on() {
            at = at * 5 + 3;
            let (from, to) = (at / 7 % ACCOUNTS, at / 3 % ACCOUNTS);
            at %= 1_000_003;
            let account = |number: usize| format!("account:{number}");
            let reply = match thread % 5 {
                0 => client.call(&["EVAL", MOVE, "2", &account(from), &account(to), "5"]),
                1 => client.call(&["EVAL", MOVE_UNNAMED, "0", &from.to_string(), &to.to_string()]),
                2 => {
                    let commands: Vec<Vec<String>> = [
                        vec!["MULTI".to_string()],
                        vec!["DECRBY".to_string(), account(from), "2".to_string()],
                        vec!["INCRBY".to_string(), account(to), "2".to_string()],
                        vec!["INCR".to_string(), "moves".to_string()],
                        vec!["EXEC".to_string()],
                    ]
                    .into();
                    client.pipeline(&commands)[4].items()[2].clone()
                }
                _ => {
                    let mut command = vec!["MGET".to_string()];
                    command.extend((0..ACCOUNTS).map(account));
                    let reply = client.call(&command);
                    let sum: i64 = reply.items().iter().map(|one| one.text().parse::<i64>().unwrap()).sum();
                    assert_eq!(sum, 100 * ACCOUNTS as i64, "a part of a transfer was seen: {reply:?}");
                    continue;
                }
            };
            assert!(reply.integer() > 0, "{reply:?}");
            moves.fetch_add(1, Ordering::Relaxed);
        }
    });
    let counted: u64 = setup.call(&["GET", "moves"]).text().parse().expect("a number");
    assert_eq!(counted, moves.into_inner(), "each transfer has taken effect once");
}

/// Replicas get what a script has changed, and the libraries of functions, whoever of both is a real Redis.
#[test]
#[ignore = "needs Redis: make test-all"]
fn replicas_get_scripts_and_functions() {
    const LIBRARY: &str = "#!lua name=lib\nredis.register_function{function_name='answer', \
                           callback=function() return 42 end, flags={'no-writes'}}";
    for (primary, replica) in [
        (Setup::subject(2), Setup::of(&Program::reference())),
        (Setup::of(&Program::reference()), Setup::subject(2)),
        (Setup::subject(2), Setup::subject(2)),
    ] {
        let (primary, replica) = (primary.with("repl-diskless-sync-delay", "0").start(), replica.start());
        let (mut writer, mut reader) = (client(&primary), client(&replica));
        assert_eq!(writer.call(&["FUNCTION", "LOAD", LIBRARY]).text(), "lib");
        writer.call(&["EVAL", "redis.call('set', 'a', 1) redis.call('rpush', 'b', 'x')", "0"]);
        reader.call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]).ok();
        let answers = |reader: &mut Client, name: &str| {
            wait::until(LONG, || (reader.call(&["FCALL_RO", name, "0"]) == Value::Integer(42)).then_some(()))
        };
        assert!(answers(&mut reader, "answer").is_some(), "the library came with the snapshot");
        let later = LIBRARY.replace("lib", "later").replace("answer", "another");
        assert_eq!(writer.call(&["FUNCTION", "LOAD", &later]).text(), "later");
        assert!(answers(&mut reader, "another").is_some(), "the library came with the stream");
        let libraries = |reader: &mut Client, expected: usize| {
            let count = |reader: &mut Client| reader.call(&["FUNCTION", "LIST"]).items().len();
            wait::until(LONG, || (count(reader) == expected).then_some(())).is_some()
        };
        writer.call(&["FUNCTION", "DELETE", "lib"]).ok();
        assert!(libraries(&mut reader, 1), "FUNCTION DELETE came with the stream");
        let payload = writer.call(&["FUNCTION", "DUMP"]);
        writer.call(&["FUNCTION", "FLUSH"]).ok();
        assert!(libraries(&mut reader, 0), "FUNCTION FLUSH came with the stream");
        writer.call(&[b"FUNCTION".as_slice(), b"RESTORE", payload.bytes()]).ok();
        assert!(libraries(&mut reader, 1), "FUNCTION RESTORE came with the stream");
        writer.call(&[
            "EVAL",
            "redis.call('incr', 'a') redis.call('rpush', 'b', 'y') redis.call('set', 'c', 'z')",
            "0",
        ]);
        let has_all = || (reader.call(&["GET", "c"]) != Value::Null).then_some(());
        assert!(wait::until(LONG, has_all).is_some(), "the script's changes came with the stream");
        assert_eq!(reader.call(&["GET", "a"]).text(), "2");
        assert_eq!(reader.call(&["LRANGE", "b", "0", "-1"]).items().len(), 2);
    }
}

#[test]
fn the_memory_of_lua_does_not_count_the_garbage_of_calls() {
    let server = Setup::subject(1).start();
    let mut client = client(&server);
    let library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
    assert_eq!(client.call(&["FUNCTION", "LOAD", library]).text(), "l");
    assert_eq!(count(&mut client, "memory", "used_memory_vm_eval"), 0);
    assert!(count(&mut client, "memory", "used_memory_vm_functions") > 0);
    let calls = vec![vec!["EVAL", "return redis.call('incr', KEYS[1])", "1", "x"]; 150];
    for _ in 0..10 {
        client.pipeline(&calls);
        assert!((1..80 << 10).contains(&count(&mut client, "memory", "used_memory_lua")));
    }
}

#[test]
fn a_lower_memory_limit_costs_no_library() {
    let big = "#!lua name=big\nlocal t = {} for i = 1, 200000 do t[i] = i end
        redis.register_function('f', function() return #t end)";
    let small = "#!lua name=small\nredis.register_function('g', function() return 1 end)";
    for appendonly in ["no", "yes"] {
        let server = Setup::subject(2).with("appendonly", appendonly).start();
        assert_eq!(client(&server).call(&["FUNCTION", "LOAD", big]).text(), "big");
        client(&server).call(&["CONFIG", "SET", "script-memory-limit", "2mb"]).ok();
        for key in keys_by_core(&server) {
            // After a library that fails, the core compiles the others again.
            let replies =
                client(&server).pipeline(&[vec!["FCALL", "f", "1", &key], vec!["FUNCTION", "LOAD", small]]);
            assert!(
                !replies[0].is_error() || error_of(&replies[0]).contains("not enough memory"),
                "{replies:?}"
            );
            assert!(error_of(&replies[1]).contains("not enough memory"), "{replies:?}");
        }
        client(&server).call(&["SAVE"]).ok();
        let server = server.stop().with("script-memory-limit", "2mb").start_again();
        let mut client = client(&server);
        assert_eq!(client.call(&["FUNCTION", "LIST"]).items().len(), 1);
        client.call(&["CONFIG", "SET", "script-memory-limit", "1gb"]).ok();
        for key in keys_by_core(&server) {
            assert_eq!(client.call(&["FCALL", "f", "1", &key]).integer(), 200_000);
        }
    }
}

#[test]
fn math_random_does_not_repeat_on_other_cores_or_after_a_flush() {
    let server = Setup::subject(2).start();
    let mut client = client(&server);
    let mut draws = std::collections::HashSet::new();
    for _ in 0..2 {
        for key in keys_by_core(&server) {
            let draw =
                client.call(&["EVAL", "return math.random() .. ' ' .. math.random()", "1", &key]).text();
            assert!(draws.insert(draw), "{draws:?}");
        }
        client.call(&["SCRIPT", "FLUSH"]).ok();
    }
    let seeded = "math.randomseed(7) return math.random(1000000)";
    let [first, second] = keys_by_core(&server).map(|key| client.call(&["EVAL", seeded, "1", &key]));
    assert_eq!(first, second, "a script's own seed gives the same numbers on all cores");
}

#[test]
fn the_variables_of_a_library_survive_a_long_call_and_a_change_of_the_announced_server() {
    let library = "#!lua name=bank
        local is_open = {}
        redis.register_function('deposit', function(keys)
            if not is_open[keys[1]] then redis.call('SET', keys[1], 100) is_open[keys[1]] = true end
            for _ = 1, 2e6 do end
            return redis.call('INCR', keys[1]) .. ' ' .. redis.SERVER_NAME
        end)";
    let server = Setup::subject(2).with("min-active-cores", "1").start();
    let mut client = client(&server);
    client.call(&["FUNCTION", "LOAD", library]).text();
    for (cores, announced, expected) in [(1, "default", "101 redis"), (2, "valkey 9.1.0", "102 valkey")] {
        force(&mut client, cores);
        client.call(&["CONFIG", "SET", "announce-server", announced]).ok();
        for key in keys_by_core(&server) {
            assert_eq!(client.call(&["FCALL", "deposit", "1", &key]).text(), expected);
        }
    }
}

#[test]
fn set_repl_does_what_it_says_or_is_refused() {
    const WRITE: &str = "redis.set_repl(redis[KEYS[1]]) return redis.call('SET', KEYS[1], 1)";
    const FLAGS: [&str; 4] = ["REPL_NONE", "REPL_AOF", "REPL_REPLICA", "REPL_ALL"];
    let exist = |client: &mut Client| FLAGS.map(|flag| client.call(&["EXISTS", flag]).integer());
    for (appendonly, here, replicated) in
        [("no", [1, 1, 1, 1], [0, 0, 1, 1]), ("yes", [1, 0, 0, 1], [0, 0, 0, 1])]
    {
        let primary =
            Setup::subject(2).with("appendonly", appendonly).with("repl-diskless-sync-delay", "0").start();
        let replica = Setup::subject(1).start();
        let (mut writer, mut reader) = (client(&primary), client(&replica));
        reader.call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]).ok();
        writer.call(&["SET", "first", "1"]).ok();
        assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);
        for flag in FLAGS {
            let reply = writer.call(&["EVAL", WRITE, "1", flag]);
            assert!(
                !reply.is_error() || error_of(&reply).contains("not supported with 'appendonly yes'"),
                "{reply:?}"
            );
        }
        assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);
        assert_eq!((exist(&mut writer), exist(&mut reader)), (here, replicated));
    }
}

#[test]
fn a_key_that_a_script_finds_expired_leaves_the_replica_whatever_set_repl_says() {
    let primary = Setup::subject(2).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(1).start();
    let (mut writer, mut reader) = (client(&primary), client(&replica));
    reader.call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]).ok();
    writer.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]).ok();
    writer.call(&["SET", "first", "1"]).ok();
    assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);
    writer.call(&["SET", "k", "5", "PX", "1"]).ok();
    let script = "redis.set_repl(redis.REPL_NONE) return redis.call('EXISTS', KEYS[1])";
    while writer.call(&["EVAL", script, "1", "k"]).integer() == 1 {}
    assert_eq!(writer.call(&["INCR", "k"]).integer(), 1);
    assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);
    assert_eq!(reader.call(&["GET", "k"]).text(), "1");
}

#[test]
fn info_does_not_count_the_keys_of_half_a_script() {
    const REBUILD: &str =
        "redis.call('DEL', KEYS[1]) for i = 1, 300000 do end return redis.call('SET', KEYS[1], 1)";
    const CALLS: usize = 50;
    let server = Setup::subject(1).start();
    let (mut writer, mut reader) = (client(&server), client(&server));
    writer.call(&["SET", "k", "1"]).ok();
    for _ in 0..CALLS {
        writer.send(&["EVAL", REBUILD, "1", "k"]).expect("it is connected");
        while !writer.has_reply() {
            assert!(reader.call(&["INFO", "keyspace"]).text().contains("db0:keys=1,"));
        }
        writer.try_read().expect("it has come").ok();
    }
    let own = "redis.call('DEL', KEYS[1]) for i = 1, 2 do end return redis.call('INFO', 'keyspace')";
    assert!(!writer.call(&["EVAL", own, "1", "k"]).text().contains("db0"), "a script sees its own changes");
}

#[test]
fn wait_in_a_script_counts_who_has_the_earlier_writes_of_its_client() {
    let primary = Setup::subject(2).with("appendonly", "yes").with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(1).start();
    let mut writer = client(&primary);
    client(&replica).call(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]).ok();
    let script = "return {redis.call('WAIT', 2, 0), unpack(redis.call('WAITAOF', 1, 1, 0))}";
    let [a, b] = keys_by_core(&primary);
    for call in [&["EVAL", script, "1", &a][..], &["EVAL", script, "2", &a, &b]] {
        writer.call(&["SET", &a, "1"]).ok();
        assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);
        writer.call(&["WAITAOF", "1", "0", "0"]);
        assert_eq!(writer.call(call).items(), [1, 1, 0].map(Value::Integer));
    }
}

#[test]
fn scripts_ask_about_the_whole_node() {
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        let mut clients = [client(&server), client(&server), client(&server)];
        let keys = keys_by_core(&server);
        clients
            .iter_mut()
            .zip(keys.iter().cycle())
            .for_each(|(client, key)| client.call(&["SET", key, "1"]).ok());
        let client = &mut clients[0];
        let field = "return redis.call('info', ARGV[1]):match(ARGV[2] .. ':([^\\r]*)')";
        for (section, name) in [
            ("replication", "role"),
            ("server", "run_id"),
            ("clients", "connected_clients"),
            ("keyspace", "db0"),
            ("default", "db0"),
        ] {
            assert_eq!(client.call(&["EVAL", field, "0", section, name]).text(), info(client, section, name));
        }
        assert!(
            client.call(&["EVAL", field, "0", "commandstats", "cmdstat_set"]).text().starts_with("calls=3,")
        );
        assert_eq!(client.call(&["EVAL", "return redis.call('lastsave')", "0"]), client.call(&["LASTSAVE"]));
        assert!(client.call(&["EVAL", "return #redis.call('memory', 'stats')", "0"]).integer() > 0);

        // The script sees its own write, and writes once although it begins again.
        let writes = "redis.call('incr', KEYS[1]) return redis.call('info'):match('keys=(%d+),')";
        assert_eq!(client.call(&["EVAL", writes, "1", "new"]).text(), "3");
        client.call(&["MULTI"]).ok();
        client.call(&["EVAL", writes, "1", "new"]);
        client.call(&["GET", "new"]);
        assert_eq!(client.call(&["EXEC"]).items().iter().map(Value::text).collect::<Vec<_>>(), ["3", "2"]);
    }
}
