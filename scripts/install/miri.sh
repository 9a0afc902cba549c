#!/usr/bin/env bash
# Adds Miri to the nightly toolchain, unless it is there.
set -euo pipefail
if ! cargo +nightly --version >/dev/null 2>&1; then
    echo "Miri needs a nightly toolchain: rustup toolchain install nightly --profile minimal" >&2
    exit 1
fi
if ! cargo +nightly miri --version >/dev/null 2>&1; then
    echo "==> installing with rustup: miri and rust-src, for the nightly toolchain"
    rustup component add --toolchain nightly miri rust-src
fi
