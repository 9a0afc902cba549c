#!/usr/bin/env bash
# Runs a command as root. Another user is asked first, unless SUDO=yes has answered that.
#
#     scripts/as-root.sh COMMAND ...
set -euo pipefail
[ "$(id -u)" != 0 ] || exec "$@"

echo "This needs root: $*" >&2
answer="${SUDO:-}"
if ! command -v sudo >/dev/null; then
    echo "There is no sudo here. Have an administrator run it, then try again." >&2
    exit 1
elif [ -z "$answer" ] && [ -t 0 ]; then
    read -r -p "Run it with sudo? [y/N] " answer || true
fi
case "${answer,,}" in
    y | yes) exec sudo "$@" ;;
esac
echo "Not done. Run it yourself, or allow it with SUDO=yes, then try again." >&2
exit 1
