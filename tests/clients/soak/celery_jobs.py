"""The Celery load of `make soak`: celery_jobs.py PORT. The server carries the tasks and their results."""

from celery import Celery
from celery.exceptions import TimeoutError as NoResult
from celery.result import AsyncResult
from producer import DAY_S, PORT, serve, text_of

URL = f"redis://127.0.0.1:{PORT}/0"
app = Celery("soak", broker=URL, backend=URL)
app.conf.update(
    broker_connection_retry_on_startup=True,
    broker_connection_max_retries=None,
    broker_transport_options={"unacked_mutex_expire": DAY_S},
    redis_socket_timeout=DAY_S,
    # Otherwise a task fails for good if the server goes away while the worker stores its result.
    result_backend_always_retry=True,
    result_expires=DAY_S,
    task_acks_late=True,
)


# The worker's process imports this file under another name, so the task has a fixed one.
@app.task(name="shout")
def shout(text: str) -> str:
    return text.upper()


def work() -> None:
    options = ["--pool=threads", "--concurrency=2", "--without-mingle", "--task-events", "--loglevel=ERROR"]
    app.worker_main(["--quiet", "worker", *options])


def add(number: int) -> AsyncResult:
    return shout.delay(text_of(number))


def result_of(task: AsyncResult) -> str | None:
    try:
        result = task.get(timeout=5)
    except NoResult:
        # The message with the result is lost if the subscriber was not connected.
        if not task.ready():
            return None
        result = task.get(timeout=5)
    task.forget()
    return str(result)


if __name__ == "__main__":
    serve(work, add, result_of)
