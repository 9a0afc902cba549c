#!/usr/bin/env bash
# Checks format and lints of Rust, Python and the workflows, rustdoc, and the licences and sources of dependencies.
#
#     scripts/lint.sh LINTERS PYTHON PEERS CARGO_DENY ACTIONLINT
#
# LINTERS is the environment with ruff and mypy, and PYTHON runs the examples. The last two are packages of conda-forge, which
# this installs into the folder PEERS.
set -euo pipefail
linters="$1" python="$2" peers="$3" deny_package="$4" actionlint_package="$5"
for part in fmt clippy; do
    if ! cargo $part --version >/dev/null 2>&1; then
        echo "==> installing with rustup: $part"
        rustup component add "${part/fmt/rustfmt}"
    fi
done
cargo fmt --all --check
cargo clippy --workspace --all-targets --features ringslot-fuzz/targets,ringslot-structures/target -- -D warnings
# Contributors read this documentation, so it has the private items, and links to them work.
RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" cargo doc --workspace --no-deps --document-private-items

"$linters/bin/ruff" check --no-cache
# The types of redis-py are in the environment that runs the examples.
mypy=("$linters/bin/mypy" --cache-dir="$linters/mypy" --python-executable="$python" --disallow-untyped-defs)
"${mypy[@]}" examples/python scripts tests/deploy tests/kubernetes
# This folder has a run.py of its own.
MYPYPATH=tests/deploy "${mypy[@]}" tests/kernels
# Celery comes without types.
"${mypy[@]}" --ignore-missing-imports tests/clients/soak
# Only the benchmarks install NumPy and what runs the model.
"${mypy[@]}" --ignore-missing-imports benches/python

deny="$(scripts/install/linter.sh "$peers" "cargo-deny:$deny_package")"
[ -z "$deny" ] || "$deny" --locked check licenses sources
actionlint="$(scripts/install/linter.sh "$peers" "actionlint:$actionlint_package")"
[ -z "$actionlint" ] || "$actionlint" .github/workflows/*.yml
