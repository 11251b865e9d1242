"""The cipher of service tickets, with clients and daemons of Ceph 16, which knows only `aes`."""

import contextlib
import os
import uuid

import pytest
import rados

from harness.file_system import Mounts, active_mds, mds_infos
from harness.process import run
from harness.wait import wait_for, wait_until

STRONG = {"osd": ["aes256k"], "mds": ["aes256k"], "mgr": ["aes256k"]}


def accepted(cluster):
    return {name: service["accepted"] for name, service in cluster.query("auth cipher-status")["services"].items()}


def test_old_clients_work_with_aes256k(cluster, ioctx):
    assert accepted(cluster) == STRONG
    assert "auth_service_cipher aes256k\n" in run("ceph mon dump")

    ioctx.write_full("object", b"data")
    assert run("rados --ms-client-mode secure -p", ioctx.name, "get", "object", "-") == "data"


@pytest.mark.long
def test_a_running_old_client_reaches_an_osd_after_each_wipe(own_cluster):
    cluster = own_cluster()
    cluster.up("--mons 3 --osds 1")
    cluster.create_pool("data")

    with rados.Rados(conffile="") as client, client.open_ioctx("data") as ioctx:
        identity = client.get_instance_id()
        for cipher, wanted in ("aes", "aes"), ("auto", "aes256k"):
            ioctx.write_full("object", b"before")
            run("ceph mon set auth_service_cipher", cipher)
            run("ceph auth wipe-rotating-service-keys")
            assert accepted(cluster)["osd"] == [wanted]

            # The new process has only the new secrets, and the client must show it a ticket.
            cluster.kill("osd.0")
            cluster.up()
            assert ioctx.read("object") == b"before"

        assert client.get_instance_id() == identity


@pytest.mark.long
def test_a_stock_mds_takes_over_while_a_client_stays_mounted(own_cluster, background, tmp_path):
    cluster = own_cluster()
    cluster.up("--mons 3 --osds 1 --fs")

    with contextlib.closing(Mounts(tmp_path)) as mounts:
        file = mounts.mount("mount") / "file"
        file.write_text("ours")
        active = active_mds(cluster)["name"]
        ours = [daemon for daemon in cluster.daemons() if daemon.startswith("mds.")]
        assert accepted(cluster) == STRONG

        cluster.ceph("auth get-or-create mds.x", "mon", "profile mds", "osd", "allow rwx", "mds", "allow *", "-o", "keyring")
        background.start("mds.x", "ceph-mds -d -i x --keyring keyring --mds-data . --admin-socket x.asok --pid-file x.pid")
        wait_until("mds.x to stand by", lambda: any(info["name"] == "x" for info in mds_infos(cluster)))
        assert accepted(cluster) == STRONG | {"mds": ["aes"]}
        assert "mds: aes (stock daemon mds.x)" in cluster.ceph("auth cipher-status")
        assert "mds.x may not know the cipher aes256k" in cluster.ceph("log last 100 warn")
        assert [info["name"] for info in mds_infos(cluster) if info["state"] == "up:active"] == [active]

        cluster.kill(*ours)
        wait_for("mds.x to serve", lambda: [(info["name"], info["state"]) for info in mds_infos(cluster)], [("x", "up:active")])
        with open(file, "a") as appended:
            appended.write(" and stock")
            appended.flush()
            os.fsync(appended.fileno())
        assert file.read_text() == "ours and stock"


@pytest.mark.long
def test_a_stock_osd_is_told_why_it_cannot_join_and_outlasts_a_wipe(own_cluster, background, tmp_path):
    cluster = own_cluster()
    cluster.up("--osds 1")
    cluster.ceph("mon set auth_service_cipher aes256k")

    osd_uuid = str(uuid.uuid4())
    assert cluster.ceph("osd new", osd_uuid).strip() == "1"
    caps = ["mon", "allow profile osd", "mgr", "allow profile osd", "osd", "allow *"]
    cluster.ceph("auth get-or-create osd.1", *caps, "-o", "keyring")
    (tmp_path / "osd").mkdir()
    flags = ["-i", "1", "--keyring", tmp_path / "keyring", "--osd-data", tmp_path / "osd", "--osd-objectstore", "memstore"]
    flags += ["--pid-file", tmp_path / "osd.pid"]
    run("ceph-osd --mkfs --no-mon-config --osd-uuid", osd_uuid, "--fsid", cluster.ceph("fsid").strip(), *flags)

    def start():
        return background.start("osd.1", "ceph-osd -d --admin-socket", tmp_path / "osd.asok", *flags)

    refused = start()
    wait_until("the remedy", lambda: "mon set auth_service_cipher auto" in cluster.ceph("log last 100 warn"))
    assert accepted(cluster) == STRONG
    refused.kill()
    refused.wait()

    cluster.ceph("mon set auth_service_cipher auto")
    start()
    wait_for("both OSDs to be up", lambda: cluster.query("osd stat")["num_up_osds"], 2)
    assert accepted(cluster) == STRONG | {"osd": ["aes"]}

    # Each command makes a new connection, with a new ticket.
    run("ceph tell osd.1 version")
    cluster.ceph("auth wipe-rotating-service-keys")
    for osd in "osd.0", "osd.1":
        run("ceph tell", osd, "version")
