"""Runs tasks with a Celery worker, and follows its events: celery_chord.py node PORT.

The server carries the tasks and their results. The worker is a process of its own with two threads.
With REPEAT_GET in the environment, it repeats a `get()` that times out, as the manual advises for plain ports.
"""

import multiprocessing
import os
import threading
import time
from collections import Counter
from contextlib import suppress

from celery import Celery, chord, exceptions, group
from celery.result import AsyncResult
from checks import PORT, check, check_equal, finish

WORKER = "one@shop"
PARTS = 40
REPLY_DEADLINE_S = 30
FIRST_GET_S = 5

URL = f"redis://127.0.0.1:{PORT}/0"
app = Celery("shop", broker=URL, backend=URL)
app.conf.update(broker_connection_retry_on_startup=True, task_send_sent_event=True)


# The worker's process imports this file under another name, so each task has a fixed one.
@app.task(name="double")
def double(number: int) -> int:
    return 2 * number


@app.task(name="total")
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(name="fail_once", bind=True, max_retries=2)
def fail_once(self) -> str:
    if self.request.retries == 0:
        raise self.retry(countdown=0.1)
    return "done at last"


@app.task(name="fail")
def fail() -> None:
    raise ValueError("never works")


def work() -> None:
    """Is the worker's process."""
    options = ["--pool=threads", "--concurrency=2", "--task-events", "--loglevel=ERROR"]
    app.worker_main(["worker", f"--hostname={WORKER}", *options])


class Events:
    """Counts the events of workers and tasks in a thread."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        # The results by the ids of their tasks.
        self.results: dict[str, str] = {}
        threading.Thread(target=self.receive, daemon=True).start()

    def receive(self) -> None:
        with app.connection_for_read() as connection:
            app.events.Receiver(connection, handlers={"*": self.note}).capture(limit=None, wakeup=False)

    def note(self, event: dict) -> None:
        if event["type"] == "task-succeeded":
            self.results[event["uuid"]] = event["result"]
        self.counts[event["type"]] += 1

    def wait(self, count: int, *types: str) -> None:
        """Waits until there were so many events of these types together."""
        while sum(self.counts[name] for name in types) < count:
            time.sleep(0.02)


def result_of(task: AsyncResult) -> object:
    """Returns the value of a task, or its exception."""
    if "REPEAT_GET" in os.environ:
        with suppress(exceptions.TimeoutError):
            return task.get(timeout=FIRST_GET_S, propagate=False)
    return task.get(timeout=REPLY_DEADLINE_S, propagate=False)


def check_result(task: AsyncResult, expected: object, what: str) -> None:
    check_equal(result_of(task), expected, what)


def main() -> None:
    events = Events()
    # The worker's process imports this file again, with the same arguments.
    worker = multiprocessing.get_context("spawn").Process(target=work, daemon=True)
    worker.start()
    events.wait(1, "worker-online", "worker-heartbeat")

    # A chord calls `total` with the results of all tasks of its group.
    single = [double.delay(number) for number in range(PARTS)]
    parts = chord(double.s(number) for number in range(PARTS))(total.s())
    nested = chord(group(double.s(1), chord([double.s(2), double.s(3)], total.s())), total.s()).delay()
    chain = (double.s(5) | double.s() | double.s()).delay()
    retried = fail_once.delay()
    hopeless = fail.delay()

    for number, task in enumerate(single):
        check_result(task, 2 * number, f"task {number}")
    check_result(parts, PARTS * (PARTS - 1), "the sum of a chord")
    check_result(nested, 12, "the sum of a chord in a chord")
    check_result(chain, 40, "the result of a chain")
    check_result(retried, "done at last", "a task that is retried")
    reason = result_of(hopeless)
    check(str(reason) == "never works", f"a task failed because of {reason!r}")

    # The worker answers these calls itself, not by a task.
    control = app.control.inspect([WORKER], timeout=REPLY_DEADLINE_S)
    answer = control.ping()
    check(answer == {WORKER: {"ok": "pong"}}, f"the worker answers {answer} to a ping")
    revoked = double.apply_async([1], countdown=60)
    while not control.scheduled()[WORKER]:
        time.sleep(0.05)
    app.control.revoke(revoked.id)
    answer = control.revoked()
    check(answer == {WORKER: [revoked.id]}, f"revoked tasks are {answer}")

    succeeded = PARTS + PARTS + 1 + 5 + 3 + 1
    events.wait(succeeded, "task-succeeded")
    events.wait(1, "task-failed")
    for number, task in enumerate(single):
        check(events.results[task.id] == str(2 * number), f"an event has the result of task {number}")
    check(events.results[parts.id] == str(PARTS * (PARTS - 1)), "an event has the sum of a chord")
    found = [events.counts[name] for name in ("task-succeeded", "task-retried", "task-failed")]
    check(found == [succeeded, 1, 1], f"events of tasks that succeeded, were retried and failed: {found}")

    app.control.shutdown()
    worker.join()
    check(worker.exitcode == 0, f"the worker ends with {worker.exitcode}")
    events.wait(1, "worker-offline")
    finish()


if __name__ == "__main__":
    main()
