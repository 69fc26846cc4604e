"""Celery's producer and worker for `run`."""
# mypy: disable-error-code="import-not-found"

import os
import sys

from celery import Celery
from producer import delay, produce, work

database = os.environ["DATABASE"]
sentinels = ";".join(f"sentinel://127.0.0.1:{port}/{database}" for port in os.environ["SENTINELS"].split())
app = Celery(broker=sentinels or f"redis://127.0.0.1:{os.environ['PORT']}/{database}")
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    broker_connection_max_retries=None,
    broker_channel_error_retry=True,
    broker_transport_options={
        "master_name": "jobs",
        "sentinel_kwargs": {"socket_timeout": 1},
        "socket_timeout": 10,
        "visibility_timeout": 5,
        "unacked_restore_interval": 2,
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 5,
    },
)
task = app.task(work)
if sys.argv[1] == "produce":
    produce(lambda number: task.apply_async((number,), task_id=f"job-{number}", countdown=delay(number) or None))
else:
    app.worker_main(["worker", "--concurrency=2", f"--hostname=worker{os.getpid()}"])
