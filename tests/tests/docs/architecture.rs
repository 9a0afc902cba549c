//! Checks that the documentation describes the code as it is.
//!
//!     docs/internals/architecture.md   the table of crates equals their manifests
//!                            the table of third-party crates equals all manifests
//!     all pages              links lead to files, headings and names (`plan.rs::plan`) that exist
//!                            no dates, and no words that tell history
//!                            no command is called missing that docs/reference/commands.md lists as built
//!     docs/README.md         names every page
//!     test files             cargo builds and runs each of them
//!
//! The manifests are parsed as simple text, because they use a simple format. `compatibility.rs` compares the list of
//! commands with the server, and `layers.rs` checks which code leans on which.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The parts of a manifest that the page describes.
#[derive(Debug, Default, PartialEq, Eq)]
struct Manifest {
    ours: BTreeSet<String>,
    third_party: BTreeSet<String>,
    for_tests: BTreeSet<String>,
}

pub(super) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the package is in the workspace").to_owned()
}

pub(super) fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the path of each crate's Cargo.toml, by the name of its folder.
pub(super) fn crates() -> BTreeMap<String, PathBuf> {
    fs::read_dir(root().join("crates"))
        .expect("the workspace has crates")
        .flat_map(|layer| {
            fs::read_dir(layer.expect("a directory can be read").path()).expect("it is a folder")
        })
        .map(|entry| entry.expect("a directory can be read"))
        .map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path().join("Cargo.toml")))
        .filter(|(_, manifest)| manifest.is_file())
        .collect()
}

fn crate_names() -> BTreeSet<String> {
    crates().into_keys().collect()
}

/// Returns the sections of a manifest, each with its name and lines.
fn sections(text: &str) -> Vec<(String, Vec<String>)> {
    let mut all: Vec<(String, Vec<String>)> = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            Some((name, _)) => all.push((name.trim_start_matches('[').to_owned(), Vec::new())),
            None => all.last_mut().expect("a manifest begins with a section").1.push(line.to_owned()),
        }
    }
    all
}

/// Returns the dependencies in a manifest, each with whether it is only for tests. Sections for one target
/// (`target.'cfg(..)'.dependencies`) and for one dependency (`dependencies.name`) count as well.
pub(super) fn dependencies(text: &str) -> Vec<(String, bool)> {
    let mut found = Vec::new();
    for (section, lines) in sections(text) {
        if section.starts_with("workspace") {
            continue;
        }
        let parts: Vec<&str> = section.split('.').collect();
        let Some(at) = parts.iter().position(|part| part.ends_with("dependencies")) else { continue };
        let for_tests = parts[at] == "dev-dependencies";
        match parts.get(at + 1) {
            Some(name) => found.push(((*name).to_owned(), for_tests)),
            None => found.extend(lines.iter().filter_map(|line| {
                let name = line.split_once('=')?.0.trim().split('.').next()?;
                Some((name.to_owned(), for_tests))
            })),
        }
    }
    found
}

fn manifest(name: &str, ours: &BTreeSet<String>) -> Manifest {
    let mut manifest = Manifest::default();
    for (dependency, for_tests) in dependencies(&read(&crates()[name])) {
        if for_tests {
            manifest.for_tests.insert(dependency);
        } else if ours.contains(&dependency) {
            manifest.ours.insert(dependency);
        } else {
            manifest.third_party.insert(dependency);
        }
    }
    manifest
}

/// Returns the rows of the table that begins with this heading, cell by cell.
pub(super) fn table(heading: &str) -> Vec<Vec<String>> {
    let page = read(&root().join("docs/internals/architecture.md"));
    let mut lines = page.lines().skip_while(|line| !line.starts_with(heading));
    assert!(lines.next().is_some(), "the page has no table headed {heading}");
    let cells = |line: &str| -> Vec<String> {
        line.trim().trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect()
    };
    lines.skip(1).take_while(|line| line.starts_with('|')).map(cells).collect()
}

/// Returns the names in a cell, which is like `a`, `b`, or - for none.
pub(super) fn names(cell: &str) -> BTreeSet<String> {
    if cell == "-" {
        return BTreeSet::new();
    }
    let name = |text: &str| {
        let text = text.trim();
        let inner = text.strip_prefix('`').and_then(|text| text.strip_suffix('`'));
        inner
            .unwrap_or_else(|| panic!("in the cell {cell:?}: {text:?} is not a name in backticks"))
            .to_owned()
    };
    cell.split(',').map(name).collect()
}

fn rows() -> Vec<(String, Manifest)> {
    let row = |cells: Vec<String>| {
        let [name, ours, third_party, for_tests] = cells.try_into().expect("the table has four columns");
        let name = names(&name).pop_first().expect("a row names its crate");
        let (ours, third_party, for_tests) = (names(&ours), names(&third_party), names(&for_tests));
        (name, Manifest { ours, third_party, for_tests })
    };
    table("| crate | leans on |").into_iter().map(row).collect()
}

/// Returns the paths of all Cargo.toml files of the project.
fn all_manifests() -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = crates().into_values().collect();
    all.extend(["tests/Cargo.toml", "tests/fuzz/Cargo.toml", "benches/Cargo.toml"].map(|at| root().join(at)));
    all
}

#[test]
fn the_table_of_crates_is_what_the_manifests_say() {
    let ours = crate_names();
    let rows = rows();
    let named: BTreeSet<String> = rows.iter().map(|(name, _)| name.clone()).collect();
    assert_eq!(named, ours, "crates in the table (left) and under crates/ (right)");
    assert_eq!(rows.len(), ours.len(), "a crate has one row");
    for (name, row) in &rows {
        assert_eq!(row, &manifest(name, &ours), "{name}: the table (left), its manifest (right)");
    }
}

#[test]
fn only_the_runtime_names_its_backends() {
    let mut named = BTreeMap::new();
    for path in all_manifests() {
        let backends: Vec<String> = dependencies(&read(&path))
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| ["glommio", "io-uring", "tokio"].contains(&name.as_str()))
            .collect();
        if !backends.is_empty() {
            named.insert(path, backends.len());
        }
    }
    let runtime = root().join("crates/program/runtime/Cargo.toml");
    assert_eq!(named, BTreeMap::from([(runtime, 3)]), "who names a backend, and how many of them");
}

#[test]
fn the_pure_crates_stand_apart_from_the_runtime() {
    let ours = crate_names();
    let leaning: Vec<&String> =
        ours.iter().filter(|name| manifest(name, &ours).ours.contains("runtime")).collect();
    assert_eq!(leaning, ["server", "sim"], "only the program and who simulates it may lean on the runtime");
    assert!(
        manifest("runtime", &ours).ours.iter().eq(["cross-core"]),
        "the runtime leans on no other of ours"
    );
}

#[test]
fn every_third_party_crate_has_its_reason_and_none_is_left_over() {
    let ours = crate_names();
    let used: BTreeSet<String> = all_manifests()
        .iter()
        .flat_map(|path| dependencies(&read(path)))
        .map(|(name, _)| name)
        // The measurements start servers with the package of the black-box suites.
        .filter(|name| !ours.contains(name) && name != "ringslot-tests")
        .collect();
    let rows = table("| dependency | why |");
    let explained: BTreeSet<String> = rows.iter().flat_map(|row| names(&row[0])).collect();
    assert_eq!(explained, used, "dependencies with a line (left) and in the manifests (right)");
    for row in rows {
        assert!(row[1].len() > 10, "{} is there for a reason", row[0]);
    }
}

/// Returns the Rust files in and below a folder.
pub(super) fn rust_files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.expect("a directory can be read").path();
        if path.is_dir() {
            found.extend(rust_files(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

/// Returns the Rust files in and below a folder that have tests.
fn files_with_tests(folder: &Path) -> Vec<PathBuf> {
    let mut found = rust_files(folder);
    found.retain(|file| read(file).lines().any(|line| line.trim() == "#[test]"));
    found
}

/// Returns whether the file is a module of the `main.rs` of its folder, or of the module that the folder belongs to.
fn is_module(file: &Path) -> bool {
    let file = if file.ends_with("mod.rs") { file.parent().expect("a file is in a folder") } else { file };
    let folder = file.parent().expect("a file is in a folder");
    let declaration = format!("mod {};", file.file_stem().expect("it has a name").to_string_lossy());
    let declares = |parent: &Path| {
        parent.is_file() && read(parent).lines().any(|line| line.trim_start_matches("pub ") == declaration)
    };
    let above = [folder.join("mod.rs"), folder.with_extension("rs")];
    declares(&folder.join("main.rs")) || above.iter().any(|parent| declares(parent) && is_module(parent))
}

#[test]
fn every_file_of_integration_tests_is_built() {
    for manifest in all_manifests() {
        let (text, folder) = (read(&manifest), manifest.with_file_name("tests"));
        let mut programs = files_with_tests(&folder);
        programs.retain(|file| !is_module(file));
        if !text.contains("autotests = false") {
            // Cargo finds the files at the top of the folder, and links a program for each.
            let is_found = programs.iter().all(|file| file.parent() == Some(&folder));
            assert!(is_found && programs.len() <= 1, "list these as modules of a main.rs: {programs:?}");
            continue;
        }
        let is_target = |name: &str| text.contains(&format!("[[test]]\nname = \"{name}\""));
        let has_main = is_target("main") || text.contains("path = \"tests/main.rs\"");
        assert!(has_main, "{} does not build tests/main.rs", manifest.display());
        programs.retain(|file| !is_target(&file.file_stem().expect("it has a name").to_string_lossy()));
        assert!(programs.is_empty(), "list these as modules of tests/main.rs: {programs:?}");
    }
}

#[test]
fn a_target_without_a_test_harness_has_no_tests() {
    for manifest in all_manifests() {
        let source = manifest.with_file_name("src");
        let is_program =
            |file: &PathBuf| file.ends_with("src/main.rs") || file.starts_with(source.join("bin"));
        let has_library = source.join("lib.rs").is_file();
        for (section, lines) in sections(&read(&manifest)) {
            if lines.iter().any(|line| line == "test = false") {
                let mut lost = files_with_tests(&source);
                lost.retain(|file| (is_program(file) || !has_library) == (section == "bin"));
                assert!(lost.is_empty(), "`test = false` in {} hides {lost:?}", manifest.display());
            }
        }
    }
}

/// Returns the paths of all pages.
fn pages() -> Vec<PathBuf> {
    let mut pages = vec![];
    let mut folders = vec![root().join("docs")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("docs can be read") {
            let path = entry.expect("docs can be read").path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    let at_the_top =
        ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "examples/README.md"].map(|name| root().join(name));
    pages.extend(at_the_top.into_iter().filter(|path| path.is_file()));
    pages.sort();
    pages
}

/// Returns the links of a page, each with its text and target.
fn links(page: &str) -> Vec<(&str, &str)> {
    let mut links = Vec::new();
    for (at, _) in page.match_indices("](") {
        let before = &page[..at];
        let Some(open) = before.rfind('[') else { continue };
        let Some((target, _)) = page[at + 2..].split_once(')') else { continue };
        links.push((&before[open + 1..], target));
    }
    links
}

#[test]
fn what_the_pages_link_to_is_there() {
    let mut wrong = Vec::new();
    for path in pages() {
        let page = read(&path);
        for (text, target) in links(&page) {
            let file = target.split('#').next().expect("a split has a first part");
            if target.contains("://") {
                continue;
            }
            let linked = match file {
                "" => path.clone(),
                file => path.parent().expect("a page is in a folder").join(file),
            };
            let said = format!("{}: [{text}]({target})", path.display());
            if !linked.exists() {
                wrong.push(format!("{said}: no such file"));
                continue;
            }
            if let Some((_, anchor)) = target.split_once('#')
                && !read(&linked).lines().any(|line| anchor_of(line).is_some_and(|found| found == anchor))
            {
                wrong.push(format!("{said}: the page has no such heading"));
            }
            let text = text.trim_matches('`');
            let (name, item) = text.split_once("::").unwrap_or((text, ""));
            if name.ends_with(".rs") && !linked.ends_with(name) {
                wrong.push(format!("{said}: leads to another file"));
            }
            if !item.is_empty() && !defines(&read(&linked), item) {
                wrong.push(format!("{said}: the file defines no such name"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the anchor of a heading, if the line is one: `## A page's title` is `a-pages-title`.
pub(super) fn anchor_of(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    Some(title.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect())
}

/// Returns the text of a page in small pieces: parts of sentences, and cells of tables, without code.
fn pieces(page: &str) -> Vec<String> {
    let mut text = String::new();
    let mut is_code = false;
    for line in page.lines() {
        let is_fence = line.starts_with("```");
        is_code ^= is_fence;
        if is_code || is_fence || line.starts_with("    ") {
            continue;
        }
        let is_begin = line.is_empty() || line.trim_start().starts_with(['#', '-']);
        text.push(if is_begin { '\n' } else { ' ' });
        text.push_str(line);
    }
    // Every second piece between backticks is code.
    let text: String = text.split('`').step_by(2).collect();
    let pieces = text.split(['\n', '|', '.', ':', ';']).map(str::trim);
    pieces.filter(|piece| !piece.is_empty()).map(str::to_owned).collect()
}

/// Returns the words of a piece in lower case, with a blank on each side.
fn words(piece: &str) -> String {
    let piece = piece.to_lowercase();
    let words: Vec<&str> =
        piece.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    format!(" {} ", words.join(" "))
}

/// Returns whether the text has a date such as 2024-12-31.
fn has_date(text: &str) -> bool {
    let pattern = b"0000-00-00";
    text.as_bytes().windows(pattern.len()).any(|window| {
        let fits =
            |(found, wanted): (&u8, &u8)| found == wanted || (*wanted == b'0' && found.is_ascii_digit());
        window.iter().zip(pattern).all(fits)
    })
}

/// Words that tell history. "now" alone is not among them, because instructions need it.
const HISTORY: [&str; 5] = [" no longer ", " currently ", " at first ", " until now ", " now also "];

/// Returns the pages that describe the product: all except the changelog.
fn describing_pages() -> impl Iterator<Item = (PathBuf, String)> {
    let pages = pages().into_iter().filter(|path| !path.ends_with("CHANGELOG.md"));
    pages.map(|path| (path.clone(), read(&path)))
}

#[test]
fn the_pages_tell_no_history() {
    let mut wrong = Vec::new();
    for (path, page) in describing_pages() {
        if has_date(&page) {
            wrong.push(format!("{} has a date", path.display()));
        }
        for piece in pieces(&page) {
            let found = HISTORY.iter().find(|word| words(&piece).contains(**word));
            wrong.extend(found.map(|word| format!("{} says{word}in: {piece}", path.display())));
        }
    }
    assert!(
        wrong.is_empty(),
        "pages describe the product as it is, and git has the history:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn no_page_calls_a_command_missing_that_is_built() {
    let page = read(&root().join("docs/reference/commands.md"));
    let rows = page.lines().skip_while(|line| !line.starts_with("| group | commands |")).skip(2);
    let built: BTreeSet<&str> = rows
        .take_while(|line| line.starts_with('|'))
        .flat_map(|line| line.split('|').nth(2).expect("the table has two columns").split(','))
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect();
    assert!(built.contains("GET"), "the table is found");
    let mut wrong = Vec::new();
    for (path, page) in describing_pages() {
        for piece in pieces(&page).iter().filter(|piece| words(piece).contains(" not built ")) {
            let mut names = piece.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
            wrong.extend(
                names
                    .find(|name| built.contains(name))
                    .map(|name| format!("{}: {name} is built, not: {piece}", path.display())),
            );
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_list_of_pages_names_every_page() {
    let (docs, list) = (root().join("docs"), root().join("docs/README.md"));
    let named: BTreeSet<PathBuf> = links(&read(&list)).iter().map(|(_, target)| docs.join(target)).collect();
    let is_named = |path: &PathBuf| *path == list || path.ancestors().any(|above| named.contains(above));
    let missing: Vec<PathBuf> =
        pages().into_iter().filter(|path| path.starts_with(&docs) && !is_named(path)).collect();
    assert!(missing.is_empty(), "docs/README.md has no link to {missing:?}");
}

/// Returns whether a source file defines an item with this name.
fn defines(source: &str, item: &str) -> bool {
    ["fn", "struct", "enum", "trait", "const", "static", "type", "mod"].iter().any(|kind| {
        let definition = format!("{kind} {item}");
        source.match_indices(&definition).any(|(at, _)| {
            let follows = source[at + definition.len()..].chars().next();
            !follows.is_some_and(|next| next.is_alphanumeric() || next == '_')
        })
    })
}

#[test]
fn the_readers_of_this_test_are_not_fooled() {
    let text = "[dependencies]\na.workspace = true\nb = { version = \"1\" }\n[dev-dependencies]\nc = \"1\"\n\
                [target.'cfg(unix)'.dependencies]\nd = \"1\"\n[dependencies.e]\nversion = \"1\"\n\
                [workspace.dependencies]\nf = \"1\"\n";
    let found: Vec<(String, bool)> = dependencies(text);
    let expected = [("a", false), ("b", false), ("c", true), ("d", false), ("e", false)];
    assert_eq!(found, expected.map(|(name, for_tests)| (name.to_owned(), for_tests)));
    assert_eq!(links("see [`a.rs::b`](../a.rs) and [c](d#e)"), [("`a.rs::b`", "../a.rs"), ("c", "d#e")]);
    assert!(defines("pub fn plan(&self)", "plan") && !defines("fn planning()", "plan"));
    assert_eq!(anchor_of("## What a core's turn is"), Some("what-a-cores-turn-is".to_owned()));
    assert_eq!(pieces("One `now`\nline.\n\n    code now\n\n| a | b |"), ["One  line", "a", "b"]);
    assert!(
        words("It is No\nlonger").contains(" no longer ") && !words("concurrently").contains(" currently ")
    );
    assert!(has_date("on 2024-12-31") && !has_date("1000-2000-30"));
}
