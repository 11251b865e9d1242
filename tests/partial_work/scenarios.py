"""For each command that makes or copies something: a source, the command line, and how to read the result.

Those of mirroring, S3 and the cloud have files of their own.
"""

import hashlib
import itertools
import json
import os
import random
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from unittest import mock

import rados
import rbd

from harness.backups import Store
from harness.built import GUEST_KERNEL, LOLIGO
from harness.cluster import loligo
from harness.process import Word, arguments, attempt, everything_printed, run, run_bytes, succeeds
from partial_work.interruption import Work

KIB = 1 << 10
MIB = 1 << 20
# Small pieces give a command many steps for little data.
PIECE = 64 * KIB
PIECES = ["-b", PIECE]
QUIET = "--no-progress"
# For a command whose second run waits until the lock of the killed one can be broken.
POINTS_WITH_LOCK = 12

# No byte is zero, so that no hole passes for data.
DATA = random.Random(1).randbytes(16 * PIECE).replace(b"\0", b"\1")
OTHER = DATA[::-1]
# What is left of a truncated file.
CUT = len(DATA) // 3


def digest(data: bytes) -> str:
    return f"{len(data)} bytes, {hashlib.sha256(data).hexdigest()[:16]}"


def file_content(path: str) -> str | None:
    return digest(Path(path).read_bytes()) if Path(path).exists() else None


def remove_packs(store: Store) -> None:
    for pack in store.packs():
        pack.unlink()


def libguestfs() -> AbstractContextManager[object]:
    """The environment in which it boots the tests' kernel."""
    [modules] = GUEST_KERNEL.glob("lib/modules/*")
    # supermin copies the attributes of this folder.
    Path("/lib/modules").mkdir(exist_ok=True)
    return mock.patch.dict(
        os.environ,
        SUPERMIN_KERNEL=str(GUEST_KERNEL / f"boot/vmlinuz-{modules.name}"),
        SUPERMIN_MODULES=str(modules),
        LIBGUESTFS_BACKEND_SETTINGS="force_tcg",
        LIBGUESTFS_CACHEDIR="/var/tmp",
    )


class Site:
    """A cluster's folder, and a pool on it. Stock's libraries make the sources, and read the results."""

    def __init__(self, folder: Path, ioctx: rados.Ioctx) -> None:
        self.folder = folder
        self.ioctx = ioctx
        self.pool = ioctx.name
        self.rados = f"rados -p {self.pool}"
        self.numbers = itertools.count()
        # They take back what the scenarios have added outside the pool.
        self.cleanups = ExitStack()

    def undo_by(self, *words: Word) -> None:
        """The command may fail, because an interrupted run leaves less to undo."""
        self.cleanups.callback(attempt, LOLIGO, *arguments(*words))

    def clean_up(self) -> None:
        self.cleanups.close()

    def name(self) -> str:
        return f"n{next(self.numbers):04}"

    def spec(self, image: str) -> str:
        return f"{self.pool}/{image}"

    def file(self, data: bytes = DATA) -> str:
        name = self.name()
        Path(name).write_bytes(data)
        return name

    def object(self, data: bytes = DATA) -> str:
        name = self.name()
        self.ioctx.write_full(name, data)
        return name

    def object_content(self, name: str) -> str | None:
        try:
            size, _ = self.ioctx.stat(name)
        except rados.ObjectNotFound:
            return None
        return digest(self.ioctx.read(name, size))

    def image(self, data: bytes = DATA) -> str:
        """An image with the snapshot `s`."""
        name = self.name()
        loligo("rbd import --object-size", PIECE, QUIET, "-", self.spec(name), stdin=data)
        loligo("rbd snap create", QUIET, self.spec(f"{name}@s"))
        return name

    def image_content(self, name: str, snapshot: str | None = None) -> str | None:
        try:
            with rbd.Image(self.ioctx, name, snapshot=snapshot, read_only=True) as image:
                return digest(image.read(0, image.size()))
        except rbd.ImageNotFound:
            return None

    def image_and_snapshot(self, name: str) -> tuple[str | None, str | None]:
        return self.image_content(name), self.image_content(name, "s")

    def snapshot_removal(self, image: str) -> Callable[[], object]:
        """The removal may be refused for the reader's sake."""
        return lambda: attempt(LOLIGO, "rbd", "snap", "rm", QUIET, self.spec(f"{image}@s"))

    def store(self) -> Store:
        return Store(Path(self.name()).absolute(), Path(self.name()).absolute())

    def ready_store(self) -> Store:
        """A store that has a repository, and that the cluster does not know."""
        store = self.store()
        store.backup("store add new")
        loligo("backup store remove new")
        return store


Scenario = Callable[[Site], Work]
SCENARIOS: dict[str, list[Scenario]] = {}
# CI's sample, which must stay under a minute of CPU. The long form runs all.
IN_CI: set[Scenario] = set()


def of(command: str, in_ci: bool = False) -> Callable[[Scenario], Scenario]:
    def register(scenario: Scenario) -> Scenario:
        SCENARIOS.setdefault(command, []).append(scenario)
        if in_ci:
            IN_CI.add(scenario)
        return scenario

    return register


def from_file(command: list[Word], source: str, result: Callable[[], object], prefix: bytes = b"") -> Work:
    """A command that reads a file with DATA. The cut truncates that file."""
    return Work(command, result, digest(prefix + DATA), lambda: os.truncate(source, CUT), digest(prefix + DATA[:CUT]))


def into_file(site: Site, *words: Word, cut_source: Callable[[], object] | None = None) -> Work:
    """A command whose last argument is a new file, and whose output never varies."""
    expected = site.name()
    loligo(*words, expected)
    target = site.name()
    return Work([*words, target], lambda: file_content(target), file_content(expected), cut_source)


@of("ceph", in_ci=True)
def ceph_output_file(site: Site) -> Work:
    return into_file(site, "ceph mon getmap -o")


@of("rados get", in_ci=True)
def rados_get(site: Site) -> Work:
    source = site.object()
    target = site.name()
    command = [site.rados, *PIECES, "get", source, target]
    return Work(command, lambda: file_content(target), digest(DATA), lambda: site.ioctx.write_full(source, OTHER), digest(OTHER))


@of("rados get", in_ci=True)
def rados_get_over_a_file(site: Site) -> Work:
    source = site.object()
    target = site.file(OTHER)
    command = [site.rados, *PIECES, "get", source, target]
    return Work(command, lambda: file_content(target), digest(DATA), lambda: site.ioctx.remove_object(source))


@of("rados put", in_ci=True)
def rados_put(site: Site) -> Work:
    source = site.file()
    target = site.name()
    return from_file([site.rados, *PIECES, "put", target, source], source, lambda: site.object_content(target))


@of("rados put", in_ci=True)
def rados_put_over_an_object(site: Site) -> Work:
    source = site.file()
    target = site.object(OTHER)
    return from_file([site.rados, *PIECES, "put", target, source], source, lambda: site.object_content(target))


@of("rados append", in_ci=True)
def rados_append(site: Site) -> Work:
    source = site.file()
    target = site.object(OTHER)
    return from_file([site.rados, *PIECES, "append", target, source], source, lambda: site.object_content(target), OTHER)


@of("rados cp")
def rados_cp(site: Site) -> Work:
    source = site.object()
    target = site.name()
    command = [site.rados, "cp", source, target]
    return Work(command, lambda: site.object_content(target), digest(DATA), lambda: site.ioctx.remove_object(source))


@of("rados getomapval")
def rados_getomapval(site: Site) -> Work:
    source = site.name()
    loligo(site.rados, "setomapval", source, "key", stdin=DATA[:PIECE])
    return into_file(site, site.rados, "getomapval", source, "key", cut_source=lambda: site.ioctx.remove_object(source))


@of("rados getomapheader")
def rados_getomapheader(site: Site) -> Work:
    source = site.name()
    loligo(site.rados, "setomapheader", source, "header")
    return into_file(site, site.rados, "getomapheader", source, cut_source=lambda: site.ioctx.remove_object(source))


@of("rados ls")
def rados_ls(site: Site) -> Work:
    site.object()
    return into_file(site, site.rados, "ls", "--output")


@of("rados export")
def rados_export(site: Site) -> Work:
    """The object has two sections of data, and is the only one in its pool."""
    site.ioctx.write_full("only", OTHER * 5)
    replaced = into_file(site, site.rados, "export").whole

    site.ioctx.write_full("only", DATA * 5)
    work = into_file(site, site.rados, "export", cut_source=lambda: site.ioctx.write_full("only", OTHER * 5))
    work.whole_after_cut = replaced
    return work


@of("rados import", in_ci=True)
def rados_import(site: Site) -> Work:
    site.ioctx.write_full("only", DATA)
    source = site.name()
    loligo(site.rados, "export", source)

    site.ioctx.remove_object("only")
    command = [site.rados, "import", source]
    return Work(command, lambda: site.object_content("only"), digest(DATA), lambda: os.truncate(source, CUT))


@of("rbd create", in_ci=True)
def rbd_create(site: Site) -> Work:
    target = site.name()
    return Work(["rbd create --size 1M", site.spec(target)], lambda: site.image_content(target), digest(bytes(MIB)))


@of("rbd import", in_ci=True)
def rbd_import(site: Site) -> Work:
    source = site.file()
    target = site.name()
    command = ["rbd import --object-size", PIECE, QUIET, source, site.spec(target)]
    return from_file(command, source, lambda: site.image_content(target))


@of("rbd import")
def rbd_import_with_snapshots(site: Site) -> Work:
    source = site.name()
    loligo("rbd export --export-format 2", QUIET, site.spec(site.image()), source)

    target = site.name()
    command = ["rbd import --export-format 2", QUIET, source, site.spec(target)]
    return Work(command, lambda: site.image_and_snapshot(target), (digest(DATA),) * 2, lambda: os.truncate(source, CUT))


@of("rbd copy", in_ci=True)
def rbd_copy(site: Site) -> Work:
    source = site.image()
    target = site.name()
    command = ["rbd copy", QUIET, site.spec(f"{source}@s"), site.spec(target)]
    return Work(command, lambda: site.image_content(target), digest(DATA), site.snapshot_removal(source))


@of("rbd deep copy")
def rbd_deep_copy(site: Site) -> Work:
    source = site.image()
    target = site.name()
    command = ["rbd deep copy", QUIET, site.spec(f"{source}@s"), site.spec(target)]
    return Work(command, lambda: site.image_and_snapshot(target), (digest(DATA),) * 2, site.snapshot_removal(source))


@of("rbd clone")
def rbd_clone(site: Site) -> Work:
    source = site.image()
    target = site.name()
    command = ["rbd clone --rbd-default-clone-format 2", site.spec(f"{source}@s"), site.spec(target)]
    return Work(command, lambda: site.image_content(target), digest(DATA), site.snapshot_removal(source))


@of("rbd flatten")
def rbd_flatten(site: Site) -> Work:
    clone = site.name()
    loligo("rbd clone --rbd-default-clone-format 2", site.spec(f"{site.image()}@s"), site.spec(clone))

    def state() -> tuple[str | None, bool]:
        has_parent = "parent" in json.loads(loligo("rbd info --format json", site.spec(clone)))
        return site.image_content(clone), has_parent

    return Work(["rbd flatten", QUIET, site.spec(clone)], state, (digest(DATA), False))


@of("rbd rename")
def rbd_rename(site: Site) -> Work:
    source = site.image(DATA[:PIECE])
    target = site.name()

    def listed() -> dict[str, str | None]:
        return {name: site.image_content(name) for name in rbd.RBD().list(site.ioctx) if name in (source, target)}

    return Work(["rbd rename", site.spec(source), site.spec(target)], listed, {target: digest(DATA[:PIECE])})


@of("rbd namespace create")
def rbd_namespace_create(site: Site) -> Work:
    name = site.name()

    def is_usable() -> bool:
        return succeeds(LOLIGO, "rbd", "create", "--size", "1M", site.spec(f"{name}/{site.name()}"))

    return Work(["rbd namespace create", site.spec(name)], is_usable, True)


@of("rbd group create")
def rbd_group_create(site: Site) -> Work:
    name = site.name()

    def is_usable() -> bool:
        return succeeds(LOLIGO, "rbd", "group", "snap", "create", site.spec(f"{name}@{site.name()}"))

    return Work(["rbd group create", site.spec(name)], is_usable, True)


@of("rbd snap create")
def rbd_snap_create(site: Site) -> Work:
    image = site.image()
    return Work(["rbd snap create", QUIET, site.spec(f"{image}@new")], lambda: site.image_content(image, "new"), digest(DATA))


@of("rbd group snap create")
def rbd_group_snap_create(site: Site) -> Work:
    group = site.name()
    rbd.RBD().group_create(site.ioctx, group)
    for _ in range(2):
        loligo("rbd group image add", site.spec(group), site.spec(site.image(DATA[:PIECE])))

    def complete_snapshots() -> list[str]:
        snapshots = rbd.Group(site.ioctx, group).list_snaps()
        return [snapshot["name"] for snapshot in snapshots if snapshot["state"] == rbd.RBD_GROUP_SNAP_STATE_COMPLETE]

    return Work(["rbd group snap create", site.spec(f"{group}@new")], complete_snapshots, ["new"])


@of("rbd object-map rebuild")
def rbd_object_map_rebuild(site: Site) -> Work:
    image = site.image()
    loligo("rbd feature disable", site.spec(image), "fast-diff", "object-map")
    loligo("rbd feature enable", site.spec(image), "object-map", "fast-diff")

    def mapped_bytes() -> int | None:
        """Nobody reads a map that is marked as invalid."""
        lengths = []
        with rbd.Image(site.ioctx, image, read_only=True) as opened:
            if opened.flags() & rbd.RBD_FLAG_OBJECT_MAP_INVALID:
                return None
            opened.diff_iterate(0, len(DATA), None, lambda _offset, length, _exists: lengths.append(length), whole_object=True)
        return sum(lengths)

    return Work(["rbd object-map rebuild", QUIET, site.spec(image)], mapped_bytes, len(DATA), most_points=POINTS_WITH_LOCK)


@of("iscsi export add")
def iscsi_export_add(site: Site) -> Work:
    image = site.image(DATA[:PIECE])
    iqn = f"iqn.2025-01.com.example:{image}"
    pool = ["--exports-pool", site.pool]

    def state() -> str | None:
        if iqn not in loligo("iscsi export list", *pool).split():
            return None
        try:
            rbd.RBD().trash_move(site.ioctx, image, 0)
        except rbd.Error:
            is_marked = "exported" in everything_printed(attempt(LOLIGO, "rbd", "snap", "rollback", site.spec(f"{image}@s")))
            return "protected" if is_marked else "unmarked"
        return "unprotected"

    return Work(["iscsi export add", iqn, site.spec(image), *pool], state, "protected")


@of("rbd export", in_ci=True)
def rbd_export(site: Site) -> Work:
    source = site.image()
    return into_file(site, "rbd export", QUIET, site.spec(f"{source}@s"), cut_source=site.snapshot_removal(source))


@of("rbd export-diff")
def rbd_export_diff(site: Site) -> Work:
    source = site.image()
    return into_file(site, "rbd export-diff", QUIET, site.spec(f"{source}@s"), cut_source=site.snapshot_removal(source))


@of("rbd merge-diff")
def rbd_merge_diff(site: Site) -> Work:
    image = site.spec(site.image())
    first = site.name()
    second = site.name()
    loligo("rbd export-diff", QUIET, f"{image}@s", first)
    loligo("rbd export-diff --from-snap s", QUIET, image, second)
    return into_file(site, "rbd merge-diff", QUIET, first, second, cut_source=lambda: os.truncate(first, CUT))


@of("rbd import-diff")
def rbd_import_diff(site: Site) -> Work:
    """The result is the snapshot at which the diff ends."""
    source = site.name()
    loligo("rbd export-diff", QUIET, site.spec(f"{site.image()}@s"), source)

    target = site.name()
    loligo("rbd create --size 1M", site.spec(target))
    command = ["rbd import-diff", QUIET, source, site.spec(target)]
    return Work(command, lambda: site.image_content(target, "s"), digest(DATA), lambda: os.truncate(source, CUT))


@of("backup store add", in_ci=True)
def backup_store_add(site: Site) -> Work:
    store = site.store()
    name = site.name()

    def backups() -> object:
        if name not in loligo("backup store list").split():
            return None
        return json.loads(loligo("backup list --json --store", name))

    site.undo_by("backup store remove", name)
    return Work(["backup store add", name, *store.flags], backups, [])


@of("backup create")
def backup_create(site: Site) -> Work:
    store = site.ready_store()
    source = site.image()

    def saved() -> list[str]:
        backups = store.backups(site.spec(source))
        return [digest(run_bytes(LOLIGO, "backup", "dump", backup["id"], "disk", *store.flags)) for backup in backups]

    return Work(["backup create", f"rbd:{site.spec(source)}", *store.flags], saved, [digest(DATA)])


@of("backup restore")
def backup_restore(site: Site) -> Work:
    store = site.ready_store()
    store.backup("create", f"rbd:{site.spec(site.image())}")

    target = site.name()
    command = ["backup restore", store.newest(), "--to", site.spec(target), *store.flags]
    return Work(command, lambda: site.image_content(target), digest(DATA), lambda: remove_packs(store))


@of("backup files get")
def backup_files_get(site: Site) -> Work:
    root = Path(site.name())
    root.mkdir()
    (root / "file").write_bytes(DATA)
    disk = site.name()
    run("mkfs.ext4 -q -d", root, disk, "8M")

    store = site.ready_store()
    store.backup("create", f"rbd:{site.spec(site.image(Path(disk).read_bytes()))}")
    site.cleanups.enter_context(libguestfs())

    target = site.name()
    command = ["backup files get", store.newest(), "/file", "--output", target, *store.flags]
    # Each run boots an emulated machine.
    return Work(command, lambda: file_content(target), digest(DATA), lambda: remove_packs(store), most_points=2)


@of("mon import-keys")
def mon_import_keys(site: Site) -> Work:
    """Each key is a result of its own."""
    prefix = f"{site.pool}/{site.name()}/"
    keys = {f"{prefix}{number}": digest(DATA[:number]) for number in range(3)}
    source = site.file(json.dumps(keys).encode())
    for key in keys:
        site.undo_by("ceph config-key rm", key)

    def are_all_set() -> bool:
        found = json.loads(loligo("ceph config-key dump", prefix))
        assert found.items() <= keys.items(), "a key has a wrong value"
        return found == keys

    return Work(["mon import-keys", source], are_all_set, True, lambda: os.truncate(source, Path(source).stat().st_size // 2))


@of("man-pages")
def man_pages(site: Site) -> Work:
    """Each page is a result of its own."""

    def pages_in(folder: str) -> dict[str, str | None]:
        return {page.name: file_content(str(page)) for page in Path(folder).glob("*.1")}

    if not Path("pages").exists():
        loligo("man-pages pages")
    expected = pages_in("pages")
    target = site.name()

    def are_all_written() -> bool:
        found = pages_in(target)
        assert found.items() <= expected.items(), "a page is partial"
        return found == expected

    return Work(["man-pages", target], are_all_written, True, most_points=10)


@of("support-bundle")
def support_bundle(site: Site) -> Work:
    target = site.name()

    def state() -> str | None:
        if not Path(target).exists():
            return None
        return "whole" if "/version" in attempt("tar -tzf", target).stdout.decode() and succeeds("gzip -t", target) else "damaged"

    return Work(["support-bundle", target], state, "whole")


@of("cloud backup", in_ci=True)
def cloud_backup(site: Site) -> Work:
    target = site.name()

    def state() -> str | None:
        if not Path(target).exists():
            return None
        return "whole" if succeeds(LOLIGO, "cloud", "restore", target, "--dir", site.name()) else "damaged"

    return Work(["cloud backup --dir", site.folder, target], state, "whole")


@of("up")
def up(site: Site) -> Work:
    """A cluster has no moment at which it gets its name. What counts is that a second run completes it."""
    site.clean_up()
    folder = Path(site.name()).absolute()
    site.undo_by("down --dir", folder)

    def runs() -> bool:
        return (folder / "run/osd.0.pid").exists() and succeeds(LOLIGO, "status", "--dir", folder)

    return Work(["up --osds 1 --osd-size 256M --no-steward --dir", folder], runs, True)
