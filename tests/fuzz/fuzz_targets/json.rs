//! JSON texts, paths and writes of any kind; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/json.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
