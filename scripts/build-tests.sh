#!/usr/bin/env bash
# Runs `cargo build`, and names each program when it is built. In a pipe, cargo is silent for the minutes that test programs take.
#
#     scripts/build-tests.sh CARGO_ARGUMENT ...
set -euo pipefail
[ ! -t 2 ] || exec cargo build "$@"
cargo build --message-format json-render-diagnostics "$@" |
    sed -unE 's|.*"src_path":"([^"]*)".*"executable":".*"fresh":false.*|       Built \1|p'
