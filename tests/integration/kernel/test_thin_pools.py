"""`ceph-volume lvm zap` beside LVM's thin pools, whose few devices have the data of many volumes."""

import contextlib

import pytest

from harness.kernel_guest import Guest

pytestmark = pytest.mark.long

PROGRAMS = ["lvm", "blkid", "wipefs", "partx", "udevadm"]
ZAP = "/program/loligo volume lvm zap"
FLAGS = "--destroy --yes-i-really-mean-it"
LVM_CONF = 'global { thin_check_executable = "" } activation { monitoring = 0 udev_sync = 0 udev_rules = 0 }'
SET_UP = [
    "modprobe -a loop dm-thin-pool; mkdir -p /run /var/lib /etc/lvm",
    "cp /etc/ceph/keyring /etc/ceph/ceph.client.admin.keyring",
    f"echo '{LVM_CONF}' >/etc/lvm/lvm.conf",
    "truncate -s 96M /tmp/disk; losetup /dev/loop0 /tmp/disk; lvm vgcreate -q vg /dev/loop0",
    "lvm lvcreate -q -L 48M --thinpool pool vg; lvm lvcreate -q -V 16M -n kept vg/pool",
    "echo precious >/dev/vg/kept; sync",
]


@pytest.fixture(scope="module")
def booted(shared_cluster):
    with contextlib.closing(Guest(shared_cluster)) as guest:
        guest.boot("admin", "loop dm-thin-pool", PROGRAMS)
        for line in SET_UP:
            guest.run(line)
        yield guest


@pytest.fixture
def guest(booted):
    """The pool has the volume `kept`, which no test may harm."""
    yield booted
    assert booted.run("lvm vgchange -qq -an vg; lvm vgchange -qq -ay vg; head -n1 /dev/vg/kept").endswith("precious")


def assert_refused(guest, line, why):
    status, printed = guest.attempt(line)
    assert status == 1, printed
    assert why in printed


def test_no_flag_wipes_a_pool_or_its_parts(guest):
    for name in "vg-pool", "vg-pool-tpool", "vg-pool_tdata", "vg-pool_tmeta":
        guest.run(f"test -b /dev/mapper/{name}")
        assert_refused(guest, f"{ZAP} {FLAGS} /dev/mapper/{name}", "is no disk and no partition")

    assert_refused(guest, f"{ZAP} {FLAGS} vg/pool", "is no disk and no partition")
    assert_refused(guest, f"{ZAP} {FLAGS} /dev/loop0", "is in use: held by /dev/mapper/vg-pool")


def test_a_thin_volume_goes_without_its_neighbours(guest):
    guest.run("lvm lvcreate -q -V 16M -n spare vg/pool")
    guest.run(f"{ZAP} --destroy vg/spare")
    assert guest.run("lvm lvs --noheadings -o lv_name vg").split() == ["kept", "pool"]


def test_the_disk_of_an_inactive_pool_is_not_wiped_while_a_thin_volume_has_a_needed_osd(guest, cluster, pool):
    uuid = cluster.query("osd dump")["osds"][0]["uuid"]
    guest.run(f"lvm lvchange -q --addtag loligo.osd_fsid={uuid} vg/kept; lvm vgchange -q -an vg")
    assert_refused(guest, f"{ZAP} /dev/loop0", "this would destroy osd.0")
