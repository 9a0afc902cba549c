//! Reads all data of a side with ordinary commands, in a form that does not depend on the server or on encodings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::mirror::{MARKER, Mirror};
use ringslot_tests::reply::{Value, quoted};
use ringslot_tests::server::Server;
use ringslot_tests::values::{Args, args};
use ringslot_tests::wait;

/// By then the keys that tests let expire are gone on both sides.
const EXPIRED: Duration = Duration::from_secs(10);
/// The bytes of a HyperLogLog before its registers. They include a cache.
const HLL_HEADER: usize = 16;
/// MIGRATE sends a TTL, so a slot move in the target delays an expiry by the time of the transfer.
const TRANSFER_MS: u64 = 2000;

/// The parts of each value and its expiry, by database and key.
type Data = BTreeMap<String, (Vec<String>, i64)>;

/// Waits until the running tool has made the primaries of both sides equal, apart from its marker.
#[track_caller]
pub fn await_equal(mirror: &mut Mirror, source: &[&Server], target: &[&Server]) {
    mirror.until("both sides are equal", |_| {
        let mut copy = read(target)?;
        copy.remove(&name("0", MARKER.as_bytes()));
        compare(&read(source)?, &copy, target.len())
    });
}

/// Lets the tool finish. Panics unless the primaries of both sides are equal then.
#[track_caller]
pub fn finish_equal(mirror: Mirror, source: &[&Server], target: &[&Server]) {
    let what = format!("{}both sides are equal", mirror.finish());
    assert!(!what.contains("has not sent"), "{what}");
    wait::until_ok(&what, EXPIRED, || compare(&read(source)?, &read(target)?, target.len()));
}

fn compare(source: &Data, target: &Data, target_shards: usize) -> Result<(), String> {
    let tolerance = if target_shards > 1 { TRANSFER_MS } else { 0 };
    let difference = |key: &String| match (source.get(key), target.get(key)) {
        (Some((one, _)), Some((other, _))) if one != other => {
            let at = one.iter().zip(other).take_while(|(one, other)| one == other).count();
            let [one, other] = [one, other].map(|parts| parts.get(at).map_or("nothing", String::as_str));
            Some(format!("{key}, part {at}: the source has {one:.200}, the target {other:.200}"))
        }
        (Some((_, one)), Some((_, other))) => (one.abs_diff(*other) > tolerance)
            .then(|| format!("{key} expires at {one}, in the target at {other}")),
        (Some(_), None) => Some(format!("{key} is only in the source")),
        (None, _) => Some(format!("{key} is only in the target")),
    };
    let keys: BTreeSet<_> = source.keys().chain(target.keys()).collect();
    let first: Vec<String> = keys.into_iter().filter_map(difference).take(10).collect();
    first.is_empty().then_some(()).ok_or(first.join("\n"))
}

fn name(database: &str, key: &[u8]) -> String {
    format!("{} in database {database}", quoted(key, key.len()))
}

fn read(primaries: &[&Server]) -> Result<Data, String> {
    let (mut data, mut libraries) = (Data::new(), BTreeSet::new());
    for server in primaries {
        let client = &mut server.client();
        let replies = ask(client, ["INFO keyspace", "FUNCTION LIST WITHCODE"].map(args))?;
        let codes = replies[1].items().iter().map(|library| field(library, "library_code").text());
        libraries.insert(format!("{:?}", BTreeSet::from_iter(codes)));
        for (database, _) in
            replies[0].text().lines().filter_map(|line| line.strip_prefix("db")?.split_once(':'))
        {
            read_database(client, database, &mut data)?;
        }
    }
    data.insert("the functions of each primary".into(), (Vec::from_iter(libraries), -1));
    Ok(data)
}

fn read_database(client: &mut Client, database: &str, data: &mut Data) -> Result<(), String> {
    let replies = ask(client, [args(&format!("SELECT {database}")), args("KEYS *")])?;
    let keys: Vec<&[u8]> = replies[1].items().iter().map(Value::bytes).collect();
    let kinds = ask(client, keys.iter().map(|key| with_key("TYPE #", key)))?;
    let expiries = ask(client, keys.iter().map(|key| with_key("PEXPIRETIME #", key)))?;
    let values = ask(client, keys.iter().zip(&kinds).map(|(key, kind)| with_key(reader(&kind.text()), key)))?;
    for (at, key) in keys.into_iter().enumerate() {
        let kind = kinds[at].text();
        let mut parts =
            if kind == "hash" { fields(client, key, &values[at]) } else { parts(&kind, &values[at]) };
        parts.push(kind);
        if data.insert(name(database, key), (parts, expiries[at].integer())).is_some() {
            return Err(format!("two primaries have {}", name(database, key)));
        }
    }
    Ok(())
}

/// Sends a pipeline. An error is no reason to panic, since the tool may replace a key while the test reads it.
fn ask(client: &mut Client, commands: impl IntoIterator<Item = Args>) -> Result<Vec<Value>, String> {
    let replies = client.pipeline(&Vec::from_iter(commands));
    replies.iter().find(|reply| reply.is_error()).map(Value::text).map_or(Ok(replies), Err)
}

fn with_key(command: &str, key: &[u8]) -> Args {
    args(command).into_iter().map(|arg| if arg == b"#" { key.to_vec() } else { arg }).collect()
}

fn reader(kind: &str) -> &'static str {
    match kind {
        "string" => "GET #",
        "list" => "LRANGE # 0 -1",
        "set" => "SMEMBERS #",
        "zset" => "ZRANGE # 0 -1 WITHSCORES",
        "hash" => "HGETALL #",
        "stream" => "XINFO STREAM # FULL COUNT 0",
        "ReJSON-RL" => "JSON.GET #",
        _ => "DEBUG DIGEST-VALUE #",
    }
}

fn parts(kind: &str, value: &Value) -> Vec<String> {
    match (kind, value) {
        ("stream", _) => stream(value),
        ("set", _) => Vec::from_iter(value.items().iter().map(shown).collect::<BTreeSet<_>>()),
        (_, Value::Array(items)) => items.iter().map(shown).collect(),
        (_, Value::Bulk(bytes)) if bytes.starts_with(b"HYLL") => {
            vec![quoted(&bytes[HLL_HEADER..], bytes.len())]
        }
        _ => vec![shown(value)],
    }
}

fn fields(client: &mut Client, key: &[u8], hash: &Value) -> Vec<String> {
    let pairs = hash.items().chunks(2);
    let mut command = with_key(&format!("HPEXPIRETIME # FIELDS {}", pairs.len()), key);
    command.extend(pairs.clone().map(|pair| pair[0].bytes().to_vec()));
    let expiries = match client.call(&command) {
        Value::Array(expiries) => expiries,
        // Before Redis 7.4, no field expires.
        _ => vec![Value::Integer(-1); pairs.len()],
    };
    let fields = pairs.zip(&expiries).map(|(pair, expiry)| [&pair[0], &pair[1], expiry].map(shown).join(" "));
    Vec::from_iter(fields.collect::<BTreeSet<_>>())
}

/// Leaves out the times and counts of deliveries, which the tool does not promise.
fn stream(info: &Value) -> Vec<String> {
    let mut parts: Vec<String> = field(info, "entries").items().iter().map(shown).collect();
    parts.extend(
        ["last-generated-id", "entries-added"].map(|name| format!("{name} {}", shown(field(info, name)))),
    );
    for group in field(info, "groups").items() {
        parts.push(["name", "last-delivered-id"].map(|name| shown(field(group, name))).join(" has read "));
        for pending in field(group, "pending").items() {
            let [id, consumer, ..] = pending.items() else { panic!("{pending:?}") };
            parts.push(format!("pending {}", [id, consumer].map(shown).join(" ")));
        }
    }
    parts
}

/// Returns a value of a reply in which names and values alternate.
#[track_caller]
fn field<'a>(map: &'a Value, name: &str) -> &'a Value {
    &map.items().chunks(2).find(|pair| pair[0].text() == name).expect(name)[1]
}

/// Returns a reply as one line.
pub fn shown(value: &Value) -> String {
    match value {
        Value::Bulk(bytes) => bytes.escape_ascii().to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Array(items) => format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(" ")),
        other => format!("{other:?}"),
    }
}
