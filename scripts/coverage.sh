#!/usr/bin/env bash
# Runs tests, and lists the code of some crates that they have not reached. The servers that the tests start count, too.
#
#     scripts/coverage.sh PEERS 'CRATE ...' CARGO_ARGUMENT ... -- [TEST_ARGUMENT ...]
#
# PEERS is the folder into which this installs the tools of LLVM. With ADD=yes, the tests of the runs before count as well, which
# is right as long as the crates have not changed. The list is also written to target/coverage/unreached.txt.
set -euo pipefail
tools="$(scripts/install/llvm.sh "$1")"
read -ra crates <<<"$2"
shift 2
build=()
for argument; do
    [ "$argument" != -- ] || break
    build+=("$argument")
done
for crate in "${crates[@]}"; do
    compgen -G "crates/*/$crate/src" >/dev/null || { echo "There is no crate $crate in crates/." >&2; exit 1; }
done

# The dependencies are those of `make test`, and are not built again. The instrumented server does not replace the usual one.
CARGO_BUILD_BUILD_DIR="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
work="$CARGO_BUILD_BUILD_DIR/coverage"
RUSTC_WORKSPACE_WRAPPER="$work/rustc$(printf '+%s' "${crates[@]}")"
export CARGO_BUILD_BUILD_DIR RUSTC_WORKSPACE_WRAPPER CARGO_TARGET_DIR="$work" RINGSLOT_BIN="$work/debug/ringslot"
# %c: a process counts in its file, and not at its end. %8m: all processes of one program share eight files.
export LLVM_PROFILE_FILE="$work/counts/%c%8m.profraw"
[ "${ADD:-no}" = yes ] || rm -rf "$work/counts"
mkdir -p "$work/counts"
ln -sfn "$PWD/scripts/rustc-coverage.sh" "$RUSTC_WORKSPACE_WRAPPER"

cargo build --message-format json-render-diagnostics "${build[@]}" |
    sed -nE 's/.*"executable":"([^"]*)".*/\1/p' >>"$work/counts/programs"
status=0
scripts/run-tests.sh "$@" >&2 || status=$?

mapfile -t programs < <(sort -u "$work/counts/programs")
"$tools/llvm-profdata" merge --sparse --output "$work/counts/all.profdata" "$work"/counts/*.profraw
"$tools/llvm-cov" export --skip-expansions --instr-profile "$work/counts/all.profdata" "${programs[@]/#/--object=}" |
    python3 -B scripts/unreached.py "${crates[@]}" | tee "$work/unreached.txt"
[ "$status" = 0 ] || echo "==> some tests have failed, so the list may be too long" >&2
exit "$status"
