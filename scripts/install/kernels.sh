#!/usr/bin/env bash
# Unpacks Debian's newest build of each Linux VERSION into FOLDER/VERSION, and BusyBox into FOLDER/busybox, unless they are there.
#
#     scripts/install/kernels.sh FOLDER VERSION ...
#
# A VERSION is a series such as 6.1, or one build such as 6.1.0-47. The newest builds have backports that older ones lack.
# The packages are for QEMU's guests, so nothing is installed on this machine.
set -euo pipefail
kernels="$(realpath -ms "$1")"
shift

# Prints the package with the highest version in its name, of those whose names match a pattern.
newest() { apt-cache search --names-only "^$1\$" | cut -d' ' -f1 | sort --version-sort | tail -n 1; }

unpack() {
    local folder="$kernels/$1" pattern="$2" what="$3" package
    [ ! -e "$folder/installed" ] || return 0
    if ! command -v apt-get >/dev/null || [ "$(dpkg --print-architecture)" != amd64 ]; then
        echo "These tests take $what from apt, so they need Debian on amd64." >&2
        exit 1
    fi
    # A new machine has no list of packages yet.
    [ -n "$(newest busybox-static)" ] || "$(dirname "$0")/../as-root.sh" apt-get update -q
    package="$(newest "$pattern")"
    if [ -z "$package" ]; then
        echo "apt has no package of $what. Debian 12 with its security updates has Linux 6.1 and 6.12." >&2
        echo "Run apt-get update, or name the versions that apt has, as in: make test-kernels KERNELS=6.12" >&2
        exit 1
    fi

    echo "==> unpacking with apt into $folder: $package"
    rm -rf "$folder"
    mkdir -p "$folder"
    (cd "$folder" && apt-get download -q "$package") ||
        { echo "If the list of packages is old, run apt-get update and try again." >&2; exit 1; }
    dpkg-deb --extract "$folder"/*.deb "$folder"
    rm "$folder"/*.deb
    echo "$package" >"$folder/installed"
}

unpack busybox busybox-static BusyBox
for version; do
    unpack "$version" "linux-image-${version//./\\.}([.+].*)?-cloud-amd64-unsigned" "Linux $version"
done
