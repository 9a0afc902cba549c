//! Runs the case files and random commands on the subject and the reference, and compares the replies byte for byte.
//!
//! Ringslot answers as Redis 7.2. If the reference is older and answers in another way, the case is a unit test
//! of `commands`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use ringslot_tests::duel;
use ringslot_tests::generator::{Generator, Group, Step};
use ringslot_tests::pair::{Pair, case_files, check_case_files, check_case_files_relayed};
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::script::Script;
use ringslot_tests::server::Setup;

/// The sequences of one run with random commands.
const SEQUENCES: u64 = 8;

fn cases() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("cases")
}

#[test]
fn there_are_cases_enough() {
    let mut total = 0;
    for file in case_files(&cases()) {
        let text = std::fs::read_to_string(&file).expect("a readable case file");
        total += Script::parse(&text).unwrap_or_else(|e| panic!("{}: {e}", file.display())).cases();
    }
    println!("{total} cases");
    assert!(total >= 1_500, "only {total} cases");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn case_files_on_one_core() {
    check_case_files(&cases(), &Program::reference(), 1);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn case_files_on_two_cores() {
    check_case_files(&cases(), &Program::reference(), 2);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn case_files_through_a_relay() {
    check_case_files_relayed(&cases(), 2);
}

/// Adds the names of options and subcommands that the reference documents.
fn documented(arguments: &[Value], into: &mut Vec<String>) {
    for argument in arguments {
        for field in argument.items().chunks(2) {
            match field[0].text().as_str() {
                "token" => into.push(field[1].text().to_ascii_uppercase()),
                "arguments" => documented(field[1].items(), into),
                _ => {}
            }
        }
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn every_option_of_every_command_comes_up_in_random_sequences() {
    /// Commands that are steps of their own, or that cannot be sent to one server alone.
    const ELSEWHERE: &[&str] =
        &["DUMP", "MIGRATE", "RANDOMKEY", "RESTORE", "SCAN", "WAIT", "WAITAOF", "PFSELFTEST", "KEYS"];
    let mut drawn: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let groups: Vec<Group> = Group::ALL.iter().map(|(_, group)| *group).collect();
    for step in Generator::new(1, false, &groups).sequence(200_000).into_iter().flatten() {
        if let Step::Command { args, .. } = step {
            let mut words = args.iter().map(|word| String::from_utf8_lossy(word).to_ascii_uppercase());
            let name = words.next().expect("a command has a name");
            drawn.entry(name).or_default().extend(words);
        }
    }
    let reference = Setup::of(&Program::reference()).start();
    let docs = reference.client().call(&["COMMAND", "DOCS"]);
    let mut missing = Vec::new();
    for command in docs.items().chunks(2) {
        let name = command[0].text().to_ascii_uppercase();
        let field = |wanted: &str| {
            command[1].items().chunks(2).find(|field| field[0].text() == wanted).map(|field| &field[1])
        };
        let group = field("group").map(Value::text).unwrap_or_default();
        let types = "string list set sorted-set hash stream geo bitmap hyperloglog generic";
        if !types.split(' ').any(|known| known == group) || ELSEWHERE.contains(&name.as_str()) {
            continue;
        }
        let Some(words) = drawn.get(&name) else {
            missing.push(name);
            continue;
        };
        let mut options = Vec::new();
        documented(field("arguments").map_or(&[], |arguments| arguments.items()), &mut options);
        for sub in field("subcommands").map_or(&[][..], |subcommands| subcommands.items()).chunks(2) {
            options.extend(sub[0].text().split('|').nth(1).map(str::to_ascii_uppercase));
        }
        // A small integer that COPY made counts as shared here (docs/reference/differences.md).
        options.retain(|option| option != "REFCOUNT");
        missing.extend(
            options.into_iter().filter(|option| !words.contains(option)).map(|o| format!("{name} {o}")),
        );
    }
    assert!(missing.is_empty(), "never drawn: {missing:?}");
}

fn random(seed: u64, cores: usize, protocol: u8, cluster: bool) {
    let options = duel::Options {
        seed,
        length: duel::Length::Sequences(SEQUENCES),
        cores,
        protocol,
        cluster,
        failures: 3,
        steps: 2_000,
        ..duel::Options::default()
    };
    duel::run(&options).check(&format!("{options:?}"));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_sequences_on_one_core() {
    random(1_000, 1, 2, false);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_sequences_on_two_cores_in_resp3() {
    random(2_000, 2, 3, false);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_sequences_on_two_cores() {
    random(3_000, 2, 2, false);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn random_sequences_in_cluster_mode() {
    random(4_000, 2, 2, true);
}

fn long_life(reference: &Program) {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let pair = Pair::beside(reference, &Script::default(), 2);
    duel::run_long_life(&pair, seed, 300_000).unwrap_or_else(|why| panic!("{why}"));
}

/// `make test-compressed` repeats this one.
#[test]
#[ignore = "needs Redis: make test-all"]
fn long_life_beside_the_reference() {
    long_life(&Program::reference());
}

ringslot_tests::with_peers!(long_life: valkey);
