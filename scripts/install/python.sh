#!/usr/bin/env bash
# Makes an environment of the interpreter PYTHON with these packages, unless it is there.
#
#     scripts/install/python.sh PYTHON FOLDER PACKAGE ...
set -euo pipefail
python="$1" folder="$2"
shift 2
[ "$(cat "$folder/installed" 2>/dev/null)" != "$*" ] || exit 0

"$python" -c 'import venv, ensurepip' 2>/dev/null || "$(dirname "$0")/apt.sh" no-such-command:python3-venv
echo "==> installing with pip into $folder: $*"
"$python" -m venv --clear "$folder"
"$folder/bin/python" -m pip install -q "$@"
echo "$*" >"$folder/installed"
