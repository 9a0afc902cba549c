#!/usr/bin/env bash
# Installs redis-cli and redis-benchmark, and links redis-server into FOLDER if it is missing. FOLDER has to be on the PATH.
#
#     scripts/install/redis.sh FOLDER
#
# Debian keeps the server's program in redis-tools, under the name redis-check-rdb: it is what it is called. So benchmarks get
# their yardstick without the package that would start a service on port 6379 now and at every boot.
set -euo pipefail
folder="$1"
"$(dirname "$0")/apt.sh" redis-cli:redis-tools redis-benchmark:redis-tools
if ! command -v redis-server >/dev/null; then
    mkdir -p "$folder"
    ln -sf "$(command -v redis-check-rdb)" "$folder/redis-server"
    if ! redis-server -v; then
        rm "$folder/redis-server"
        echo "Please install redis-server 7: this system's redis-tools does not hold it." >&2
        exit 1
    fi
fi
