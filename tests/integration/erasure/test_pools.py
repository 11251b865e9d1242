"""Erasure coded pools serve objects and images to stock's clients and ours."""

import os
import signal
from pathlib import Path

from harness.cluster import loligo, loligo_refuses
from harness.process import refused, run, run_bytes

LARGE = os.urandom(3_000_001)
SMALL = os.urandom(100)


def create_coded_pool(cluster, name, *code):
    cluster.ceph("osd erasure-code-profile set", name, "crush-failure-domain=osd", *code)
    cluster.create_pool(name, "erasure", name, pgs=1)


def get(pool, name):
    return run_bytes("rados -p", pool, "get", name, "-")


def export(image):
    return run_bytes("rbd export --no-progress", image, "-")


def test_without_overwrites_an_object_is_replaced_or_appended_to_in_whole_stripes(cluster, pool):
    coded = f"{pool}.coded"
    create_coded_pool(cluster, coded, "k=2", "m=1")
    Path("large").write_bytes(LARGE)
    Path("small").write_bytes(SMALL)

    run("rados -p", coded, "put", "small", "small")
    loligo_refuses(0, "rounded to 1007616", "rados -b 1000000 -p", coded, "append", "large", "large")
    assert get(coded, "small") == SMALL
    assert get(coded, "large") == LARGE

    refused(1, "not supported", "rados -p", coded, "append", "large", "small")
    refused(1, "not supported", "rados -p", coded, "setomapval", "small", "key", "value")
    loligo_refuses(22, "allow_ec_overwrites true", "rbd create --size 4M", f"{pool}/disk", "--data-pool", coded)
    cluster.remove_pool(coded)


def test_an_image_is_served_with_a_shard_down_and_after_its_recovery(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 4 --osd-size 1G")
    cluster.create_pool("rbd")
    create_coded_pool(cluster, "coded", "k=2", "m=2")
    placement = cluster.query("osd map coded any")
    pg = placement["pgid"]
    primary, second, *_ = placement["up"]

    Path("large").write_bytes(LARGE)
    run("rados -p coded put large large")
    run("rados -p coded put small -", stdin=SMALL)

    cluster.ceph("osd pool set coded allow_ec_overwrites true")
    loligo_refuses(95, "with --data-pool coded", "rbd create coded/disk --size 4M")
    loligo("rbd import --no-progress --object-size 1M --data-pool coded large disk")
    run("rbd snap create --no-progress disk@before")
    assert export("disk") == LARGE

    # Reads and writes go round a primary that is down.
    cluster.kill(f"osd.{primary}")
    cluster.wait_until_down(primary)
    assert "up ([NONE" in cluster.ceph("osd map coded any")
    assert get("coded", "large") == LARGE
    run(
        "fio --name=load --ioengine=rbd --pool=rbd --rbdname=disk --rw=randwrite --bsrange=512-20k --size=2m"
        " --iodepth=8 --verify=crc32c --verify_fatal=1 --verify_state_save=0"
    )
    loligo("rbd export --no-progress disk written")
    loligo_refuses(16, "unsafe to stop", "ceph osd ok-to-stop", second)

    store = ["objectstore-tool --data-path", cluster.dir / f"osd/ceph-{primary}"]
    assert [listed for listed in loligo(*store, "--op", "list-pgs").split() if listed.startswith(pg)] == [f"{pg}s0"]
    loligo_refuses(1, f"this OSD has {pg}s0", *store, "--op", "info", "--pgid", pg)
    loligo(*store, "--pgid", f"{pg}s0", "small", "get-bytes", "shard")
    assert Path("shard").read_bytes() == SMALL

    # The shard is recovered, and then needed.
    cluster.up()
    cluster.wait_until_clean()
    assert cluster.deep_scrub(pg) == "active+clean"

    cluster.kill(f"osd.{second}", by=signal.SIGTERM)
    cluster.wait_until_down(second)
    assert export("disk") == Path("written").read_bytes()
    assert export("disk@before") == LARGE
    assert get("coded", "large") == LARGE
