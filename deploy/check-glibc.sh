#!/usr/bin/env bash
# Fails, and names the symbols, if a program needs a newer glibc than that of RHEL 9. A release must pass this check.
#
#     deploy/check-glibc.sh PROGRAM
set -euo pipefail
export LC_ALL=C
program="${1:?usage: deploy/check-glibc.sh PROGRAM}"
oldest=2.34

# The loader checks this list of versions, which also has those of weak symbols. A name without a number, such as
# GLIBC_ABI_DT_RELR, is a feature of a newer loader, and sorts last.
needed="$(objdump -p "$program" | sed -nE 's/.* (GLIBC_[^ ]+)$/\1/p')"
newer="$(printf '%s\n' "$needed" "GLIBC_$oldest" | sort -uV | sed "0,/^GLIBC_$oldest\$/d")"
[ -n "$newer" ] || exit 0

{
    echo "$program does not start with glibc $oldest, as in RHEL 9. It needs:"
    for version in $newer; do
        echo "    $version $(objdump -T "$program" | sed -nE "s/.*[ (]$version\)? +//p" | sort | xargs)"
    done
    echo "For such systems, build it on Debian 12, or on the oldest system that is to run it."
} >&2
exit 1
