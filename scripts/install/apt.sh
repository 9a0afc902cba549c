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
echo "==> installing with apt: ${packages[*]}"
"$(dirname "$0")/../as-root.sh" sh -c \
    "apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends ${packages[*]}"
