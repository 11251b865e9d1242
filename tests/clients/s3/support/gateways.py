"""Further gateways on the script's cluster, and clients of them."""

import json
import os
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

LOLIGO = os.environ["LOLIGO"]
PATIENCE = int(os.environ.get("PATIENCE", 1))


def loligo(*words: str) -> str:
    return subprocess.run([LOLIGO, *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def admin(*words: str) -> Any:
    return json.loads(loligo("radosgw-admin", *words) or "null")


def until(what: str, holds: Callable[[], object], seconds: int = 30) -> None:
    deadline = time.monotonic() + seconds * PATIENCE
    while not holds():
        assert time.monotonic() < deadline, f"never: {what}"
        time.sleep(0.05)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return probe.getsockname()[1]


def client(url: str, keys: tuple[str, str] | None = None, verify: str | None = None, style: str = "path") -> Any:
    """It never tries again, so each answer is seen."""
    config = Config(retries={"total_max_attempts": 1}, s3={"addressing_style": style}, signature_version="s3v4", read_timeout=300)
    access, secret = keys or (None, None)
    return boto3.client(
        "s3", "us-east-1", endpoint_url=url, aws_access_key_id=access, aws_secret_access_key=secret, verify=verify, config=config
    )


def refused(code: str, call: Callable[..., object], **arguments: object) -> None:
    try:
        call(**arguments)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error.response
    else:
        raise AssertionError(f"not refused with {code}: {arguments}")


class Gateway:
    """A process of `loligo s3 serve`."""

    def __init__(self, *flags: str) -> None:
        self.port, self.flags = free_port(), flags
        self.url = f"http{'s' if '--tls' in flags else ''}://127.0.0.1:{self.port}"
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen([LOLIGO, "s3", "serve", "--listen", f"127.0.0.1:{self.port}", *self.flags])
        until("the gateway listens", self.listens)

    def listens(self) -> bool:
        assert self.process.poll() is None, "the gateway has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> "Gateway":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
