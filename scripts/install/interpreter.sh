#!/usr/bin/env bash
# Prints the folder that has an interpreter. With micromamba that is a pinned version, which this installs into FOLDER/NAME.
# Without it, that is the system's, so that the examples run anyway.
#
#     scripts/install/interpreter.sh FOLDER NAME:PACKAGE COMMAND:DEBIAN_PACKAGE ...
set -euo pipefail
here="$(dirname "$0")" folder="$1" pinned="$2"
shift 2
if command -v micromamba >/dev/null; then
    "$here/peers.sh" "$folder" "$pinned" >&2
    echo "$folder/${pinned%%:*}/bin"
else
    "$here/apt.sh" "$@" >&2
    dirname "$(command -v "${1%%:*}")"
fi
