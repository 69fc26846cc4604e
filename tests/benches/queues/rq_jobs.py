"""RQ's producer and worker for `run`."""
# mypy: disable-error-code="import-not-found"

import os
import sys

from producer import produce, record
from redis import Redis, Sentinel
from rq import Queue, Retry, SimpleWorker

db = int(os.environ["DATABASE"])
if sentinels := [("127.0.0.1", int(port)) for port in os.environ["SENTINELS"].split()]:
    connection = Sentinel(sentinels, sentinel_kwargs={"socket_timeout": 1}, db=db, socket_timeout=10).master_for("jobs")
else:
    connection = Redis("127.0.0.1", int(os.environ["PORT"]), db=db, socket_timeout=10)
queue = Queue("jobs", connection=connection)
if sys.argv[1] == "produce":
    produce(lambda number: queue.enqueue(record, "done", number, retry=Retry(max=10), job_timeout=10))
else:
    SimpleWorker([queue], maintenance_interval=10, worker_ttl=20).work(logging_level="WARNING")
