#!/bin/bash
# Writes the appendonly.aof.* files beside this script: the append-only files of a Redis after a rewrite.
#
#     make_redis_files.sh path/to/redis-server port
set -euo pipefail
data="$(cd "$(dirname "$0")" && pwd)"
server="$(realpath "$1")" port="$2"
work="$(mktemp -d)"
cd "$work"
"$server" --port "$port" --bind 127.0.0.1 --save '' --appendonly yes --aof-timestamp-enabled yes \
    --auto-aof-rewrite-percentage 0 >log &
pid=$!
trap 'kill "$pid" 2>/dev/null || true; wait "$pid" || true; rm -rf "$work"' EXIT
cli() { redis-cli -p "$port" "$@"; }
until cli ping >/dev/null 2>&1; do sleep 0.1; done

cli set before 1
cli rpush list a b c
cli bgrewriteaof
until [ "$(cli info persistence | grep -c 'aof_rewrite_in_progress:0\|aof_rewrite_scheduled:0')" = 2 ]; do sleep 0.1; done
cli set text 'two words'
cli -n 3 set other 'in database 3'
printf 'multi\nincr counter\nsadd set x y\nexec\n' | cli
cli eval "redis.call('set', 'a', 1) redis.call('set', 'b', 2)" 0
printf 'line\r\n*1\r\n\0end' | cli -x set binary
cli set last 1 px 100000000000
cli config set appendfsync always
cli set after 1
rm -f "$data"/appendonly.aof.*
cp appendonlydir/* "$data"
