//! Checks that docs/manual/compatibility.md lists the commands that the server has.
//!
//!     COMMAND LIST: what the command table holds ----.
//!     commands.json: what Redis publishes, by group --'--> table of the page
//!
//! `RINGSLOT_WRITE_TABLES=1 make test SUITE=compatibility` writes the table into the page. A second table has the commands
//! of newer servers that are missing. It is written by hand, and compared with COMMAND LIST of these servers.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::with_peers;

const HEADING: &str = "| group | built | not built |\n|---|---|---|\n";
const MISSING: &str = "| feature | of | missing commands |\n|---|---|---|\n";
const PAGE: &str = "docs/manual/compatibility.md";
/// The release of Redis whose commands are listed as missing if they are not built.
const RELEASE: (u32, u32) = (7, 2);

/// A command, or a subcommand such as `OBJECT FREQ`, as Redis publishes it.
struct Published {
    name: String,
    group: String,
    since: (u32, u32),
}

/// Returns the path of a file of the project.
fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the commands in a file that has one on each line: `"GET": {.. "group": "string", .. "since": "1.0.0" ..},`.
fn published(file: &str) -> Vec<Published> {
    let text = |line: &str, before: &str| Some(line.split_once(before)?.1.split('"').next()?.to_owned());
    let command = |line: &str| {
        let since = text(line, "\"since\": \"")?;
        let mut since = since.split('.').map(|part| part.parse().expect("a version has numbers"));
        Some(Published {
            name: text(line, "\"")?,
            group: text(line, "\"group\": \"")?,
            since: (since.next()?, since.next()?),
        })
    };
    file.lines().filter_map(command).collect()
}

/// Returns the rows of the table. The row of a command with subcommands stands for all of them, except those that have
/// a row of their own.
fn rows(published: &[Published], built: &BTreeSet<String>) -> String {
    let mut groups: BTreeMap<&str, (Vec<&str>, Vec<&str>)> = BTreeMap::new();
    for Published { name, group, since } in published {
        let container = name.split_once(' ').map(|(container, _)| container);
        let row = groups.entry(group).or_default();
        if built.contains(name) {
            if container.is_none() {
                row.0.push(name);
            }
        } else if *since <= RELEASE && container.is_none_or(|container| built.contains(container)) {
            row.1.push(name);
        }
    }
    let row = |(group, (built, missing)): (&str, (Vec<&str>, Vec<&str>))| {
        format!("| {} | {} | {} |\n", group.replace('_', " "), built.join(", "), missing.join(", "))
    };
    groups.into_iter().map(row).collect()
}

/// Returns the commands and subcommands of a server, such as `OBJECT FREQ`.
fn commands_of(program: &Program) -> BTreeSet<String> {
    let reply = Setup::of(program).start().client().call(&["COMMAND", "LIST"]);
    reply.items().iter().map(Value::text).map(|name| name.replace('|', " ").to_uppercase()).collect()
}

with_peers!(each_command_of_a_peer_is_built_or_listed_as_missing);
fn each_command_of_a_peer_is_built_or_listed_as_missing(peer: &Program) {
    let family = match peer.version.0 {
        ..=7 => "Redis 7",
        8 => "Redis 8",
        _ => "Valkey",
    };
    let page = read(PAGE);
    let rows =
        page.split_once(MISSING).expect("the page has the table").1.lines().take_while(|row| !row.is_empty());
    let cells = rows.map(|row| row.split('|').map(str::trim).collect::<Vec<_>>());
    let of_peer = cells.filter(|cells| cells[2].contains(family));
    let listed: BTreeSet<String> = of_peer.flat_map(|cells| cells[3].split(", ").map(String::from)).collect();
    assert_eq!(
        &commands_of(peer) - &commands_of(&Program::subject()),
        listed,
        "missing, and listed in {PAGE}"
    );
}

#[test]
fn the_page_lists_the_commands_that_are_built() {
    let mut built = commands_of(&Program::subject());
    // No published server has them. The page describes them apart.
    for own in [
        "BIGKEYS",
        "BIGKEYS GET",
        "BIGKEYS HELP",
        "BROWSE",
        "BROWSE HELP",
        "BROWSE KEYS",
        "BROWSE VALUE",
        "CLIENT MAINT_NOTIFICATIONS",
        "CLUSTER SYNC",
        "RELAY",
        "STATSHISTORY",
    ] {
        assert!(built.remove(own), "{own}");
    }
    // The page of its module has such a command.
    let pages = ["json", "sketches", "search", "vector-sets"]
        .map(|page| read(&format!("docs/manual/{page}.md")))
        .concat();
    let of_modules: Vec<String> =
        built.extract_if(.., |name| name.contains('.') || name.starts_with('V')).collect();
    let is_named = |name: &&String| name.split(['.', ' ']).all(|part| pages.contains(part));
    assert_eq!(of_modules.iter().find(|name| !is_named(name)), None, "no page names it");
    let mut published = published(&read("crates/commands/tests/commands.json"));
    let known: BTreeSet<String> = published.iter().map(|command| command.name.clone()).collect();
    assert!(built.is_subset(&known), "commands that no group has: {:?}", built.difference(&known));
    // Sentinel is another program.
    published.retain(|command| command.group != "sentinel");
    let rows = rows(&published, &built);

    let page = read(PAGE);
    let (before, rest) = page.split_once(HEADING).expect("the page has the table");
    let (found, after) = rest.split_once("\n\n").expect("text follows the table");
    if env::var_os("RINGSLOT_WRITE_TABLES").is_some() {
        fs::write(path(PAGE), format!("{before}{HEADING}{rows}\n{after}")).expect("the page can be written");
    } else if format!("{found}\n") != rows {
        panic!(
            "{PAGE} lists other commands than the server has. This writes the table anew:\n\
             RINGSLOT_WRITE_TABLES=1 make test SUITE=compatibility"
        );
    }
}

#[test]
fn a_container_stands_for_what_is_not_named_beside_it() {
    let file = "{\n\
        \"GET\": {\"group\": \"string\", \"since\": \"1.0.0\"},\n\
        \"NEWER\": {\"group\": \"string\", \"since\": \"8.0.0\"},\n\
        \"OBJECT\": {\"group\": \"generic\", \"since\": \"2.2.3\"},\n\
        \"OBJECT FREQ\": {\"group\": \"generic\", \"since\": \"4.0.0\"},\n\
        \"OBJECT HELP\": {\"group\": \"generic\", \"since\": \"6.2.0\"},\n\
        \"ACL\": {\"group\": \"generic\", \"since\": \"6.0.0\"},\n\
        \"ACL CAT\": {\"group\": \"generic\", \"since\": \"6.0.0\"}\n}";
    let built = ["GET", "OBJECT", "OBJECT FREQ"].map(str::to_owned).into();
    assert_eq!(
        rows(&published(file), &built),
        "| generic | OBJECT | OBJECT HELP, ACL |\n| string | GET |  |\n"
    );
}
