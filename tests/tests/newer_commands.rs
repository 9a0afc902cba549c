//! Compares the commands that are newer than Redis 7.2 with the server that has them, byte for byte.
//!
//! The case files for a peer are in the folder of `tests/cases` that has its name.

use std::path::Path;

use ringslot_tests::pair::check_case_files;
use ringslot_tests::program::Program;
use ringslot_tests::with_peers;

with_peers!(case_files: valkey, redis_8);
fn case_files(theirs: &Program) {
    let name = if theirs.is_valkey() { "valkey" } else { "redis_8" };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("cases").join(name);
    for cores in [1, 4] {
        check_case_files(&folder, theirs, cores);
    }
}
