//! Tests that COMMANDLOG has large requests and replies, whichever cores have run the commands.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::server;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::with_peers;

/// Returns the entries of a reply without what differs between servers: their times and the client's address.
fn without_times(reply: Value) -> Value {
    let Value::Array(entries) = reply else { return reply };
    let kept = |entry: &Value| Value::Array([0, 2, 3, 5].map(|at| entry.items()[at].clone()).to_vec());
    Value::Array(entries.iter().map(kept).collect())
}

/// Returns the size, the arguments and the client's name of each entry, oldest first.
fn entries(client: &mut Client, log: &str) -> Vec<(usize, Vec<String>, String)> {
    let entry = |entry: &Value| {
        let parts = entry.items();
        (parts[2].integer() as usize, parts[3].items().iter().map(Value::text).collect(), parts[5].text())
    };
    client.call(&["COMMANDLOG", "GET", "-1", log]).items().iter().rev().map(entry).collect()
}

#[test]
fn a_command_for_several_cores_counts_as_a_whole() {
    for cores in [1, 4] {
        let limits = [("commandlog-request-larger-than", "1000"), ("commandlog-reply-larger-than", "1000")];
        let server = server(Program::subject(), cores, &limits);
        let mut client = server.client();
        client.call(&["CLIENT", "SETNAME", "joe"]).ok();
        let (value, keys) = ("v".repeat(100), ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j"]);
        let mset: Vec<&str> =
            ["MSET"].into_iter().chain(keys.iter().flat_map(|key| [*key, &value])).collect();
        let mget: Vec<&str> = ["MGET"].into_iter().chain(keys).collect();
        client.pipeline(&[mset.clone(), vec!["GET", "a"], mget.clone(), vec!["MGET", "a", "b", "c"]]);
        let entry = |size, words: &[&str]| {
            (size, words.iter().map(|word| word.to_string()).collect(), "joe".to_owned())
        };
        assert_eq!(entries(&mut client, "large-request"), [entry(encode(&mset).len(), &mset)]);
        assert_eq!(entries(&mut client, "large-reply")[0], entry(5 + 10 * 108, &mget));
        // The second entry is the reply that has shown the large request.
        assert_eq!(entries(&mut client, "large-reply")[1].1[0], "COMMANDLOG");
    }
}

#[test]
fn huge_values_are_logged_by_default_and_secrets_are_not() {
    let server = server(Program::subject(), 2, &[]);
    let (mut client, huge) = (server.client(), "v".repeat(3 << 20));
    client.call(&["SET", "k", &huge]).ok();
    client.call(&["GET", "k"]);
    client.call(&["AUTH", "joe", &huge]);
    let requests = entries(&mut client, "large-request");
    assert_eq!((requests.len(), requests[0].0), (2, encode(&["SET", "k", &huge]).len()));
    assert_eq!(requests[1].1, ["AUTH", "(redacted)", "(redacted)"]);
    assert_eq!(
        entries(&mut client, "large-reply"),
        [(huge.len() + 12, vec!["GET".into(), "k".into()], String::new())]
    );
}

fn draw_command(random: &mut Random) -> Vec<String> {
    let key = |random: &mut Random| format!("key:{}", random.below(8));
    let pair = |random: &mut Random| [key(random), "v".repeat(random.below(400))];
    let (name, arguments): (_, Vec<String>) = match random.below(5) {
        0 => ("SET", pair(random).into()),
        1 => ("GET", vec![key(random)]),
        2 => ("MSET", (0..=random.below(20)).flat_map(|_| pair(random)).collect()),
        3 => ("MGET", (0..=random.below(40)).map(|_| key(random)).collect()),
        _ => ("ECHO", vec!["e".repeat(random.below(600))]),
    };
    [name.to_owned()].into_iter().chain(arguments).collect()
}

with_peers!(random_commands_leave_the_same_logs: valkey);
fn random_commands_leave_the_same_logs(theirs: &Program) {
    for (cores, protocol) in [(1, "2"), (1, "3"), (4, "2"), (4, "3")] {
        let limits = [("commandlog-large-request-max-len", "20"), ("slowlog-log-slower-than", "-1")];
        let servers = [theirs.clone(), Program::subject()].map(|program| server(program, cores, &limits));
        let mut clients = servers.each_ref().map(|server| server.client());
        for client in &mut clients {
            client.call(&["HELLO", protocol, "SETNAME", "joe"]);
        }
        let mut random = Random::new(cores as u64 * 10 + u64::from(protocol == "3"));
        for _ in 0..150 {
            let limit = |random: &mut Random| *random.pick(&["-1", "150", "300", "2000"]);
            let (request, reply) = (limit(&mut random), limit(&mut random));
            let commands: Vec<_> = (0..=random.below(6)).map(|_| draw_command(&mut random)).collect();
            let log =
                *random.pick(&["large-request", "LARGE-REPLY", "large-request", "large-reply", "slow", "x"]);
            let question = match random.below(8) {
                0 => vec!["COMMANDLOG", *random.pick(&["LEN", "RESET", "GET"]), log],
                _ => vec!["COMMANDLOG", "GET", *random.pick(&["-1", "-1", "0", "3", "-2", "x"]), log],
            };
            let [expected, found] = clients.each_mut().map(|client| {
                let set = |client: &mut Client, request, reply| {
                    client
                        .call(&[
                            "CONFIG",
                            "SET",
                            "commandlog-request-larger-than",
                            request,
                            "commandlog-reply-larger-than",
                            reply,
                        ])
                        .ok()
                };
                set(client, request, reply);
                client.pipeline(&commands);
                // The size of the question's own reply depends on times and ports.
                set(client, "-1", "-1");
                without_times(client.call(&question))
            });
            assert_eq!(found, expected, "{question:?} on {cores} cores");
        }
    }
}
