"""What the scripts need beside `harness.iscsi`: a folder, and gateways that end with them."""

import atexit
import tempfile
import time
from pathlib import Path

from harness.iscsi import Gateway
from harness.process import Background

FOLDER = Path(tempfile.mkdtemp())
START = time.monotonic()


def say(text: str) -> None:
    print(f"-- {time.monotonic() - START:.1f} s: {text}", flush=True)


def start_gateway() -> Gateway:
    background = Background(FOLDER)
    atexit.register(background.stop_all)

    gateway = Gateway(background)
    atexit.register(lambda: print(f"The end of the log of {gateway.portal}:", *gateway.log().splitlines()[-12:], sep="\n"))
    return gateway
