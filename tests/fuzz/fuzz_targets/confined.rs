//! Scripts of any text: one that is taken for confined ends at once, and uses only the keys that its caller names.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/confined.rs"]
mod check;

fuzz_target!(|input: &[u8]| {
    check::check(input);
});
