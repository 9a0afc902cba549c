//! Payloads with wrong bytes and a right checksum, and files without a checksum. Some are new at every run, and some
//! are kept.

use crate::faults::{fault, files, kept, originals};
use crate::support::{check, check_sealed, file, limits, newer};
use proptest::prelude::*;
use rdb::dump::seal;

#[test]
fn what_was_kept_is_read_or_refused() {
    for (name, seed) in kept("dump_payload") {
        println!("{name}");
        check(&seed);
    }
    for (name, seed) in kept("rdb_file") {
        println!("{name}");
        file::check(&seed);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn what_is_wrong_is_read_or_refused(
        original in any::<prop::sample::Index>(),
        faults in prop::collection::vec(fault(), 1..4),
    ) {
        let (version, mut body) = original.get(originals()).clone();
        faults.iter().for_each(|fault| fault.apply(&mut body));
        seal(version, 0, &mut body);
        check_sealed(&body, &limits());
    }

    #[test]
    fn wrong_files_are_read_or_refused(
        original in any::<prop::sample::Index>(),
        faults in prop::collection::vec(fault(), 1..4),
        piece in 1..1000usize,
    ) {
        let mut bytes = original.get(files()).clone();
        faults.iter().for_each(|fault| fault.apply(&mut bytes));
        file::check(&bytes);
        drop(newer::read_leaving_out(&bytes, piece));
    }
}
