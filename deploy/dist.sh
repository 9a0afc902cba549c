#!/usr/bin/env bash
# Packs a built program into a tarball and a Debian package. `make dist` runs this.
#
#     deploy/dist.sh PROGRAM DIRECTORY
#
# DEBFULLNAME and DEBEMAIL name the maintainer of the Debian package. NOTICES names a folder that deploy/notices.sh has
# written, for a user who has no cargo.
set -euo pipefail
umask 022
program="$(realpath "${1:?usage: deploy/dist.sh PROGRAM DIRECTORY}")"
mkdir -p "${2:?usage: deploy/dist.sh PROGRAM DIRECTORY}"
output="$(realpath "$2")"
notices="${NOTICES:+$(realpath "$NOTICES")}"
cd "$(dirname "$0")/.."
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT

version="$("$program" --version | sed -E 's/.* ringslot=([^ ]+) .*/\1/')"
# The names of functions stay, for backtraces and profiles.
strip --strip-debug -o "$stage/ringslot" "$program"
if [ -z "$notices" ]; then
    notices="$stage/third-party"
    deploy/notices.sh "$notices"
fi

# Turns links to files that are not packed, such as those of the source, into plain text in all pages below a folder.
drop_dead_links() {
    find "$1" -name '*.md' -print0 | xargs -0 perl -0777 -pi -e '
        my $folder = $ARGV =~ s{[^/]*$}{}r;
        s{\[([^][]*)\]\((?!\w+:)([^)#\s]+)[^)\s]*\)}{-e "$folder$2" ? $& : $1}ge'
}

# The tarball has the layout of the source, so the commands of the manual work in it.
pack_tarball() {
    local name
    name="ringslot-$version-linux-$(uname -m)"
    install -D -m 755 "$stage/ringslot" "$stage/$name/bin/ringslot"
    cp -r config deploy docs examples README.md CHANGELOG.md SECURITY.md LICENSE-APACHE LICENSE-MIT "$stage/$name"
    install -D -m 644 -t "$stage/$name/third-party" "$notices"/*
    find "$stage/$name" -name __pycache__ -prune -exec rm -r {} +
    drop_dead_links "$stage/$name"
    tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner -czf "$output/$name.tar.gz" "$name"
    echo "==> made $output/$name.tar.gz"
}

# Prints the packages of the libraries that the program needs. dpkg-shlibdeps works only beside a file debian/control.
libraries() {
    install -D /dev/null "$stage/debian/control"
    (cd "$stage" && dpkg-shlibdeps -O "$stage/ringslot") | sed 's/^shlibs:Depends=//'
}

# Fills the Debian package's folder of documents. The folders of docs/ are at its top, so links lose one level.
add_documents() {
    local documents="$1" maintainer="$2"
    cp -r docs/* config CHANGELOG.md SECURITY.md "$documents"
    install -D -m 644 -t "$documents/third-party" "$notices"/*
    # The manual also names the Dockerfile and pgo.sh, which are of no use without the source.
    cp -r --parents deploy/{helm,monitoring,haproxy.cfg,one-address.yaml,six-nodes.yaml,ringslot.service,seccomp.json} \
        deploy/ringslot-backup.{service,timer} examples/{README.md,*/*.py,*/*.cjs} "$documents"
    find "$documents" -name '*.md' -exec sed -i -E 's,\]\(((\.\./)*)docs/,](\1,g' {} +
    find "$documents"/{manual,reference,internals} -name '*.md' -exec sed -i 's,](\.\./\.\./,](../,g' {} +
    drop_dead_links "$documents"
    {
        printf 'Ringslot may be used under the MIT license, which follows, or under the Apache License 2.0, which is in\n'
        printf '/usr/share/common-licenses/Apache-2.0. The folder third-party has the notices of the software that it contains.\n\n'
        cat LICENSE-MIT
    } >"$documents/copyright"
    printf 'ringslot (%s) unstable; urgency=medium\n\n  * CHANGELOG.md in this folder lists the changes.\n\n -- %s  %s\n' \
        "$version" "$maintainer" "$(date -R -u -r "$program")" | gzip -9n >"$documents/changelog.gz"
    chmod -R u=rwX,go=rX "$documents"
}

pack_debian() {
    local maintainer="${DEBFULLNAME:-The Ringslot maintainers} <${DEBEMAIL:-maintainers@ringslot.invalid}>"
    local root="$stage/root" architecture depends unit
    local units="$root/lib/systemd/system" documents="$root/usr/share/doc/ringslot"
    architecture="$(dpkg --print-architecture)"
    depends="$(libraries)"
    install -D -m 755 "$stage/ringslot" "$root/usr/bin/ringslot"
    install -D -m 644 config/ringslot.conf "$root/etc/ringslot/ringslot.conf"
    mkdir -p "$units" "$documents" "$root/DEBIAN"
    for unit in ringslot.service ringslot-backup.service; do
        sed -e '1,/^$/d' -e 's|/usr/local/bin/|/usr/bin/|' "deploy/$unit" >"$units/$unit"
    done
    install -m 644 deploy/ringslot-backup.timer "$units"
    # ringslot@NAME has /etc/ringslot/NAME.conf, /var/lib/ringslot/NAME and /run/ringslot/NAME.
    sed -e 's|ringslot\.conf|%i.conf|' -e 's|lib/ringslot|&/%i|' -e '/^Logs/!s|Directory=ringslot|&/%i|' \
        "$units/ringslot.service" >"$units/ringslot@.service"
    add_documents "$documents" "$maintainer"
    install -D -m 644 deploy/debian/lintian-overrides "$root/usr/share/lintian/overrides/ringslot"
    (cd "$root" && find lib usr -type f -print0 | sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
    install -m 755 deploy/debian/{postinst,prerm,postrm} "$root/DEBIAN"
    echo /etc/ringslot/ringslot.conf >"$root/DEBIAN/conffiles"
    sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@LIBRARIES@/$depends/" \
        -e "s/@MAINTAINER@/$maintainer/" -e "s/@SIZE@/$(du -sk "$root" | cut -f1)/" deploy/debian/control >"$root/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$output/ringslot_${version}_$architecture.deb" >/dev/null
    echo "==> made $output/ringslot_${version}_$architecture.deb"
}

pack_tarball
if command -v dpkg-shlibdeps >/dev/null; then
    pack_debian
else
    echo "==> not made: the Debian package, because dpkg-dev is not installed"
fi
# Such packages still suit the system that has built them. The release check refuses them.
deploy/check-glibc.sh "$program" || echo "==> warning: these packages do not run on older systems" >&2
