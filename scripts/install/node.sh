#!/usr/bin/env bash
# Installs packages of Node into FOLDER/node_modules, unless they are there.
#
#     scripts/install/node.sh FOLDER PACKAGE ...
set -euo pipefail
folder="$1"
shift
[ "$(cat "$folder/installed" 2>/dev/null)" != "$*" ] || exit 0

echo "==> installing with npm into $folder: $*"
mkdir -p "$folder"
npm install --silent --no-save --no-audit --no-fund --prefix "$folder" "$@"
echo "$*" >"$folder/installed"
