//! Writes to an array, or a regular expression with a text, of anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/array.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
