#!/usr/bin/env bash
# Installs a minimal Debian into FOLDER, unless it is there. More packages have commas between them.
#
#     scripts/install/debian.sh FOLDER RELEASE [PACKAGES]
set -euo pipefail
folder="$1" release="$2" more="${3:-}"
[ "$(cat "$folder.installed" 2>/dev/null)" != "$release $more" ] || exit 0

as_root="$(dirname "$0")/../as-root.sh"
echo "==> installing with debootstrap into $folder: $release $more"
mkdir -p "$(dirname "$folder")"
"$as_root" rm -rf --one-file-system "$folder"
"$as_root" unshare --mount debootstrap --variant=minbase ${more:+"--include=$more"} "$release" "$folder" >"$folder.log" ||
    { tail "$folder.log" >&2; exit 1; }
echo "$release $more" >"$folder.installed"
