"""Starts a process of `worker.py` with one of the two libraries, and calls it."""

import asyncio
import contextlib
import errno
import itertools
import json
import os
import signal
import sys
from dataclasses import dataclass
from pathlib import Path

from .model import BLOCK_BYTES, Violation, require

# Well beyond a freeze, a watch's timeout and a repeated request together.
CALL_SECONDS = 150

serial = itertools.count(1)


@dataclass(frozen=True)
class Side:
    """One of the two parties of a run. Both may have the same library."""

    name: str
    library: str


class CallFailed(Violation):
    """`code` is an errno's name, or the exit status of a process that has died."""

    def __init__(self, client, request, code):
        super().__init__(f"{client.name}: {request}: {code}")
        self.code = code


class Client:
    def __init__(self, side, trace):
        self.side = side
        self.name = f"{side.name}.{next(serial)}"
        self.trace = trace
        self.is_stock = side.library == "stock"
        # It was killed, or frozen for so long that others may have fenced it.
        self.is_lost = False

    async def start(self, pool, logs, has_cache):
        environment = dict(os.environ, LD_LIBRARY_PATH="" if self.is_stock else os.environ["CLIENT_LIB"])
        options = {
            "rbd_cache": str(has_cache).lower(),
            "rbd_discard_granularity_bytes": str(BLOCK_BYTES),
            "log_to_stderr": "true",
        }
        command = [sys.executable, "-B", Path(__file__).with_name("worker.py"), pool, json.dumps(options)]
        pipe = asyncio.subprocess.PIPE

        self.log = logs / f"{self.name}.log"
        with self.log.open("w") as log:
            self.process = await asyncio.create_subprocess_exec(*command, env=environment, stdin=pipe, stdout=pipe, stderr=log)

        library, self.address = await self.call("identify")
        require(library == self.side.library, f"{self.name} has loaded the wrong library")

    async def call(self, *args):
        request = " ".join(map(str, args))
        self.trace(f"{self.name} > {request}")
        self.process.stdin.write(json.dumps(args).encode() + b"\n")
        try:
            line = await asyncio.wait_for(self.process.stdout.readline(), CALL_SECONDS)
        except TimeoutError:
            raise Violation(f"{self.name}: {request}: no answer in {CALL_SECONDS} s") from None

        reply = json.loads(line) if line.endswith(b"\n") else {}
        if "value" in reply:
            self.trace(f"{self.name} < ok")
            return reply["value"]

        code = errno.errorcode[reply["errno"]] if reply else f"exit {await self.process.wait()}"
        self.trace(f"{self.name} < {code}")
        raise CallFailed(self, request, code)

    def send_signal(self, number):
        self.trace(f"{self.name} gets {number.name}")
        if self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.process.pid, number)

    async def freeze(self, seconds):
        self.send_signal(signal.SIGSTOP)
        await asyncio.sleep(seconds)
        self.send_signal(signal.SIGCONT)

    async def kill(self):
        self.is_lost = True
        self.send_signal(signal.SIGKILL)
        await self.process.wait()
