"""Runs a line of the manual with the library that it is for, and uses the client that it makes.

Call it with `CLIENT CODE URL`, in the directory that has the certificates.
"""

import faulthandler
import sys
from typing import Any

import django
from celery import Celery
from celery.contrib.testing.worker import start_worker
from django.conf import settings
from django.core.cache import caches
from redis import Redis
from rq import Queue, SimpleWorker

DEADLINE_S = 120

faulthandler.dump_traceback_later(DEADLINE_S, exit=True)
client, code, url = sys.argv[1:]
names: dict[str, Any] = {"Celery": Celery, "Redis": Redis, "url": url}

if client == "redis-py":
    assert eval(code, names).incr("python") == 1
elif client == "RQ":
    queue = Queue(connection=eval(code, names))
    job = queue.enqueue("operator.add", 2, 3)
    SimpleWorker([queue], connection=queue.connection).work(burst=True)
    assert job.return_value() == 5
elif client == "Celery":
    exec(code, names)  # noqa: S102
    app = names["app"]
    # Without these options, the broker would accept any certificate.
    assert app.connection().ssl.keys() == {"ssl_cert_reqs", "ssl_ca_certs"}

    @app.task
    def add(left: int, right: int) -> int:
        return left + right

    with start_worker(app, perform_ping_check=False, shutdown_timeout=DEADLINE_S):
        assert add.delay(2, 3).get() == 5
elif client == "Django":
    exec(code, names)  # noqa: S102
    settings.configure(CACHES=names["CACHES"])
    django.setup()
    caches["default"].set("page", [1, 2])
    assert caches["default"].get("page") == [1, 2]
else:
    assert client == "cluster", client
    exec(code, names)  # noqa: S102
    assert names["cluster"].mget_nonatomic("greeting", "order:1") == ["hello", "paid"]
print("1 passed, 0 failed")
