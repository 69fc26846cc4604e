"""The part of the producers that RQ and Celery share."""

import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor


def record(name: str, number: int) -> None:
    with open(name, "a") as file:
        file.write(f"{number}\n")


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
