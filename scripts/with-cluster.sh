#!/usr/bin/env bash
# Runs a command while a temporary local cluster listens on PORT.
#
#     scripts/with-cluster.sh PROGRAM PORT COMMAND ...
set -euo pipefail
program="$1" port="$2"
shift 2
dir="$(mktemp -d)"
touch "$dir/log"
"$program" cluster --port "$port" --admin-port 0 --dir "$dir" >>"$dir/log" 2>&1 &
cluster=$!
trap 'kill $cluster 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
until grep -q "The cluster is up" "$dir/log"; do
    if ! kill -0 $cluster 2>/dev/null; then
        cat "$dir/log" >&2
        exit 1
    fi
    sleep 0.1
done
"$@"
