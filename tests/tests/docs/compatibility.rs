//! Checks that the manual lists the commands and directives that the server has.
//!
//!     COMMAND, COMMAND DOCS ----------------------------> commands.md
//!     the table of directives, config/ringslot.conf ----> directives.md
//!
//! `RINGSLOT_WRITE_TABLES=1 make test SUITE=compatibility` writes both pages below their introductions. differences.md has
//! the commands of newer servers that are missing. That table is written by hand, and compared with COMMAND LIST of these servers.

mod commands;
mod directives;

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::with_peers;

const WRITE: &str = "RINGSLOT_WRITE_TABLES=1 make test SUITE=compatibility";
const MISSING: &str = "| feature | of | missing commands |\n|---|---|---|\n";
const PAGE: &str = "docs/reference/differences.md";
/// The release of Redis of which the manual promises every command.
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

/// Fails unless the generated part of a page is this text. With `RINGSLOT_WRITE_TABLES`, writes the text there instead.
fn check_generated(name: &str, text: &str) {
    let mark = format!("<!-- The rest is generated: {WRITE} -->");
    let page = read(name);
    let (introduction, _) = page.split_once(&mark).unwrap_or_else(|| panic!("{name} lacks {mark}"));
    let current = format!("{introduction}{mark}\n\n{text}\n");
    if env::var_os("RINGSLOT_WRITE_TABLES").is_some() {
        fs::write(path(name), current).expect("the page can be written");
    } else {
        assert!(page == current, "{name} is outdated. This writes the page anew:\n{WRITE}");
    }
}

/// Returns a link to a heading of the same page.
fn link_to_heading(heading: &str) -> String {
    let anchor = super::architecture::anchor_of(&format!("## {heading}")).expect("a heading");
    format!("[{heading}](#{anchor})")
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
fn all_commands_of_redis_are_built_and_each_other_one_has_a_page() {
    let mut built = commands_of(&Program::subject());
    built.retain(|name| commands::page_of_own(name).is_none());
    // The pages about the types of modules have such a command.
    let pages = ["manual/data-types", "reference/types", "reference/search"]
        .map(|page| read(&format!("docs/{page}.md")))
        .concat();
    let of_modules: Vec<String> =
        built.extract_if(.., |name| name.contains('.') || name.starts_with('V')).collect();
    let is_named = |name: &&String| name.split(['.', ' ']).all(|part| pages.contains(part));
    assert_eq!(of_modules.iter().find(|name| !is_named(name)), None, "no page names it");
    let mut published = published(&read("crates/core/commands/tests/commands.json"));
    let known: BTreeSet<String> = published.iter().map(|command| command.name.clone()).collect();
    assert!(built.is_subset(&known), "commands that no group has: {:?}", built.difference(&known));
    // Sentinel is another program.
    published.retain(|command| command.group != "sentinel" && command.since <= RELEASE);
    let missing = published.iter().map(|command| &command.name).find(|name| !built.contains(*name));
    assert_eq!(missing, None, "{PAGE} promises every command of Redis {RELEASE:?}");
}
