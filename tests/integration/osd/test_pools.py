"""A pool keeps its objects through compression, splits and merges, the loss of an OSD, and rot."""

import json
import os
import signal

import pytest

from harness.cluster import loligo
from harness.process import run, run_bytes
from harness.wait import wait_for, wait_until

MIB = 1 << 20


def fill(ioctx, numbers):
    objects = {f"object-{number}": os.urandom(10_000) for number in numbers}
    for name, data in objects.items():
        ioctx.write_full(name, data)

    return objects


def contents(ioctx):
    return {entry.key: ioctx.read(entry.key, MIB) for entry in ioctx.list_objects()}


@pytest.mark.parametrize("algorithm", ["snappy", "zstd", "lz4", "zlib"])
def test_a_compressed_pool_takes_less_room_and_serves_overwrites(cluster, pool, ioctx, algorithm):
    def stats():
        return next(entry["stats"] for entry in cluster.query("df detail")["pools"] if entry["name"] == pool)

    cluster.ceph("osd pool set", pool, "compression_mode", "aggressive")
    cluster.ceph("osd pool set", pool, "compression_algorithm", algorithm)
    data = b"".join(b"line %010d\n" % number for number in range(MIB // 16))
    # A new client has the map with these settings, and the OSDs wait for it.
    run("rados put object - -p", pool, stdin=data)

    wait_for("three compressed copies", lambda: stats()["compress_under_bytes"], 3 * MIB)
    assert stats()["compress_bytes_used"] < 2 * MIB

    ioctx.write("object", b"patch", 70_000)
    assert ioctx.read("object", MIB) == data[:70_000] + b"patch" + data[70_005:]


def test_objects_and_their_snapshot_outlast_a_split_and_a_merge(cluster, pool, ioctx):
    def numbers_of_pgs():
        [info] = [info for info in cluster.query("osd dump")["pools"] if info["pool_name"] == pool]
        return info["pg_num"], info["pg_placement_num"]

    former = fill(ioctx, range(40))
    ioctx.create_snap("former")

    for pgs in 7, 4:
        cluster.ceph("osd pool set", pool, "pg_num", pgs)
        objects = fill(ioctx, range(40))
        wait_for("pg_num and pgp_num", numbers_of_pgs, (pgs, pgs))
        cluster.wait_until_clean()
        assert contents(ioctx) == objects

    ioctx.set_read(ioctx.lookup_snap("former").snap_id)
    assert contents(ioctx) == former


def test_a_killed_osd_recovers_what_it_has_missed(cluster, pool, ioctx):
    objects = fill(ioctx, range(20))
    cluster.kill("osd.0")
    try:
        cluster.wait_until_down(0)
        assert contents(ioctx) == objects

        objects |= fill(ioctx, range(10, 30))
        ioctx.remove_object("object-0")
        del objects["object-0"]
    finally:
        cluster.up()

    cluster.wait_until_clean()
    assert contents(ioctx) == objects
    for pg in cluster.query("pg ls-by-pool", pool)["pg_stats"]:
        assert cluster.deep_scrub(pg["pgid"]) == "active+clean"


def test_a_rotten_copy_is_found_by_a_scrub_and_repaired(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 3 --osd-size 256M")
    cluster.create_pool("rot", pgs=1)
    placement = cluster.query("osd map rot object")
    pg = placement["pgid"]
    replica = placement["up"][-1]
    marker = os.urandom(32)
    data = os.urandom(700_000) + marker + os.urandom(1000)
    run("rados -p rot put object -", stdin=data)

    cluster.kill(f"osd.{replica}", by=signal.SIGTERM)
    with open(cluster.dir / f"osd/ceph-{replica}/block", "r+b") as block:
        block.seek(block.read().index(marker))
        block.write(bytes([marker[0] ^ 1]))
    cluster.up()
    cluster.wait_until_clean()

    assert cluster.deep_scrub(pg) == "active+clean+inconsistent"
    [damaged] = json.loads(run("rados list-inconsistent-obj", pg))["inconsistents"]
    assert [shard["osd"] for shard in damaged["shards"] if shard["errors"] == ["read_error"]] == [replica]

    cluster.ceph("pg repair", pg)
    wait_until("the repair", lambda: "repair 1 errors, 1 fixed" in loligo("ceph log last 1000 debug"))
    cluster.wait_until_clean()
    assert cluster.deep_scrub(pg) == "active+clean"
    assert run_bytes("rados -p rot get object -") == data
