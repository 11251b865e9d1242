"""One gateway: its commands, CHAP, discovery, digests, growth, revocation and limits, and QEMU's initiator."""

import itertools
import json
import os
import select
import socket
from pathlib import Path

import pytest

from harness.cluster import loligo, loligo_refuses
from harness.iscsi import POOLS, SECRET, Gateway, add_login, export, make_pools, owner
from harness.iscsi_initiator import CHECK_CONDITION, DATA_PROTECT, GOOD, UNIT_ATTENTION, Session, refusal, write_cdb
from harness.process import Background, refused, run, run_bytes
from harness.wait import LIMIT_SECONDS, wait_for, wait_until

AUTHENTICATION_FAILED = 0x0201
TARGET_REMOVED = 0x0204
OUT_OF_RESOURCES = 0x0302
SPACE_ALLOCATION_FAILED = b"\x27\x07"

DATA = os.urandom(100 * 512)
# From this block on, DATA lies in two objects.
BORDER = 8150


@pytest.fixture(scope="module")
def gateway(shared_cluster):
    """It serves all tests, and its stop must leave nothing behind."""
    background = Background(shared_cluster.dir / "log")
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("CEPH_CONF", str(shared_cluster.conf))
        make_pools()
        gateway = Gateway(background)
        yield gateway

        gateway.process.terminate()
        assert gateway.process.wait(LIMIT_SECONDS) == 0
        assert loligo("iscsi gateway ls") == ""
        assert "iscsi_gateway" not in loligo("rados -p iscsi ls")
        assert SECRET not in gateway.log()

    for pool in POOLS:
        shared_cluster.remove_pool(pool)


@pytest.fixture
def image(name):
    return f"disks/{name}"


@pytest.fixture
def disk(gateway, name):
    """The IQN under which `image` is exported, with a login for alice."""
    return export(name, "alice")


def login(gateway, iqn, user="alice", secret=SECRET, **options):
    return Session(gateway.port).login(iqn, user, secret, **options)


def trash_unasked(image):
    """Moves an image to the trash as stock's `rbd` does on stock's OSDs, which know no holds. Returns its id."""
    image_id = json.loads(run("rbd info --format json", image))["id"]
    run("rados -p disks rmomapkey rbd_trash", f"loligo_hold_{image_id}")
    run("rbd trash mv", image)
    return image_id


def is_open(connection):
    """Of a connection on which the gateway sends nothing but its end."""
    readable, _, _ = select.select([connection], [], [], 0)
    return not readable


def test_commands_name_the_pool_that_is_missing(cluster):
    loligo_refuses(1, "there is no pool missing", "iscsi export ls --exports-pool missing")


def test_an_export_or_login_is_added_again_only_as_it_is(gateway, disk, image):
    export("other")
    loligo("iscsi export add", disk.upper(), image)
    loligo_refuses(1, "exists, with another image", "iscsi export add", disk, "disks/other")
    loligo_refuses(1, f"already exported as {disk}", "iscsi export add iqn.2025-01.test:again", image)
    loligo_refuses(1, "image none", "iscsi export add iqn.2025-01.test:none disks/none")
    loligo_refuses(2, "no iSCSI name", "iscsi export add disk1", image)

    loligo("iscsi login add --secret-file -", disk, "alice", stdin=f"\ufeff{SECRET}\r\n")
    loligo_refuses(1, "12 to 255 bytes", "iscsi login add --secret-file -", disk, "bob", stdin="short")
    loligo_refuses(1, "has another login of user alice", "iscsi login add", disk, "alice")
    login(gateway, disk).logout()


def test_a_portal_belongs_to_one_running_gateway(gateway):
    [listed] = json.loads(loligo("iscsi gateway ls --json"))
    assert listed["portal"] == gateway.portal
    assert listed["state"] == "up"

    loligo_refuses(1, "--portal", "iscsi serve --listen 127.0.0.1:0 --portal 0.0.0.0")
    loligo_refuses(1, "another running gateway", "iscsi serve --listen 127.0.0.1:0 --portal", gateway.portal)
    loligo_refuses(1, "is running", "iscsi gateway rm", gateway.portal)


def test_nothing_is_reached_without_its_login(gateway, disk):
    hidden = export("hidden")
    loligo("iscsi login add", hidden, "alice")
    add_login(disk, "reader", "--initiator", "iqn.2025-01.test:Reader")

    for attempt in [
        lambda: login(gateway, disk, secret="another.secret"),
        lambda: login(gateway, disk, "nobody"),
        lambda: login(gateway, hidden),
        lambda: login(gateway, "iqn.2025-01.test:none"),
        lambda: login(gateway, disk, "reader"),
        lambda: login(gateway, disk, mutual=("disk", SECRET)),
        lambda: login(gateway, None, secret="another.secret"),
        lambda: Session(gateway.port).step(0x81, InitiatorName="iqn.a", TargetName=disk, AuthMethod="None"),
        lambda: Session(gateway.port).step(0x87, InitiatorName="iqn.a", SessionType="Discovery"),
    ]:
        assert refusal(attempt).status == AUTHENTICATION_FAILED


def test_discovery_shows_only_what_a_login_may_see(gateway, disk):
    first = export("first", "scout")
    second = export("second", "scout")
    loligo("iscsi login add", disk, "scout")

    discovery = login(gateway, None, "scout")
    address = ("TargetAddress", f"{gateway.portal},1")
    assert discovery.send_targets() == [("TargetName", first), address, ("TargetName", second), address]

    loligo("iscsi login rm", first, "scout")
    assert discovery.send_targets() == [("TargetName", second), address]
    discovery.logout()


def test_data_passes_mutual_chap_and_digests_and_a_reader_cannot_change_it(gateway, disk):
    made = dict(line.split(": ") for line in loligo("iscsi login add --mutual-user disk", disk, "bob").splitlines())
    assert len(made["secret"]) == 16
    assert made["secret"] not in loligo("iscsi export ls") + loligo("iscsi export ls --json")

    bob = login(gateway, disk, "bob", made["secret"], mutual=("disk", made["mutual secret"]), digests=True)
    assert bob.write(BORDER, DATA) == GOOD
    assert bob.read(BORDER, 100) == DATA
    assert bob.write(BORDER, bytes(len(DATA)), damage=True) == CHECK_CONDITION
    assert bob.read(BORDER, 100) == DATA
    assert bob.read(100_000, 8) == bytes(4096)

    add_login(disk, "reader", "--read-only", "--initiator", "iqn.2025-01.test:Reader")
    reader = Session(gateway.port, "iqn.2025-01.test:reader").login(disk, "reader", SECRET)
    assert reader.read(BORDER, 100) == DATA
    assert reader.write(0, bytes(512)) == CHECK_CONDITION


def test_an_image_in_use_grows_and_gets_a_snapshot(gateway, disk, image):
    add_login(disk, "reader", "--read-only")
    writer = login(gateway, disk)
    reader = login(gateway, disk, "reader")
    assert writer.write(BORDER, DATA) == GOOD

    loligo("rbd resize --no-progress --size 96M", image)
    loligo("rbd snap create", f"{image}@before")
    for session in writer, reader:
        wait_for("a unit attention", lambda session=session: session.command(bytes(6))[1][2:3], bytes([UNIT_ATTENTION]))
        assert session.blocks() == 96 * 2048

    assert writer.write(96 * 2048 - 1, DATA[:512]) == GOOD
    assert writer.write(BORDER, bytes(512)) == GOOD
    assert run_bytes("rbd export --no-progress", f"{image}@before", "-")[BORDER * 512 :][: len(DATA)] == DATA


def test_a_session_is_reinstated_and_a_login_has_at_most_sixteen(gateway, disk):
    first = login(gateway, disk)
    sessions = [Session(gateway.port, isid=first.isid).login(disk, "alice", SECRET)]
    assert first.is_closed()

    sessions += [login(gateway, disk) for _ in range(15)]
    assert refusal(lambda: login(gateway, disk)).status == OUT_OF_RESOURCES
    for session in sessions:
        session.logout()


def test_a_removed_login_ends_its_sessions_and_a_removed_export_ends_all(gateway, disk, image):
    add_login(disk, "bob")
    alice = login(gateway, disk)
    bob = login(gateway, disk, "bob")
    assert alice.write(BORDER, DATA) == GOOD

    # The command returns only when the session has ended.
    loligo("iscsi login rm", disk, "alice")
    alice.socket.setblocking(False)
    assert alice.socket.recv(1) == b""
    assert bob.read(BORDER, 100) == DATA
    assert refusal(lambda: login(gateway, disk)).status == AUTHENTICATION_FAILED

    loligo("iscsi export rm", disk)
    loligo("rbd rm", image)
    assert bob.is_closed()
    assert disk not in loligo("rados -p iscsi listomapkeys iscsi_exports")


def test_qemu_writes_zeroes_and_compares_and_the_export_passes_to_no_later_image(gateway, disk, image):
    Path("source").write_bytes(os.urandom(12 << 20))
    os.truncate("source", 64 << 20)
    secret = f"--object secret,id=s,data={SECRET}"
    target = f"driver=iscsi,transport=tcp,portal={gateway.portal},target={disk},user=alice,password-secret=s,header-digest=crc32c"

    run(f"qemu-img convert {secret} -n -W -f raw source --target-image-opts", target)
    run(f"qemu-img compare {secret} --image-opts driver=file,filename=source", target)
    run("qemu-img compare -f raw -F raw source", f"rbd:{image}")
    wait_for("the last session to let the export go", lambda: owner(disk), None)

    trash_unasked(image)
    loligo("rbd create --size 1M", image)
    assert refusal(lambda: login(gateway, disk)).status == TARGET_REMOVED


def test_no_command_destroys_an_exported_image(gateway, disk, image):
    for command in ["rm --no-progress", "trash mv"]:
        refused(16, "failed to add image to trash: .* busy", f"rbd {command}", image)

    loligo("rbd snap create --no-progress", f"{image}@empty")
    loligo("rbd export-diff --no-progress", image, "diff")
    for command in [
        f"rm {image}",
        f"trash mv {image}",
        f"snap rollback {image}@empty",
        f"resize --allow-shrink --size 1M {image}",
        f"import-diff diff {image}",
        f"encryption format {image} luks1 diff",
        f"migration prepare {image} {image}.new",
    ]:
        loligo_refuses(16, "is exported by iSCSI", f"rbd {command}")

    loligo("iscsi export rm", disk)
    loligo("rbd snap purge --no-progress", image)
    run("rbd rm --no-progress", image)


def test_stock_neither_rolls_back_nor_shrinks_an_image_under_a_session(gateway, disk, image):
    def is_locked():
        return run("rbd lock ls", image) != ""

    run("rbd snap create --no-progress", f"{image}@empty")
    session = login(gateway, disk)
    assert session.write(0, DATA) == GOOD

    # This command takes the lock from the gateway.
    loligo("rbd object-map rebuild --no-progress", image)
    wait_until("the gateway's lock", is_locked)
    refused(30, "rollback failed", "rbd snap rollback --no-progress", f"{image}@empty")
    refused(16, "resize error", "rbd resize --no-progress --allow-shrink --size 4K", image)
    assert session.read(0, 100) == DATA

    run("rbd snap create --no-progress", f"{image}@full")
    run("rbd resize --no-progress --size 1G", image)
    session.logout()


def test_writes_fail_while_the_image_is_in_the_trash(gateway, disk, image):
    session = login(gateway, disk)
    assert session.write(0, DATA) == GOOD

    image_id = trash_unasked(image)
    wait_for("writes to fail", lambda: session.write(0, DATA), CHECK_CONDITION)
    assert session.read(0, 100) == DATA

    run("rbd trash restore", f"disks/{image_id}")
    wait_for("writes to succeed", lambda: session.write(0, DATA), GOOD)
    session.logout()


def test_a_full_pool_refuses_writes_and_still_takes_logins_reads_and_unmap(request, cluster, gateway, disk):
    writer = login(gateway, disk)
    assert writer.write(0, DATA) == GOOD

    cluster.ceph("osd pool set-quota disks max_bytes 1")
    request.addfinalizer(lambda: cluster.ceph("osd pool set-quota disks max_bytes 0"))
    blocks = itertools.count(1000)
    wait_for("the quota to bite", lambda: writer.write(next(blocks), DATA[:512]), CHECK_CONDITION)
    status, sense = writer.command(write_cdb(120_000), DATA[:512])
    assert status == CHECK_CONDITION
    assert sense[2] == DATA_PROTECT
    assert sense[12:14] == SPACE_ALLOCATION_FAILED

    writer.logout()
    wait_for("the image to be closed", lambda: owner(disk), None)
    writer = login(gateway, disk)
    assert writer.read(0, 100) == DATA
    assert writer.unmap(0, 8192) == GOOD
    assert writer.read(0) == bytes(512)

    cluster.ceph("osd pool set-quota disks max_bytes 0")
    wait_for("room", lambda: writer.write(120_000, DATA), GOOD)
    assert writer.read(120_000, 100) == DATA


def test_logins_are_limited_in_size_number_and_time(gateway, disk):
    # The gateway ends every login in the end. While an earlier one is open, time was not the reason.
    silent = Session(gateway.port)
    big = Session(gateway.port)
    big.socket.sendall(b"\x43\x81\0\0\0\xff\xff\xff".ljust(48, b"\0"))
    assert big.is_closed()
    assert is_open(silent.socket)

    waiting = [socket.create_connection(("127.0.0.1", gateway.port), LIMIT_SECONDS, ("127.0.0.2", 0)) for _ in range(65)]
    assert waiting[-1].recv(1) == b""
    assert is_open(waiting[0])
    assert refusal(lambda: login(gateway, disk, "nobody")).status == AUTHENTICATION_FAILED
    for connection in waiting:
        connection.close()

    assert silent.is_closed()
