"""RQ's producer and worker for `run`."""
# mypy: disable-error-code="import-not-found"

import os
import sys

from producer import produce, record
from redis import Redis
from rq import Queue, Retry, SimpleWorker

queue = Queue("jobs", connection=Redis("127.0.0.1", int(os.environ["PORT"]), socket_timeout=10))
if sys.argv[1] == "produce":
    produce(lambda number: queue.enqueue(record, "done", number, retry=Retry(max=10), job_timeout=10))
else:
    SimpleWorker([queue], maintenance_interval=10, worker_ttl=20).work(logging_level="WARNING")
