"""RQ's producer and worker for `run`."""
# mypy: disable-error-code="import-not-found"

import ctypes
import os
import signal
import sys
from datetime import timedelta

from producer import IS_MIXED, delay, produce, work
from redis import Redis, Sentinel
from rq import Queue, Retry, SimpleWorker, Worker

PR_SET_PDEATHSIG = 1

db = int(os.environ["DATABASE"])
if sentinels := [("127.0.0.1", int(port)) for port in os.environ["SENTINELS"].split()]:
    connection = Sentinel(sentinels, sentinel_kwargs={"socket_timeout": 1}, db=db, socket_timeout=10).master_for("jobs")
else:
    connection = Redis("127.0.0.1", int(os.environ["PORT"]), db=db, socket_timeout=10)
queue = Queue("jobs", connection=connection)


def add(number: int) -> None:
    options = {"retry": Retry(max=10), "job_timeout": 10}
    if seconds := delay(number):
        queue.enqueue_in(timedelta(seconds=seconds), work, number, **options)
    else:
        queue.enqueue(work, number, **options)


if sys.argv[1] == "produce":
    produce(add)
else:
    # The scheduler is a child process. It dies with its worker, as in a container.
    os.register_at_fork(after_in_child=lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL))
    worker = (Worker if IS_MIXED else SimpleWorker)([queue], maintenance_interval=10, worker_ttl=20)
    worker.work(logging_level="WARNING", with_scheduler=IS_MIXED)
