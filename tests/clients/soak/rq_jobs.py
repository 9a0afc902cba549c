"""The RQ load of `make soak`: rq_jobs.py PORT. Each job runs in a child of the worker."""

from producer import DAY_S, PORT, serve, text_of
from redis import Redis
from rq import Queue, Worker
from rq.job import Job

queue = Queue("orders", connection=Redis(port=PORT, host="127.0.0.1", socket_timeout=2 * DAY_S))


def work() -> None:
    worker = Worker([queue], connection=queue.connection, worker_ttl=DAY_S, job_monitoring_interval=DAY_S)
    worker.work(logging_level="ERROR")


def shout(text: str) -> str:
    return text.upper()


def add(number: int) -> Job:
    # The worker finds a job by the name of its function.
    return queue.enqueue("rq_jobs.shout", text_of(number), job_timeout=DAY_S, result_ttl=DAY_S)


def result_of(job: Job) -> str | None:
    result = job.latest_result(timeout=5)
    if result is None or result.return_value is None:
        return None
    job.delete()
    return str(result.return_value)


if __name__ == "__main__":
    serve(work, add, result_of)
