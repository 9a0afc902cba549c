//! Compares the table with the code: a directive must be marked `.used()` exactly if the server acts on it.
//!
//! Code reads a directive if it calls the getter on something named `config`, or names [`Id`]`::X`. Tests, comments and
//! code that only shows a value do not count.

use config::{Effect, Id};
use std::path::Path;

/// Files and folders below crates/ whose reading of a directive does not change what a node does.
const NO_EFFECT: [&str; 6] = [
    "protocols/config",
    "core/commands/src/catalog/info.rs",
    "core/commands/src/catalog/info",
    "core/commands/src/catalog/latency/doctor.rs",
    "core/commands/src/admin/memory/figures.rs",
    "operator/tools",
];

/// Directives whose whole effect is in INFO, as in Redis. Tests of INFO check them with other values than the default.
const FOR_INFO: [Id; 4] = [
    // Sentinel reads these two from INFO.
    Id::ReplicaPriority,
    Id::ReplicaAnnounced,
    // This one chooses the figures of the section `latencystats`.
    Id::LatencyTrackingInfoPercentiles,
    // The lag of a standby is computed from this one.
    Id::StandbySyncedAt,
];

#[test]
fn directives_are_marked_as_obeyed_if_and_only_if_the_server_acts_on_them() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the folder crates");
    for path in NO_EFFECT {
        assert!(crates.join(path).exists(), "crates/{path} has moved: correct NO_EFFECT");
    }
    let mut code = String::new();
    gather(crates, crates, &mut code);
    // This crate itself follows some directives.
    code.push_str(
        "config.enable_protected_configs() config.new_users_have_all_channels() config.protected_mode()",
    );
    let getters = getters(concat!(
        include_str!("../src/getters.rs"),
        include_str!("../src/headroom.rs"),
        include_str!("../src/series.rs")
    ));
    let mut wrong = Vec::new();
    for id in Id::ALL {
        let name = format!("{id:?}");
        let mut getters = getters.iter().filter(|(_, read)| read.contains(&name)).map(|(getter, _)| getter);
        let has_effect = FOR_INFO.contains(id)
            || names(&code, &format!("Id::{name}"))
            || getters.any(|getter| {
                code.contains(&format!("config.{getter}(")) || code.contains(&format!("config().{getter}("))
            });
        match id.directive().effect {
            Effect::Used if !has_effect => {
                wrong.push(format!("{} is marked .used(), and nothing acts on it", id.name()))
            }
            Effect::Accepted if has_effect => {
                wrong.push(format!("{} is read, and not marked .used()", id.name()))
            }
            _ => {}
        }
    }
    assert!(wrong.is_empty(), "in crates/protocols/config/src/table.rs:\n{}", wrong.join("\n"));
}

/// Appends the code of a folder without comments, white space, tests and the files of [`NO_EFFECT`].
fn gather(folder: &Path, crates: &Path, code: &mut String) {
    for entry in folder.read_dir().expect("a folder of sources") {
        let path = entry.expect("an entry").path();
        let name = path.file_stem().and_then(|name| name.to_str()).unwrap_or_default();
        let has_no_effect = NO_EFFECT.iter().any(|other| path.starts_with(crates.join(other)));
        if has_no_effect || matches!(name, "tests" | "testing" | "scenario") {
            continue;
        }
        if path.is_dir() {
            gather(&path, crates, code);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("a source file");
            let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            for line in text.lines() {
                let line = line.split("//").next().unwrap_or_default();
                code.extend(line.chars().filter(|letter| !letter.is_whitespace()));
            }
            code.push('\n');
        }
    }
}

/// Returns the getters of `Config`, each with the directives that it reads.
fn getters(source: &str) -> Vec<(String, Vec<String>)> {
    let word = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    let mut getters: Vec<(String, Vec<String>)> = Vec::new();
    for line in source.lines().map(str::trim) {
        if let Some(rest) = line.strip_prefix("pub fn ").or_else(|| line.strip_prefix("fn ")) {
            getters.push((word(rest), Vec::new()));
        } else if let Some((left, id)) = line.strip_suffix(';').and_then(|line| line.split_once(" = ")) {
            // A row of one of the macros: `name = Id;` or `name: type = Id;`.
            let is_row = id.starts_with(char::is_uppercase) && id.chars().all(char::is_alphanumeric);
            if is_row && left.starts_with(char::is_lowercase) {
                getters.push((word(left), vec![id.to_string()]));
            }
        }
        if let Some((_, read)) = getters.last_mut() {
            read.extend(line.split("Id::").skip(1).map(word));
        }
    }
    getters
}

/// Returns whether the code names this path, and not only a longer path that begins with it.
fn names(code: &str, path: &str) -> bool {
    let is_part = |c: char| c.is_alphanumeric() || c == '_';
    code.match_indices(path)
        .any(|(at, _)| !code[..at].ends_with(is_part) && !code[at + path.len()..].starts_with(is_part))
}
