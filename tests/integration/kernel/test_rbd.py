"""Linux's RBD client maps images by `loligo rbd map`: with its defaults (messenger v1), and in secure mode."""

import contextlib
import hashlib

import pytest
import rados
import rbd

from harness.built import LOLIGO
from harness.cluster import loligo
from harness.kernel_guest import Guest
from harness.process import run_bytes
from harness.wait import wait_for

MIB = 1 << 20


@pytest.fixture(scope="module")
def booted(shared_cluster):
    shared_cluster.ceph("auth get-or-create client.host", "mon", "profile rbd", "osd", "profile rbd pool=rbd")
    with contextlib.closing(Guest(shared_cluster)) as guest:
        guest.boot("host", "rbd")
        guest.run(f"head -c {5 * MIB} /dev/urandom >/tmp/data")
        yield guest


@pytest.fixture
def guest(booted, cluster):
    """Nothing is mapped. The default pool has the empty image `disk`."""
    cluster.create_pool("rbd")
    loligo("rbd pool init rbd")
    loligo("rbd create disk --size 8M")
    yield booted

    booted.run("for id in $(ls /sys/bus/rbd/devices); do echo $id force >/sys/bus/rbd/remove_single_major; done")
    cluster.remove_pool("rbd")
    assert booted.complaints() == []


def export(image):
    return run_bytes(LOLIGO, "rbd", "export", "--no-progress", image, "-")


def holds_data(guest, image):
    """Whether the image begins with the guest's /tmp/data, by our own client."""
    return guest.run("md5sum </tmp/data").startswith(hashlib.md5(export(image)[: 5 * MIB]).hexdigest())


def test_the_kernel_writes_an_image_and_gives_its_lock_up_for_a_snapshot_and_a_new_size(guest):
    assert guest.run("rbd map disk") == "/dev/rbd0"
    assert guest.run("cut -d' ' -f2- /sys/bus/rbd/devices/0/config_info") == "name=host,key=client.host rbd disk -"
    guest.run("dd if=/tmp/data of=/dev/rbd0 bs=1M oflag=direct status=none")
    guest.run("dd if=/dev/rbd0 bs=1M count=5 iflag=direct status=none | cmp - /tmp/data")
    assert holds_data(guest, "disk")

    loligo("rbd snap create --no-progress disk@before")
    loligo("rbd resize --no-progress disk --size 12M")
    wait_for("the new size", lambda: guest.run("cat /sys/block/rbd0/size"), "24576")
    guest.run("blkdiscard /dev/rbd0")
    assert export("disk") == bytes(12 * MIB)
    assert holds_data(guest, "disk@before")


def test_the_options_of_an_image_hold_where_the_command_line_says_nothing(guest):
    loligo("rbd namespace create rbd/space")
    loligo("rbd create rbd/space/other --size 8M")
    loligo("rbd config image set rbd/space/other rbd_default_map_options ms_mode=secure,queue_depth=7")
    guest.run("rbd map disk")

    assert guest.run("rbd device map rbd/space/other -o queue_depth=9 --exclusive") == "/dev/rbd1"
    options = guest.run("cut -d' ' -f2 /sys/bus/rbd/devices/1/config_info")
    assert options == "name=host,key=client.host,exclusive,ms_mode=secure,queue_depth=9,_pool_ns=space"
    guest.run("dd if=/tmp/data of=/dev/rbd1 bs=1M oflag=direct status=none")
    assert holds_data(guest, "rbd/space/other")

    assert [line.rstrip() for line in guest.run("rbd showmapped").splitlines()] == [
        "id  pool  namespace  image  snap  device",
        "0   rbd              disk   -     /dev/rbd0",
        "1   rbd   space      other  -     /dev/rbd1",
    ]
    guest.run("rbd unmap rbd/space/other")
    assert guest.run("ls /sys/bus/rbd/devices") == "0"


def test_an_image_that_another_client_has_open_is_mapped_only_to_be_read(cluster, guest):
    with rados.Rados(conffile=str(cluster.conf)) as client, client.open_ioctx("rbd") as io, rbd.Image(io, "disk"):
        status, printed = guest.attempt("rbd map disk")
        assert status == 16
        assert "another client has image rbd/disk open" in printed
        assert guest.run("rbd map --read-only disk") == "/dev/rbd0"


def test_failures_are_told_as_by_stock_and_only_force_unmaps_an_open_device(guest):
    guest.run("rbd map disk")

    for line, code, message in [
        ("rbd map disk@never", 2, "rbd: map failed: (2) No such file"),
        ("rbd unmap /dev/vda", 22, "rbd: '/dev/vda' is not an rbd device"),
        ("rbd unmap /dev/rbd0 3</dev/rbd0", 16, "rbd: unmap failed: (16) Device or resource busy"),
    ]:
        status, printed = guest.attempt(line)
        assert message in printed
        assert status == code

    guest.run("rbd unmap -o force /dev/rbd0 3</dev/rbd0")
    assert guest.run("rbd device list --format json") == "[]"
    assert loligo("rbd status disk") == "Watchers: none\n"
