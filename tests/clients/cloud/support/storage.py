"""What the scripts about backends and their settings share."""

import json
import os
import subprocess
from typing import Any

LOLIGO = os.environ["LOLIGO"]


def run(*words: str, code: int = 0) -> str:
    """All that a command prints. It must end with this code."""
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == code, f"FAILED: {' '.join(words)}: {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def has(text: str, part: str) -> None:
    assert part in text, f"FAILED: {part!r} is not in {text!r}"


class Cluster:
    """A Ceph cluster, as its administrator sees it by stock's rbd."""

    def __init__(self, conf: str) -> None:
        self.conf = conf

    def ceph(self, *words: str) -> str:
        return run(LOLIGO, "ceph", "-c", self.conf, *words)

    def rbd(self, *words: str) -> Any:
        return json.loads(subprocess.check_output(["rbd", "-c", self.conf, "--format", "json", *words]))

    def head(self, image: str, length: int) -> bytes:
        with subprocess.Popen(
            ["rbd", "-c", self.conf, "export", "--no-progress", image, "-"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        ) as rbd:
            data = rbd.stdout.read(length)
            rbd.kill()
        return data
