"""Encrypted OSDs that share a disk: it moves to another host. Then one is replaced, and the other removed."""

from emulated import PACKAGES, Emulated, new_disk
from lab import boot
from storagelab import check_data, healthy, spread_over_osds, store_data, tree

DOWNLOADS, HAS_COMPUTE_HOSTS = PACKAGES, False


def story(lab):
    admin, *containers = lab.add("ceph1", "ceph2", "ceph3")
    spread_over_osds(admin, size=2)
    admin("ceph-deploy install ceph{1,2,3}; ceph-deploy mon create-initial; ceph-deploy admin ceph1")
    admin("ceph-deploy config push ceph2; scp ceph.bootstrap-osd.keyring ceph2:/var/lib/ceph/bootstrap-osd/ceph.keyring")
    for container in containers:
        container("apt-get -qq install --no-install-recommends cryptsetup-bin")
    shared, spare = new_disk("shared-disk", "4G"), new_disk("spare", "3G")
    with Emulated(containers[0], admin, [shared]) as old, Emulated(containers[1], admin, [shared, spare]) as new:
        boot(old)
        old("ceph-volume lvm batch --yes --dmcrypt --osds-per-device 2 /dev/vda")
        store_data(admin)
        healthy(admin, 2, ["ceph1"])

        old.cut_power()
        admin("ceph osd down 0 1")
        boot(new)
        admin("ceph-deploy osd activate ceph3:vda; ceph-deploy disk list ceph3", "osd.1, Is encrypted by LUKS")
        healthy(admin, 2, ["ceph1"])
        assert tree(admin)["ceph3"] == [0, 1]

        uuids = [osd["uuid"] for osd in admin.ceph("osd dump")["osds"]]
        new("systemctl stop ceph-osd@1; echo , | sfdisk -q --lock /dev/vdb; udevadm settle")
        admin("ceph-deploy --yes osd replace 1 ceph3:vdb1 --dmcrypt")
        healthy(admin, 2, ["ceph1"])
        new("systemctl stop ceph-osd@0")
        admin("ceph-deploy --yes osd remove 0; ceph-deploy disk zap ceph3:vda")
        check_data(admin)
        keys = admin("ceph auth ls; ceph config-key ls")
        assert not any(uuid in keys for uuid in uuids), "an OSD has left a key"
        new("test $(ls /dev/mapper | wc -l) = 2")
        admin("ceph-deploy purge ceph3; ceph-deploy purgedata ceph3")
        new("test $(ls /dev/mapper) = control")
