"""Random changes in a folder of a mount, against a model.

    tree_model.py run FOLDER STATE SEED    changes FOLDER until STATE.stop exists, then writes the model to STATE
    tree_model.py check FOLDER STATE       compares FOLDER and its snapshots with that model

Every call must succeed. STATE.count has the number of changes so far.

STATE.stock must exist while stock's MDS may have the rank, and for 20 changes before. Its journal omits the old
version of an inode that it moves or unlinks. So such a file's link count may be off by one in snapshots.
"""

import hashlib
import json
import os
import random
import stat
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

# A path's mode, links, checksum or target, and xattr.
Listing = dict[str, list[object]]
LINKS = 1
NAMES_MAX = 600
CROWD = 150


@dataclass(eq=False)
class Inode:
    mode: int
    data: bytes = b""
    xattr: str = ""
    links: int = 1
    moved_by_stock: bool = False
    names: dict[str, "Inode"] = field(default_factory=dict)


@dataclass
class Snapshot:
    expected: Listing
    inodes: list[tuple[str, Inode]]

    def inexact(self) -> list[str]:
        """The paths whose link counts may be off by one."""
        return [path for path, inode in self.inodes if inode.moved_by_stock]


def describe(mode: int, links: int, data: bytes, xattr: str) -> list[object]:
    return [oct(mode), 0 if stat.S_ISDIR(mode) else links, len(data), hashlib.sha256(data).hexdigest(), xattr]


def walk(inode: Inode, path: str = "") -> list[tuple[str, Inode]]:
    found = []
    for name, child in inode.names.items():
        found += [(path + name, child), *walk(child, f"{path}{name}/")]
    return found


def listing(root: Inode) -> Listing:
    return {path: describe(i.mode, i.links, i.data, i.xattr) for path, i in walk(root)}


def read_listing(root: Path) -> Listing:
    found = {}
    for folder, dirs, files in os.walk(root):
        for path in (Path(folder, name) for name in dirs + files):
            info, data, xattr = path.lstat(), b"", ""
            if stat.S_ISLNK(info.st_mode):
                data = os.readlink(path).encode()
            else:
                data = b"" if stat.S_ISDIR(info.st_mode) else path.read_bytes()
                xattr = os.getxattr(path, "user.a").decode() if "user.a" in os.listxattr(path) else ""
            found[str(path.relative_to(root))] = describe(info.st_mode, info.st_nlink, data, xattr)
    return found


class Load:
    def __init__(self, folder: Path, seed: int) -> None:
        self.folder, self.rng, self.serial = folder, random.Random(seed), 0
        self.root = Inode(stat.S_IFDIR | 0o755)
        self.snapshots: dict[str, Snapshot] = {}
        self.filling, self.under_stock = True, False
        os.umask(0o022)
        folder.mkdir()
        self.mkdir("crowd")
        # One file stays open for writing through every takeover.
        self.create("log")
        self.log = os.open(folder / "log", os.O_WRONLY | os.O_APPEND)

    def find(self, path: str) -> Inode:
        inode = self.root
        for name in filter(None, path.split("/")):
            inode = inode.names[name]
        return inode

    def put(self, path: str, inode: Inode) -> None:
        self.find(os.path.dirname(path)).names[os.path.basename(path)] = inode

    def take(self, path: str) -> Inode:
        inode = self.find(os.path.dirname(path)).names.pop(os.path.basename(path))
        inode.moved_by_stock |= self.under_stock and not stat.S_ISDIR(inode.mode)
        return inode

    def set_under_stock(self, under_stock: bool) -> None:
        if under_stock and not self.under_stock:
            # Once a later request is safe, no earlier one is replayed to stock's MDS.
            folder = os.open(self.folder, os.O_RDONLY)
            os.fchmod(folder, 0o755)
            os.fsync(folder)
            os.close(folder)
        self.under_stock = under_stock

    def pick(self, kind: int) -> str | None:
        fixed = ("log", "crowd")
        paths = [p for p, i in walk(self.root) if stat.S_IFMT(i.mode) == kind and not p.startswith(fixed)]
        return self.rng.choice(paths) if paths else None

    def new_path(self) -> str:
        self.serial += 1
        return os.path.join(self.rng.choice([self.pick(stat.S_IFDIR), None, None]) or "", f"n_{self.serial}")

    def create(self, path: str, size: int = 0) -> None:
        data = self.rng.randbytes(size)
        with open(self.folder / path, "xb") as file:
            file.write(data)
        self.put(path, Inode(stat.S_IFREG | 0o644, data))

    def mkdir(self, path: str) -> None:
        (self.folder / path).mkdir()
        self.put(path, Inode(stat.S_IFDIR | 0o755))

    def remove(self, path: str) -> None:
        inode = self.take(path)
        inode.links -= 1
        (os.rmdir if stat.S_ISDIR(inode.mode) else os.unlink)(self.folder / path)

    def rename(self, old: str, new: str) -> None:
        os.rename(self.folder / old, self.folder / new)
        if os.path.basename(new) in self.find(os.path.dirname(new)).names:
            self.take(new).links -= 1
        self.put(new, self.take(old))

    def crowd(self) -> None:
        """Fills one directory until it splits, and empties it until stock's MDS merges it."""
        names = self.find("crowd").names
        self.filling = len(names) < CROWD if self.filling else not names
        self.serial += 1
        if self.filling:
            self.create(f"crowd/c{self.serial}")
        else:
            self.remove(f"crowd/{next(iter(names))}")

    def change_file(self, path: str, dice: int) -> None:
        inode, real = self.find(path), self.folder / path
        if dice < 15:
            data = self.rng.randbytes(self.rng.randrange(1, 9000))
            with open(real, "ab") as file:
                file.write(data)
            inode.data += data
        elif dice < 30:
            inode.data = inode.data[: self.rng.randrange(len(inode.data) + 1)]
            os.truncate(real, len(inode.data))
        elif dice < 40:
            inode.mode = stat.S_IFREG | self.rng.choice([0o600, 0o640, 0o755])
            os.chmod(real, stat.S_IMODE(inode.mode))
        elif dice < 50:
            inode.xattr = str(self.rng.random())
            os.setxattr(real, "user.a", inode.xattr.encode())
        elif dice < 60:
            new = self.new_path()
            os.link(real, self.folder / new)
            inode.links += 1
            self.put(new, inode)
        elif dice < 70:
            self.rename(path, self.new_path())
        elif dice < 78:
            victim = self.pick(stat.S_IFREG)
            # After a rename over a hard link, ceph-fuse 16.2 takes that file's other names for absent.
            if victim and victim != path and self.find(victim).links == 1:
                self.rename(path, victim)
        else:
            self.remove(path)

    def change_directory(self, path: str) -> None:
        new = self.new_path()
        if not self.find(path).names:
            self.remove(path)
        elif not new.startswith(path + "/"):
            self.rename(path, new)

    def snapshot(self) -> None:
        if len(self.snapshots) == 3:
            oldest = next(iter(self.snapshots))
            (self.folder / ".snap" / oldest).rmdir()
            del self.snapshots[oldest]
        self.serial += 1
        (self.folder / ".snap" / f"s{self.serial}").mkdir()
        self.snapshots[f"s{self.serial}"] = Snapshot(listing(self.root), walk(self.root))

    def step(self) -> None:
        dice, room = self.rng.randrange(200), len(walk(self.root)) < NAMES_MAX
        if dice < 60:
            self.crowd()
        elif dice < 90 and room:
            self.create(self.new_path(), self.rng.choice([0, 100, 20_000]))
        elif dice < 98 and room:
            self.mkdir(self.new_path())
        elif dice < 101 and room:
            path = self.new_path()
            os.symlink(path, self.folder / path)
            self.put(path, Inode(stat.S_IFLNK | 0o777, path.encode()))
        elif dice < 110:
            if directory := self.pick(stat.S_IFDIR):
                self.change_directory(directory)
        elif dice < 120:
            line = f"{self.serial}\n".encode()
            os.write(self.log, line)
            self.find("log").data += line
        elif dice < 121:
            self.snapshot()
        elif file := self.pick(stat.S_IFREG):
            self.change_file(file, self.rng.randrange(100))


def run(folder: Path, state: Path, seed: int) -> None:
    load, count = Load(folder, seed), 0
    while not state.with_suffix(".stop").exists():
        load.set_under_stock(state.with_suffix(".stock").exists())
        for _ in range(10):
            load.step()
        count += 10
        state.with_suffix(".new").write_text(str(count))
        state.with_suffix(".new").replace(state.with_suffix(".count"))
        # The daemons that take over need the processors too.
        time.sleep(0.05)
    os.fsync(load.log)
    os.close(load.log)
    save(load, state)


def save(load: Load, state: Path) -> None:
    trees = {f".snap/{name}": [s.expected, s.inexact()] for name, s in load.snapshots.items()}
    state.write_text(json.dumps({"": [listing(load.root), []], **trees}))


def check(folder: Path, state: Path) -> None:
    wrong = []
    for name, (expected, inexact) in json.loads(state.read_text()).items():
        found = read_listing(folder / name)
        for path in inexact:
            links = expected[path][LINKS]
            if path in found and found[path][LINKS] in (links - 1, links + 1):
                found[path][LINKS] = links
        paths = sorted(path for path in {*expected, *found} if expected.get(path) != found.get(path))
        wrong += [f"{folder / name / path}: expected {expected.get(path)}, found {found.get(path)}" for path in paths]
    if wrong:
        sys.exit("\n".join([*wrong[:20], f"{len(wrong)} paths differ from the model"]))


if __name__ == "__main__":
    if sys.argv[1] == "run":
        run(Path(sys.argv[2]), Path(sys.argv[3]), int(sys.argv[4]))
    else:
        check(Path(sys.argv[2]), Path(sys.argv[3]))
