"""Runs `ceph_test_rados` at a limited rate. It has no option for that, but it waits while nobody reads its output.

usage: pace.py RATE FILE COMMAND...
FILE gets a line for each operation that begins. It fails, with the end of the output, unless the model finds no error.
"""

import fcntl
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque


def follow(model, rate, progress):
    """Answers the end of the model's output."""
    tail = deque(maxlen=40)
    newest = 0
    for line in model.stdout:
        tail.append(line)

        # An operation's lines begin with its number.
        numbered = re.match(r"(\d+): ", line)
        if numbered and int(numbered[1]) > newest:
            newest = int(numbered[1])
            print(newest, file=progress, flush=True)
            time.sleep(1 / rate)

    return "".join(tail)


def main(rate, progress_path, *command):
    # librados makes a pipe on stderr non-blocking, so stdout must not share one with it.
    errors = tempfile.TemporaryFile("w+", errors="replace")
    model = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True, errors="replace")

    def end(*_):
        model.kill()
        sys.exit(1)

    signal.signal(signal.SIGTERM, end)

    # A small pipe keeps the bursts short.
    fcntl.fcntl(model.stdout, fcntl.F_SETPIPE_SZ, 4096)
    with open(progress_path, "a") as progress:
        tail = follow(model, float(rate), progress)

    status = model.wait()
    errors.seek(0)
    verdict = errors.read()
    if status != 0 or "0 errors." not in verdict.splitlines():
        sys.exit(f"{tail}{verdict[-8000:]}\n{progress_path}: ceph_test_rados has ended with {status}")


main(*sys.argv[1:])
