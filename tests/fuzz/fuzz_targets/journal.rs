//! Append-only files of anything: read or refused, and their repairs leave files that are whole.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../../crates/files/aof/tests/support/mod.rs"]
mod support;

fuzz_target!(|input: &[u8]| support::check(input));
