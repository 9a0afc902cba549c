#!/usr/bin/env bash
# Builds the server with profile-guided optimisation, as target/pgo/ringslot. `make dist` runs this in a copy of the source.
#
#     deploy/pgo.sh [STEP ...]
#
# Without arguments, it takes all steps in this order:
#
#     instrument   builds a server that counts how often each branch is taken: target/pgo/instrumented
#     train        runs that server through the loads of benches/src/train.rs: target/pgo/counts/
#     merge        makes one profile of the counts: target/pgo/ringslot.profdata
#     optimise     builds the server with that profile: target/pgo/ringslot
#
# The profile finds functions by their symbols, which depend on the settings of cargo. So both builds need the same source, toolchain
# and CARGO_PROFILE_* variables. `merge` needs the llvm-profdata of rustc's version of LLVM: the one that LLVM_PROFDATA names, or else
# that of rustup's component llvm-tools, which this installs.
set -euo pipefail
cd "$(dirname "$0")/.."
work="$(realpath -m "${CARGO_TARGET_DIR:-target}/pgo")"
host="$(rustc -vV | sed -n 's/^host: //p')"
profdata="${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}"

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

# The format of the counts changes between versions of LLVM.
check_profdata() {
    local wanted found
    wanted="$(rustc -vV | sed -nE 's/^LLVM version: ([0-9]+).*/\1/p')"
    if [ -z "${LLVM_PROFDATA:-}" ] && [ ! -x "$profdata" ] && command -v rustup >/dev/null; then
        echo "==> installing with rustup: llvm-tools"
        rustup component add llvm-tools || true
    fi
    found="$("$profdata" merge --version 2>/dev/null | sed -nE 's/.*LLVM version ([0-9]+).*/\1/p' || true)"
    if [ "$found" != "$wanted" ]; then
        fail "A profile-guided build needs llvm-profdata of LLVM $wanted, and $profdata is ${found:+of LLVM }${found:-missing}." \
            "Set LLVM_PROFDATA to the right one, or pack a build without a profile:" \
            "    cargo build --release --locked --bin ringslot && make dist BINARY=target/release/ringslot"
    fi
}

# Builds the server with the flag $2 of rustc, as $work/$1. With --target, the flag does not apply to build scripts and macros.
build() {
    local flags
    read -ra flags <<<"${RUSTFLAGS:-}"
    flags+=("$2")
    # Unlike RUSTFLAGS, this variable can hold a path with blanks.
    CARGO_ENCODED_RUSTFLAGS="$(IFS=$'\x1f' && echo "${flags[*]}")" \
        cargo build --release --locked --bin ringslot --target "$host" --target-dir "$work/build"
    install "$work/build/$host/release/ringslot" "$work/$1"
    echo "==> made $work/$1"
}

instrument() {
    build instrumented "-Cprofile-generate=$work/counts"
}

train() {
    [ -x "$work/instrumented" ] || fail "There is no $work/instrumented: take the step instrument first."
    rm -rf "$work/counts"
    # The trainer need not be fast, so it gets the quickest build. With the empty test `model`, it shares the crates of `make test`.
    cargo build --locked --workspace --test model --bin ringslot-benches
    # With %m, all processes add their counts to one file.
    LLVM_PROFILE_FILE="$work/counts/%m.profraw" "$work/../debug/ringslot-benches" train "$work/instrumented"
}

merge() {
    local counts=("$work"/counts/*.profraw)
    [ -s "${counts[0]}" ] || fail "There are no counts in $work/counts: take the step train first."
    "$profdata" merge --output "$work/ringslot.profdata" "${counts[@]}"
    echo "==> made $work/ringslot.profdata"
}

optimise() {
    [ -s "$work/ringslot.profdata" ] || fail "There is no $work/ringslot.profdata: take the step merge first."
    build ringslot "-Cprofile-use=$work/ringslot.profdata"
}

[ $# -gt 0 ] || set -- instrument train merge optimise
# What is wrong is told before the first build, which takes long.
for step; do
    case "$step" in
        instrument | train | optimise) ;;
        merge) check_profdata ;;
        *) fail "usage: deploy/pgo.sh [instrument] [train] [merge] [optimise]" ;;
    esac
done
for step; do
    "$step"
done
