"""OSDs on logical volumes and on a multipath device, beside the volumes that one of Ceph's OSDs has left."""

import json

from emulated import PACKAGES, Emulated, new_disk
from lab import Host, Lab, boot
from storagelab import check_data, healthy, spread_over_osds, store_data

DOWNLOADS = [*PACKAGES, "lvm2"]
HAS_COMPUTE_HOSTS = False
# What multipathd would set up for a disk with one path.
MULTIPATH = """modprobe -a dm-multipath dm-round-robin
    table="0 $(blockdev --getsz /dev/vdc) multipath 0 0 1 1 round-robin 0 1 1 /dev/vdc 1"
    dmsetup create mpatha --uuid mpath-3600a0b80001327510000009a4362163e --table "$table"; udevadm settle"""


def add_ceph_volume(host: Host, name: str, uuid: str, cluster: str) -> None:
    """With the tags of ceph-volume."""
    tags = f"--addtag ceph.osd_id=7 --addtag ceph.osd_fsid={uuid} --addtag ceph.cluster_fsid={cluster}"
    host(f"lvcreate -qy -L 100M -n {name} {tags} old")


def wipe_cephs_disk(admin: Host, host: Host) -> None:
    uuid = admin("cat /proc/sys/kernel/random/uuid")
    other = admin("cat /proc/sys/kernel/random/uuid")
    fsid = admin("ceph fsid")
    host("vgcreate -q old /dev/vdb")
    add_ceph_volume(host, "foreign", other, other)
    add_ceph_volume(host, "osd-block", uuid, fsid)
    add_ceph_volume(host, "osd-db", uuid, fsid)
    admin("ceph-deploy disk zap ceph2:vdb", "held by /dev/mapper/old-foreign", code=1)

    # A takeover leaves it inactive.
    host("lvchange -an old/osd-db; ceph-volume lvm zap --destroy old/osd-db")
    host("ceph-volume lvm zap --destroy --yes-i-really-mean-it old/foreign")
    assert host("lvs --noheadings -o lv_name old") == "osd-block"

    admin(f"ceph osd new {uuid} 7")
    admin("ceph-deploy disk zap ceph2:vdb --dry-run", "check that osd.7 has no last copy")
    admin("ceph osd purge 7 --yes-i-really-mean-it; ceph-deploy disk zap ceph2:vdb")
    assert host("ls /dev/mapper; pvs") == "control"


def story(lab: Lab) -> None:
    admin, container = lab.add("ceph1", "ceph2")
    spread_over_osds(admin, size=2)
    admin("ceph-deploy install ceph{1,2}; ceph-deploy mon create-initial; ceph-deploy admin ceph{1,2}")
    container("apt-get -qq install --no-install-recommends cryptsetup-bin lvm2")

    disks = [new_disk("group", "3G"), new_disk("old", "1G"), new_disk("san", "3G")]
    with Emulated(container, admin, disks) as host:
        boot(host)
        wipe_cephs_disk(admin, host)

        host("vgcreate -q vg /dev/vda; lvcreate -qy -L 2200M -n data vg; lvcreate -qy -L 200M -n journal vg")
        host(MULTIPATH)
        admin("ceph-deploy osd create ceph2:vdc", "held by /dev/mapper/mpatha", code=1)
        admin("ceph-deploy osd create --dmcrypt ceph2:vg/data:vg/journal; ceph-deploy osd create ceph2:mapper/mpatha")
        store_data(admin)
        healthy(admin, 2, ["ceph1"])

        listed = json.loads(host("ceph-volume lvm list 0 --format json"))
        assert list(listed) == ["0"], listed
        found = [(part["type"], part["lv_path"], part["devices"]) for part in listed["0"]]
        assert found == [("block", "/dev/vg/data", ["/dev/vda"]), ("wal", "/dev/vg/journal", ["/dev/vda"])]
        host("ceph-volume lvm zap --destroy --yes-i-really-mean-it /dev/vda", "is in use by osd.0", code=1)

        # The devices get other numbers, and the host has lost the record of one OSD.
        host("systemctl disable --now ceph-osd@1; rm $(grep -l mpatha /var/lib/loligo/osds/*.json); sync")
        host.cut_power()
        boot(host)
        host(MULTIPATH)
        admin("ceph-deploy osd activate ceph2:mapper/mpatha")
        admin("ceph-deploy osd list ceph2", "now on /dev/mapper/vg-data /dev/mapper/vg-journal", "now on /dev/mapper/mpatha")
        healthy(admin, 2, ["ceph1"])
        check_data(admin)

        # The host is installed anew, and has neither the OSD's record nor LVM.
        host("systemctl stop ceph-osd@0; rm $(grep -l vg/data /var/lib/loligo/osds/*.json); umount /var/lib/ceph/osd/ceph-0")
        host("for name in $(dmsetup ls --target crypt | cut -f1); do dmsetup remove --retry $name; done")
        host("vgchange -qan vg; mv /sbin/lvm /root")
        admin("ceph-deploy disk zap ceph2:vda", "this would destroy osd.0", code=1)
