#!/usr/bin/env bash
# Fuzzes each of these data structures for so many seconds, JOBS at a time, and fails if one has a finding.
#
#     scripts/fuzz-structures.sh TARGET SECONDS SANITIZER JOBS STRUCTURE ...
set -euo pipefail
export folder="$1/structures" seconds="$2"
sanitizer="$3" jobs="$4"
shift 4
# Link-time optimisation would drop the symbols by which libFuzzer sees the coverage. The inputs have no magic values, so tracing
# comparisons would only cost time.
RUSTC_BOOTSTRAP=1 CARGO_PROFILE_RELEASE_LTO=off cargo fuzz build --fuzz-dir crates/testing/structures --features fuzzer \
    --sanitizer "$sanitizer" --no-trace-compares --target-dir "$folder/build" structure
program="$folder/build/$(rustc --print host-tuple)/release/structure"
export program

fuzz() {
    local log="$folder/$1.log"
    mkdir -p "$folder/corpus/$1"
    if STRUCTURE="$1" "$program" "$folder/corpus/$1" -artifact_prefix="$folder/$1-" -max_total_time="$seconds" -max_len=600 \
        -len_control=0 -entropic_scale_per_exec_time=1 -report_slow_units=600 >"$log" 2>&1; then
        echo "==> $1: $(grep -E '^#[0-9]+\s+DONE' "$log")"
    else
        echo "==> $1 has a finding. To repeat it: STRUCTURE=$1 $program FILE"
        grep -E -A 2 'panicked|ERROR|Test unit written' "$log"
        return 1
    fi
}
export -f fuzz
printf '%s\n' "$@" | xargs -n 1 -P "$jobs" bash -c 'fuzz "$0"'
