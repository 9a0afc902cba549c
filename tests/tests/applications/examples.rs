//! Runs the programs in `examples/` on a local cluster, in Python and in Node.
//!
//! Each example runs as `make example` runs it, and has to print what it should. `clients/examples.py` and
//! `clients/examples.mjs` then import the examples, and check what their comments promise.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ringslot_tests::launcher::Launcher;
use ringslot_tests::scripts::{ioredis, redis_py, run_checks};
use ringslot_tests::server::TempDir;

/// The examples, each with the lines that it prints. A line may go on after its text here. The order is free.
const EXAMPLES: [(&str, &[&str]); 9] = [
    (
        "cache",
        &[
            "20 requests at once: 4 degrees, calls of the API: 1",
            "One more request after invalidation, calls of the API: 2",
        ],
    ),
    ("chat", &["Bob reads in the history: <ada> Is anybody here?", "Bob receives: <ada> Hello, Bob!"]),
    ("documents", &["Total: 3800 cents", "Above 1000 cents: kettle"]),
    (
        "jobs",
        &[
            "The first worker takes the mail to ada, and dies",
            "The second worker sends the mail to ada",
            "The second worker sends the mail to bob",
            "The second worker sends the mail to cy",
        ],
    ),
    ("leaderboard", &["1. ada 70", "2. cy 50", "2. bob 50", "4. dee 10"]),
    (
        "rate_limiter",
        &[
            "Request 1: allowed, 2 left",
            "Request 2: allowed, 1 left",
            "Request 3: allowed, 0 left",
            "Request 4: refused, try again in ",
            "Request 5: refused, try again in ",
        ],
    ),
    (
        "semantic_cache",
        &[
            "What is the capital of France? Answer 1",
            "The capital of France is what city? Answer 1",
            "How do I brew tea? Answer 2",
            "Another tenant asks the first question: Answer 3",
        ],
    ),
    ("sessions", &["After the login: ada", "With a wrong token: nobody", "After the logout: nobody"]),
    ("sketches", &["100 views by 25 visitors", "Popular pages: ", "Views of /cart: "]),
];

#[derive(Clone, Copy)]
enum Language {
    Python,
    Node,
}

impl Language {
    fn folder(self) -> PathBuf {
        let name = match self {
            Language::Python => "python",
            Language::Node => "node",
        };
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples").join(name)
    }

    /// Returns the command for a script in `clients/`, or at an absolute path, with the environment of an example.
    fn command(self, script: &str, cluster: &Launcher) -> Command {
        let mut command = match self {
            Language::Python => redis_py(script),
            Language::Node => ioredis(script),
        };
        let modules = command.get_envs().find(|(name, _)| *name == "RINGSLOT_NODE_MODULES");
        match modules.and_then(|(_, path)| path.map(PathBuf::from)) {
            Some(modules) => command.env("NODE_PATH", modules),
            None => command.env("PYTHONPATH", self.folder()),
        };
        command.env("RINGSLOT_ADDRESS", format!("127.0.0.1:{}", cluster.ports()[0]));
        command.env_remove("RINGSLOT_PASSWORD");
        command
    }

    /// Runs an example, and returns what it has printed.
    #[track_caller]
    fn run(self, name: &str, cluster: &Launcher) -> String {
        let file = self.folder().join(name).with_extension(match self {
            Language::Python => "py",
            Language::Node => "cjs",
        });
        let output = self.command(&file.to_string_lossy(), cluster).output().expect("the interpreter starts");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{name}: {}\n{errors}", output.status);
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Runs the checks with these names. At least `least` have to pass, and none may fail.
    #[track_caller]
    fn check(self, names: &[&str], least: u64, cluster: &Launcher) {
        let script = match self {
            Language::Python => "examples.py",
            Language::Node => "examples.mjs",
        };
        let mut command = self.command(script, cluster);
        command.env("CHECKS", names.join(" ")).args(["cluster", &cluster.ports()[0].to_string()]);
        run_checks(least, &mut command);
    }
}

/// The cluster has no replicas, like that of `make cluster`.
#[track_caller]
fn all_examples_work(language: Language) {
    let dir = TempDir::new("examples");
    let cluster = Launcher::start(dir.path(), 3, 2);
    for (name, lines) in EXAMPLES {
        let text = language.run(name, &cluster);
        for line in lines {
            assert!(text.lines().any(|found| found.starts_with(line)), "{name} prints no {line:?}:\n{text}");
        }
    }
    language.check(&["cache", "chat", "jobs", "leaderboard", "rate_limiter", "sessions"], 38, &cluster);
}

#[track_caller]
fn examples_survive_a_killed_primary(language: Language) {
    let dir = TempDir::new("examples");
    let cluster = Launcher::with_options(dir.path(), 6, &["--replicas", "1"]);
    language.check(&["failover"], 8, &cluster);
    cluster.wait_for("has taken over from", 1);
}

#[test]
#[ignore = "needs Python: make test-all"]
fn all_examples_work_in_python() {
    all_examples_work(Language::Python);
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn all_examples_work_in_node() {
    all_examples_work(Language::Node);
}

#[test]
#[ignore = "needs Python: make test-all"]
fn sessions_jobs_and_chat_survive_a_killed_primary_in_python() {
    examples_survive_a_killed_primary(Language::Python);
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn sessions_jobs_and_chat_survive_a_killed_primary_in_node() {
    examples_survive_a_killed_primary(Language::Node);
}

#[test]
fn each_example_is_tested_and_exists_in_both_languages() {
    let expected: BTreeSet<String> =
        EXAMPLES.iter().map(|(name, _)| *name).chain(["connection"]).map(String::from).collect();
    for folder in [Language::Python, Language::Node].map(Language::folder) {
        let paths =
            fs::read_dir(&folder).expect("the examples can be read").flatten().map(|file| file.path());
        let found: BTreeSet<String> = paths
            .filter(|path| path.extension().is_some_and(|ending| ending == "py" || ending == "cjs"))
            .filter_map(|path| Some(path.file_stem()?.to_string_lossy().into_owned()))
            .collect();
        assert_eq!(found, expected, "{}", folder.display());
    }
}
