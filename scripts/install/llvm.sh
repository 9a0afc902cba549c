#!/usr/bin/env bash
# Prints the folder that has llvm-cov and llvm-profdata for rustc's version of LLVM: other versions cannot read its counts.
# They are rustup's component llvm-tools, or a package of conda-forge, which this installs into FOLDER/llvm.
#
#     scripts/install/llvm.sh FOLDER
set -euo pipefail
tools="$(dirname "$(rustc --print target-libdir)")/bin"
if [ ! -x "$tools/llvm-cov" ]; then
    if command -v rustup >/dev/null && ! command -v micromamba >/dev/null; then
        echo "==> installing with rustup: llvm-tools" >&2
        rustup component add llvm-tools >&2
    else
        version="$(rustc -vV | sed -nE 's/^LLVM version: ([0-9]+).*/\1/p')"
        "$(dirname "$0")/peers.sh" "$1" "llvm:llvm-tools=$version" >&2
        tools="$1/llvm/bin"
    fi
fi
echo "$tools"
