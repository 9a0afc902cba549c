#!/usr/bin/env bash
# Packs a built program into a tarball and a Debian package. `make dist` runs this.
#
#     deploy/dist.sh PROGRAM DIRECTORY
set -euo pipefail
umask 022
program="$(realpath "${1:?usage: deploy/dist.sh PROGRAM DIRECTORY}")"
mkdir -p "${2:?usage: deploy/dist.sh PROGRAM DIRECTORY}"
output="$(realpath "$2")"
cd "$(dirname "$0")/.."
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT

version="$("$program" --version | sed -E 's/.* ringslot=([^ ]+) .*/\1/')"
# The names of functions stay, for backtraces and profiles.
strip --strip-debug -o "$stage/ringslot" "$program"

# The tarball has the layout of the source, so the commands of the manual work in it.
pack_tarball() {
    local name
    name="ringslot-$version-linux-$(uname -m)"
    install -D -m 755 "$stage/ringslot" "$stage/$name/bin/ringslot"
    cp -r config deploy docs README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT "$stage/$name"
    tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner -czf "$output/$name.tar.gz" "$name"
    echo "==> made $output/$name.tar.gz"
}

# Prints the packages of the libraries that the program needs. dpkg-shlibdeps works only beside a file debian/control.
libraries() {
    install -D /dev/null "$stage/debian/control"
    (cd "$stage" && dpkg-shlibdeps -O "$stage/ringslot") | sed 's/^shlibs:Depends=//'
}

pack_debian() {
    local root="$stage/root" architecture depends
    local units="$root/lib/systemd/system" documents="$root/usr/share/doc/ringslot"
    architecture="$(dpkg --print-architecture)"
    depends="$(libraries)"
    install -D -m 755 "$stage/ringslot" "$root/usr/bin/ringslot"
    install -D -m 644 config/ringslot.conf "$root/etc/ringslot/ringslot.conf"
    mkdir -p "$units" "$documents" "$root/DEBIAN"
    sed -e '1,/^$/d' -e 's|/usr/local/bin/|/usr/bin/|' deploy/ringslot.service >"$units/ringslot.service"
    # ringslot@NAME has /etc/ringslot/NAME.conf and /var/lib/ringslot/NAME.
    sed -e 's|ringslot\.conf|%i.conf|' -e 's|lib/ringslot|&/%i|' -e 's|Directory=ringslot|&/%i|' \
        "$units/ringslot.service" >"$units/ringslot@.service"
    cp -r docs/manual CHANGELOG.md "$documents"
    cat LICENSE-MIT LICENSE-APACHE >"$documents/copyright"
    install -m 755 deploy/debian/{postinst,prerm,postrm} "$root/DEBIAN"
    echo /etc/ringslot/ringslot.conf >"$root/DEBIAN/conffiles"
    sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@LIBRARIES@/$depends/" \
        -e "s/@SIZE@/$(du -sk "$root" | cut -f1)/" deploy/debian/control >"$root/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$output/ringslot_${version}_$architecture.deb" >/dev/null
    echo "==> made $output/ringslot_${version}_$architecture.deb"
}

pack_tarball
if command -v dpkg-shlibdeps >/dev/null; then
    pack_debian
else
    echo "==> not made: the Debian package, because dpkg-dev is not installed"
fi
