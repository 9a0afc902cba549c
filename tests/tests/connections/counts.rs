//! Tests that `used_memory` is near what the process takes, and that a full node starts from its own files.

use ringslot_tests::client::Client;
use ringslot_tests::process::private_bytes;
use ringslot_tests::replicas::count;
use ringslot_tests::server::Setup;
use ringslot_tests::wait;
use std::time::Duration;

const MIB: u64 = 1 << 20;

/// Lua that makes a value under the key `k`, in a shape whose blocks fit the allocator badly. `x(n)` has n bytes.
const SHAPES: [(&str, &str); 14] = [
    ("a string in its record", "c('SET', k, x(1030))"),
    ("a string in a buffer", "c('SET', k, x(16500))"),
    ("a string that has grown", "for i = 1, 6 do c('APPEND', k, x(3000)) end"),
    ("a list of long elements", "for i = 1, 10 do c('RPUSH', k, x(4100)) end"),
    ("a trimmed list", "for i = 1, 40 do c('RPUSH', k, x(1100)) end c('LTRIM', k, 2, 18)"),
    ("a set of long members", "for i = 1, 20 do c('SADD', k, i .. x(1030)) end"),
    ("a sorted set", "for i = 1, 500 do c('ZADD', k, i, i .. x(110)) end"),
    (
        "a hash with expiries",
        "for i = 1, 70 do c('HSET', k, i, x(70)) c('HEXPIRE', k, 9999, 'FIELDS', 1, i) end",
    ),
    ("a short stream", "c('XADD', k, '*', 'f', 1)"),
    (
        "a stream with consumers",
        "c('XGROUP', 'CREATE', k, 'g', 0, 'MKSTREAM')
         for i = 1, 3 do c('XADD', k, '*', 'f', 1) c('XREADGROUP', 'GROUP', 'g', i, 'STREAMS', k, '>') end",
    ),
    ("a document", "c('JSON.SET', k, '$', '[' .. string.rep('\"' .. x(200) .. '\",', 100) .. '1]')"),
    ("a Bloom filter", "c('BF.RESERVE', k, 0.01, 3000) c('BF.MADD', k, 1, 2, 3)"),
    ("a count-min sketch", "c('CMS.INITBYDIM', k, 260, 4) c('CMS.INCRBY', k, 1, 1)"),
    ("a vector set", "c('VADD', k, 'VALUES', 3, 1, 2, 3, 'a')"),
];

fn used(client: &mut Client) -> u64 {
    count(client, "memory", "used_memory")
}

/// Stores values of a shape until `used_memory` has reached `until`. Returns false if they are refused before.
fn fill(client: &mut Client, shape: &str, until: u64) -> bool {
    let script = format!(
        "local c, x = redis.call, function(n) return string.rep('x', n) end
         for n = ARGV[1], ARGV[1] + ARGV[2] - 1 do local k = '{{a}}' .. n {shape} end collectgarbage()"
    );
    let (mut at, mut keys) = (client.call(&["DBSIZE"]).integer() as u64, 1);
    let mut before = used(client);
    while before < until {
        let reply = client.call(&["EVAL", &script, "0", &at.to_string(), &keys.to_string()]);
        if reply.is_error() {
            assert!(reply.text().starts_with("OOM"), "{}", reply.text());
            return false;
        }
        let grown = used(client).saturating_sub(before);
        (at, before) = (at + keys, before + grown);
        keys *= if grown < MIB / 16 { 2 } else { 1 };
    }
    true
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "pages may have 64 KB")]
fn each_type_counts_what_the_allocator_takes() {
    for (name, shape) in SHAPES {
        let server = Setup::subject(1).start();
        let mut client = server.client();
        let [(used_before, real_before), (used, real)] = [3 * MIB, 8 * MIB].map(|until| {
            assert!(fill(&mut client, shape, until));
            (used(&mut client), private_bytes(server.pid()))
        });
        let ratio = (real - real_before) as f64 / (used - used_before) as f64;
        assert!((0.8..1.15).contains(&ratio), "{name} takes {ratio:.2} times what is counted");
    }
}

#[test]
fn long_names_count_where_clients_leave_them() {
    let server = Setup::subject(1).start();
    let names: Vec<String> = (0..100).map(|number| format!("{number:010000}")).collect();
    for command in ["WATCH", "SUBSCRIBE", "EXISTS"] {
        let (mut observer, mut client) = (server.client(), server.client());
        client.call(&["CLIENT", "TRACKING", "ON"]).ok();
        let before = used(&mut observer);
        names.iter().for_each(|name| assert!(!client.call(&[command, name]).is_error()));
        assert!(used(&mut observer) > before + 900_000, "{command}");
        drop(client);
        let is_free = || (used(&mut observer) < before + 100_000).then_some(());
        assert!(wait::until(Duration::from_secs(60), is_free).is_some(), "{command}");
    }
}

#[test]
fn a_full_node_starts_from_its_own_files() {
    let all: String = SHAPES.iter().map(|(_, shape)| format!("k = k .. '+' {shape} ")).collect();
    for (directive, value) in
        [("snapshot-format", "rdb"), ("snapshot-format", "native"), ("appendonly", "yes")]
    {
        let server =
            Setup::subject(2).with("maxmemory", "4mb").with("save", "3600 1").with(directive, value).start();
        let mut client = server.client();
        assert!(!fill(&mut client, &all, u64::MAX));
        let (keys, before) = (client.call(&["DBSIZE"]).integer(), used(&mut client));
        let server = server.stop().start_again();
        let mut client = server.client();
        assert_eq!(client.call(&["DBSIZE"]).integer(), keys, "{value}");
        assert!(used(&mut client) < before + before / 50, "{value}");
    }
}
