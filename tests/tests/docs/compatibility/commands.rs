//! Generates docs/reference/commands.md from the command table, as COMMAND and COMMAND DOCS show it.

use std::collections::{BTreeMap, BTreeSet};

use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;

use super::{check_generated, link_to_heading};

/// The groups in the order of the page: the name in COMMAND DOCS, the heading, and the page that says more.
const GROUPS: &[(&str, &str, &str)] = &[
    ("generic", "Keys and expiry", "differences.md"),
    ("string", "Strings", "differences.md#strings-bitmaps-and-hyperloglogs"),
    ("bitmap", "Bitmaps", "differences.md#strings-bitmaps-and-hyperloglogs"),
    ("hyperloglog", "HyperLogLogs", "differences.md#strings-bitmaps-and-hyperloglogs"),
    ("hash", "Hashes", "differences.md#hashes"),
    ("list", "Lists", "differences.md#lists"),
    ("set", "Sets", "differences.md"),
    ("sorted-set", "Sorted sets", "differences.md#sorted-sets-geo-and-sort"),
    ("geo", "Geo", "differences.md#sorted-sets-geo-and-sort"),
    ("stream", "Streams", "differences.md#streams"),
    ("array", "Arrays", "types.md#arrays"),
    ("json", "JSON", "types.md#json"),
    ("search", "Search", "search.md"),
    ("vector_set", "Vector sets", "types.md#vector-sets"),
    ("timeseries", "Time series", "types.md#time-series"),
    ("bf", "Bloom filters", "types.md#sketches"),
    ("cf", "Cuckoo filters", "types.md#sketches"),
    ("cms", "Count-min sketches", "types.md#sketches"),
    ("topk", "Top-K", "types.md#sketches"),
    ("tdigest", "T-digests", "types.md#sketches"),
    ("pubsub", "Pub/Sub", "differences.md#pubsub-client-side-caching-and-monitor"),
    ("transactions", "Transactions", "differences.md#transactions"),
    ("scripting", "Scripts and functions", "differences.md#scripts-and-functions"),
    ("connection", "Connections", "differences.md#clients"),
    ("server", "Server", "differences.md"),
    ("cluster", "Cluster", "differences.md#cluster"),
];

/// The commands that no published server has, each with the page that describes it and its subcommands.
const OWN: &[(&str, &str)] = &[
    ("BIGKEYS", "differences.md#ringslots-own-commands"),
    ("BROWSE", "../internals/admin-port.md#browse"),
    ("CLIENT MAINT_NOTIFICATIONS", "differences.md#ringslots-own-commands"),
    ("CLUSTER SYNC", "../manual/failover.md#sync-commit-synchronous-replication-without-data-loss"),
    ("RELAY", "clients.md#plain-ports"),
    ("STATSHISTORY", "../internals/admin-port.md#statshistory"),
];

/// The flags that say where a command is allowed, in the words that the top of the page explains.
const FLAGS: &[(&str, &str)] = &[
    ("readonly", "read"),
    ("write", "write"),
    ("denyoom", "needs memory"),
    ("noscript", "not in scripts"),
    ("no_multi", "not in MULTI"),
    ("no_auth", "before AUTH"),
    ("loading", "while loading"),
    ("stale", "while stale"),
    ("allow_busy", "while busy"),
];

/// Returns the page about a command or subcommand, if only Ringslot has it.
pub(super) fn page_of_own(name: &str) -> Option<&'static str> {
    OWN.iter().find(|(own, _)| name == *own || name.split(' ').next() == Some(*own)).map(|(_, page)| *page)
}

/// Returns a field of a map, which RESP2 sends as a list of names and values.
fn field<'a>(map: &'a Value, name: &str) -> Option<&'a Value> {
    map.items().chunks(2).find(|pair| pair[0].text() == name).map(|pair| &pair[1])
}

fn text(map: &Value, name: &str) -> String {
    field(map, name).map(Value::text).unwrap_or_default()
}

fn list<'a>(map: &'a Value, name: &str) -> &'a [Value] {
    field(map, name).map(Value::items).unwrap_or_default()
}

fn has(flags: &[Value], name: &str) -> bool {
    flags.iter().any(|flag| flag.text() == name)
}

/// Returns the syntax of an argument, such as `[EX seconds | KEEPTTL]`.
fn syntax(argument: &Value) -> String {
    let flags = list(argument, "flags");
    let (is_optional, is_repeated) = (has(flags, "optional"), has(flags, "multiple"));
    let token = match field(argument, "token").map(Value::text) {
        Some(token) if token.is_empty() => "\"\"".to_owned(),
        token => token.unwrap_or_default(),
    };
    let parts: Vec<String> = list(argument, "arguments").iter().map(syntax).collect();
    let value = match text(argument, "type").as_str() {
        "pure-token" => String::new(),
        "block" => parts.join(" "),
        "oneof" if is_optional && !is_repeated && token.is_empty() => parts.join(" | "),
        "oneof" => format!("<{}>", parts.join(" | ")),
        _ => text(argument, "display_text"),
    };
    let mut whole = format!("{token} {value}").trim().to_owned();
    if is_repeated && whole.starts_with('<') {
        // Some choices are too long to be written twice.
        whole.push_str(" ...");
    } else if is_repeated {
        let again = if has(flags, "multiple_token") || value.is_empty() { &whole } else { &value };
        whole = format!("{whole} [{again} ...]");
    }
    if is_optional {
        whole = format!("[{whole}]");
    }
    whole
}

/// Returns the row of a command, from its entries in COMMAND DOCS and COMMAND.
fn row(name: &str, doc: &Value, info: &[Value]) -> String {
    let mut call = vec![name.to_owned()];
    call.extend(list(doc, "arguments").iter().map(syntax));
    let mut summary = text(doc, "summary");
    if let Some(instead) = field(doc, "replaced_by") {
        summary = format!("{summary} Deprecated: use {}.", instead.text().replace("`!", "`"));
    }
    if has(list(doc, "doc_flags"), "syscmd") {
        summary.push_str(" Not meant for applications.");
    }
    if let Some(page) = page_of_own(name) {
        summary = format!("{summary} [Ringslot only]({page}).");
    }
    let flags = FLAGS.iter().filter(|(flag, _)| has(info[2].items(), flag));
    let cells = [
        format!("`{}`", call.join(" ")),
        summary,
        text(doc, "complexity").replace('*', "\\*"),
        flags.map(|(_, words)| *words).collect::<Vec<_>>().join(", "),
        info[6].items().iter().map(Value::text).collect::<Vec<_>>().join(" "),
    ];
    format!("| {} |", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

#[test]
fn the_reference_is_what_the_command_table_says() {
    let server = Setup::subject(1).start();
    let (docs, infos) = (server.client().call(&["COMMAND", "DOCS"]), server.client().call(&["COMMAND"]));
    let mut groups: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    let mut pending: Vec<(&Value, &Value)> = infos.items().iter().map(|info| (info, &docs)).collect();
    while let Some((info, docs)) = pending.pop() {
        let info = info.items();
        let doc = field(docs, &info[0].text()).expect("each command is described");
        if let Some(docs) = field(doc, "subcommands") {
            pending.extend(info[9].items().iter().map(|info| (info, docs)));
            // A command that needs a subcommand, unlike COMMAND, gets no row of its own.
            if info[1].integer() != -1 {
                continue;
            }
        }
        let name = info[0].text().replace('|', " ").to_uppercase();
        groups.entry(text(doc, "group")).or_default().insert(name.clone(), row(&name, doc, info));
    }

    let mut index = vec!["## All commands by group\n\n| group | commands |\n|---|---|".to_owned()];
    let mut tables = Vec::new();
    for (group, heading, page) in GROUPS {
        let rows = groups.remove(*group).unwrap_or_else(|| panic!("{group} has no commands"));
        let names: BTreeSet<&str> = rows.keys().filter_map(|name| name.split(' ').next()).collect();
        index.push(format!("| {} | {} |", link_to_heading(heading), Vec::from_iter(names).join(", ")));
        let topic = if page.starts_with("differences") { "" } else { "limits and " };
        tables.push(format!(
            "\n## {heading}\n\nSee also the [{topic}differences from Redis]({page}).\n\n\
             | syntax | what it does | complexity | flags | ACL categories |\n|---|---|---|---|---|"
        ));
        tables.extend(rows.into_values());
    }
    assert!(groups.is_empty(), "GROUPS lacks {:?}", groups.keys());
    check_generated("docs/reference/commands.md", &[index, tables].concat().join("\n"));
}
