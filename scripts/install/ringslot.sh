#!/usr/bin/env bash
# Copies a built server into FOLDER, with sudo if the user may not write there.
#
#     scripts/install/ringslot.sh PROGRAM FOLDER
set -euo pipefail
program="$1" folder="$2"
existing="$folder"
until [ -e "$existing" ]; do existing="$(dirname "$existing")"; done
sudo=""
if [ ! -w "$existing" ]; then
    sudo=sudo
    if ! command -v sudo >/dev/null; then
        echo "You may not write to $existing. Choose another place: make install PREFIX=~/.local" >&2
        exit 1
    fi
fi
$sudo install -D -m 755 "$program" "$folder/ringslot"
echo "==> installed $folder/ringslot"
