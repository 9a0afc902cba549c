#!/usr/bin/env bash
# Prints the path of the program NAME. With micromamba that is a pinned version, which this installs into FOLDER/NAME.
# Without it, that is the one on the PATH. If there is none, this says so on standard error, and prints no path.
#
#     scripts/install/linter.sh FOLDER NAME:PACKAGE
set -euo pipefail
folder="$1" pinned="$2" name="${2%%:*}"
if command -v micromamba >/dev/null; then
    "$(dirname "$0")/peers.sh" "$folder" "$pinned" >&2
    echo "$folder/$name/bin/$name"
elif ! command -v "$name"; then
    echo "==> not run: $name, which CI runs. Put it into your PATH, or micromamba, which installs it." >&2
fi
