//! The fields of a time series, or a filter of labels, of anything; see the check.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../checks/series.rs"]
mod check;

fuzz_target!(|input: &[u8]| check::check(input));
