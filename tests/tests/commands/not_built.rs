//! Tests that commands which are not built return an error and do nothing.

use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;

fn error_of(value: &Value) -> &str {
    match value {
        Value::Error(text) => text,
        other => panic!("no error: {other:?}"),
    }
}

#[test]
fn a_file_that_asks_for_more_than_there_is_starts_a_node_that_tells_the_truth() {
    let wishes =
        [("oom-score-adj", "yes"), ("bind-source-addr", "127.0.0.1"), ("aof-disable-auto-gc", "yes")];
    let setup = wishes.iter().fold(Setup::subject(1), |setup, (name, value)| setup.with(name, value));
    let server = setup.in_config_file().start();
    let mut client = server.client();
    for (name, in_force) in [("oom-score-adj", "no"), ("bind-source-addr", ""), ("aof-disable-auto-gc", "no")]
    {
        assert_eq!(client.call(&["CONFIG", "GET", name]).items()[1].text(), in_force, "{name}");
    }
    for (name, value) in wishes {
        server.await_log(&format!("'{name} "));
        let refusal = client.call(&["CONFIG", "SET", name, value]);
        assert!(error_of(&refusal).contains("Ringslot does not have"), "{refusal:?}");
    }
    client.call(&["CONFIG", "SET", "oom-score-adj", "no"]).ok();
    assert_eq!(client.call(&["PING"]), Value::Simple("PONG".into()));
}
