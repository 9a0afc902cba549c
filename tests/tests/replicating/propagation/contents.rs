//! The keys of a server as text, in a form that Ringslot and Valkey share.

use ringslot_tests::client::Client;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use ringslot_tests::values::args;
use std::collections::BTreeMap;

/// The samples use no further databases.
pub const DATABASES: usize = 3;
/// Fields of XINFO STREAM that tell how a stream is stored, when a consumer was seen, and the lag, which each server estimates.
const LOCAL: [&str; 5] = ["lag", "radix-tree-keys", "radix-tree-nodes", "seen-time", "active-time"];

/// The expiry and the value of each key, by its database and name.
pub type Contents = BTreeMap<(usize, String), String>;

pub fn contents(server: &Server) -> Contents {
    let (mut client, mut all) = (server.client(), Contents::new());
    // A replica in a cluster needs this, and other servers may refuse it.
    client.call(&["READONLY"]);
    for db in 0..DATABASES {
        client.call(&["SELECT", &db.to_string()]).ok();
        let keys: Vec<String> = client.call(&["KEYS", "*"]).items().iter().map(Value::text).collect();
        let kinds = ask(&mut client, keys.iter().map(|key| format!("TYPE {key}")));
        let expiries = ask(&mut client, keys.iter().map(|key| format!("PEXPIRETIME {key}")));
        let values = ask(&mut client, keys.iter().zip(&kinds).map(|(key, kind)| question(key, &kind.text())));
        for (at, key) in keys.into_iter().enumerate() {
            let value = describe(&mut client, &key, &kinds[at].text(), &values[at]);
            all.insert((db, key), format!("{value} until {}", expiries[at].integer()));
        }
    }
    all
}

/// Returns the names of the libraries of functions.
pub fn libraries(server: &Server) -> Vec<String> {
    let list = server.client().call(&["FUNCTION", "LIST"]);
    sorted(list.items().iter().map(|library| library.items()[1].text()))
}

#[track_caller]
pub fn assert_same(source: &Contents, copy: &Contents) {
    let differs = |key: &&(usize, String)| source.get(key) != copy.get(key);
    let shown = |key| format!("{key:?}\n  source {:?}\n  copy   {:?}\n", source.get(key), copy.get(key));
    let keys = source.keys().chain(copy.keys().filter(|key| !source.contains_key(key)));
    let found: String = keys.filter(differs).map(shown).collect();
    assert!(found.is_empty(), "{found:.20000}");
}

fn ask(client: &mut Client, questions: impl Iterator<Item = String>) -> Vec<Value> {
    client.pipeline(&questions.map(|question| args(&question)).collect::<Vec<_>>())
}

fn question(key: &str, kind: &str) -> String {
    match kind {
        "string" => format!("GET {key}"),
        "list" => format!("LRANGE {key} 0 -1"),
        "set" => format!("SMEMBERS {key}"),
        "zset" => format!("ZRANGE {key} 0 -1 WITHSCORES"),
        "hash" => format!("HGETALL {key}"),
        "stream" => format!("XINFO STREAM {key} FULL"),
        // Only Ringslot has the further types here.
        _ => format!("DUMP {key}"),
    }
}

fn describe(client: &mut Client, key: &str, kind: &str, value: &Value) -> String {
    let pairs = || value.items().chunks(2).map(|pair| (pair[0].text(), pair[1].text()));
    let parts = match kind {
        "set" => sorted(value.items().iter().map(Value::text)),
        "zset" => pairs().map(|(member, score)| format!("{member}={:?}", score.parse::<f64>())).collect(),
        "hash" => sorted(pairs().map(|(field, text)| {
            format!(
                "{field}={text} until {}",
                flat(&client.call(&["HPEXPIRETIME", key, "FIELDS", "1", &field]))
            )
        })),
        _ => vec![flat(value)],
    };
    format!("{kind} {}", parts.join(", "))
}

fn flat(value: &Value) -> String {
    match value {
        Value::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Value::Array(items) => {
            let kept = items.chunks(2).filter(|pair| !LOCAL.contains(&&*pair[0].text()));
            format!("[{}]", kept.flatten().map(flat).collect::<Vec<_>>().join(" "))
        }
        other => other.text(),
    }
}

fn sorted(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<String> = texts.collect();
    texts.sort();
    texts
}
