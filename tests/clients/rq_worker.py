"""Runs jobs with a worker of the package rq: rq_worker.py node PORT.

The worker is a process of its own, and each job runs in a child of it. The worker reads its commands from its channel:
one command stops a job, and another one ends the worker.
"""

import multiprocessing
import time

from checks import check, connect, finish
from rq import Queue, Retry, Worker, get_current_job
from rq.command import send_shutdown_command, send_stop_job_command
from rq.exceptions import DuplicateJobError
from rq.job import Job, JobStatus

JOBS = 30
NAME = "worker"
FINAL = (JobStatus.FINISHED, JobStatus.FAILED, JobStatus.STOPPED)


def add(a: int, b: int) -> int:
    return a + b


def fail_twice() -> int:
    """Fails in the first two runs, and returns the number of the run."""
    job = get_current_job()
    run = job.connection.incr(f"runs:{job.id}")
    if run <= 2:
        raise RuntimeError(f"run {run} fails")
    return run


def fail_always() -> None:
    raise RuntimeError("never works")


def add_results() -> int:
    """Returns the sum of the results of the jobs that this job depends on."""
    return sum(job.return_value() for job in get_current_job().fetch_dependencies())


def run_long() -> None:
    time.sleep(60)


def work() -> None:
    """Is the worker's process."""
    Worker(["orders"], name=NAME, connection=connect()).work(with_scheduler=True, logging_level="ERROR")


def wait(job: Job, *statuses: JobStatus) -> JobStatus:
    """Waits until a job has one of these states, and returns the state."""
    while (status := job.get_status()) not in statuses:
        time.sleep(0.02)
    return status


def check_result(job: Job, expected: object, what: str) -> None:
    status = wait(job, *FINAL)
    found = job.return_value(refresh=True)
    check((status, found) == (JobStatus.FINISHED, expected), f"{what}: {status}, {found} instead of {expected}")


def main() -> None:
    # The worker's process imports this file again, with the same arguments.
    worker = multiprocessing.get_context("spawn").Process(target=work)
    worker.start()

    # The worker finds a job by the name of its function.
    client = connect()
    queue = Queue("orders", connection=client)
    plain = [queue.enqueue("rq_worker.add", number, 1000) for number in range(JOBS)]
    retried = queue.enqueue("rq_worker.fail_twice", retry=Retry(max=3))
    later = queue.enqueue("rq_worker.fail_twice", retry=Retry(max=3, interval=1))
    hopeless = queue.enqueue("rq_worker.fail_always", retry=Retry(max=2))
    total = queue.enqueue("rq_worker.add_results", depends_on=plain)

    for number, job in enumerate(plain):
        check_result(job, number + 1000, f"job {number}")
    # RQ tries only once to queue a job whose dependencies are done, and a hand-over ends its WATCH. This is what the worker's
    # maintenance does about that, every ten minutes.
    while total.get_status() not in FINAL:
        queue.ready_job_registry.cleanup()
        time.sleep(0.1)
    check_result(total, sum(range(JOBS)) + 1000 * JOBS, "the sum of all jobs")
    check_result(retried, 3, "a job that is retried at once")
    check_result(later, 3, "a job that is retried after a second")
    check(wait(hopeless, *FINAL) == JobStatus.FAILED, "a job that always fails is reported as done")
    reason = hopeless.latest_result().exc_string
    check("RuntimeError: never works" in reason, f"a job failed because of {reason}")

    queue.enqueue("rq_worker.add", 1, 2, job_id="only-once", unique=True)
    try:
        queue.enqueue("rq_worker.add", 3, 4, job_id="only-once", unique=True)
        check(False, "a second job has the same id")
    except DuplicateJobError:
        check(True, "a second job has the same id")
    check_result(Job.fetch("only-once", client), 3, "the job whose id was used twice")

    endless = queue.enqueue("rq_worker.run_long")
    next_job = queue.enqueue("rq_worker.add", 20, 22)
    wait(endless, JobStatus.STARTED)
    send_stop_job_command(client, endless.id)
    check(wait(endless, *FINAL) == JobStatus.STOPPED, "a job is stopped by a command")
    check_result(next_job, 42, "the job after the stopped one")

    check([worker.name for worker in Worker.all(client)] == [NAME], "the worker is registered")
    failed = set(queue.failed_job_registry.get_job_ids())
    check(failed == {hopeless.id, endless.id}, f"the registry of failed jobs has {failed}")
    check(queue.finished_job_registry.count == JOBS + 5, f"{queue.finished_job_registry.count} jobs are done")
    check(queue.count == queue.started_job_registry.count == 0, "jobs are left")

    send_shutdown_command(client, NAME)
    worker.join()
    check(worker.exitcode == 0, f"the worker ends with {worker.exitcode} after a command")
    check(Worker.all(client) == [], "the worker is still registered")
    finish()


if __name__ == "__main__":
    main()
