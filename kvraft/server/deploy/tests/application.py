"""An application with RQ, for a container beside the Compose file's. Its queue has the name of its settings.

Usage: application.py url|sentinel produce|work|count
"""

import itertools
import sys
import time
from pathlib import Path

from redis import Redis, RedisError, Sentinel
from rq import Queue, SimpleWorker

settings, role = sys.argv[1:]
accepted = Path(f"/results/{settings}")
if settings == "url":
    connection = Redis.from_url(Path("/client/url").read_text().strip(), socket_timeout=10, socket_connect_timeout=1)
else:
    login = {"password": Path("/client/password").read_text(), "socket_connect_timeout": 1}
    servers = [(f"kvraft-{number}", 7001) for number in (1, 2, 3)]
    sentinel = Sentinel(servers, sentinel_kwargs=login | {"socket_timeout": 1}, socket_timeout=10, **login)
    connection = sentinel.master_for("mymaster")
queue = Queue(settings, connection=connection)

if role == "produce":
    for number in itertools.count():
        try:
            job = queue.enqueue("builtins.str", number, result_ttl=-1)
            with accepted.open("a") as file:
                print(job.id, file=file)
        except RedisError as error:
            print(error)
        time.sleep(0.05)
elif role == "work":
    SimpleWorker([queue], connection=connection, worker_ttl=20).work(logging_level="WARNING")
else:
    for job in accepted.read_text().split():
        print((connection.hget(f"rq:job:{job}", "status") or b"missing").decode())
