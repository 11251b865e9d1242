"""What the scripts that use `harness.network_lab` have beside it."""

import os
import time

PATIENCE = int(os.environ.get("PATIENCE", "1"))
BEGAN = time.monotonic()


def say(what: str) -> None:
    print(f"-- {time.monotonic() - BEGAN:.1f} s: {what}", flush=True)
