#!/usr/bin/env bash
# Installs each package from conda-forge into FOLDER/NAME, unless it is there.
#
#     scripts/install/peers.sh FOLDER NAME:PACKAGE ...
set -euo pipefail
peers="$1"
shift
for peer; do
    folder="$peers/${peer%%:*}" package="${peer#*:}"
    [ "$(cat "$folder/installed" 2>/dev/null)" != "$package" ] || continue
    if ! command -v micromamba >/dev/null; then
        echo "These tests need $package from conda-forge, and micromamba to install it." >&2
        echo "Install micromamba, a single program that needs no administrator, into your PATH, then try again:" >&2
        echo "    https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html" >&2
        echo "Most tests run without it: make test" >&2
        exit 1
    fi
    echo "==> installing with micromamba into $folder: $package"
    rm -rf "$folder"
    micromamba create --quiet --yes --root-prefix "$peers/cache" --prefix "$folder" \
        --override-channels --channel conda-forge "$package"
    echo "$package" >"$folder/installed"
done
