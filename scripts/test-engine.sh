#!/usr/bin/env bash
# Prints the I/O engine of the tests: that of RINGSLOT_TEST_ENGINE, or else `uring` if the server RINGSLOT_BIN can use it here.
set -euo pipefail
if [ -n "${RINGSLOT_TEST_ENGINE:-}" ]; then
    echo "$RINGSLOT_TEST_ENGINE"
elif [[ "$("${RINGSLOT_BIN:-false}" doctor --cores 2 2>/dev/null)" == *" with epoll"* ]]; then
    echo epoll
else
    echo uring
fi
