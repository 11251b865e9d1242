"""Objects and commands by stock's `rados`, python-rados and `ceph`, and by our crate."""

import json
import os
from pathlib import Path

import pytest
import rados

from harness.built import EXAMPLES
from harness.process import refused, run, run_bytes
from harness.wait import LIMIT_SECONDS


def test_an_object_is_stored_with_its_attributes_and_removed(pool):
    tool = f"rados -p {pool}"
    data = os.urandom(5_000_001)

    run(tool, "put", "object", "-", stdin=data)
    run(tool, "append", "object", "-", stdin="end")
    run(tool, "setxattr", "object", "color", "red")
    run(tool, "setomapval", "object", "key", "value")
    assert run_bytes(tool, "get", "object", "-") == data + b"end"
    assert run(tool, "getxattr", "object", "color") == "red"
    assert run(tool, "listomapkeys", "object") == "key\n"

    run(tool, "rm", "object")
    refused(1, "No such file", tool, "stat", "object")


def test_a_namespace_lists_only_its_own_objects(pool):
    run("rados create outside -p", pool)
    run("rados create inside -N space -p", pool)

    assert run("rados ls -p", pool) == "outside\n"
    assert run("rados ls -N space -p", pool) == "inside\n"


def test_an_object_is_rolled_back_to_a_snapshot_of_its_pool(ioctx):
    ioctx.write_full("object", b"before")
    ioctx.create_snap("snapshot")
    ioctx.write_full("object", b"after")
    assert ioctx.read("object") == b"after"

    ioctx.snap_rollback("object", "snapshot")
    assert ioctx.read("object") == b"before"


def test_a_compound_write_that_fails_leaves_no_trace(ioctx):
    ioctx.write_full("object", b"first")

    with rados.WriteOpCtx() as op, pytest.raises(rados.ObjectExists):
        op.write_full(b"second")
        op.new(rados.LIBRADOS_CREATE_EXCLUSIVE)
        ioctx.operate_write_op(op, "object")

    assert ioctx.read("object") == b"first"


def test_a_lock_excludes_others_until_it_is_released(ioctx):
    ioctx.lock_exclusive("object", "lock", "mine")
    with pytest.raises(rados.ObjectBusy):
        ioctx.lock_exclusive("object", "lock", "another")

    ioctx.unlock("object", "lock", "mine")
    ioctx.lock_exclusive("object", "lock", "another")


def test_a_notify_reaches_a_watcher(ioctx):
    heard = []
    ioctx.write_full("object", b"")

    with ioctx.watch("object", lambda notify, notifier, watch, data: heard.append(data)):
        assert ioctx.notify("object", "hello", LIMIT_SECONDS * 1000)

    assert heard == [b"hello"]


def test_stock_ceph_reaches_the_monitor_the_manager_and_an_osd(pool):
    assert json.loads(run("ceph status --format json"))["osdmap"]["num_osds"] == 3
    assert pool in run("ceph osd pool stats", pool)
    assert "version" in json.loads(run("ceph tell osd.0 version"))


def test_a_monitor_is_reached_by_its_v1_address_alone(cluster, pool):
    [monitor] = cluster.query("mon dump")["mons"]
    [address] = [entry["addr"] for entry in monitor["public_addrs"]["addrvec"] if entry["type"] == "v1"]

    assert pool in run("rados lspools -m", f"v1:{address}").split()


@pytest.mark.parametrize("user", ["admin", "nobody"])
def test_a_wrong_key_is_refused(cluster, user):
    key = run("ceph-authtool --gen-print-key").strip()
    Path("keyring").write_text(f"[client.{user}]\nkey = {key}\n")

    refused(13, "[Pp]ermission denied", "ceph status --keyring keyring --id", user)


def test_a_user_does_only_what_its_caps_allow(cluster, pool, name):
    caps = ["mon", "allow r", "osd", f"allow r pool={pool}"]
    cluster.ceph("auth get-or-create", f"client.{name}", *caps, "-o", "keyring")
    user = f"--keyring keyring --id {name}"
    run("rados put object - -p", pool, stdin="text")

    assert run(f"rados {user} get object - -p", pool) == "text"
    refused(1, "Operation not permitted", f"rados {user} put object - -p", pool, stdin="other")
    refused(13, "EACCES", f"ceph {user} auth ls")


def test_the_example_of_our_crate_passes_its_own_checks(pool):
    run(EXAMPLES / "tour", pool)
