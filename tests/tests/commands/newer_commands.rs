//! Compares the commands that are newer than Redis 7.2 with the server that has them, byte for byte.
//!
//! The case files for a peer are in the folder of `tests/cases` that has its name.

use ringslot_tests::duel;
use ringslot_tests::generator::Family;
use ringslot_tests::pair::check_case_files;
use ringslot_tests::program::Program;
use ringslot_tests::with_peers;
use std::path::Path;

with_peers!(case_files: valkey, redis_8);
fn case_files(theirs: &Program) {
    let name = if theirs.is_valkey() { "valkey" } else { "redis_8" };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("cases").join(name);
    for cores in [1, 4] {
        check_case_files(&folder, theirs, cores);
    }
}

with_peers!(random_sequences: valkey, redis_8);
fn random_sequences(theirs: &Program) {
    for (seed, cores, protocol, cluster) in [
        (1_000, 1, 2, false),
        (2_000, 1, 3, false),
        (3_000, 4, 2, false),
        (4_000, 4, 3, false),
        (5_000, 4, 2, true),
    ] {
        let options = duel::Options {
            seed,
            length: duel::Length::Sequences(1),
            cores,
            protocol,
            cluster,
            failures: 3,
            steps: 3_000,
            groups: Family::of(theirs).groups(),
            reference: theirs.clone(),
        };
        duel::run(&options).check(&format!("{options:?}"));
    }
}
