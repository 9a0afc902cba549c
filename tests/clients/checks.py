"""What the programs for redis-py have in common: connections, checks, clients in threads, and a deadline.

Each program is called with `node PORT` for a single node, or with `cluster PORT` for a cluster. The program prints
`N passed, N failed`, and exits with 1 if anything failed.
"""

import faulthandler
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NoReturn

from redis import Redis
from redis.cluster import RedisCluster

DEADLINE_S = 240
REPLY_DEADLINE_S = 15

if len(sys.argv) != 3 or sys.argv[1] not in ("node", "cluster"):
    sys.exit("Call this program with `node PORT` or `cluster PORT`.")
IS_CLUSTER: bool = sys.argv[1] == "cluster"
PORT = int(sys.argv[2])

# A program that still runs at its deadline ends, and prints where each of its threads waits.
faulthandler.dump_traceback_later(DEADLINE_S, exit=True)

_lock = threading.Lock()
_passed = 0
_failed = 0


def check(ok: bool, what: str) -> None:
    """Counts a check, and prints the first ten that fail."""
    global _passed, _failed
    with _lock:
        if ok:
            _passed += 1
        else:
            _failed += 1
            if _failed <= 10:
                print("FAILED:", what)


def check_equal(found: object, expected: object, what: str) -> None:
    """Counts a check that two values are equal."""
    check(found == expected, f"{what}: {found!r} instead of {expected!r}")


def finish() -> NoReturn:
    """Prints the summary and ends the program."""
    print(f"{_passed} passed, {_failed} failed")
    sys.exit(1 if _failed else 0)


def connect(protocol_of_cluster: int = 3) -> Redis | RedisCluster:
    """Returns a new client with connections of its own. A reply that does not come in time is an error."""
    if IS_CLUSTER:
        return RedisCluster(host="127.0.0.1", port=PORT, socket_timeout=REPLY_DEADLINE_S, protocol=protocol_of_cluster)
    return Redis(host="127.0.0.1", port=PORT, socket_timeout=REPLY_DEADLINE_S)


def run_clients(count: int, work: Callable[[Redis | RedisCluster, int], None]) -> None:
    """Runs `work` in `count` threads, each with a new client and its number, and raises the first error."""
    with ThreadPoolExecutor(count) as pool:
        results = [pool.submit(work, connect(), number) for number in range(count)]
    for result in results:
        result.result()
