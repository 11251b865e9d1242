"""Stock's programs on our librados and librbd, in place of stock's."""

import os
import sys
from pathlib import Path

from harness.built import CLIENT_LIB
from harness.process import attempt, everything_printed, refused, run, run_bytes

OURS = {"LD_LIBRARY_PATH": CLIENT_LIB}
DATA = os.urandom(5 << 20)

COPY_OBJECT = """
import rados, sys
with rados.Rados(conffile="") as client, client.open_ioctx(sys.argv[1]) as ioctx:
    ioctx.aio_write_full("copy", ioctx.read("object", 6 << 20)).wait_for_complete()
    ioctx.set_xattr("copy", "color", ioctx.get_xattr("object", "color"))
"""

CLONE_IMAGE = """
import rados, rbd, sys
with rados.Rados(conffile="") as client, client.open_ioctx(sys.argv[1]) as ioctx:
    with rbd.Image(ioctx, "parent") as parent:
        parent.create_snap("base")
        parent.protect_snap("base")
    rbd.RBD().clone(ioctx, "parent", "base", ioctx, "clone")
    with rbd.Image(ioctx, "clone") as clone:
        clone.write(b"patch", 0)
"""


def run_on_ours(*words):
    """Runs a command, and checks by the loader's trace that it has used our library alone."""
    done = attempt(*words, env=OURS | {"LD_DEBUG": "files", "LD_DEBUG_OUTPUT": "loader"})
    assert done.returncode == 0, everything_printed(done)

    traces = list(Path().glob("loader.*"))
    loaded = "".join(trace.read_text() for trace in traces)
    for trace in traces:
        trace.unlink()

    assert f"calling init: {CLIENT_LIB}/" in loaded
    assert "libceph-common" not in loaded
    return done.stdout.decode()


def test_python_rados_copies_what_stock_wrote(pool):
    run("rados put object - -p", pool, stdin=DATA)
    run("rados setxattr object color red -p", pool)

    run_on_ours(Path(sys.executable), "-c", COPY_OBJECT, pool)
    assert run_bytes("rados get copy - -p", pool) == DATA
    assert run("rados getxattr copy color -p", pool) == "red"


def test_python_rbd_clones_what_stock_imported(pool):
    run("rbd import --no-progress -", f"{pool}/parent", stdin=DATA)

    run_on_ours(Path(sys.executable), "-c", CLONE_IMAGE, pool)
    assert run_bytes("rbd export --no-progress", f"{pool}/clone", "-") == b"patch" + DATA[5:]


def test_ceph_sends_commands_and_shows_their_errors(pool):
    assert run_on_ours("ceph osd pool get", pool, "size") == "size: 3\n"
    refused(2, "unrecognized pool", "ceph osd pool get no-such-pool size", env=OURS)


def test_qemu_writes_an_image_that_stock_reads(pool):
    Path("source").write_bytes(DATA)

    run_on_ours("qemu-img convert -f raw -O raw source", f"rbd:{pool}/disk")
    run_on_ours("qemu-img compare -f raw -F raw source", f"rbd:{pool}/disk")
    assert run_bytes("rbd export --no-progress", f"{pool}/disk", "-") == DATA


def test_fio_verifies_random_writes(pool):
    run("rbd create --size 4M", f"{pool}/disk")

    run_on_ours(
        f"fio --name=load --ioengine=rbd --pool={pool} --rbdname=disk --rw=randwrite --bsrange=512-64k --iodepth=16"
        " --verify=crc32c --verify_fatal=1 --verify_state_save=0"
    )
