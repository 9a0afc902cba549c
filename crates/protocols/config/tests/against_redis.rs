//! Compares the answers of CONFIG SET and CONFIG GET with those of a real redis-server.

use config::{Config, Effect, Id, SetContext, TABLE, arguments};
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::server::Setup;
use ringslot_tests::with_peers;

/// Returns the reply to CONFIG SET: `+OK` or an error.
fn set(redis: &mut Client, name: &str, value: &str) -> String {
    let reply = redis.call(&["CONFIG", "SET", name, value]);
    format!("{}{}", if reply.is_error() { '-' } else { '+' }, reply.text().trim_end())
}

fn get(redis: &mut Client, name: &str) -> Vec<u8> {
    redis.call(&["CONFIG", "GET", name]).items()[1].bytes().to_vec()
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn set_and_get_answer_as_the_reference_does() {
    set_and_get_answer_as_redis_does(&Program::reference());
}

// Later releases have other bounds and choices.
with_peers!(set_and_get_answer_as_redis_does: redis_7);
fn set_and_get_answer_as_redis_does(program: &Program) {
    const VALUES: [&str; 46] = [
        "",
        " ",
        "0",
        "1",
        "2",
        "-1",
        "-5",
        "-0",
        "00",
        "01",
        "+1",
        " 1",
        "1 ",
        "1.5",
        "99",
        "100",
        "101",
        "1000",
        "65535",
        "65536",
        "2147483647",
        "2147483648",
        "4294967295",
        "9223372036854775807",
        "9223372036854775808",
        "1k",
        "1Kb",
        "1mb",
        "1g",
        "1gb",
        "1tb",
        "kb",
        "5%",
        "100%",
        "101%",
        "yes",
        "NO",
        "no one",
        "x",
        "a/b",
        "save now",
        "nosave save",
        "60 1",
        "60 1 ",
        "Ag",
        "normal 1mb 1 1",
    ];
    // These change or depend on the machine or the connection, or 7.0 differs from 7.2 or knows fewer values. The first two refuse what
    // would break nodes.conf, as in Redis 8.
    const SKIPPED: [&str; 19] = [
        "cluster-announce-ip",
        "cluster-announce-human-nodename",
        "bind",
        "port",
        "maxclients",
        "appendonly",
        "oom-score-adj",
        "oom-score-adj-values",
        "tls-port",
        "tls-cluster",
        "tls-replication",
        "activedefrag",
        "dir",
        "requirepass",
        "locale-collate",
        "loglevel",
        "watchdog-period",
        "shutdown-on-sigint",
        "shutdown-on-sigterm",
    ];
    // Redis's C arithmetic overflows here; and we do not keep a minus zero.
    const DIFFERENT: [(&str, &str); 2] =
        [("maxmemory-clients", "9223372036854775808"), ("latency-tracking-info-percentiles", "-0")];
    let server = Setup::of(program).start();
    let mut redis = server.client();
    let mut compared = 0;
    let mut config = Config::default();
    let mut differences = Vec::new();
    for (id, directive) in Id::ALL.iter().zip(TABLE) {
        let name = directive.name;
        let is_unknown = set(&mut redis, name, "\x01").contains("Unknown option");
        let is_built = !matches!(directive.effect, Effect::Missing(_));
        if is_unknown || SKIPPED.contains(&name) || !is_built {
            continue;
        }
        compared += 1;
        for value in VALUES {
            // Only we take a percentage for maxmemory.
            if DIFFERENT.contains(&(name, value)) || name == "maxmemory" && value.ends_with('%') {
                continue;
            }
            let theirs = set(&mut redis, name, value);
            let ours = match config.set(&[(name, value)], SetContext::default()) {
                Ok(_) => "+OK".to_string(),
                Err(error) => format!("-ERR {error}"),
            };
            // Unlike Redis, we accept the present value of a directive that cannot be changed.
            if ours == "+OK" && theirs.ends_with("can't set immutable config") {
                assert_eq!(config.show(*id), Config::default().show(*id), "{name} {value:?}");
                continue;
            }
            let (their_value, our_value) = (get(&mut redis, name), config.show(*id));
            if theirs != ours || (their_value != our_value && theirs == "+OK") {
                let text = |bytes: &[u8]| String::from_utf8_lossy(&arguments::quote(bytes)).into_owned();
                differences.push(format!(
                    "{name} {value:?}: redis {theirs} {}, ours {ours} {}",
                    text(&their_value),
                    text(&our_value)
                ));
            }
        }
    }
    assert!(compared > 100, "only {compared} directives were compared");
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
