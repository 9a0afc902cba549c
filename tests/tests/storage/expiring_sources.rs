//! A snapshot may lack keys that expire after its cut. Tests that the writes which have read such keys replay to the same data.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::replicas::count;
use ringslot_tests::server::Setup;
use ringslot_tests::wait;

const DEADLINE: Duration = Duration::from_secs(60);
const TTL_MS: i64 = 3_000;

/// A command that makes the key `s`, and the writes that read it, with `;` between them. `@` stands for the prefix of a case.
const CASES: &[(&str, &str)] = &[
    ("SET @s x", "COPY @s @d"),
    ("SET @s x", "RENAME @s @d"),
    ("SET @s x", "MSETNX @s y @d y"),
    ("SET @s x", "BITOP OR @d @s"),
    ("PFADD @s a", "PFMERGE @d @s"),
    ("SADD @s a b", "SUNIONSTORE @d @s"),
    ("SADD @s a b", "SINTERSTORE @d @s"),
    ("SADD @s a b", "SDIFFSTORE @d @s"),
    ("SADD @s a b", "SMOVE @s @d a"),
    ("ZADD @s 1 a", "ZUNIONSTORE @d 1 @s"),
    ("ZADD @s 1 a", "ZINTERSTORE @d 1 @s"),
    ("ZADD @s 1 a", "ZDIFFSTORE @d 1 @s"),
    ("ZADD @s 1 a", "ZRANGESTORE @d @s 0 -1"),
    ("GEOADD @s 1 1 a", "GEOSEARCHSTORE @d @s FROMLONLAT 1 1 BYRADIUS 5 km"),
    ("GEOADD @s 1 1 a", "GEORADIUS @s 1 1 5 km STORE @d"),
    ("GEOADD @s 1 1 a", "GEORADIUSBYMEMBER @s a 5 km STOREDIST @d"),
    ("RPUSH @s 1 2", "LMOVE @s @d LEFT LEFT"),
    ("RPUSH @s 1 2", "SORT @s STORE @d"),
    // These do not declare the key.
    ("SET @s x", "RPUSH @l s;SORT @l ALPHA GET @* STORE @d"),
    ("HSET @s f x", "RPUSH @l s;SORT @l ALPHA GET @*->f STORE @d"),
    ("SET @s 9", "RPUSH @l s t;SORT @l BY @* STORE @d"),
    ("HSET @s f 9", "RPUSH @l s t;SORT @l BY @*->f STORE @d"),
    ("SET @s x", "RPUSH @l s;MULTI;SORT @l ALPHA GET @* STORE @d;EXEC"),
    ("SET @s x", "RPUSH @l s;EVAL redis.call('SORT','@l','ALPHA','GET','@*','STORE','@d') 0"),
    ("SET @s x", "EVAL redis.call('COPY','@s','@d') 0"),
    ("SADD @s a", "EVAL redis.call('SUNIONSTORE','@d','@s') 0"),
];

/// Runs commands. They may fail only after `expiry_ms`, which a slow machine may reach.
fn run(client: &mut Client, commands: &str, case: usize, expiry_ms: i64) {
    for command in commands.replace('@', &format!("{case}:")).split(';') {
        let reply = client.call(&command.split(' ').collect::<Vec<_>>());
        assert!(!reply.is_error() || client.server_time_ms() >= expiry_ms, "{command}: {reply:?}");
    }
}

#[test]
fn a_rewritten_aof_has_what_was_made_of_keys_that_have_expired_since() {
    for cores in [1, 4] {
        let server = Setup::subject(cores).with("appendonly", "yes").start();
        let mut client = server.client();
        let expiry_ms = client.server_time_ms() + TTL_MS;
        client.call(&["DEBUG", "POPULATE", "100"]).ok();
        for (case, (source, _)) in CASES.iter().enumerate() {
            run(&mut client, &format!("{source};PEXPIREAT @s {expiry_ms}"), case, expiry_ms);
        }
        client.call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000000"]).ok();
        client.call(&["BGREWRITEAOF"]);
        let await_rewrites = |client: &mut Client, wanted| {
            let is_so = || (count(client, "persistence", "aof_rewrite_in_progress") == wanted).then_some(());
            wait::until(DEADLINE, is_so).expect("the rewrite begins and ends");
        };
        await_rewrites(&mut client, 1);
        for (case, (_, writes)) in CASES.iter().enumerate() {
            run(&mut client, &format!("{writes};PERSIST @d"), case, expiry_ms);
        }
        let is_gone = || {
            client
                .call(&["INFO", "keyspace"])
                .text()
                .contains("expires=0,avg_ttl=0,keys_with_volatile_items=0")
                .then_some(())
        };
        wait::until(DEADLINE, is_gone).expect("the sources expire");
        client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
        await_rewrites(&mut client, 0);
        let digest = client.call(&["DEBUG", "DIGEST"]);
        assert_eq!(server.stop().start_again().client().call(&["DEBUG", "DIGEST"]), digest, "{cores} cores");
    }
}
