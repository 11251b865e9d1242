"""What `loligo rbd` does about a copy that is killed, and about an image that another client has open."""

import json
import os
import struct
import subprocess
from pathlib import Path

import rados
import rbd

from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import refused, run, run_bytes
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


def start_diff(image):
    """An `import-diff` that has written DATA, and waits for the rest of its input."""
    arguments = [LOLIGO, "rbd", "import-diff", "--no-progress", "--rbd-cache", "false", "-", image]
    command = subprocess.Popen(arguments, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL)
    command.stdin.write(b"rbd diff v1\nw" + struct.pack("<QQ", 0, len(DATA)) + DATA)
    command.stdin.flush()
    wait_until("the diff's data", lambda: run_bytes("rbd export --no-progress", image, "-").startswith(DATA))
    return command


def test_no_other_client_writes_what_the_rollback_of_a_diff_would_undo(pool):
    image = f"{pool}/disk"
    loligo("rbd create --size 8M", image)
    with start_diff(image) as command:
        refused(1, "Read-only", "qemu-io -f raw -c", "write 6M 4k", f"rbd:{image}")

    assert command.returncode == 74
    assert run_bytes(LOLIGO, "rbd", "export", "--no-progress", image, "-") == bytes(8 << 20)


def test_the_half_of_a_diff_is_not_passed_on(pool):
    image = f"{pool}/disk"
    loligo("rbd create --size 8M --image-feature layering", image)
    with start_diff(image):
        pass

    for command in [f"export {image} file", f"export-diff {image} file", f"cp {image} {image}2", f"snap create {image}@s"]:
        loligo_refuses(16, "only a part", f"rbd {command}")

    (undo,) = json.loads(loligo("rbd snap ls --format json", image))
    loligo("rbd cp --no-progress --snap-id", str(undo["id"]), image, f"{image}2")
    loligo("rbd snap rollback --no-progress", f"{image}@{undo['name']}")
    for whole in [image, f"{image}2"]:
        assert run_bytes(LOLIGO, "rbd", "export", "--no-progress", whole, "-") == bytes(8 << 20)


def test_an_image_without_the_lock_does_not_shrink_under_another_writer(pool):
    image = f"{pool}/disk"
    loligo("rbd create --size 8M --image-feature layering", image)
    with start_diff(image):
        loligo_refuses(16, "busy", "rbd resize --no-progress --allow-shrink --size 1M", image)
        loligo("rbd resize --no-progress --size 9M", image)

    loligo("rbd resize --no-progress --allow-shrink --size 1M", image)
