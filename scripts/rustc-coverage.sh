#!/usr/bin/env bash
# Runs the compiler for the packages of the workspace, and gives counters to the crates that scripts/coverage.sh has chosen.
#
# That script calls this one by a link with a name such as `rustc+aof+rdb`. Cargo keeps a separate build for each name of a wrapper.
[ -n "${CARGO_CRATE_NAME:-}" ] && [ "$CARGO_CRATE_NAME" != build_script_build ] || exec "$@"
# With relocation, the counters are in a mapped file, so those of a killed server are kept.
set -- "$@" -Cinstrument-coverage -Zcoverage-options=branch -Cllvm-args=-runtime-counter-relocation
# Other crates get no counters of their own. Without the flags above, they would not count in the generic and inlined functions
# that they take from the chosen crates.
if [[ "${0##*/}+" != *"+${CARGO_PKG_NAME#ringslot-}+"* ]]; then
    set -- "$@" '-Zcrate-attr=feature(coverage_attribute)' '-Zcrate-attr=coverage(off)'
fi
RUSTC_BOOTSTRAP=1 exec "$@"
