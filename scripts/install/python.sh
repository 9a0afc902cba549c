#!/usr/bin/env bash
# Makes a Python environment with these packages, unless it is there.
#
#     scripts/install/python.sh FOLDER PACKAGE ...
set -euo pipefail
apt="$(dirname "$0")/apt.sh" folder="$1"
shift
"$apt" python3:python3
[ "$(cat "$folder/installed" 2>/dev/null)" != "$*" ] || exit 0

python3 -c 'import venv, ensurepip' 2>/dev/null || "$apt" no-such-command:python3-venv
echo "==> installing with pip into $folder: $*"
python3 -m venv --clear "$folder"
"$folder/bin/python" -m pip install -q "$@"
echo "$*" >"$folder/installed"
