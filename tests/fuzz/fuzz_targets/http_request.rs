//! The reader of HTTP requests on anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/http_request.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
