//! The fuzz target. The variable `STRUCTURE` names the structure, so that one build serves all of them.

#![no_main]

use std::sync::LazyLock;
use structures::{Check, STRUCTURES};

static CHECK: LazyLock<Check> = LazyLock::new(|| {
    let wanted = std::env::var("STRUCTURE").unwrap_or_default();
    let names: Vec<&str> = STRUCTURES.iter().map(|&(name, _)| name).collect();
    let at = names.iter().position(|&name| name == wanted);
    STRUCTURES[at.unwrap_or_else(|| panic!("set STRUCTURE to one of {names:?}"))].1
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| CHECK(input));
