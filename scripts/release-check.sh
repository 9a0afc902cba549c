#!/usr/bin/env bash
# Runs all long checks on the program that `make dist` packs. With patterns such as 'sim-*', it runs only the steps that match.
#
#     scripts/release-check.sh TARGET [PATTERN ...]
#
# Each step leaves a log, and a mark when it has passed, in a folder of TARGET/release-check. A second run goes on with the steps
# that have no mark. The folder is named after the committed source of the program, so a change of that source begins anew.
set -euo pipefail
target="$1"
shift
patterns=("${@:-*}")
source_of_program=(crates config Cargo.toml Cargo.lock ':!crates/testing/sim' ':!crates/*/tests/*')
if [ -n "$(git status --porcelain -- "${source_of_program[@]}")" ]; then
    echo "Commit the changes of the program's source first: a check belongs to one version of the program." >&2
    exit 1
fi
work="$target/release-check/$(git ls-files --stage -- "${source_of_program[@]}" | git hash-object --stdin | cut -c -12)"
program="$work/bin/ringslot"
mkdir -p "$work"
left=() failed=()

# step NAME COMMAND ...
step() {
    local name="$1" began=$SECONDS pattern is_chosen=
    shift
    [ ! -e "$work/$name.passed" ] || return 0
    for pattern in "${patterns[@]}"; do
        [[ $name != $pattern ]] || is_chosen=yes
    done
    if [ -z "$is_chosen" ]; then
        left+=("$name")
        return
    fi
    echo "==> $name"
    if "$@" >"$work/$name.log" 2>&1; then
        touch "$work/$name.passed"
        echo "==> $name: passed in $((SECONDS - began)) s"
    else
        tail -n 30 "$work/$name.log"
        echo "==> $name: FAILED, see $work/$name.log"
        failed+=("$name")
    fi
}

# The program is taken out of the tarball, as users get it.
pack() {
    make dist DIST="$work" && tar -xzf "$work"/*.tar.gz -C "$work" --strip-components 1 --wildcards '*/bin/ringslot' &&
        deploy/check-glibc.sh "$program"
}

# Runs a target of make on that program.
check() {
    if [ ! -e "$work/dist.passed" ]; then
        echo "This step needs the step dist."
        return 1
    fi
    make "$@" RINGSLOT_BIN="$program" BINARY="$program"
}

kubernetes() {
    make released && check test-kubernetes OLD_BINARY="$target/released/ringslot"
}

step dist pack
for suites in test test-long test-programs test-epoll test-moments test-memory test-stops test-failovers test-upgrade \
    test-packages test-kernels; do
    step $suites check $suites
done
step test-kubernetes kubernetes
step miri make miri
for setting in standalone cluster sync small; do
    step soak-$setting check soak SETTING=$setting MINUTES=15
done
for part in cores:20000 crowds:500 disks:300 progress:1000 clusters:50 forming:1000 growing:300 spreading:200 rollouts:500 settings:200 \
    types:1000 search:300 moves:1000 sync:1000 small:300 failovers:1000 large:5; do
    step "sim-${part%:*}" make sim PART="${part%:*}" SEEDS="${part#*:}"
done
for file in tests/fuzz/fuzz_targets/*.rs; do
    name="$(basename "$file" .rs)"
    step "fuzz-$name" make fuzz FUZZ_TARGETS="$name" FUZZ_SECONDS=120
done

[ ${#left[@]} -eq 0 ] || echo "==> not run yet: ${left[*]}"
if [ ${#failed[@]} -gt 0 ]; then
    echo "==> FAILED: ${failed[*]}"
    exit 1
fi
[ ${#left[@]} -gt 0 ] || echo "==> the release check has passed. The packages are in $work"
