#!/usr/bin/env bash
# Runs each of these fuzz targets for so many seconds.
#
#     scripts/fuzz.sh SECONDS SANITIZER TARGET ...
#
# SANITIZER is `none`, which is four times faster, or `address`. The targets `script` and `confined` reach unsafe code and Lua.
set -euo pipefail
seconds="$1" sanitizer="$2" features=fuzzer
shift 2
if [ "$sanitizer" = address ]; then
    # cargo-fuzz instruments only Rust. Lua's C code uses the same runtime of the sanitizer.
    export CFLAGS="${CFLAGS:-} -fsanitize=address -fno-omit-frame-pointer"
    features+=,address-sanitizer
fi
for target; do
    echo "==> $target for $seconds seconds"
    mkdir -p "tests/fuzz/corpus/$target"
    # To find a use after return, the sanitizer keeps frames on a stack of its own for each fiber. corosensei does not tell it when a fiber
    # has ended, so these stacks would fill the memory.
    options="${ASAN_OPTIONS:-}"
    [ "$target" != script ] || options="detect_stack_use_after_return=0:$options"
    # Link-time optimisation would drop the symbols by which libFuzzer sees the coverage.
    ASAN_OPTIONS="$options" RUSTC_BOOTSTRAP=1 CARGO_PROFILE_RELEASE_LTO=off \
        cargo fuzz run --fuzz-dir tests/fuzz --features "$features" -s "$sanitizer" "$target" \
        "tests/fuzz/corpus/$target" "tests/fuzz/seeds/$target" -- -max_total_time="$seconds"
done
