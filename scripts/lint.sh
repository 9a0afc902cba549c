#!/usr/bin/env bash
# Checks format and lints, of Rust and of Python. LINTERS is the environment with ruff and mypy, and PYTHON runs the examples.
#
#     scripts/lint.sh LINTERS PYTHON
set -euo pipefail
linters="$1" python="$2"
for part in fmt clippy; do
    if ! cargo $part --version >/dev/null 2>&1; then
        echo "==> installing with rustup: $part"
        rustup component add "${part/fmt/rustfmt}"
    fi
done
cargo fmt --all --check
cargo clippy --workspace --all-targets --features ringslot-fuzz/targets -- -D warnings

"$linters/bin/ruff" check --no-cache
# The types of redis-py are in the environment that runs the examples.
mypy=("$linters/bin/mypy" --cache-dir="$linters/mypy" --python-executable="$python" --disallow-untyped-defs)
"${mypy[@]}" examples/python tests/deploy tests/kubernetes
# Celery comes without types.
"${mypy[@]}" --ignore-missing-imports tests/clients/soak
# Only `make bench` installs NumPy and what runs the model.
"${mypy[@]}" --ignore-missing-imports benches/python
