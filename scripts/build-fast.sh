#!/usr/bin/env bash
# Builds a program of the workspace with the profile `fast`, as TARGET/fast/PROGRAM.
#
#     scripts/build-fast.sh TARGET PROGRAM
#
# `cargo build --profile fast` gives the same program, but does not share the third-party crates with the tests: cargo shares
# nothing between the folders of two profiles.
set -euo pipefail
target="$1" program="$2"
# The profile `test` compiles in the folder of the tests, and gets the settings of `fast` here. The program goes to another
# folder, so that it does not replace the server under test. With the empty test `model`, crates get the features that tests need.
CARGO_BUILD_BUILD_DIR="${CARGO_BUILD_BUILD_DIR:-$target}" cargo build --target-dir "$target/fast" \
    --profile test --config 'profile.test.inherits="fast"' --workspace --test model --bin "$program"
# The `ln -f` of uutils fails if the link is there already.
rm -f "$target/fast/$program"
ln "$target/fast/debug/$program" "$target/fast/$program"
