"""The part of the producers and workers that RQ and Celery share."""

import os
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

IS_MIXED = bool(os.environ["MIXED"])


def record(name: str, number: int) -> None:
    with open(name, "a") as file:
        file.write(f"{number}\n")


def delay(number: int) -> int:
    """Returns how many seconds a job waits before it may run."""
    return 2 if IS_MIXED and number % 10 == 5 else 0


def work(number: int) -> None:
    """Does a job in a child of the worker. If `run` has doomed the job, both die first, once."""
    try:
        os.remove(f"doomed-{number}")
    except FileNotFoundError:
        return record("done", number)
    os.kill(os.getppid(), signal.SIGKILL)
    os.kill(os.getpid(), signal.SIGKILL)


def produce(add: Callable[[int], object]) -> None:
    """Adds a job for each number on standard input, and repeats that until the library accepts it."""

    def repeat(number: int) -> None:
        while True:
            try:
                add(number)
                return record("accepted", number)
            except Exception as error:
                print(number, repr(error), file=sys.stderr)
                time.sleep(0.2)

    with ThreadPoolExecutor(6) as threads:
        threads.map(repeat, map(int, sys.stdin))
