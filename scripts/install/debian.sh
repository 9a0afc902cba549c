#!/usr/bin/env bash
# Installs a minimal Debian into FOLDER, unless it is there. More packages have commas between them.
#
#     scripts/install/debian.sh FOLDER RELEASE [PACKAGES]
set -euo pipefail
folder="$1" release="$2" more="${3:-}"
[ "$(cat "$folder.installed" 2>/dev/null)" != "$release $more" ] || exit 0

sudo=""
[ "$(id -u)" = 0 ] || sudo=sudo
echo "==> installing with debootstrap into $folder: $release $more"
mkdir -p "$(dirname "$folder")"
$sudo rm -rf --one-file-system "$folder"
$sudo unshare --mount debootstrap --variant=minbase ${more:+"--include=$more"} "$release" "$folder" >"$folder.log" ||
    { tail "$folder.log" >&2; exit 1; }
echo "$release $more" >"$folder.installed"
