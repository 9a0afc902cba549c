#!/usr/bin/env bash
# Repeats the tests that draw their cases with proptest, each round with a new seed. It goes on after a round that has failed.
#
#     scripts/random-cases.sh ROUNDS CARGO_ARGUMENT ...
#
# PROPTEST_CASES would give all tests the same number of cases, and they have from 16 to 10,000.
set -euo pipefail
rounds="$1"
shift
mapfile -t names < <(find crates -name '*.rs' -exec sed -snE '/^ *proptest! \{/,$ s/^ +fn ([a-z0-9_]+)\((.* in .*|[a-z_]+: .*\) \{|)$/\1/p' {} + | sort -u)
first="$(date +%s)000" failed=()
for seed in $(seq "$first" $((first + rounds - 1))); do
    echo "==> round $((seed - first + 1)) of $rounds: PROPTEST_RNG_SEED=$seed"
    PROPTEST_RNG_SEED="$seed" NEXTEST_STATUS_LEVEL=fail "$(dirname "$0")/run-tests.sh" "$@" -- "${names[@]}" || failed+=("$seed")
done
if [ ${#failed[@]} -gt 0 ]; then
    echo "==> FAILED with these seeds, which \`make test PROPTEST_RNG_SEED=seed\` repeats: ${failed[*]}"
    exit 1
fi
