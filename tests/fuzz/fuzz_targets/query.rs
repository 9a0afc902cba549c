//! Definitions and queries of search; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/query.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
