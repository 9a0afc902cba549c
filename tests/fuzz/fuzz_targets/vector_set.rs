//! The fields of a vector set, or a filter with attributes, of anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/vector_set.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
