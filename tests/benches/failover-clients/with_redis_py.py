"""Appends numbers with redis-py, for `failover`. The arguments are the Sentinels' ports."""
# mypy: disable-error-code="import-not-found"

import itertools
import sys
import time

from redis import RedisError, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

settings = {"socket_timeout": 2, "retry": Retry(NoBackoff(), 0)}
sentinels = [("127.0.0.1", int(port)) for port in sys.argv[1:]]
client = Sentinel(sentinels, sentinel_kwargs=settings, **settings).master_for("jobs")
for number in itertools.count():
    try:
        client.rpush("redis-py", number)
        print(f"ok {number}", flush=True)
    except RedisError as error:
        print(f"failed {number}: {error}", flush=True)
    time.sleep(0.05)
