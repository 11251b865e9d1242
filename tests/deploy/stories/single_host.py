"""A cluster begins on one host, and grows to three. Then its operator wipes things, some of them by mistake."""

from lab import Host, Lab, until
from storagelab import APPLY, THREE, check_data, healthy, store_data, tree, write_file

HAS_COMPUTE_HOSTS = False
FIRST = '[hosts.ceph1]\nroles = ["mon", "admin"]\nosds = ["sdb", "sdc", "sdd"]\n'
SECOND = '[hosts.ceph2]\nosds = ["sdb1:sdd"]\n'
THIRD = '[hosts.ceph3]\nosds = ["sdb"]\n'
MON = ["ceph1"]
FLAG = "--yes-i-really-mean-it"


def partition(host: Host, disk: str, table: str) -> None:
    host(f"echo , | sfdisk -q --lock --no-tell-kernel -X {table} /dev/{disk}; udevadm settle; partx -u /dev/{disk}")
    until("the partition is there", lambda: host.holds(f"udevadm settle; test -b /dev/{disk}1"))


def grow(ceph1: Host, ceph2: Host) -> None:
    ceph1("printf '[global]\\nosd_journal_size = 128\\n' >ceph.conf")
    write_file(ceph1, FIRST)
    ceph1(APPLY)
    store_data(ceph1)
    healthy(ceph1, 3, MON)

    partition(ceph2, "sdb", "gpt")
    write_file(ceph1, FIRST + SECOND)
    ceph1(APPLY, "one host can have all replicas of an object until 3 hosts have OSDs")

    # The third host comes by commands, which leave the rule alone.
    ceph1("ceph-deploy install ceph3; ceph-deploy osd create ceph3:sdb")
    until("health warns", lambda: "POOL_REPLICAS_SHARE_HOST" in ceph1("ceph health detail"))

    write_file(ceph1, FIRST + SECOND + THIRD)
    ceph1(APPLY, "spread the replicas over the hosts")
    healthy(ceph1, 5, MON)
    assert ceph1("ceph osd crush rule ls") == "replicated_rule"
    assert "spread" not in ceph1(APPLY)

    ceph1("ceph osd pool create later 1; ceph osd pool get later crush_rule", "replicated_rule")
    hosts = tree(ceph1).values()
    for pg in ceph1.ceph("pg ls-by-pool data")["pg_stats"]:
        assert [len(set(pg["up"]) & set(osds)) for osds in hosts] == [1, 1, 1], pg

    # The manual's steps spread an erasure coded pool, too.
    profile = "ceph osd erasure-code-profile set {0} k=2 m=1 crush-failure-domain={0}"
    ceph1(f"{profile.format('osd')}; ceph osd pool create cold 4 4 erasure osd")
    until("health warns of shards", lambda: "pool 'cold' has the failure domain osd" in ceph1("ceph health detail"))
    ceph1(f"{profile.format('host')}; ceph osd crush rule create-erasure by-host host")
    ceph1("ceph osd pool set cold crush_rule by-host; ceph osd pool application enable cold rbd")
    until("health is content", lambda: "POOL_REPLICAS_SHARE_HOST" not in ceph1("ceph health detail"))


def wipe(ceph1: Host, ceph2: Host) -> None:
    # A host is installed anew, and has no record of its OSD.
    ceph1("ceph-deploy purge ceph2; ceph-deploy purgedata ceph2; ceph-deploy install ceph2; ceph-deploy admin ceph2")
    for device in ["sdb1", "sdb", "sdd"]:
        ceph1(f"ceph-deploy disk zap ceph2:{device}", "this would destroy osd.3", FLAG, code=1)
        ceph2(f"ceph-volume lvm zap --destroy /dev/{device}", "this would destroy osd.3", FLAG, code=1)
    ceph1("ceph-deploy osd activate ceph2:sdb1")
    healthy(ceph1, 5, MON)
    check_data(ceph1)

    # A host without a monitor asks the cluster with the key of its OSD.
    ceph1("ceph-deploy osd create ceph3:sdc; ceph-deploy --yes osd remove 5")
    ceph1("ssh ceph3 ceph-volume lvm zap /dev/sdc")

    partition(ceph2, "sdc", "dos")
    ceph2("ceph-volume lvm zap --destroy /dev/sdc1", "is not in a GPT", code=1)
    partition(ceph2, "sdc", "gpt")
    assert ceph2("ceph-volume lvm zap --destroy /dev/sdc1 >/dev/null 2>&1; sfdisk -ql /dev/sdc") == ""

    # The only monitor goes, and the other hosts stay in service.
    ceph1("ceph-deploy purge ceph1")
    ceph1("ceph-deploy purgedata ceph1", "the last monitor's store", FLAG, code=1)
    ceph1(f"ceph-deploy purgedata ceph1 {FLAG}")
    ceph1("ceph-deploy forgetkeys", "no monitor with a copy of the keys", code=1)
    ceph1("ceph-deploy disk zap ceph1:sdb", "no monitor can tell", code=1)
    ceph1(f"ceph-deploy disk zap ceph1:sdb {FLAG}")

    # A script takes the rest apart. The hosts then no longer know their disks from another cluster's.
    ceph1("ceph-deploy purge ceph{2,3}; ceph-deploy purgedata ceph{2,3}; ceph-deploy forgetkeys")
    ceph1("ceph-deploy disk zap ceph3:sdb", "not known as this cluster's", FLAG, code=1)
    ceph1(f"ceph-deploy disk zap ceph1:sdc ceph2:sdb ceph2:sdd ceph3:sdb {FLAG}")


def story(lab: Lab) -> None:
    ceph1, ceph2, _ = lab.add(*THREE)
    grow(ceph1, ceph2)
    wipe(ceph1, ceph2)
