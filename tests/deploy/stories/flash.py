"""Flash disks: indexes beside journals, and several OSDs on one disk, from their making to their replacement."""

from lab import Disk, Host, boot
from storagelab import APPLY, check_data, healthy, spread_over_osds, store_data, tree, write_file

HAS_COMPUTE_HOSTS = False
MON = ["ceph1"]


def describe(admin, count):
    write_file(admin, f"""dashboard = false
        [hosts.ceph1]
        roles = ['mon', 'admin']
        osds = [{{ data = 'sdb', journal = 'sdd', block_db = 'sdd' }}]
        [[hosts.ceph2.osds]]
        data = 'sdb'
        osds_per_device = {count}
        """)


def story(lab):
    ceph1, ceph2 = lab.hosts = [Host("ceph1"), Host("ceph2")]
    ceph2.disks["sdb"].held.close()
    ceph2.disks |= {"sdb": Disk(ceph2.dir / "large", "6G")}
    boot(ceph1, ceph2)
    spread_over_osds(ceph1, size=2)
    describe(ceph1, 3)
    # Both replicas could lie on the divided disk. Only the command for single OSDs allows that.
    ceph1(APPLY, "could hold several copies", "osd_crush_chooseleaf_type", code=1)
    ceph1("sed /hosts.ceph2/Q cluster.toml >first.toml; loligo deploy apply first.toml; ceph-deploy install ceph2")
    ceph1("ceph-deploy osd create ceph2:sdb --osds-per-device 3", "could hold several copies")
    store_data(ceph1)
    healthy(ceph1, 4, MON)
    assert "prepare" not in ceph1(APPLY, "several OSDs, and the pool"), "the second run has work"
    [single], [first, middle, last] = tree(ceph1)["ceph1"], tree(ceph1)["ceph2"]
    assert len({osd["kb"] for osd in ceph1.ceph("osd df")["nodes"] if osd["id"] != single}) == 1, "the shares differ"

    # The index has a partition beside the journal's, which the OSD may write also after a boot.
    ceph1.cut_power()
    boot(ceph1)
    healthy(ceph1, 4, MON)
    index = f"/var/lib/ceph/osd/ceph-{single}/block.db"
    ceph1(f"test {index} -ef /dev/sdd2; test $(stat -Lc %U {index}) = ceph; test $(blockdev --getsize64 {index}) = {256 << 20}")
    ceph1("ceph-deploy disk zap ceph1:sdd2", f"is in use by osd.{single}", code=1)

    # Another count changes nothing.
    describe(ceph1, 2)
    said = ceph1(APPLY, "keeps osds_per_device = 3", f"osd remove {first} {middle} {last}")
    assert "prepare" not in said and "this goes" not in said, said
    describe(ceph1, 3)

    # One OSD is made anew between two that run. The file takes its share only when that is wiped.
    running = f"systemctl show -P MainPID ceph-osd@{first} ceph-osd@{last}"
    before = ceph2(running)
    ceph1(f"ceph-deploy --yes osd remove {middle}")
    said = ceph1(APPLY, "share 2 of /dev/sdb is not empty", code=1)
    ceph1(said.split("if their data may go: ")[1].splitlines()[0])
    ceph1(APPLY)
    healthy(ceph1, 4, MON)
    assert ceph2(running) == before and len(ceph2("partx -g /dev/sdb").splitlines()) == 9

    # The host is installed anew, and finds all three.
    ceph1("ceph-deploy purge ceph2; ceph-deploy purgedata ceph2; ceph-deploy install ceph2; ceph-deploy osd activate ceph2:sdb")
    assert "prepare" not in ceph1(APPLY), "an adopted OSD has lost its share"
    healthy(ceph1, 4, MON)

    # Two of them get a smaller disk, with their indexes on a third one.
    ceph1("echo 'bluestore_block_db_size = 64M' >>ceph.conf")
    for number in [last, first]:
        ceph1(f"ceph-deploy --yes osd replace {number} ceph2:sdc --osds-per-device 2 --block-db sdd")
        assert ceph2(f"blockdev --getsize64 /var/lib/ceph/osd/ceph-{number}/block.db") == str(64 << 20)
    ceph1(f"ceph-deploy --yes osd replace {middle} ceph2:sdc --osds-per-device 2", "has another OSD", code=1)
    healthy(ceph1, 4, MON)

    # The disk with these indexes dies, and the OSDs go on with blank ones.
    uuids = [osd["uuid"] for osd in ceph1.ceph("osd dump")["osds"]]
    ceph2.cut_power()
    ceph2.disks["sdd"].held.close()
    ceph2.disks["sdd"] = Disk(ceph2.dir / "new", "1G")
    boot(ceph2)
    ceph1(f"ceph osd down {first} {last}; ceph-deploy osd list ceph2", "a disk is missing")
    for number in [first, last, last]:
        ceph1(f"ceph-deploy osd replace-db {number} ceph2:sdd")
    healthy(ceph1, 4, MON)
    assert uuids == [osd["uuid"] for osd in ceph1.ceph("osd dump")["osds"]] and len(ceph2("partx -g /dev/sdd").splitlines()) == 2

    # The old partitions of journal and index serve a successor.
    ceph1(f"ceph-deploy --yes osd replace {single} ceph1:sdc:sdd1 --block-db sdd2 --zap-journal; test {index} -ef /dev/sdd2")
    ceph1("ceph-deploy disk zap ceph1:sdb; cp ceph.bootstrap-osd.keyring /var/lib/ceph/bootstrap-osd/ceph.keyring")
    ceph1("ceph-volume lvm batch --yes --osds-per-device 2 /dev/sdb --db-devices /dev/sdd")
    healthy(ceph1, 6, MON)
    check_data(ceph1)
