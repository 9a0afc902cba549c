#!/usr/bin/env bash
# Runs all long checks on the program that `make dist` packs. With patterns such as 'sim-*', it runs only the steps that match.
#
#     [REPEAT='PATTERN ...'] scripts/release-check.sh TARGET [PATTERN ...]
#
# Each step leaves a log in a folder of TARGET/release-check, and a mark with the commit on which it has passed. A second run goes on
# with the steps that have no mark. The folder is named after the committed source of the program, so a change of that source begins
# anew. After a small repair, REPEAT names the steps that the repair can touch. The other steps then keep their marks from the run
# before, but for `dist`, and the result names them.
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
commit="$(git rev-parse --short HEAD)"
left=() failed=() kept=()

# matches NAME PATTERN ...
matches() {
    local name="$1" pattern
    shift
    for pattern; do
        [[ $name != $pattern ]] || return 0
    done
    return 1
}

# Links the marks of the folder $1, but for the steps to repeat.
keep_marks() {
    local mark repeated
    read -ra repeated <<<"$REPEAT"
    for mark in "$1"/*.passed; do
        [ ! -e "$mark" ] || matches "$(basename "$mark" .passed)" dist "${repeated[@]}" || ln -sr "$mark" "$work"
    done
}

if [ ! -d "$work" ]; then
    mkdir -p "$work"
    [ -z "${REPEAT:-}" ] || keep_marks "$target/release-check/latest"
elif [ -n "${REPEAT:-}" ]; then
    echo "REPEAT is for the first run after a change of the program's source. To repeat a step, remove its mark in $work." >&2
    exit 1
fi
ln -sfnr "$work" "$target/release-check/latest"

# step NAME COMMAND ...
step() {
    local name="$1" began=$SECONDS mark="$work/$1.passed"
    shift
    if [ -e "$mark" ]; then
        [ ! -L "$mark" ] || kept+=("$name@$(cat "$mark")")
        return
    fi
    if ! matches "$name" "${patterns[@]}"; then
        left+=("$name")
        return
    fi
    echo "==> $name"
    if "$@" >"$work/$name.log" 2>&1; then
        echo "$commit" >"$mark"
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
for suites in test test-long test-random test-programs test-epoll test-compressed test-site test-moments test-memory test-stops \
    test-failovers test-power test-upgrade test-packages test-kernels; do
    step $suites check $suites
done
step test-kubernetes kubernetes
# The samples for these two are not part of this repository.
[ -z "${RINGSLOT_RDB_SAMPLES:-}" ] || step test-samples make test-samples
[ -z "${RINGSLOT_SEARCH_SAMPLES:-}" ] || step test-recorded make test-recorded
step miri make miri
for setting in standalone cluster sync small; do
    step soak-$setting check soak SETTING=$setting MINUTES=15
done
for part in cores:20000 parking:2000 crowds:500 disks:300 progress:1000 clusters:50 forming:1000 growing:300 spreading:200 reports:200 \
    rollouts:500 settings:200 types:1000 links:10000 search:300 moves:1000 sync:1000 small:300 failovers:1000 pairs:688 large:5; do
    step "sim-${part%:*}" make sim PART="${part%:*}" SEEDS="${part#*:}" ONE_IN=5
done
for file in tests/fuzz/fuzz_targets/*.rs; do
    name="$(basename "$file" .rs)"
    step "fuzz-$name" make fuzz FUZZ_TARGETS="$name" FUZZ_SECONDS=120
done
step fuzz-structures make fuzz-structures FUZZ_SECONDS=300
# Miri cannot run Lua.
for name in script confined; do
    step "fuzz-$name-address" make fuzz FUZZ_TARGETS="$name" FUZZ_SECONDS=300 SANITIZER=address
done

[ -n "${RINGSLOT_RDB_SAMPLES:-}" ] || echo "==> left out without RINGSLOT_RDB_SAMPLES: test-samples"
[ -n "${RINGSLOT_SEARCH_SAMPLES:-}" ] || echo "==> left out without RINGSLOT_SEARCH_SAMPLES: test-recorded"
[ ${#kept[@]} -eq 0 ] || echo "==> passed before a repair, and not repeated: ${kept[*]}"
[ ${#left[@]} -eq 0 ] || echo "==> not run yet: ${left[*]}"
if [ ${#failed[@]} -gt 0 ]; then
    echo "==> FAILED: ${failed[*]}"
    exit 1
fi
[ ${#left[@]} -gt 0 ] || echo "==> the release check has passed. The packages are in $work"
