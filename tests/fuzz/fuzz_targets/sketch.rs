//! Fields and chunks of sketches on anything: refused, or every operation works on the value; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../../crates/values/sketches/tests/sketches/support.rs"]
mod support;

fuzz_target!(|input: &[u8]| {
    support::check(input);
});
