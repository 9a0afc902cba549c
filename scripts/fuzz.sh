#!/usr/bin/env bash
# Runs each of these fuzz targets for so many seconds.
#
#     scripts/fuzz.sh SECONDS TARGET ...
set -euo pipefail
seconds="$1"
shift
for target; do
    echo "==> $target for $seconds seconds"
    mkdir -p "tests/fuzz/corpus/$target"
    # Without a sanitizer it is four times faster. The targets `script` and `confined` do reach unsafe code, and Lua.
    # Link-time optimisation would drop the symbols by which libFuzzer sees the coverage.
    RUSTC_BOOTSTRAP=1 CARGO_PROFILE_RELEASE_LTO=off \
        cargo fuzz run --fuzz-dir tests/fuzz --features fuzzer -s none "$target" \
        "tests/fuzz/corpus/$target" "tests/fuzz/seeds/$target" -- -max_total_time="$seconds"
done
