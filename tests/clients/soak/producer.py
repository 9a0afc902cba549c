"""What the Celery and RQ loads of `make soak` have in common. Each is called with the port of a standalone node.

A program adds a job for each number on its input, and ends with its input. tests/src/bin/soak/loads/queues.rs says
what it prints.
"""

import multiprocessing
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

PORT = int(sys.argv[1])
# Keys with such a TTL are not evicted.
DAY_S = 86_400
# After so long, a thread stops waiting for the result of a job that may be lost.
GIVE_UP_S = 300

Job = TypeVar("Job")


def text_of(number: int) -> str:
    return f"order {number} " * (1 + number % 40)


def tell(line: str) -> None:
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def keep_running(work: Callable[[], None]) -> None:
    """Runs a worker in a process of its own, and starts it again when it ends, as a supervisor does."""
    while True:
        worker = multiprocessing.get_context("spawn").Process(target=work)
        worker.start()
        worker.join()


def serve(work: Callable[[], None], add: Callable[[int], Job], result_of: Callable[[Job], str | None]) -> None:
    """Adds the jobs, and checks that each gives its text in upper case. `result_of` waits for a while at most."""

    def follow(number: int) -> None:
        job, deadline = None, time.monotonic() + GIVE_UP_S
        while time.monotonic() < deadline:
            try:
                if job is None:
                    job = add(number)
                    tell(f"added {number}")
                if (result := result_of(job)) is not None:
                    is_right = result == text_of(number).upper()
                    tell(f"done {number}" if is_right else f"wrong result of job {number}: {result!r}")
                    return
            except Exception as error:  # noqa: BLE001 - each library has its own errors for a server that is away.
                print(time.strftime("%X"), f"job {number}: {error!r}", file=sys.stderr)
                time.sleep(0.5)

    threading.Thread(target=keep_running, args=[work], daemon=True).start()
    pool = ThreadPoolExecutor(200)
    for line in sys.stdin:
        pool.submit(follow, int(line))
    # The worker and its children are in the process group that this program leads.
    os.killpg(os.getpid(), signal.SIGKILL)
