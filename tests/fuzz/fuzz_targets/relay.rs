//! The states and the frames of relays on anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/relay.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
