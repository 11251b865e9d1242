"""For tests of the operator's pages. Their arguments are the folder of `loligo up`, and one with its output."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

from harness.browser import DESK, PHONE, Browser

FOLDER, SCRATCH = map(Path, sys.argv[1:])
# Markup, quotes and right-to-left text.
ODD = "<img src=x onerror=alert(1)>\"'&amp; \u202eשלום"
LOLIGO = os.environ["LOLIGO"]
STORAGE_PAGES = ["", "osds", "osds/0", "osds/0/pgs", "monitors", "pools", "pgs", "filesystems", "log", "log/commands"]


def loligo(*words: str) -> str:
    environment = {**os.environ, "CEPH_CONF": str(FOLDER / "ceph.conf")}
    return subprocess.run([LOLIGO, *words], env=environment, check=True, text=True, stdout=subprocess.PIPE).stdout


def ceph(*words: str) -> dict:
    return json.loads(loligo("ceph", *words, "--format=json").strip() or "{}")


def send(daemon: str, what: signal.Signals) -> None:
    os.kill(int((FOLDER / f"run/{daemon}.pid").read_text()), what)


def printed_url() -> str:
    """The page's address, as `up` has printed it."""
    return re.findall(r"in a browser: (\S+)", (SCRATCH / "up").read_text())[0]


def check(browser: Browser, name: str) -> None:
    """No name has become markup, and the page is accessible: light and dark on a desk, and on a phone."""
    assert browser.page.locator("#page img").count() == 0, f"FAILED: {browser.page.url} has a name as markup"
    for scheme, size in [("dark", DESK), ("light", PHONE), ("light", DESK)]:
        browser.page.emulate_media(color_scheme=scheme)
        browser.page.set_viewport_size(size)
        browser.audit()
        browser.shot(f"{name}-{scheme}-{size['width']}")
