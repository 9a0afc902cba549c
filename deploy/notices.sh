#!/usr/bin/env bash
# Writes the licence notices of all that is linked into the server. The packages and the image carry this folder.
#
#     deploy/notices.sh FOLDER
#
# The notices are the files that come with the crates, at any depth, so those of AWS-LC and mimalloc are among them. A crate
# without such a file is an error, unless `print_crate` has a case for it. After a build, this needs no network.
set -euo pipefail
export LC_ALL=C
mkdir -p "${1:?usage: deploy/notices.sh FOLDER}"
output="$(realpath "$1")"
cd "$(dirname "$0")/.."
# For the checksum of each text, the title under which it was printed.
declare -A printed

fail() {
    echo "deploy/notices.sh: $1" >&2
    exit 1
}

# Prints `NAME-VERSION|LICENCE|REPOSITORY` for each foreign crate that the server reaches by these kinds of dependency.
# Our own crates have a path after their version.
crates() {
    cargo tree --locked --color never --package ringslot --edges "$1" --prefix none --format '{p}|{l}|{r}' |
        sed -e '\, (/,d' -e 's/ (\*)$//' -e 's/ v/-/' | sort -u
}

# Prints the folder of a crate. `cargo metadata` would download crates that the build does not need.
folder_of() {
    local folders=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$1")
    [ -d "${folders[0]}" ] || fail "the source of $1 is not in ${folders[0]}"
    echo "${folders[0]}"
}

# Prints standard input under a title. Many crates have the same text, which is printed only once.
print_text() {
    local title="$1" text sum
    text="$(cat)"
    [ -n "$text" ] || fail "$title has no notice"
    sum="$(sha256sum <<<"$text")"
    [ -z "${printed[$sum]:-}" ] || text="The same text as ${printed[$sum]}, above."
    printed[$sum]="${printed[$sum]:-$title}"
    printf '\n----- %s\n\n%s\n' "$title" "$text"
}

print_files() {
    local crate="$1" folder files file
    folder="$(folder_of "$crate")"
    files="$(find "$folder" -type f ! -name '*.rs' -printf '%P\n' | grep -iE 'licen[cs]e|copying|copyright|notice' | sort)" ||
        fail "$crate has no licence file: give it a case in print_crate"
    while read -r file; do
        print_text "$crate/$file" <"$folder/$file"
    done <<<"$files"
}

print_heading() {
    printf '\n\n===== %s\nLicence: %s\nSource: %s\n' "$1" "$2" "${3:-the published crate}"
}

print_crate() {
    local crate="$1" folder
    folder="$(folder_of "$crate")"
    case "$crate" in
        # Only the source files have notices.
        glommio-ng-[0-9]*)
            print_text "$crate/src" < <(grep -rh '^// .*Copyright' "$folder/src" | cut -c 4- | sort -u)
            print_text "$crate: Apache-2.0" <LICENSE-APACHE
            ;;
        # The crate shares a repository and a licence with mlua.
        mlua-sys-[0-9]*) print_files "$(grep -o '^mlua-[0-9][^|]*' <<<"$linked")" ;;
        # Lua's notice ends its header. The crate's own file covers only its build script.
        lua-src-[0-9]*) print_text "$crate/lua-5.1.5/lua.h" < <(sed -n '/^\* Copyright/,/\*\/$/p' "$folder/lua-5.1.5/lua.h") ;;
        *) print_files "$crate" ;;
    esac
}

# The toolchains of rustup have a page with all notices. Those of a distribution may lack it.
print_standard_library() {
    local page
    page="$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html"
    print_heading "The standard library of $(rustc --version)" "MIT OR Apache-2.0" https://github.com/rust-lang/rust
    echo "Copyright: The Rust Project Developers"
    if [ -f "$page" ]; then
        install -m 644 "$page" "$output/rust-standard-library.html"
        echo "rust-standard-library.html has the notices of its parts."
    else
        echo "==> warning: the notices of the parts of Rust's standard library are left out, because there is no $page" >&2
    fi
    print_text "Rust: Apache-2.0" <LICENSE-APACHE
}

linked="$(crates normal,no-proc-macro)"
# By convention, a build dependency named *-src brings the source of a C library.
linked+=$'\n'"$(crates normal,build | grep '^[^|]*-src-[0-9]')"
{
    echo "Ringslot contains the following software of others. Each entry says where to get its source."
    print_standard_library
    while IFS='|' read -r crate licence repository; do
        print_heading "$crate" "$licence" "$repository"
        print_crate "$crate"
    done <<<"$linked"
} >"$output/NOTICES.txt"
