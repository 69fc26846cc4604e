"""What the tests of Compose and Kubernetes share. `run` starts them."""

import os
import re
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

TESTS = Path(__file__).resolve().parent
ROOT = TESTS.parents[3]
IMAGE = f"localhost/kvraft:{os.environ['VERSION']}"
BEGAN = time.monotonic()


class Failed(Exception):
    pass


def say(text):
    print(f"{time.monotonic() - BEGAN:4.0f} s  {text}")


def expect(actual, expected):
    if actual != expected:
        raise Failed(f"expected {expected!r}, but got {actual!r}")


def run(*command, stdin=""):
    """Returns the output of a program, which must succeed."""
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=600)
    if result.returncode != 0:
        raise Failed(f"{command} has failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def shell(script):
    return run("bash", "-eo", "pipefail", "-c", script)


def block(page, words):
    """Returns the block of a page of the manual that has these words."""
    blocks = re.findall(r"^```\w*\n(.*?)^```", (ROOT / "docs/operate" / page).read_text(), re.M | re.S)
    [text] = [it for it in blocks if words in it]
    return text


def wait_for(what, attempt):
    """Returns the first result of `attempt` that is true."""
    end, result = time.monotonic() + 180, None
    while time.monotonic() < end:
        try:
            if result := attempt():
                return result
        except (Failed, OSError) as error:
            result = error
        time.sleep(0.3)
    raise Failed(f"waited in vain until {what}: {result}")


def start(name, *command):
    """Starts a program, which writes to `name`.log. It ends with the test's process namespace."""
    with open(f"{name}.log", "w") as log:
        return subprocess.Popen(command, stdout=log, stderr=log)


def add_command(name, script):
    """Puts a shell script on the PATH."""
    Path("bin", name).write_text(f"#!/bin/bash\n{script}\n")
    Path("bin", name).chmod(0o755)


@contextmanager
def workspace():
    """Enters a directory that has a copy of the files for deployment. Prints all logs after a failure."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        os.chdir(folder)
        shell(f"mkdir -p bin kvraft/server && cp -r '{TESTS.parent}' kvraft/server")
        os.environ["PATH"] = f"{folder}/bin:{os.environ['PATH']}"
        try:
            yield Path(folder)
        except (Failed, subprocess.TimeoutExpired) as error:
            for log in Path(folder).glob("*.log"):
                print(f"\n{log.name}:\n{log.read_text()[-1500:]}")
            for name in run("podman", "ps", "--all", "--format", "{{.Names}}").split():
                print(f"\n{name}:")
                subprocess.run(["podman", "logs", "--tail", "25", name])
            sys.exit(f"\n{error}")
        finally:
            subprocess.run(["podman", "rm", "--all", "--force", "--time", "0"], capture_output=True)
