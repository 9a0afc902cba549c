#!/usr/bin/env bash
# Runs the tests that the arguments of cargo choose.
#
#     scripts/run-tests.sh CARGO_ARGUMENT ... -- [TEST_ARGUMENT ...]
#
# cargo-nextest runs those of all packages side by side (.config/nextest.toml), and plain cargo one package after the other.
set -euo pipefail
RINGSLOT_TEST_ENGINE="$("$(dirname "$0")/test-engine.sh")"
export RINGSLOT_TEST_ENGINE
[ "$RINGSLOT_TEST_ENGINE" != epoll ] || set -- "$@" --skip io_uring_only
# A pipe has no progress bar, so it gets a line for each test.
[ -t 2 ] || export NEXTEST_STATUS_LEVEL="${NEXTEST_STATUS_LEVEL:-pass}"
threads=$((3 * $(nproc)))
if cargo nextest --version >/dev/null 2>&1; then
    NEXTEST_TEST_THREADS="${NEXTEST_TEST_THREADS:-$threads}" exec cargo nextest run --no-tests=warn "$@"
fi
RUST_TEST_THREADS="${RUST_TEST_THREADS:-$threads}" exec cargo test --no-fail-fast "$@"
