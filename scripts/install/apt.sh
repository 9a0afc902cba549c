#!/usr/bin/env bash
# Installs the Debian packages of those commands that are missing.
#
#     scripts/install/apt.sh COMMAND:PACKAGE ...
set -euo pipefail
packages=()
for need; do
    command -v "${need%%:*}" >/dev/null || packages+=("${need##*:}")
done
[ ${#packages[@]} -gt 0 ] || exit 0

if ! command -v apt-get >/dev/null; then
    echo "Please install these (there is no apt-get here to do it): ${packages[*]}" >&2
    exit 1
fi
sudo=""
[ "$(id -u)" = 0 ] || sudo=sudo
if [ -n "$sudo" ] && ! command -v sudo >/dev/null; then
    echo "Please have an administrator install these (apt-get install): ${packages[*]}" >&2
    exit 1
fi
echo "==> installing with apt: ${packages[*]}"
$sudo apt-get update -q
DEBIAN_FRONTEND=noninteractive $sudo apt-get install -q -y --no-install-recommends "${packages[@]}"
