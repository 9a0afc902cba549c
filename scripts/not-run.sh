#!/usr/bin/env bash
# Counts the ignored tests among those that the arguments choose, by their reasons.
#
#     scripts/not-run.sh CARGO_ARGUMENT ... -- [FILTER ...]
set -euo pipefail
cargo_arguments=()
until [ "$1" = -- ]; do cargo_arguments+=("$1") && shift; done
list="$(cargo test --quiet "${cargo_arguments[@]}" "$@" --list --ignored)"
mapfile -t names < <(sed -n 's/: test$//p' <<<"$list")
[ ${#names[@]} -gt 0 ] || exit 0

# A test program tells a reason only when it is asked to run the test.
echo "==> not run: ${#names[@]} tests. Each of them"
cargo test --quiet "${cargo_arguments[@]}" -- --format pretty --color never --exact "${names[@]}" |
    sed -n 's/^test .* ignored, //p' | sort | uniq -c | sort -rn
