"""See holders.sh. The lists come from the manual's table, which a unit test keeps equal to the program's.

Its verdicts play no part here: each holder judges the bytes that it gets. PAIRS, a regular expression, selects
among the names such as `Watcher RevertVolume`.
"""

import http.client
import json
import os
import re
import signal
import subprocess
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import destroyers
import rbd
from destroyers import ACTIONS, LARGE_FILE, LIMIT, MIB, NEW, OLD, OWN, cloud, look, open_image, pools
from iscsi.support.scripts import start_gateway
from o_http import IMAGES, same
from stewards import LOLIGO, loligo, say, until

from harness.iscsi import SECRET, add_login, make_pools
from harness.iscsi_initiator import Refused, Session

PAGE = Path(__file__).resolve().parents[3] / "docs/design/holders.md"
AT_ONCE = 8
TARGET_REMOVED = 0x0204


def listed():
    """The holders and the actions of the page's last table."""
    table = PAGE.read_text().rsplit("\n| Action |", 1)[1].split("\n\n")[0].splitlines()
    return re.findall(r"\w+", table[0]), [row.split()[1] for row in table[2:]]


def check_untouched(victim, before):
    same(victim.present_spec(), victim.spec)
    same(look(victim.spec), before)


def is_deleted(victim):
    return victim.result is None and not look(victim.spec)


@contextmanager
def migration(victim):
    pool, name = victim.spec.split("/")
    rbd.RBD().migration_prepare(pools[pool], name, pools[pool], name)
    before = look(victim.spec)
    yield
    check_untouched(victim, before)
    rbd.RBD().migration_abort(pools[pool], name)


@contextmanager
def mirror_primary(victim):
    with open_image(victim.spec) as image:
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_SNAPSHOT)
        image.mirror_image_demote()
    before = look(victim.spec)
    yield
    check_untouched(victim, before)
    with open_image(victim.spec) as image:
        image.mirror_image_promote(False)


@contextmanager
def mirror_copy(victim):
    with open_image(victim.spec) as image:
        image.mirror_image_enable(rbd.RBD_MIRROR_IMAGE_MODE_SNAPSHOT)
    yield
    if not is_deleted(victim) and not victim.is_new_disk:
        with open_image(victim.present_spec(), read_only=True) as image:
            same(image.mirror_image_get_info()["state"], rbd.RBD_MIRROR_IMAGE_ENABLED)


@contextmanager
def lock(victim):
    with open_image(victim.spec) as image:
        image.lock_exclusive("mine")
    before = look(victim.spec)
    yield
    if not is_deleted(victim):
        check_untouched(victim, before)
        pool = victim.spec.split("/")[0]
        pools[pool].unlock(f"rbd_header.{before[0]}", "rbd_lock", "mine")


def export(spec):
    iqn = f"iqn.2025-01.test:{uuid.uuid4().hex}"
    loligo("iscsi", "export", "add", iqn, spec)
    add_login(iqn, "host")
    return iqn


def read_target(iqn):
    """The first block, or None if the gateway says that the target is removed."""
    try:
        session = Session(gateway.port).login(iqn, "host", SECRET)
    except Refused as refused:
        same(refused.status, TARGET_REMOVED)
        return None
    block = session.read(0)
    session.logout()
    return block


@contextmanager
def manual_export(victim):
    iqn = export(victim.spec)
    before = look(victim.spec)
    yield
    if is_deleted(victim):
        same(read_target(iqn), None)
    else:
        check_untouched(victim, before)
        same(read_target(iqn), NEW)
    loligo("iscsi", "export", "remove", iqn)


@contextmanager
def watcher(victim):
    before = look(victim.spec)
    with open_image(victim.spec) as image:
        yield
        same(image.read(0, len(NEW)), NEW)
        if not is_deleted(victim):
            check_untouched(victim, before)


@contextmanager
def download(victim):
    pool, name = victim.spec.split("/")
    # Only Glance's images can be downloaded. For the others this pair shows that the action works.
    if pool != "images":
        yield
        same((look(victim.present_spec()) or [None])[-1], victim.result)
        return

    image_id = look(victim.spec)[0]
    connection = http.client.HTTPConnection(cloud.address, timeout=LIMIT)
    connection.request("GET", f"{IMAGES}/{name}/file", headers={"x-auth-token": cloud.token})
    response = connection.getresponse()
    first = response.read(MIB)
    yield
    until("the image is purged", lambda: image_id not in loligo("rbd", "trash", "ls", "--all", pool), LIMIT)
    try:
        rest = response.read()
    except (http.client.IncompleteRead, ConnectionError):
        return
    assert first + rest == LARGE_FILE, "the download has ended well, with other bytes"


def snapshots(spec, prefix):
    """Those whose names begin so, once their maker has closed the image."""
    with open_image(spec, read_only=True) as image:
        names = {snap["name"] for snap in image.list_snaps() if snap["name"].startswith(prefix)}
        return set() if list(image.watchers_list()) else names


@contextmanager
def store_backup(victim):
    # The limit of bandwidth holds the backup up at these bytes.
    chunks = {4 * MIB: os.urandom(MIB), 8 * MIB: os.urandom(4096)}
    for offset, data in chunks.items():
        destroyers.write(victim.spec, data, offset)

    earlier = snapshots(victim.spec, "loligo-backup.")
    line = [LOLIGO, "backup", "create", f"rbd:{victim.spec}", "--connections", "1", "--upload-limit", "256KiB/s"]
    with subprocess.Popen(line, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as backup:
        until("the backup has its snapshot", lambda: snapshots(victim.spec, "loligo-backup.") - earlier, LIMIT)
        backup.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            backup.send_signal(signal.SIGCONT)

    if backup.returncode == 0:
        restored = f"disks/{uuid.uuid4().hex}"
        loligo("backup", "restore", destroyers.newest_backup(victim.spec), "--to", restored)
        with open_image(restored, read_only=True) as image:
            for offset, data in ({0: NEW} | chunks).items():
                assert image.read(offset, len(data)) == data, f"the backup has other bytes at {offset}"


HOLDERS = {
    "Migration": migration,
    "MirrorPrimary": mirror_primary,
    "MirrorCopy": mirror_copy,
    "Lock": lock,
    "ManualExport": manual_export,
    "Watcher": watcher,
    "Download": download,
    "StoreBackup": store_backup,
}


def is_held_up(victim):
    """True once a job has failed at the image. A backup's snapshot shares only the end of the image's name."""
    failure = re.compile(f"a job did not complete: .*{re.escape(victim.spec[-32:])}")
    return any(failure.search(log.read_text()) for log in OWN.glob("log/cloud*.log"))


def meet(holder, action):
    victim = ACTIONS[action]()
    with HOLDERS[holder](victim):
        victim.destroy()
        until("the action ends or is held up", lambda: victim.is_over() or is_held_up(victim), LIMIT)

    until("the action ends without its holder", victim.is_over, LIMIT)
    content = (look(victim.present_spec()) or [None])[-1]
    assert content in (NEW, victim.result), f"the disk has {content!r:.20}"


def upload_loses_its_snapshot():
    volume, spec = destroyers.new_volume()
    last_block = (1 << 30) - len(NEW)
    destroyers.write(spec, NEW, last_block)

    image = destroyers.act("volume", volume, "os-volume_upload_image", {"image_name": "i"})["os-volume_upload_image"]["image_id"]
    [snapshot] = until("the upload has its snapshot", lambda: snapshots(spec, "image-of-"), LIMIT)
    with open_image(spec) as disk:
        disk.write(OLD, 0)
        disk.write(OLD, last_block)
        disk.remove_snap(snapshot)

    until("the upload ends", lambda: destroyers.status("image", image) != "saving", LIMIT)
    if destroyers.status("image", image) == "active":
        with open_image(f"images/{image}", read_only=True) as file:
            blocks = {file.read(offset, len(NEW)) for offset in (0, last_block)}
        assert blocks in ({NEW}, {OLD}), "the image is of no single moment"


def export_of_an_earlier_release():
    victim = destroyers.restore_in_place()
    with manual_export(victim):
        header = f"rbd_header.{look(victim.spec)[0]}"
        for mark, _ in list(pools["disks"].get_xattrs(header)):
            if mark.startswith("loligo."):
                pools["disks"].rm_xattr(header, mark)
        victim.destroy()


def exported_image_in_the_trash():
    loligo("rbd", "create", "disks/trashed", "--size", "4M")
    destroyers.write("disks/trashed", NEW)
    iqn = export("disks/trashed")
    loligo("rbd", "trash", "mv", "disks/trashed")
    same(read_target(iqn), None)

    [shown] = [entry for entry in json.loads(loligo("iscsi", "export", "list", "--json")) if entry["iqn"] == iqn]
    same(shown["image_removed"], True)
    loligo("rbd", "trash", "restore", f"disks/{shown['image_id']}")
    same(read_target(iqn), NEW)


def passes(name):
    try:
        cases[name]()
    except Exception:
        say(f"FAILED: {name}\n{traceback.format_exc(limit=-3)}")
        return False
    say(name)
    return True


holders, actions = listed()
same(sorted(HOLDERS), sorted(holders))
same(sorted(ACTIONS), sorted(actions))

make_pools()
loligo("ceph", "auth", "caps", "client.iscsi", "mon", "profile rbd", "osd", "profile rbd")
gateway = start_gateway()
destroyers.set_up()

cases = {case.__name__: case for case in (upload_loses_its_snapshot, export_of_an_earlier_release, exported_image_in_the_trash)}
cases |= {f"{holder} {action}": partial(meet, holder, action) for action in actions for holder in holders}
names = [name for name in cases if re.search(os.environ.get("PAIRS", ""), name)]

# This action would take the other pairs' images along.
alone = [name for name in names if name.endswith("TrashStray")]
results = [passes(name) for name in alone]
with ThreadPoolExecutor(AT_ONCE) as threads:
    results += threads.map(passes, [name for name in names if name not in alone])
assert all(results), f"{results.count(False)} of {len(results)} cases have failed"
