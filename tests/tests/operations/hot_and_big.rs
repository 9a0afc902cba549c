//! Tests that HOTKEYS, BIGKEYS and CLUSTER SLOT-STATS name the keys and slots that use most, whichever core has them.

use std::collections::BTreeMap;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::nodes;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

/// Returns the fields of a map, which RESP2 sends as an array.
fn fields(map: &Value) -> BTreeMap<String, Value> {
    map.items().chunks(2).map(|pair| (pair[0].text(), pair[1].clone())).collect()
}

fn on_one_core_and_on_three(setup: impl Fn(Setup) -> Setup, test: impl Fn(&Server)) {
    for cores in [1, 3] {
        test(&setup(Setup::subject(cores)).start());
    }
}

#[test]
fn the_hottest_of_many_keys_are_named() {
    let counts_all = |setup: Setup| setup.with("hotkeys-sampling-percentage", "100");
    on_one_core_and_on_three(counts_all, |server| {
        let mut client = server.client();
        client.call(&["SELECT", "2"]).ok();
        // One pipeline after the other, until all cores have ended a window.
        let mut round = 0;
        wait::until_ok("the hottest keys in HOTKEYS", Duration::from_secs(20), || {
            let rare = (0..40).map(|key| vec!["GET".to_string(), format!("rare:{round}:{key}")]);
            let hot = (0..60).map(|n| vec!["GET".to_string(), format!("hot:{}", n % 3)]);
            client.pipeline(&rare.chain(hot).collect::<Vec<_>>());
            round += 1;
            let reply = client.call(&["HOTKEYS", "GET"]);
            let top: Vec<_> = reply.items().iter().take(3).map(fields).collect();
            assert!(top.iter().all(|key| key["db"].integer() == 2 && key["qps"].integer() > 0));
            let mut names: Vec<String> = top.iter().map(|key| key["key"].text()).collect();
            names.sort();
            if names == ["hot:0", "hot:1", "hot:2"] { Ok(()) } else { Err(format!("{names:?}")) }
        });
        client.call(&["FLUSHALL"]).ok();
        assert!(client.call(&["HOTKEYS", "GET"]).items().is_empty());
    });
}

#[test]
fn the_biggest_keys_are_named() {
    on_one_core_and_on_three(
        |setup| setup,
        |server| {
            let mut client = server.client();
            for n in 1..=40 {
                client.call(&["SET", &format!("key:{n}"), &"x".repeat(n * 2_000)]).ok();
                client.call(&["RPUSH", "list", &"x".repeat(20_000)]);
            }
            // The command needs the slots of two keys on one core.
            client.call(&["RENAME", "key:40", "renamed"]).ok();
            client.call(&["DEL", "key:39"]);
            let reply = client.call(&["BIGKEYS", "GET", "4"]);
            let keys: Vec<_> = reply.items().iter().map(fields).collect();
            let names: Vec<String> = keys.iter().map(|key| key["key"].text()).collect();
            assert_eq!(names, ["list", "renamed", "key:38", "key:37"]);
            assert_eq!((keys[0]["type"].text(), keys[1]["type"].text()), ("list".into(), "string".into()));
            for key in &keys {
                let usage = client.call(&["MEMORY", "USAGE", &key["key"].text()]);
                assert_eq!(key["bytes"].integer(), usage.integer());
            }
        },
    );
}

/// Commands, each with its arguments.
type Commands<'a> = &'a [&'a [&'a str]];

/// Returns the figures of the slots of which any is not 0: keys, whether there was time, bytes received and bytes sent.
fn slots_in_use(client: &mut Client) -> BTreeMap<i64, (i64, bool, i64, i64)> {
    let reply = client.call(&["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"]);
    let figures = |slot: &Value| {
        let of = fields(&slot.items()[1]);
        let number = |name: &str| of[name].integer();
        let (input, output) = (number("network-bytes-in"), number("network-bytes-out"));
        (slot.items()[0].integer(), (number("key-count"), number("cpu-usec") > 0, input, output))
    };
    reply.items().iter().map(figures).filter(|(_, (keys, _, input, _))| keys + input > 0).collect()
}

#[test]
fn slots_tell_what_their_commands_use() {
    let counts_slots = |setup: Setup| setup.cluster().with("cluster-slot-stats-enabled", "yes");
    on_one_core_and_on_three(counts_slots, |server| {
        nodes::own_all_slots(server);
        let (mut client, mut other) = (server.client(), server.client());
        let reset = |client: &mut Client| {
            client.call(&["FLUSHALL"]).ok();
            client.call(&["CONFIG", "RESETSTAT"]).ok();
        };
        let script =
            "#!lua\nfor i = 1, 5000 do redis.call('set', 'key', 'value') end return redis.call('get', 'key')";
        // "key" is in slot 12539 and "FOO" in 3028. The figures are those of Valkey.
        let cases: [(Commands<'_>, i64, (i64, i64, i64)); 6] = [
            (&[&["SET", "key", "value"]], 12539, (1, 33, 5)),
            (&[&["GET", "key"]], 12539, (0, 22, 5)),
            (&[&["SET", "key", "value"], &["LPUSH", "key", "value"]], 12539, (1, 68, 73)),
            // Valkey counts the replies twice.
            (&[&["MULTI"], &["SET", "key", "value"], &["GET", "key"], &["EXEC"]], 12539, (1, 84, 20)),
            (&[&["EVAL", script, "0"]], 12539, (1, encode(&["EVAL", script, "0"]).len() as i64, 11)),
            (&[&["INFO"], &["SET", "FOO", "VALUE"]], 3028, (1, 33, 5)),
        ];
        for (commands, slot, (keys, input, output)) in cases {
            reset(&mut other);
            for command in commands {
                client.call(command);
            }
            let all = slots_in_use(&mut other);
            let (found_keys, _, found_input, found_output) = all[&slot];
            assert_eq!((found_keys, found_input, found_output), (keys, input, output), "{commands:?}");
            assert_eq!(all.len(), 1, "{commands:?}");
        }
        reset(&mut other);
        client.call(&["EVAL", script, "0"]);
        assert!(slots_in_use(&mut other)[&12539].1, "5,000 commands take microseconds");
        let top = other.call(&["CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", "2"]);
        assert_eq!(top.items().iter().map(|slot| slot.items()[0].integer()).collect::<Vec<_>>(), [12539, 0]);
        // A slot that leaves and comes back begins at zero.
        client.call(&["FLUSHALL"]).ok();
        client.call(&["CLUSTER", "DELSLOTS", "12539"]).ok();
        client.call(&["CLUSTER", "ADDSLOTS", "12539"]).ok();
        assert!(slots_in_use(&mut other).is_empty());
    });
}
