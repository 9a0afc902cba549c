#!/usr/bin/env bash
# Builds the server of an earlier commit as FOLDER/ringslot, unless that is done.
#
#     scripts/build-commit.sh COMMIT FOLDER
set -euo pipefail
commit="$1" folder="$2"
[ ! -x "$folder/ringslot" ] || [ "$(cat "$folder/commit")" != "$commit" ] || exit 0
if ! git cat-file -e "$commit" 2>/dev/null; then
    echo "This needs the commit $commit: run \`git fetch --unshallow\` in a clone." >&2
    exit 1
fi
rm -rf "$folder"
mkdir -p "$folder/source"
git archive "$commit" | tar -x -C "$folder/source"
cargo build --locked --bin ringslot --manifest-path "$folder/source/Cargo.toml" --target-dir "$folder/source/target"
echo "$commit" >"$folder/commit"
mv "$folder/source/target/debug/ringslot" "$folder"
rm -rf "$folder/source"
