//! Checks that code leans only on what lies below it.
//!
//!     crates/     the folders are the layers of docs/internals/architecture.md, and no crate leans on a later one
//!     commands    its folders import each other without a cycle, and never through the root of the crate
//!     node        the files below the subjects import none, subjects do not import the core, and no circle of imports is large

use super::architecture::{crates, dependencies, names, read, root, rust_files, table};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Modules or folders, each with those that it imports. The name of a module is its path, such as `order::share`.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Returns the paths at the start of a text, and the text behind them. `a::{b, c::d}` has two paths.
fn paths(text: &str) -> (Vec<Vec<&str>>, &str) {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        let mut all = Vec::new();
        loop {
            let (found, behind) = paths(rest);
            all.extend(found.into_iter().filter(|path| !path.is_empty()));
            let end = behind.find([',', '}']).expect("a brace is closed");
            rest = &behind[end + 1..];
            if behind[end..].starts_with('}') {
                return (all, rest);
            }
        }
    }
    let (name, rest) = text.split_at(text.find(|letter| !is_in_name(letter)).unwrap_or(text.len()));
    let (tails, rest) = rest.strip_prefix("::").map_or((vec![Vec::new()], rest), paths);
    let head = (!name.is_empty()).then_some(name);
    (tails.into_iter().map(|tail| head.into_iter().chain(tail).collect()).collect(), rest)
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Returns the paths, from the root of the crate, that a module's source has outside of comments and tests.
fn paths_in(source: &str, module: &str, is_module: impl Fn(&str) -> bool) -> Vec<Vec<String>> {
    let product = source.split("#[cfg(test)]\nmod tests {").next().expect("a split has a first part");
    let code: String =
        product.lines().flat_map(|line| [line.split("//").next().unwrap_or(line), "\n"]).collect();
    let mut found = Vec::new();
    for (at, _) in code.match_indices("::") {
        let start = code[..at].trim_end_matches(is_in_name).len();
        let first = &code[start..at];
        let is_child = is_module(format!("{module}::{first}").trim_start_matches("::"));
        if code[..start].ends_with("::") || !(is_child || ["crate", "super", "self"].contains(&first)) {
            continue;
        }
        for path in paths(&code[start..]).0 {
            let mut whole: Vec<&str> = module.split_terminator("::").collect();
            for name in path {
                match name {
                    "crate" => whole.clear(),
                    "super" => _ = whole.pop(),
                    "self" => {}
                    _ => whole.push(name),
                }
            }
            found.push(whole.into_iter().map(str::to_owned).collect());
        }
    }
    found
}

/// The modules of a crate without its tests.
struct Modules {
    /// The source of each module. The name of the root is empty.
    sources: BTreeMap<String, String>,
}

impl Modules {
    fn of(folder: &str) -> Modules {
        let source = root().join(folder).join("src");
        let name = |file: &Path| {
            let path = file.strip_prefix(&source).expect("the file was found there").with_extension("");
            let path = path.to_string_lossy().replace('/', "::");
            if path == "lib" { String::new() } else { path.trim_end_matches("::mod").to_owned() }
        };
        let all = rust_files(&source).into_iter().map(|file| (name(&file), read(&file)));
        Modules {
            sources: all.filter(|(name, _)| !name.split("::").any(|part| part.ends_with("tests"))).collect(),
        }
    }

    fn paths(&self, module: &str) -> Vec<Vec<String>> {
        paths_in(&self.sources[module], module, |name| self.sources.contains_key(name))
    }

    /// Returns the innermost module of a path, which is the root if the path names none.
    fn module_of(&self, path: &[String]) -> String {
        let mut names = (0..=path.len()).rev().map(|length| path[..length].join("::"));
        names.find(|name| self.sources.contains_key(name)).expect("the root is a module")
    }

    /// Returns what each module imports. A name that the root only passes on counts for the module that has it.
    fn graph(&self) -> Graph {
        let passed_on = self.paths("");
        let origin = |path: Vec<String>| {
            let module = self.module_of(&path);
            let in_root = passed_on.iter().find(|whole| module.is_empty() && whole.last() == path.first());
            in_root.map_or(module, |whole| self.module_of(whole))
        };
        let modules = self.sources.keys().filter(|module| !module.is_empty());
        modules.map(|module| (module.clone(), self.paths(module).into_iter().map(origin).collect())).collect()
    }
}

fn folder_of(module: &str) -> &str {
    module.split("::").next().expect("a split has a first part")
}

/// Returns the largest set in which each member leads to every other one. Without a cycle, it has at most one member.
fn largest_circle(graph: &Graph) -> BTreeSet<&String> {
    let reach = |from| {
        let (mut seen, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(name) = open.pop() {
            open.extend(graph.get(name).into_iter().flatten().filter(|next| seen.insert(*next)));
        }
        (from, seen)
    };
    let reached: BTreeMap<&String, BTreeSet<&String>> = graph.keys().map(reach).collect();
    let circles = reached.iter().map(|(name, others)| {
        others
            .iter()
            .copied()
            .filter(|other| reached.get(other).is_some_and(|back| back.contains(name)))
            .collect()
    });
    circles.max_by_key(BTreeSet::len).unwrap_or_default()
}

#[test]
fn a_crate_leans_only_on_its_own_layer_and_earlier_ones() {
    let (crates, layers) = (crates(), table("| layer | crates |"));
    let mut below = BTreeSet::from(["canary".to_owned()]);
    for row in &layers {
        let folder = root().join("crates").join(names(&row[0]).pop_first().expect("a row names its layer"));
        let members: BTreeMap<_, _> =
            crates.iter().filter(|(_, manifest)| manifest.starts_with(&folder)).collect();
        assert!(
            names(&row[1]).iter().eq(members.keys().copied()),
            "{row:?} differs from {}",
            folder.display()
        );
        below.extend(names(&row[1]));
        for (name, manifest) in members {
            let mut later = dependencies(&read(manifest));
            later.retain(|(other, _)| crates.contains_key(other) && !below.contains(other));
            // The tests of a crate may use the crates of `testing`.
            later.retain(|(other, for_tests)| {
                !(*for_tests && crates[other].starts_with(root().join("crates/testing")))
            });
            assert!(later.is_empty(), "{name} leans on a later layer: {later:?}");
        }
    }
    assert!(below.iter().eq(crates.keys()), "a folder of crates/ is not in the table of layers");
}

#[test]
fn the_folders_of_commands_import_each_other_without_a_cycle() {
    /// The modules beside the folders: the root, and the nodes that tests run on.
    const BESIDE: [&str; 3] = ["", "scenario", "testing"];
    let modules = Modules::of("crates/core/commands");
    let mut graph = Graph::new();
    for (module, source) in modules.sources.iter().filter(|(module, _)| !BESIDE.contains(&folder_of(module)))
    {
        let needs = graph.entry(folder_of(module).to_owned()).or_default();
        for path in modules.paths(module) {
            let other = modules.module_of(&path);
            assert!(!other.is_empty(), "{module} takes {path:?} from the root, which hides its folder");
            needs.insert(folder_of(&other).to_owned());
        }
        // `catalog` defines this function, although the type is in `framework`.
        if source.split("mod tests {").next().is_some_and(|code| code.contains("Table::standard()")) {
            needs.insert("catalog".to_owned());
        }
    }
    assert!(graph["data"].contains("framework"), "the imports are found");
    let circle = largest_circle(&graph);
    assert!(circle.len() <= 1, "there is a cycle among {circle:?}");
}

#[test]
fn a_subject_of_node_can_be_read_without_the_others() {
    /// What lies below the subjects. The root has only constants.
    const BELOW: [&str; 7] = ["", "ids", "connection", "message", "control", "output", "outbox"];
    /// The folders that may use `Core`. `lib.rs` of the crate says why.
    const WITH_CORE: [&str; 4] = ["core", "order", "loans", "tours"];
    let graph = Modules::of("crates/core/node").graph();
    assert!(
        graph["message"].contains("message::batch") && graph["order"].contains("core"),
        "the imports are found"
    );
    for (module, other) in graph.iter().flat_map(|(module, all)| all.iter().map(move |other| (module, other)))
    {
        let (from, to) = (folder_of(module), folder_of(other));
        assert!(
            !BELOW.contains(&from) || BELOW.contains(&to),
            "{module} lies below the subjects, and imports {other}"
        );
        assert!(to != "core" || WITH_CORE.contains(&from), "{module} is a subject, and imports {other}");
    }
    let circle = largest_circle(&graph);
    assert!(circle.len() < 10, "these files import each other: {circle:?}");
}

#[test]
fn imports_and_circles_are_found() {
    let source = "use crate::a::{x, y as z};\nuse crate::{\n    b::{self},\n    C,\n};\nuse super::d;\nuse child::E;\nuse other::F;\n\
                  /// [`crate::g`]\npub(crate) fn f(h: crate::h::H) {}\n#[cfg(test)]\nmod tests {\n    use crate::i;\n}\n";
    let found = paths_in(source, "m::n", |name| name == "m::n::child");
    let found: Vec<String> = found.iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["a::x", "a::y", "b", "C", "m::d", "m::n::child::E", "h::H"]);
    let size = |rows: &[(&str, &str)]| {
        let set = |names: &str| names.split_whitespace().map(str::to_owned).collect();
        largest_circle(&rows.iter().map(|(name, needs)| ((*name).to_owned(), set(needs))).collect()).len()
    };
    assert_eq!(size(&[("a", "b c"), ("b", "c"), ("c", "")]), 0);
    assert_eq!(size(&[("a", "b"), ("b", "c"), ("c", "b d"), ("d", "")]), 2);
}
