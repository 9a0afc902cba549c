//! A script that stops all cores, as INFO, the metrics, the console and `ringslot status` show it.

use std::time::Duration;

use ringslot_tests::http::{self, login, start};
use ringslot_tests::server::Setup;
use ringslot_tests::tools::{self, Answer};
use ringslot_tests::wait;

const DEADLINE: Duration = Duration::from_secs(120);
/// DBSIZE needs all keys, and the loop takes some milliseconds.
const SCRIPT: &str = "redis.call('DBSIZE') for _ = 1, 1e6 do end return 1";

#[test]
fn a_script_that_keeps_stopping_all_cores_is_named_everywhere() {
    let (server, port) = start(Setup::subject(4).with("min-active-cores", "all"));
    let (mut client, address) = (server.client(), format!("127.0.0.1:{}", server.port()));
    let status = || tools::run(&["status", "--cluster", &address, "--no-wait"]);
    let get = |path: &str, headers: &[&str]| http::get(port, path, headers);
    client.call(&["FLUSHALL"]).ok();
    assert!(client.call(&["INFO", "stops"]).text().contains(":kind=command,name=flushall,stops=1,"));
    assert!(!status().text.contains("stop all cores"));

    let sha = client.call(&["SCRIPT", "LOAD", SCRIPT]).text();
    let mut await_text = |what: &str, parts: &[&str], look: &dyn Fn() -> String| {
        wait::until_ok(what, DEADLINE, || {
            (0..50).for_each(|_| assert!(!client.call(&["EVALSHA", &sha, "0"]).is_error()));
            let text = look();
            parts.iter().all(|part| text.contains(part)).then_some(()).ok_or(text)
        })
    };
    let advice = ["Scripts stop all cores", &format!("script {sha}: "), "in KEYS", "hash tag"];
    await_text("status warns", &advice, &|| {
        let Answer { code, text } = status();
        if code == 1 { text } else { format!("the exit code {code}") }
    });
    await_text("the console warns", &advice, &|| get("/api/nodes", &[]).body);
    let series = format!("\nringslot_stop_cause_seconds_total{{kind=\"script\",name=\"{sha}\"}} ");
    await_text("the metrics name it", &[&series, "\nringslot_all_core_stops_seconds_total "], &|| {
        get("/metrics", &[]).body
    });

    client.call(&["ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-info"]).ok();
    for path in ["/metrics", "/api/nodes"] {
        assert!(!get(path, &[&login("app", "secret")]).body.contains(&sha), "{path}");
    }

    let (page, info) =
        (include_str!("../../../docs/reference/memory.md"), client.call(&["INFO", "stops"]).text());
    let fields =
        info.lines().filter_map(|line| line.split_once(':')).filter(|(name, _)| name.starts_with("all_"));
    fields.for_each(|(name, _)| assert!(page.contains(&format!("`{name}`")), "the manual lacks {name}"));

    client.call(&["CONFIG", "RESETSTAT"]).ok();
    let metrics = get("/metrics", &[]).body;
    assert!(metrics.contains("\nringslot_all_core_stops_total 0\n") && !metrics.contains(&sha), "{metrics}");
    assert!(!status().text.contains("stop all cores"));
}
