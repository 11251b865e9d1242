"""Buckets, file systems and settings come back equal on a new cluster, also after kills, and restic restores the files."""

import json
import os
import re
import signal
import socket
import time
import urllib.request
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from harness import sample_buckets as buckets
from harness import sample_tree as files
from harness.backups import Store, await_next_second, blocked
from harness.built import IS_LONG, LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.file_system import DATA_POOL, Mounts
from harness.process import refused
from harness.s3 import admin
from harness.wait import wait_until

SMALL_FILES = 400 if IS_LONG else 60
SMALL_OBJECTS = 1100 if IS_LONG else 5
ANN = ("ANN", "secret-of-ann")
ONE_OSD = "--osds 1 --osd-size 8G"
MONTHLY = ["--store", "here", "--when", "monthly 1 02:30"]


@contextmanager
def mounted(cluster):
    with closing(Mounts(cluster.dir)) as mounts:
        yield mounts.mount("mount")


def bytes_read(summary):
    number, unit = re.search(r"([\d.]+) (\w*B) read", summary).groups()
    return float(number) * 1024 ** ["B", "KiB", "MiB"].index(unit)


def kill_at_chunk(background, store, length, *words):
    """Kills a command when it opens the pack of the chunk with this length."""
    [pack] = [pack for pack in store.packs() if length < pack.stat().st_size < length + 200]
    with blocked(pack) as is_reached:
        process = background.start("killed", LOLIGO, "backup", *words, *store.flags)
        wait_until("the command to read the chunk", lambda: is_reached() or process.poll() is not None)
        process.kill()
        assert process.wait() == -signal.SIGKILL


def restic_files(store, backup):
    store.restic("restore", backup, "--target", backup)
    return files.describe(Path(backup, "files"), with_layouts=False)


def nfs_state():
    commands = ["cluster info", "cluster config get shares", "export ls shares --detailed"]
    return [loligo(f"ceph nfs {command}") for command in commands]


def steward_settings(cluster):
    """Its targets, stores and schedules."""
    stored = cluster.query("config-key dump steward/")
    return {key: value for key, value in stored.items() if re.match("steward/(not|sto|sch)", key)}


class Site:
    """A cloud with buckets, a file system and settings. It is saved twice, and remembers what it then had."""

    def __init__(self, cluster, webhook):
        self.cluster = cluster
        cluster.up(ONE_OSD)
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --fake-hypervisor --steward --s3 --fs")
        self.add_buckets()
        self.add_share()

        self.store = Store(cluster.dir / "store", cluster.dir / "store.key")
        self.store.backup("store add here")
        loligo("schedule add nightly backup cloud --keep last=2", *MONTHLY)
        (cluster.dir / "hook").write_text(webhook)
        loligo("notify add ops --webhook-file", cluster.dir / "hook")

        with mounted(cluster) as root:
            self.save_first(root)
            self.save_changes(root)
            self.remember(root)

    def add_buckets(self):
        self.cluster.ceph("osd pool create s3.cold 4")
        loligo("s3 add-class COLD s3.cold")
        admin("user create --uid ann --display-name Ann --access-key", ANN[0], "--secret-key", ANN[1])
        self.s3 = buckets.client(self.cluster.dir, ANN)
        buckets.fill_photos(self.s3, SMALL_OBJECTS)
        buckets.fill_vault(self.s3)
        admin("quota set --bucket photos --max-objects 5000")

    def add_share(self):
        ceph = self.cluster.ceph
        ceph("osd pool create cold 4")
        ceph("fs add_data_pool cephfs cold")
        self.share = files.make_subvolume()

        ceph("nfs cluster create shares --ingress --virtual-ip 192.0.2.9 --port 2050")
        (self.cluster.dir / "ganesha.conf").write_text("NFSv4 { Lease_Lifetime = 60; }")
        ceph("nfs cluster config set shares -i", self.cluster.dir / "ganesha.conf")
        for pseudo in "/removed", "/share":
            ceph("nfs export create cephfs shares", pseudo, "cephfs", self.share, "--client_addr", "192.0.2.1")
        ceph("nfs export rm shares /removed")

    def save_first(self, root):
        files.fill(root, SMALL_FILES)
        Path(f"{root}{self.share}", "shared").write_text("in a subvolume")
        os.setxattr(f"{root}{self.share}", "user.of-top", b"1")
        self.first_tree = files.describe(root, with_layouts=False)

        loligo("schedule run nightly")
        self.first_packs = len(self.store.packs())

    def save_changes(self, root):
        # This file keeps its size and its mtime.
        changed = root / "many/3/3"
        before = changed.stat()
        files.write_at(changed, 0, b"FILE")
        os.utime(changed, ns=(before.st_atime_ns, before.st_mtime_ns))

        self.s3.put_object(Bucket="photos", Key="later", Body=b"x" * 500)
        self.s3.put_object_tagging(Bucket="photos", Key="z-large", Tagging={"TagSet": [{"Key": "seen", "Value": "yes"}]})
        with open(root / "unflushed", "wb", buffering=0) as still_open:
            still_open.write(b"y" * 100)
            self.second_summary = loligo("schedule run nightly")
        self.changed_bytes = before.st_size + 500 + 100

    def remember(self, root):
        self.fs_backups = [backup["id"] for backup in self.store.backups("fs:cephfs:/")]
        self.photos_backups = [backup["id"] for backup in self.store.backups("bucket:photos")]
        self.fs_snapshots = os.listdir(root / ".snap")
        self.tree = files.describe(root)
        self.plain_tree = files.describe(root, with_layouts=False)
        self.guest = self.cluster.ceph("auth get client.guest")
        self.nfs = nfs_state()

        self.buckets = {name: buckets.describe(self.s3, name) for name in ["photos", "vault"]}
        self.quota = admin("bucket stats --bucket photos")["bucket_quota"]
        self.master_key = loligo("s3 master-key")
        self.ca = loligo("s3 ca")
        self.settings = steward_settings(self.cluster)

    def assert_restored_in(self, new):
        with mounted(new) as root:
            assert files.describe(root) == self.tree
            sparse = f"{(root / 'z/sparse').stat().st_ino:x}."
            assert loligo("rados ls -p", DATA_POOL).count(sparse) <= 2, "its holes are filled"
            # Only a subvolume refuses snapshots below its top.
            refused(1, "not permitted", "mkdir", f"{root}{self.share}/.snap/inside")

        assert new.ceph("fs subvolume getpath cephfs share").strip() == self.share
        assert new.ceph("fs subvolume metadata get cephfs share team").strip() == "blue"
        assert new.ceph("auth get client.guest") == self.guest
        assert nfs_state() == self.nfs

        s3 = buckets.client(new.dir, ANN)
        assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == list(self.buckets)
        for name, expected in self.buckets.items():
            assert buckets.describe(s3, name) == expected
        assert admin("bucket stats --bucket photos")["bucket_quota"] == self.quota
        assert " 0 damaged, 0 orphans" in loligo("s3 check")
        assert steward_settings(new) == self.settings


@pytest.fixture(scope="module")
def saved(module_cluster):
    # Alerts go to a port that takes no connection.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("CEPH_CONF", str(module_cluster.conf))
            site = Site(module_cluster, f"http://127.0.0.1:{closed.getsockname()[1]}/hook")

        yield site


@pytest.fixture
def site(saved, monkeypatch):
    """The saved site, while it runs."""
    monkeypatch.setenv("CEPH_CONF", str(saved.cluster.conf))
    if saved.cluster.killed:
        saved.cluster.up()
    return saved


@pytest.fixture
def lost(saved):
    """The saved site, of which only the store is there."""
    if not saved.cluster.killed:
        saved.cluster.down()
    return saved


@pytest.fixture
def root(site):
    with mounted(site.cluster) as root:
        yield root


@pytest.fixture
def empty_store(site, tmp_path):
    store = Store(tmp_path / "store", site.store.key)
    store.backup("store add empty")
    loligo("backup store remove empty")
    return store


def test_small_files_share_packs(saved):
    assert saved.first_packs < 50


def test_the_second_backup_reads_only_what_has_changed_and_leaves_no_snapshot(saved):
    assert bytes_read(saved.second_summary) == saved.changed_bytes
    assert saved.fs_snapshots == []


def test_a_folder_inside_a_subvolume_comes_back_as_a_new_folder(site, root):
    site.store.backup("create", f"fs:cephfs:{site.share}")
    backup = site.store.newest(site.share)
    site.store.backup("restore", backup, "--to", "fs:cephfs:/z/empty/copy")
    assert files.describe(root / "z/empty/copy") == files.describe(Path(f"{root}{site.share}"))

    site.store.refuses("exists", "restore", backup, "--to", "fs:cephfs:/z/empty")
    site.store.refuses("--to fs:NAME:/PATH", "restore", backup, "--in-place")

    # It is newer than the whole run, so a restore of everything would be incomplete without it.
    site.store.backup("forget", backup)


def test_a_bucket_comes_back_as_a_new_one(site):
    s3 = site.s3
    site.store.backup("restore", site.photos_backups[-1], "--to", "bucket:copy")
    assert buckets.describe_versions(s3, "copy") == buckets.describe_versions(s3, "photos")
    assert buckets.answer(s3.put_object, Bucket="copy", Key="closed/x") == "AccessDenied"
    assert s3.get_bucket_lifecycle_configuration(Bucket="copy")["Rules"][0]["Status"] == "Disabled"

    site.store.refuses("exists", "restore", site.photos_backups[-1], "--to", "bucket:vault")
    site.store.refuses("no name", "restore", site.photos_backups[-1], "--to", "bucket:No_Name")
    site.store.refuses("does not exist", "create bucket:missing")


@pytest.mark.long
def test_a_killed_restore_of_a_bucket_can_be_given_up(site, background):
    before = admin("bucket list")
    kill_at_chunk(background, site.store, buckets.LARGE, "restore", site.photos_backups[-1], "--to", "bucket:unwanted")

    [staging] = [name for name in admin("bucket list") if name.startswith("unwanted@restoring-")]
    admin("bucket stats")
    admin("bucket rm --purge-objects --bucket", staging)
    assert admin("bucket list") == before


@pytest.mark.long
def test_a_projects_buckets_are_selected_and_tagged_with_it(site, empty_store):
    login = Login.administrator(site.cluster.dir)
    container = f"{buckets.endpoint(site.cluster.dir)}/swift/v1/AUTH_{login.project}/of-project"
    urllib.request.urlopen(urllib.request.Request(container, b"", {"x-auth-token": login.token}, method="PUT")).close()

    empty_store.backup("create", f"project:{login.project}")
    tagged = json.loads(empty_store.restic("snapshots --json --tag", f"project={login.project}"))
    assert [entry["paths"] for entry in tagged if "/bucket/" in entry["paths"][0]] == [["/bucket/of-project"]]


@pytest.mark.long
def test_a_lost_pack_of_files_is_stored_again_and_a_nearly_unused_one_is_copied(root, empty_store):
    folder = root / "noise"
    folder.mkdir()
    for n in range(100):
        (folder / str(n)).write_bytes(os.urandom(10_000))

    def save():
        await_next_second(time.time())
        return bytes_read(empty_store.backup("create fs:cephfs:/noise"))

    all_bytes = save()
    empty_store.packs()[-1].unlink()
    assert [save(), save()] == [all_bytes, 0]

    for n in range(90):
        (folder / str(n)).unlink()
    save()
    *older, last = [entry["id"] for entry in empty_store.backups()]
    empty_store.backup("forget", *older)
    empty_store.backup("prune")
    assert empty_store.packs()[-1].stat().st_size < 200_000
    empty_store.restic("check --read-data")
    assert restic_files(empty_store, last) == files.describe(folder, with_layouts=False)


def test_a_pool_lists_an_object_that_only_a_snapshot_has(site):
    """The search for holes relies on that."""
    site.cluster.create_pool("snapped", pgs=1, application="rados")
    for command in "create gone", "mksnap before", "rm gone":
        loligo(f"rados -p snapped {command}")
    assert loligo("rados -p snapped ls").split() == ["gone"]


def saved_nodes(store):
    """The entries of the folder in the store's newest backup."""

    def cat(*words):
        return json.loads(store.restic("cat", *words))

    [top] = [node for node in cat("blob", cat("snapshot", store.newest())["tree"])["nodes"] if node["name"] == "files"]
    return {node["name"]: node for node in cat("blob", top["subtree"])["nodes"]}


@pytest.mark.long
def test_long_holes_take_few_blobs_and_what_a_client_has_not_flushed_is_saved(root, empty_store):
    """The files are never removed: the MDS would ask for each of their objects."""
    size = 32 << 30
    islands = {0: b"first", (20 << 30) - 3: b"across a border", size - 4: b"last"}
    folder = root / "holes"
    (folder / "later").mkdir(parents=True)
    (folder / "striped").touch()
    os.setxattr(folder / "striped", "ceph.file.layout", b"stripe_unit=65536 stripe_count=3 object_size=4194304 pool=cold")
    for name in "plain", "striped":
        for offset, data in islands.items():
            files.write_at(folder / name, offset, data)
    files.write_at(folder / "short", 260 * files.MIB, b"end")

    with open(folder / "later/unflushed", "wb", buffering=0) as still_open:
        for offset, data in islands.items():
            os.pwrite(still_open.fileno(), data, offset)
        empty_store.backup("create fs:cephfs:/holes")

    assert len(saved_nodes(empty_store)["plain"]["content"]) < 400
    empty_store.restic("check --read-data")
    short = empty_store.restic("dump latest /files/short")
    assert (len(short), short.lstrip(b"\0")) == (260 * files.MIB + 3, b"end")

    empty_store.backup("restore", empty_store.newest(), "--to", "fs:cephfs:/copy-of-holes")
    objects = loligo("rados ls -p", DATA_POOL) + loligo("rados ls -p cold")
    for name in "plain", "striped", "later/unflushed":
        with open(root / "copy-of-holes" / name, "rb") as file:
            found = os.fstat(file.fileno())
            assert found.st_size == size
            assert {offset: os.pread(file.fileno(), len(data), offset) for offset, data in islands.items()} == islands, name
            assert objects.count(f"{found.st_ino:x}.") <= 5, "its holes are filled"


@pytest.mark.long
def test_a_file_beyond_a_folders_room_for_holes_is_left_out_by_name(root, empty_store):
    crowd = root / "crowd"
    crowd.mkdir()
    for n in range(257):
        (crowd / f"{n:03}").touch()
        os.truncate(crowd / f"{n:03}", (1 << 40) - 1)
    (crowd / "ordinary").write_text("kept")

    empty_store.refuses("is without /crowd/256", "create fs:cephfs:/crowd")
    assert list(saved_nodes(empty_store))[-2:] == ["255", "ordinary"]


def test_restic_restores_the_files_and_a_pruning_keeps_the_later_backups_whole(lost):
    store = lost.store
    first, second = lost.fs_backups
    # A restore that another test has killed leaves its lock, until the pruning.
    store.restic("check --read-data --no-lock")
    assert restic_files(store, first) == lost.first_tree

    store.backup("forget", first, lost.photos_backups[0])
    store.backup("prune")
    store.restic("check --read-data")
    assert restic_files(store, second) == lost.plain_tree


def test_everything_comes_back_on_a_new_cluster_although_the_restore_is_killed_twice(lost, own_cluster, background):
    # It has an MDS, and neither a file system nor S3.
    new = own_cluster()
    new.up(ONE_OSD, "--fs")
    new.ceph("fs volume rm cephfs --yes-i-really-mean-it")
    pools = new.query("osd pool ls")

    planned = lost.store.backup("restore-all --dry-run")
    for what in ["bucket:photos", "fs:cephfs:/", "the S3 user ann", "the user client.guest", "the setting schedules/nightly"]:
        assert f"{what} would be restored" in planned
    assert new.query("osd pool ls") == pools
    assert steward_settings(new) == {}

    kill_at_chunk(background, lost.store, buckets.LARGE, "restore-all")
    assert admin("bucket list --uid ann") == []
    kill_at_chunk(background, lost.store, files.LAST_CHUNK, "restore-all")
    with mounted(new) as root:
        [staging] = os.listdir(root)
        assert staging.startswith(".loligo-restore-")
        assert (root / staging / "odd/program").exists()
    assert steward_settings(new) == {}

    lost.store.backup("restore-all")
    new.up("--s3")
    lost.assert_restored_in(new)
    assert loligo("s3 master-key") == lost.master_key
    assert loligo("s3 ca") == lost.ca

    # A repeat replaces nothing.
    s3 = buckets.client(new.dir, ANN)
    s3.delete_object(Bucket="photos", Key="later")
    loligo("schedule add nightly backup bucket:vault --keep last=1", *MONTHLY)
    assert " is restored" not in lost.store.backup("restore-all")
    assert buckets.answer(s3.get_object, Bucket="photos", Key="later") == "NoSuchKey"


@pytest.mark.long
def test_a_cluster_with_a_master_key_of_its_own_gets_its_mds_later_and_deletes_no_former_backup(lost, own_cluster):
    store = lost.store
    former = store.backups()
    records = store.newest("whole cloud")
    new = own_cluster()
    new.up(ONE_OSD, "--s3")
    own_key = loligo("s3 master-key")
    assert own_key != lost.master_key

    store.refuses("fs:cephfs:/ is NOT restored", "restore-all", records)
    new.up("--fs")
    store.backup("restore-all", records)
    lost.assert_restored_in(new)
    assert loligo("s3 master-key") == own_key

    loligo("schedule add nightly backup bucket:vault --keep last=1", *MONTHLY)
    new.up("--steward")
    loligo("steward resume")
    assert "0 removed" in loligo("schedule run nightly")
    assert "1 removed" in loligo("schedule run nightly")
    assert [entry for entry in store.backups() if entry["cluster"] == former[0]["cluster"]] == former
    store.backup("verify")
