//! Native snapshots of anything: read or refused, and the same in whatever pieces they come.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../../crates/files/native-snapshot/tests/support/mod.rs"]
mod support;

fuzz_target!(|input: &[u8]| {
    let mut file = input.to_vec();
    // Without right checksums nearly all of them would be refused at once.
    support::sealed::seal(&mut file);
    support::sealed::check(&file);
});
