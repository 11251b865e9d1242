"""Backups of images in a folder, with restic as their judge: changed chunks, clones, rollbacks, damage and pruning."""

import hashlib
import json
import os
import re
import signal
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.backups import Store
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses
from harness.process import arguments, is_running, run, run_bytes
from harness.wait import wait_until

MIB = 1 << 20
# Two chunks have data. The first does not compress, so its pack is the largest, and the second's is the next.
DATA = (os.urandom(5 * MIB) + (b"marker\n" * MIB)[: 3 * MIB]).ljust(22 * MIB + 512, b"\0")
DATA_SUM = hashlib.sha256(DATA).hexdigest()


class Saved(NamedTuple):
    id: str
    summary: str


def backup(*words):
    return loligo("backup --store here", *arguments(*words))


def refuses(pattern, *words):
    loligo_refuses(1, pattern, "backup --store here", *arguments(*words))


def write(image, command):
    run("qemu-io -f raw", f"rbd:{image}", "-c", command)


def image_sum(image):
    return hashlib.sha256(run_bytes(LOLIGO, "rbd", "export", "--no-progress", image, "-")).hexdigest()


def backup_sum(backup_id):
    return hashlib.sha256(run_bytes(LOLIGO, "backup", "--store", "here", "dump", backup_id, "disk")).hexdigest()


def create(image):
    summary = backup("create", f"rbd:{image}")
    return Saved(json.loads(backup("list --json"))[-1]["id"], summary)


def save(image, read):
    """The backup reads so much, and has the image's bytes."""
    saved = create(image)
    assert f" {read} read" in saved.summary
    assert backup_sum(saved.id) == image_sum(image)
    return saved


def add_snapshot(snapshot):
    loligo("rbd snap create --no-progress", snapshot)
    loligo("rbd snap protect", snapshot)


def trashed(pool):
    [line] = loligo("rbd trash ls", pool).splitlines()
    return line.split()[0]


@pytest.fixture(autouse=True)
def store(cluster, tmp_path):
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    yield store
    loligo("backup store remove here")


@pytest.fixture
def image(pool):
    Path("data").write_bytes(DATA)
    loligo("rbd import --no-progress data", f"{pool}/one")
    return f"{pool}/one"


@pytest.fixture
def first(image):
    """The id of a backup of the image."""
    return create(image).id


def test_only_what_has_changed_is_read_and_it_is_compressed_and_encrypted(store, image):
    save(image, "8.0 MiB")
    assert int(run("du -sk store").split()[0]) < 6000
    stored = b"".join(file.read_bytes() for file in store.folder.rglob("*") if file.is_file())
    assert re.search(f"marker|{image}".encode(), stored) is None

    add_snapshot(f"{image}@old")
    write(image, "write -P 1 1M 4k")
    save(image, "4.0 MiB")
    save(image, "0 B")
    write(image, "discard 4M 4M")
    save(image, "4.0 MiB")

    # The store knows the chunks that a rollback brings back.
    loligo("rbd snap rollback --no-progress", f"{image}@old")
    assert image_sum(image) == DATA_SUM
    assert re.search(r" [\d.]+ (Ki)?B stored", save(image, "8.0 MiB").summary)

    loligo("rbd resize --no-progress --allow-shrink -s 2M", image)
    loligo("rbd resize --no-progress -s 12M", image)
    save(image, "8.0 MiB")
    assert loligo("rbd snap ls", image).count("loligo-backup") == 1


def test_a_clones_discard_hides_its_parent(pool, image):
    clone = f"{pool}/two"
    add_snapshot(f"{image}@old")
    loligo("rbd clone", f"{image}@old", clone)
    save(clone, "22.0 MiB")

    write(clone, "discard 0 4M")
    save(clone, "4.0 MiB")


def test_a_clone_with_a_key_of_its_own_is_saved_only_when_it_is_flattened(pool, image):
    clone = f"{pool}/two"
    add_snapshot(f"{image}@old")
    loligo("rbd clone", f"{image}@old", clone)

    # librbd 18 begins the header of such a clone so.
    Path("magic").write_bytes(b"RBDL\xba\xbe")
    write(clone, "write -s magic 0 6")
    refuses("a key of its own", "create", f"rbd:{clone}")

    loligo("rbd flatten --no-progress", clone)
    assert backup_sum(create(clone).id) == image_sum(clone)


def test_a_backup_is_restored_as_a_new_image(pool, image):
    loligo("rbd image-meta set", image, "color", "red")
    saved = create(image).id

    backup("restore", saved, "--to", f"{pool}/back")
    assert image_sum(f"{pool}/back") == DATA_SUM
    assert loligo("rbd image-meta get", f"{pool}/back", "color").strip() == "red"
    save(f"{pool}/back", "8.0 MiB")

    refuses("exists", "restore", saved, "--to", f"{pool}/back")
    for target in f"{pool}/", f"{image}@new":
        refuses("is no name of an image", "restore", saved, "--to", target)


def test_a_dry_run_and_a_failed_restore_change_nothing(store, pool, image, first):
    write(image, "write -P 2 1M 1M")
    newer = image_sum(image)
    assert "would be restored" in backup("restore", first, "--in-place", "--dry-run")

    # The first chunk can still be read, so a restore that writes as it reads would leave half a disk.
    with open(store.packs()[-2], "r+b") as pack:
        pack.write(bytes(16))
    refuses("no disk was changed", "restore", first, "--in-place")

    assert loligo("rbd ls", pool).split() == ["one"]
    assert loligo("rbd trash ls", pool) == ""
    assert image_sum(image) == newer


def test_a_restore_in_place_keeps_the_snapshots_and_can_be_undone(pool, image, first):
    add_snapshot(f"{image}@old")
    loligo("rbd clone", f"{image}@old", f"{pool}/two")
    loligo("rbd resize --no-progress --allow-shrink -s 12M", image)
    write(image, "write -P 2 10M 1M")
    newer = image_sum(image)

    backup("restore", first, "--in-place")
    assert image_sum(image) == DATA_SUM
    assert image_sum(f"{image}@old") == DATA_SUM

    former = trashed(pool)
    refuses("may have expired", "undo-restore", image, "0123456789ab")
    refuses("no former disk of two", "undo-restore", f"{pool}/two", former)
    loligo("rbd snap create --no-progress", f"{image}@late")
    refuses("has the snapshot late", "undo-restore", image, former)
    loligo("rbd snap rm --no-progress", f"{image}@late")
    assert image_sum(image) == DATA_SUM

    backup("undo-restore", image, former)
    assert image_sum(image) == newer
    assert "protected until" in loligo("rbd trash ls --long", pool)

    # An undo that was interrupted in the middle of its swap goes on.
    restored = trashed(pool)
    loligo("rbd trash restore", f"{pool}/{restored}", "--image", "one.returning")
    loligo("rados -p", pool, "rm", "rbd_id.one.returning")
    backup("undo-restore", image, restored)
    assert image_sum(image) == DATA_SUM

    loligo("rbd trash restore", f"{pool}/{trashed(pool)}", "--image", "former")
    assert image_sum(f"{pool}/former") == newer


def test_the_printed_undo_is_quoted_for_a_shell(pool):
    image = f"{pool}/it's mine"
    loligo("rbd create --size 4M", image)
    backup("create", f"rbd:{image}")
    [saved] = json.loads(backup("list --json mine"))

    [undo] = re.findall(r"^ *loligo (.*)$", backup("restore", saved["id"], "--in-place"), re.MULTILINE)
    run("sh -c", f'"$0" {undo}', LOLIGO)


def test_a_store_opens_only_with_its_key(store):
    assert store.key.stat().st_mode & 0o777 == 0o600

    Path("other").write_text("wrong\n")
    loligo_refuses(1, "key does not open", "backup list --key-file other --url", store.folder)
    loligo_refuses(1, "key does not open", "backup list --store here --key-file other")


def test_the_local_store_keeps_its_key():
    """As when `deploy apply` has made a new one, in a working folder that lacked the file."""
    loligo("backup store add own --url local --key-file first")

    loligo_refuses(1, "own has another key", "backup store add own --url local --key-file second")
    assert not Path("second").exists()

    loligo("backup store add own --url local --key-file first")
    assert json.loads(loligo("ceph config-key get steward/stores/own"))["key"] == Path("first").read_text().strip()
    loligo("backup store remove own")


def test_no_store_is_made_in_an_empty_mount_point(store, pool, tmp_path):
    loligo("rbd create --size 4M", f"{pool}/one")
    Store(tmp_path / "unmounted", store.key).refuses("has no repository", "create", f"rbd:{pool}/one")

    store.folder.rename("away")
    store.folder.mkdir()
    loligo_refuses(1, "that it is mounted", "backup store add here --key-file key --url", f"{store.folder}/")
    assert os.listdir(store.folder) == []


def test_restic_reads_a_store_and_we_read_what_restic_has_pruned(store, image, first):
    write(image, "write -P 1 5M 4k")
    second = create(image).id
    store.restic("check --read-data")
    assert hashlib.sha256(store.restic("dump", first, "/disk")).hexdigest() == DATA_SUM

    backup("forget", second)
    backup("prune")
    store.restic("check")

    store.restic("backup data")
    store.restic("prune --repack-small --max-unused 0")
    backup("prune")
    backup("verify")
    store.restic("check --read-data")
    assert backup_sum(first) == DATA_SUM


def test_a_verification_finds_a_flipped_byte(store, first):
    pack = store.packs()[-1]
    content = bytearray(pack.read_bytes())
    content[0] ^= 1
    pack.write_bytes(content)

    refuses(f"{pack.name} is damaged", "verify")


def test_an_unchanged_chunk_is_stored_again_if_its_pack_is_lost_or_cut_short(store, image, first):
    store.packs()[-1].unlink()
    assert "has lost 1 of its packs" in save(image, "4.0 MiB").summary

    os.truncate(store.packs()[-1], MIB)
    last = save(image, "4.0 MiB").id
    backup("prune")
    backup("verify")
    store.restic("check")

    # Each pruning names a backup that has lost data.
    store.packs()[-1].unlink()
    for _ in range(2):
        refuses(f"cannot be restored .*{last[:8]}", "prune")


# Its child stands for QEMU.
HANGING_GUESTFISH = """#!/bin/sh
sleep 600 &
echo $$ $! >pids.new
mv pids.new pids
wait
"""


@pytest.fixture
def hanging_list(first, background, tmp_path):
    """A `backup files list` whose libguestfs hangs at its start."""
    Path("tmp").mkdir()
    Path("guestfish").write_text(HANGING_GUESTFISH)
    Path("guestfish").chmod(0o755)

    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "TMPDIR": tmp_path / "tmp"}
    command = background.start("list", LOLIGO, *arguments("backup --store here files list", first), env=env)
    wait_until("guestfish to run", Path("pids").exists)
    yield command
    command.terminate()
    command.wait()


@pytest.mark.parametrize("stop", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_leaves_nothing_of_a_hanging_libguestfs(hanging_list, stop):
    hanging_list.send_signal(stop)
    code = hanging_list.wait()

    guestfish, qemu = map(int, Path("pids").read_text().split())
    assert not is_running(guestfish)
    wait_until("QEMU to end", lambda: not is_running(qemu))
    assert os.listdir("tmp") == []
    assert os.listdir("store/locks") == []
    assert code == 1
