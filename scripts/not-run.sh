#!/usr/bin/env bash
# Tells which of the tests that the arguments choose are left out: those of io_uring by name, and ignored ones by their reasons.
#
#     scripts/not-run.sh CARGO_ARGUMENT ... -- [FILTER ...]
set -euo pipefail
cargo_arguments=()
until [ "$1" = -- ]; do cargo_arguments+=("$1") && shift; done
if [ "$("$(dirname "$0")/test-engine.sh")" = epoll ]; then
    echo "==> not run: anything on io_uring. Tests of both engines have run on epoll alone."
    cargo test --quiet "${cargo_arguments[@]}" "$@" --list | sed -n 's/\(.*io_uring_only\): test$/==> not run: \1/p'
fi
list="$(cargo test --quiet "${cargo_arguments[@]}" "$@" --list --ignored)"
mapfile -t names < <(sed -n 's/: test$//p' <<<"$list")
[ ${#names[@]} -gt 0 ] || exit 0

# A test program tells a reason only when it is asked to run the test.
echo "==> not run: ${#names[@]} tests. Each of them"
cargo test --quiet "${cargo_arguments[@]}" -- --format pretty --color never --exact "${names[@]}" |
    sed -n 's/^test .* ignored, //p' | sort | uniq -c | sort -rn
