//! Tests the console's browser for keys by its JSON: what it finds, whom it shows what, and its bounds.

use std::collections::BTreeMap;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::http::{get, login, start};
use ringslot_tests::nodes::{join_halves, my_id};
use ringslot_tests::server::Setup;
use ringslot_tests::wait;
use serde_json::{Value, json};

const DEADLINE: Duration = Duration::from_secs(60);

#[track_caller]
fn say(client: &mut Client, line: &str) {
    let reply = client.call(&line.split(' ').collect::<Vec<_>>());
    assert!(!reply.is_error(), "{line}: {reply:?}");
}

/// What all pages of a search have: the keys by `db name`, and the reasons of the gaps.
#[derive(Debug, Default)]
struct Found {
    keys: BTreeMap<String, Value>,
    gaps: Vec<String>,
    pages: usize,
}

impl Found {
    fn names(&self) -> Vec<&str> {
        self.keys.keys().map(String::as_str).collect()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// Follows the cursors of a search to its end, and calls `between` after each page.
fn search_with(
    port: u16,
    pattern: &str,
    headers: &[&str],
    mut between: impl FnMut(),
) -> Result<Found, String> {
    let (mut found, mut cursor) = (Found::default(), String::new());
    loop {
        let response = get(port, &format!("/api/browse?pattern={pattern}{cursor}"), headers);
        let page: Value = serde_json::from_str(&response.body).map_err(|_| response.body)?;
        let rows = page["rows"].as_array().expect("rows");
        assert!(rows.len() <= 250, "{} rows", rows.len());
        found
            .keys
            .extend(rows.iter().map(|row| (format!("{} {}", row["db"], text(&row["name"])), row.clone())));
        found
            .gaps
            .extend(page["gaps"].as_array().expect("gaps").iter().map(|gap| text(&gap["reason"]).into()));
        found.pages += 1;
        match page["cursor"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Ok(found),
        }
        between();
    }
}

/// Searches until the result is as wanted.
#[track_caller]
fn await_search(port: u16, pattern: &str, headers: &[&str], is_wanted: impl Fn(&Found) -> bool) -> Found {
    wait::until_ok(pattern, DEADLINE, || match search_with(port, pattern, headers, || ())? {
        found if is_wanted(&found) => Ok(found),
        found => Err(format!("{} keys, gaps {:?}", found.keys.len(), found.gaps)),
    })
}

#[track_caller]
fn search(port: u16, pattern: &str, headers: &[&str]) -> Found {
    await_search(port, pattern, headers, |found| found.gaps.is_empty())
}

/// Returns the status of the request for a value, and its JSON or null.
#[track_caller]
fn value(port: u16, db: u16, name: &[u8], headers: &[&str]) -> (u16, Value) {
    let id: String = name.iter().map(|byte| format!("{byte:02x}")).collect();
    let response = wait::until_ok("a value", DEADLINE, || {
        let response = get(port, &format!("/api/value?db={db}&key={id}"), headers);
        if response.status == 503 { Err(response.body) } else { Ok(response) }
    });
    assert!(response.body.len() < 1 << 20, "{} bytes", response.body.len());
    (response.status, serde_json::from_str(&response.body).unwrap_or_default())
}

#[test]
fn a_search_finds_the_keys_of_all_shards_cores_and_databases_while_slots_move() {
    let setup = |cores| Setup::subject(cores).cluster().with("cluster-databases", "3");
    let ((first, port), second) = (start(setup(2)), setup(3).start());
    join_halves(&first, &second);
    let [mut here, mut there] = [first.client(), second.client()];
    // Each node takes its part. One slot has more keys than a page.
    let names = (0..1500).map(|n| format!("k{n}")).chain((0..500).map(|n| format!("k{{b}}{n}")));
    let sets: Vec<Vec<String>> = names.map(|name| vec!["SET".into(), name, "v".into()]).collect();
    here.pipeline(&sets);
    there.pipeline(&sets);
    for line in ["SELECT 2", "SET a v", "SELECT 0"] {
        say(&mut there, line);
    }
    let found = await_search(port, "*", &[], |found| found.gaps.is_empty() && found.keys.contains_key("2 a"));
    assert!(found.keys.len() == 2001 && found.pages >= 10, "{} in {} pages", found.keys.len(), found.pages);
    assert_eq!(search(port, "k149?", &[]).keys.len(), 10);
    assert_eq!(search(port, "k7", &[]).names(), ["0 k7"]);

    // The slots leave after the first page, and before the search comes to them.
    let mut moves = Some(format!("CLUSTER MIGRATESLOTS SLOTSRANGE 3000 4000 NODE {}", my_id(&mut there)));
    let moved = search_with(port, "k*", &[], || {
        let Some(line) = moves.take() else { return };
        say(&mut here, &line);
        let mut has_left = || here.call(&["GET", "b"]).is_error() && !there.call(&["GET", "b"]).is_error();
        wait::until(DEADLINE, || has_left().then_some(())).expect("the slots move");
    });
    let moved = moved.expect("pages");
    assert!(moved.keys.len() == 2000 || !moved.gaps.is_empty(), "{} keys", moved.keys.len());
    assert_eq!(search(port, "k*", &[]).keys.len(), 2000);

    say(&mut here, &format!("CLUSTER SETSLOT 7 MIGRATING {}", my_id(&mut there)));
    await_search(port, "*", &[], |found| {
        found.gaps.iter().any(|gap| gap.starts_with("slot 7 is being moved"))
    });
    second.crash();
    await_search(port, "k*", &[], |found| {
        found.gaps.iter().any(|gap| gap == "the cluster bus does not reach it")
    });
}

#[test]
fn values_of_all_types_are_bounded_and_looking_leaves_no_trace() {
    let setup = Setup::subject(2).with("admin-show-values", "yes").with("maxmemory-policy", "allkeys-lfu");
    let (server, port) = start(setup.with("lfu-log-factor", "0").with("lfu-decay-time", "0"));
    let (mut client, huge) = (server.client(), "x".repeat(20 << 20));
    for line in [
        "SET string HUGE EX 1000",
        "RPUSH list HUGE",
        "SADD set HUGE",
        "ZADD zset 1.5 HUGE",
        "HSET hash f HUGE",
    ] {
        say(&mut client, &line.replace("HUGE", &huge));
    }
    say(&mut client, &format!("XADD stream 1-1 f {huge}{}", " g 1".repeat(5000)));
    say(&mut client, &format!("RPUSH list{}", " e".repeat(5000)));
    say(&mut client, &format!("SET {huge} v"));
    let binary = b"\xff\0 &%+*\\";
    client.call(&[&b"SET"[..], binary, b"<b>\xfe"]).ok();
    let traces = |client: &mut Client| {
        let info = client.call(&["INFO", "stats"]).text();
        info.lines().filter(|line| line.starts_with("keyspace_")).collect::<String>()
    };
    let uses = client.call(&["OBJECT", "FREQ", "list"]).integer();
    let before = traces(&mut client);

    let found = search(port, "*", &[]);
    assert_eq!(found.keys.len(), 8, "{:?}", found.names());
    let [string, list] = ["0 string", "0 list"].map(|name| &found.keys[name]);
    assert!(string["ttl_ms"].as_u64() > Some(0) && string["memory"].as_u64() > Some(20 << 20), "{string}");
    assert_eq!(
        [&list["kind"], &list["ttl_ms"], &list["length"]],
        [&json!("list"), &Value::Null, &json!(5001)]
    );
    let long = found.keys.values().find(|key| key["name_bytes"] == huge.len()).expect("the long name");
    assert!(long["id"].is_null() && text(&long["name"]).len() < 300, "{long}");
    for (name, cell, rows) in
        [("string", 0, 1), ("list", 0, 100), ("set", 0, 1), ("zset", 0, 1), ("hash", 1, 1), ("stream", 3, 1)]
    {
        let (_, value) = value(port, 0, name.as_bytes(), &[]);
        let cell = &value["rows"][0][cell];
        assert_eq!((text(&value["key"]["kind"]), value["rows"].as_array().map(Vec::len)), (name, Some(rows)));
        assert_eq!(cell["left_out"], huge.len() - text(&cell["text"]).len(), "{name}");
    }
    assert_eq!(value(port, 0, b"zset", &[]).1["rows"][0][1]["text"], "1.5");
    assert_eq!(search(port, "%5Cxff*", &[]).keys[r"0 \xff\x00 &%+*\\"]["id"], "ff002026252b2a5c");
    assert_eq!(value(port, 0, binary, &[]).1["rows"][0][0]["text"], r"<b>\xfe");
    assert!(text(&value(port, 0, b"none", &[]).1["note"]).starts_with("There is no such key"));

    assert_eq!(traces(&mut client), before);
    assert_eq!(client.call(&["OBJECT", "FREQ", "list"]).integer(), uses);
    for path in ["/api/value?key=f", "/api/value?db=x&key=66", "/api/browse?cursor=1"] {
        assert_eq!(get(port, path, &[]).status, 400, "{path}");
    }
    for path in ["/api/browse", "/api/value?key=66", "/login"] {
        for header in ["Origin: http://localhost:1", "Sec-Fetch-Site: cross-site"] {
            assert_eq!(get(port, path, &[header]).status, 403, "{path} with {header}");
        }
    }
}

#[test]
fn names_follow_acl_and_values_need_a_password() {
    let setup = || Setup::subject(1).cluster().with("cluster-databases", "2");
    let ((first, port), second) = (start(setup()), setup().start());
    join_halves(&first, &second);
    let [mut here, mut there] = [first.client(), second.client()];
    for (client, tag) in [(&mut here, "{b}"), (&mut there, "{a}")] {
        for line in ["SET app:# 1", "HSET app:hash# f 1", "SET other# 1", "SELECT 1", "SET app:one# 1"] {
            say(client, &line.replace('#', tag));
        }
        for user in
            ["app %R~app:* %W~other* db=0 -@hash", "one ~* db=1", "names ~* -browse|value", "blind ~* -scan"]
        {
            say(client, &format!("ACL SETUSER {}", user.replacen(' ', " on >pw +@read +info +cluster ", 1)));
        }
    }
    let [app, one, names, blind, any] =
        ["app", "one", "names", "blind", "default"].map(|user| login(user, "pw"));
    let status = |db, name: &str, headers: &[&str]| value(port, db, name.as_bytes(), headers).0;

    assert_eq!(
        search(port, "*", &[&app]).names(),
        ["0 app:hash{a}", "0 app:hash{b}", "0 app:{a}", "0 app:{b}"]
    );
    assert_eq!(search(port, "*", &[&one]).names(), ["1 app:one{a}", "1 app:one{b}"]);
    assert_eq!(search(port, "*", &[&names]).keys.len(), 8);
    assert_eq!(get(port, "/api/browse", &[&blind]).status, 403);
    for tag in ["{a}", "{b}"] {
        let [own, hash, other, of_one] =
            ["app:", "app:hash", "other", "app:one"].map(|it| format!("{it}{tag}"));
        assert_eq!(value(port, 0, own.as_bytes(), &[&app]).1["rows"][0][0]["text"], "1");
        assert_eq!(value(port, 1, of_one.as_bytes(), &[&one]).1["rows"][0][0]["text"], "1");
        let (_, hash) = value(port, 0, hash.as_bytes(), &[&app]);
        assert!(hash["rows"] == json!([]) && text(&hash["note"]).contains("HGETALL"), "{hash}");
        let refused = [status(0, &other, &[&app]), status(1, &of_one, &[&app]), status(0, &own, &[&names])];
        assert_eq!(refused, [403; 3]);
        // The user `default` takes any password.
        assert_eq!([status(0, &own, &[]), status(0, &own, &[&any])], [403; 2]);
    }
    assert!(there.call(&["ACL", "LOG"]).items().is_empty(), "nothing that is forbidden was tried");
    assert_eq!([&[][..], &[&any[..]], &[&app[..]]].map(|it| get(port, "/login", it).status), [401, 401, 200]);
    say(&mut here, "CONFIG SET admin-show-values yes");
    assert_eq!(status(0, "other{a}", &[]), 200);

    // The owner of a key has the last word, also for a client that sends the command itself.
    say(&mut there, "ACL SETUSER app resetkeys ~app:hash*");
    assert_eq!(search(port, "*a}", &[&app]).names(), ["0 app:hash{a}"]);
    say(&mut there, "AUTH app pw");
    for line in ["BROWSE VALUE 0 app:{a}", "BROWSE VALUE 1 app:hash{a}", "BROWSE KEYS 1 8192 16383 0 *"] {
        assert!(there.call(&line.split(' ').collect::<Vec<_>>()).text().starts_with("NOPERM"), "{line}");
    }
}
