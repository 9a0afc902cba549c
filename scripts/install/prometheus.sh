#!/usr/bin/env bash
# Puts prometheus, promtool and prometheus-redis-exporter into FOLDER, unless all are on the PATH.
#
#     scripts/install/prometheus.sh FOLDER
#
# To install Debian's packages would start services. So the programs are only taken out of them.
set -euo pipefail
folder="$(realpath -ms "$1")"
if command -v prometheus >/dev/null && command -v promtool >/dev/null && command -v prometheus-redis-exporter >/dev/null; then
    exit 0
fi
if ! command -v apt-get >/dev/null; then
    echo "Please install prometheus, promtool and prometheus-redis-exporter (there is no apt-get here to do it)." >&2
    exit 1
fi
if ! apt-get download --print-uris prometheus >/dev/null 2>&1; then
    "$(dirname "$0")/../as-root.sh" apt-get update -q
fi

echo "==> unpacking with apt into $folder: prometheus"
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT
cd "$stage"
unpack() { apt-get download -q "$1" && dpkg-deb --extract "$1"_*.deb .; }
unpack prometheus || { echo "If the list of packages is old, run apt-get update and try again." >&2; exit 1; }
# Newer releases of Debian have it in a package of its own.
[ -e usr/bin/promtool ] || unpack promtool
unpack prometheus-redis-exporter
install -D -t "$folder" usr/bin/{prometheus,promtool,prometheus-redis-exporter}
