"""What `loligo rbd` does about a copy that is killed, and about an image that another client has open."""

import os
import subprocess
from pathlib import Path

import rados
import rbd

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import run, run_bytes
from harness.wait import wait_until

DATA = os.urandom(5 << 20)


def test_a_killed_import_leaves_no_image_and_can_be_repeated_at_once(pool):
    image = f"{pool}/disk"
    with subprocess.Popen([LOLIGO, "rbd", "import", "--no-progress", "-", image], stdin=subprocess.PIPE) as command:
        command.stdin.write(DATA)
        command.stdin.flush()
        wait_until("the first data", lambda: "rbd_data" in run("rados ls -p", pool))
        command.kill()

    assert run("rbd ls", pool) == ""
    Path("source").write_bytes(DATA)
    loligo("rbd import --no-progress source", image)
    assert run_bytes("rbd export --no-progress", image, "-") == DATA
    loligo_refuses(17, "exists", "rbd import --no-progress source", image)


def test_an_image_that_is_open_elsewhere_is_neither_trashed_nor_rolled_back(cluster, pool):
    image = f"{pool}/disk"
    loligo("rbd create --size 1M", image)
    loligo("rbd snap create --no-progress", f"{image}@empty")

    with rados.Rados(conffile=str(cluster.conf)) as client, client.open_ioctx(pool) as io, rbd.Image(io, "disk"):
        loligo_refuses(16, "is in use", "rbd trash mv", image)
        loligo_refuses(16, "is in use", "rbd snap rollback", f"{image}@empty")

    loligo("rbd snap rollback --no-progress", f"{image}@empty")
    loligo("rbd trash mv", image)
