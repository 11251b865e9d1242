"""`loligo volume` on a host that is made of the test's folders: wiping, the start of an OSD, and disks' health."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest

from harness.built import LOLIGO
from harness.process import refused, run
from harness.wait import wait_until

FLAG = "--yes-i-really-mean-it"
FOREIGN = "has content that is not known as this cluster's"
ENTER = """mount --bind host/etc /etc/ceph
mount --bind host/lib /var/lib
mount --bind host/run /run
exec "$@" """
VOLUME = ["unshare --mount sh -ec", ENTER, "sh", LOLIGO, "volume"]


@pytest.fixture
def host():
    for folder in "etc", "run", "lib/loligo/osds", "lib/ceph/osd":
        Path("host", folder).mkdir(parents=True)
    Path("/etc/ceph").mkdir(exist_ok=True)
    return Path("host")


@pytest.fixture
def disk():
    run("truncate -s 32M disk")
    node = run("losetup --find --show --partscan disk").strip()
    yield node
    run("losetup --detach", node)


def join(host, cluster):
    """Gives the host the cluster's address and key. Returns the uuid of osd.0."""
    shutil.copy(cluster.conf, host / "etc/ceph.conf")
    cluster.ceph("auth get client.admin -o", host / "etc/ceph.client.admin.keyring")
    return cluster.query("osd dump")["osds"][0]["uuid"]


def uuid_on(disk):
    return subprocess.run(["blkid", "-p", "-o", "value", "-s", "UUID", disk], capture_output=True, text=True).stdout.strip()


def test_the_file_system_of_a_needed_osd_is_not_wiped(host, disk, cluster, pool):
    uuid = join(host, cluster)
    run("mkfs.ext4 -q -U", uuid, disk)
    refused(1, "this would destroy osd.0", *VOLUME, "lvm", "zap", disk)
    assert uuid_on(disk) == uuid


def test_content_that_is_not_the_clusters_is_wiped_only_with_the_flag(host, disk, cluster):
    join(host, cluster)
    with open(disk, "r+") as device:
        device.write(f"bluestore block device\n{uuid4()}\n")
    refused(1, f"{FOREIGN}(.|\n)*{FLAG}", *VOLUME, "lvm", "zap", disk)
    assert b"bluestore" in Path("disk").read_bytes()
    run(*VOLUME, "lvm", "zap", FLAG, disk)

    run("sfdisk -q --label gpt", disk, stdin="size=8MiB\nsize=8MiB\n")
    run("partx --update", disk)
    removed = str(uuid4())
    run("mkfs.ext4 -q -U", removed, f"{disk}p1")
    run("mkswap -q", f"{disk}p2")
    record = {"uuid": removed, "id": 9, "is_ready": True, "asked": {"data": f"{disk}p1"}, "home": f"{disk}p1"}
    (host / "lib/loligo/osds-removed").mkdir()
    (host / f"lib/loligo/osds-removed/{removed}.json").write_text(json.dumps(record))
    refused(1, f"{disk}p2 {FOREIGN}: swap", *VOLUME, "lvm", "zap", disk)

    # What is left is a blank partition, and that of an OSD which this host has removed.
    run(*VOLUME, "lvm", "zap", FLAG, f"{disk}p2")
    run(*VOLUME, "lvm", "zap", disk)
    assert not Path(f"{disk}p1").exists()


@pytest.mark.long
def test_while_the_cluster_is_down_what_may_be_an_osd_is_wiped_only_with_the_flag(host, disk, own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G")
    uuid = join(host, cluster)
    cluster.down()

    # On a partition or a multipath device, only its file system's uuid tells an OSD.
    run("mkfs.ext4 -q -U", uuid, disk)
    refused(1, f"may hold an OSD, and no monitor(.|\n)*{FLAG}", *VOLUME, "lvm", "zap", disk)
    assert uuid_on(disk) == uuid
    run(*VOLUME, "lvm", "zap", FLAG, disk)
    assert uuid_on(disk) == ""

    # A host without a key cannot ask.
    (host / "etc/ceph.client.admin.keyring").unlink()
    run("mkfs.ext4 -q", disk)
    refused(1, FOREIGN, *VOLUME, "lvm", "zap", disk)
    with open(disk, "r+") as device:
        device.write(f"bluestore block device\n{uuid}\n")
    refused(1, "may hold an OSD", *VOLUME, "lvm", "zap", disk)


def test_a_host_without_a_ceph_conf_wipes_an_osds_disk_only_with_the_flag(host, disk):
    """It may have been installed anew, and its cluster may be waiting for this disk."""
    (host / "etc/ceph.client.admin.keyring").write_text("[client.admin]\n")
    run("mkfs.ext4 -q", disk)
    refused(1, f"{FOREIGN}: ext4", *VOLUME, "lvm", "zap", disk)
    run(*VOLUME, "lvm", "zap", FLAG, disk)
    assert uuid_on(disk) == ""

    with open(disk, "r+") as device:
        device.write(f"bluestore block device\n{uuid4()}\n")
    refused(1, f"may hold an OSD, and no monitor(.|\n)*{FLAG}", *VOLUME, "lvm", "zap", disk)
    assert b"bluestore" in Path("disk").read_bytes()

    run(*VOLUME, "lvm", "zap", FLAG, disk)
    assert b"bluestore" not in Path("disk").read_bytes()


@pytest.mark.parametrize("names", [["{}p1", "link"], ["{}", "{}p1"]])
def test_a_partition_may_be_named_twice(host, disk, names):
    run("sfdisk -q --label gpt", disk, stdin="size=8MiB\nsize=8MiB\n")
    run("partx --update", disk)
    run("mkfs.ext4 -q", f"{disk}p1")
    Path("link").symlink_to(f"{disk}p1")

    run(*VOLUME, "lvm", "zap", "--destroy", FLAG, *(str(Path(name.format(disk)).absolute()) for name in names))
    assert not Path(f"{disk}p1").exists()
    assert Path(f"{disk}p2").exists() == ("link" in names)


def test_an_osd_in_a_folder_waits_for_the_file_system_that_is_mounted_there(host, background, tmp_path):
    home = tmp_path / "mount-point"
    home.mkdir()
    record = {"uuid": "u", "id": 3, "is_ready": True, "asked": {"data": str(home)}, "home": str(home)}
    (host / "lib/loligo/osds/u.json").write_text(json.dumps(record))

    prestart = background.start("prestart", *VOLUME, "prestart", 3)
    wait_until("its first word", lambda: background.log("prestart") or prestart.poll() is not None)
    assert "is its file system mounted?" in background.log("prestart")

    (home / "fsid").write_text("u\n")
    assert prestart.wait() == 0
    assert (host / "lib/ceph/osd/ceph-3").readlink() == home


# It answers from the file `answers.json`, by the device's type and node.
SMARTCTL = f"""#!{sys.executable} -S
import json, sys
words = [word for word in sys.argv[1:] if word not in ("-x", "--json=c", "--device")]
answer = json.load(open("answers.json")).get(" ".join(words))
missing = {{"string": "Smartctl open device failed: INQUIRY failed", "severity": "error"}}
print(json.dumps(answer or {{"smartctl": {{"messages": [missing], "exit_status": 2}}}}))
"""
# The folders of sysfs for the disk below the OSDs: `sda`, on the SCSI host 4.
SYSFS = """number=$(mountpoint --fs-devno "$(stat --format=%m "$2")")
mount -t tmpfs sysfs /sys
mkdir -p /sys/block/sda /sys/dev/block /sys/devices/4:2:0:0 /sys/class/scsi_host/host4
ln -s /sys/block/sda /sys/dev/block/$number
ln -s /sys/devices/4:2:0:0 /sys/block/sda/device
echo $number >/sys/block/sda/dev
echo "$3" >/sys/class/scsi_host/host4/proc_name
echo "$4" >/sys/block/sda/device/raid_level
PATH=$PWD:$PATH exec "$1" volume smart --osds "$2"
"""
MEGARAID_HINT = "DELL or MegaRaid controller, please try adding '-d megaraid,N'"


def sas_disk(serial, defects=0, passed=True):
    return {
        "serial_number": serial,
        "user_capacity": {"blocks": 7814037168, "bytes": 4000787030016},
        "smart_support": {"available": True, "enabled": True},
        "smart_status": {"passed": passed},
        "scsi_grown_defect_list": defects,
    }


@pytest.fixture
def on_volume(own_cluster, request):
    """A cluster with a steward, whose OSD lies on the disk `PERC_V0` by udev's database."""
    for folder in "/run/udev/data", "/run/loligo":
        Path(folder).mkdir(parents=True, exist_ok=True)
        run("mount -t tmpfs tmpfs", folder)
        request.addfinalizer(lambda folder=folder: run("umount", folder))
    for number in [*Path("/sys/class/block").glob("*/dev")]:
        Path(f"/run/udev/data/b{number.read_text().strip()}").write_text("E:ID_MODEL=PERC\nE:ID_SERIAL_SHORT=V0\n")

    Path("smartctl").write_text(SMARTCTL)
    Path("smartctl").chmod(0o755)

    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G --steward")
    wait_until("the disk to be known", lambda: cluster.query("device ls"))
    return cluster


def collect(cluster, driver, answers, raid_level="N/A"):
    Path("answers.json").write_text(json.dumps(answers))
    run("unshare --mount sh -ec", SYSFS, "sh", LOLIGO, cluster.dir / "osd", driver, raid_level)
    cluster.ceph("device scrape-health-metrics")


def wait_for_line(cluster, code, text):
    return wait_until(f"{code} with {text}", lambda: [line for line in cluster.health_checks().get(code, []) if text in line])


@pytest.mark.long
def test_the_disks_behind_a_megaraid_are_watched(on_volume):
    found = [("/dev/sda", "scsi"), ("/dev/bus/4", "megaraid,8"), ("/dev/bus/4", "sat+megaraid,9")]
    found += [("/dev/bus/4", "megaraid,10"), ("/dev/bus/5", "megaraid,0")]
    answers = {
        "/dev/sda": {"smartctl": {"messages": [{"string": MEGARAID_HINT, "severity": "error"}], "exit_status": 2}},
        "--scan-open": {"devices": [{"name": name, "type": kind} for name, kind in found]},
        "megaraid,8 /dev/bus/4": sas_disk("Z8", defects=4),
        "sat+megaraid,9 /dev/bus/4": sas_disk("Z9", defects=90),
        "megaraid,0 /dev/bus/5": sas_disk("OTHER", passed=False),
    }
    collect(on_volume, "megaraid_sas", answers)
    wait_for_line(on_volume, "DEVICE_UNWATCHED", "disk megaraid,10 of its controller: Smartctl open device failed")
    assert "DEVICE_HEALTH" not in on_volume.health_checks()

    answers |= {"megaraid,8 /dev/bus/4": sas_disk("Z8", defects=5), "megaraid,10 /dev/bus/4": sas_disk("Z10")}
    collect(on_volume, "megaraid_sas", answers)
    [line] = wait_for_line(on_volume, "DEVICE_HEALTH", "PERC_V0")
    assert line.endswith("osd.0): disk megaraid,8 of its controller, serial number Z8: 5 reallocated sectors, and rising")
    wait_until("all disks to be watched", lambda: "DEVICE_UNWATCHED" not in on_volume.health_checks())

    collect(on_volume, "megaraid_sas", answers | {"--scan-open": {"devices": []}})
    wait_for_line(on_volume, "DEVICE_UNWATCHED", "smartctl reaches no disk of its RAID controller")


@pytest.mark.long
def test_a_smart_arrays_volume_is_not_believed_and_a_disk_that_it_passes_through_is(on_volume):
    answers = {
        "/dev/sda": sas_disk("V0"),
        "cciss,0 /dev/sda": {"device_type": {"scsi_value": 13, "name": "enclosure"}},
        "cciss,1 /dev/sda": sas_disk("H1"),
        "cciss,3 /dev/sda": sas_disk("H3", passed=False),
    }
    collect(on_volume, "smartpqi", answers, raid_level="RAID-1")
    wait_for_line(on_volume, "DEVICE_HEALTH", "disk cciss,3 of its controller, serial number H3: it says that it fails")
    assert "DEVICE_UNWATCHED" not in on_volume.health_checks()

    collect(on_volume, "smartpqi", answers)
    wait_until("the disk to be well", lambda: "DEVICE_HEALTH" not in on_volume.health_checks())
