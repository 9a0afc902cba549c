//! RDB files of anything: read or refused, and the same in whatever pieces they come.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../../../crates/files/rdb/tests/support/mod.rs"]
mod support;

fuzz_target!(|input: &[u8]| support::file::check(input));
