//! The handshake and the records of `cluster-secret` on anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/bus_secret.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
