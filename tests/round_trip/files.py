"""Draws a tree of files, and changes it."""

import errno
import os
import random
from pathlib import Path

from harness.sample_tree import MIB, write_at

NAMES = [b"a", b"b.txt", b".hidden", b"two words", b"latin-\xe9", b"new\nline", "schön ☃".encode(), b"n" * 255]
# Within an object, across the border of two, and behind a hole.
OFFSETS = [0, 0, 0, 4000, 4 * MIB - 10, 9 * MIB]
LAYOUT = b"stripe_unit=65536 stripe_count=2 object_size=1048576"


class Tree:
    def __init__(self, root: Path, draw: random.Random) -> None:
        self.root = root
        self.draw = draw
        self.folders = [root]
        self.files: list[Path] = []

    def new_path(self) -> Path:
        folder = self.draw.choice(self.folders)
        path = folder / os.fsdecode(self.draw.choice(NAMES))
        return folder / f"{self.draw.getrandbits(48):x}" if os.path.lexists(path) else path

    def any_path(self) -> Path:
        return self.draw.choice(self.folders + self.files)

    def add_folder(self) -> None:
        self.folders.append(self.new_path())
        self.folders[-1].mkdir()

    def add_file(self) -> None:
        self.files.append(self.new_path())
        self.files[-1].write_bytes(self.draw.randbytes(self.draw.choice([0, 1, 5000])))

    def add_link(self) -> None:
        link = self.new_path()
        link.symlink_to(os.fsdecode(self.draw.choice([*NAMES, b"../..", b"/etc"])))
        os.lchown(link, self.draw.randrange(3), self.draw.randrange(3))

    def add_fifo(self) -> None:
        os.mkfifo(self.new_path())

    def link(self) -> None:
        path = self.new_path()
        os.link(self.draw.choice(self.files), path)
        self.files.append(path)

    def write(self) -> None:
        write_at(self.draw.choice(self.files), self.draw.choice(OFFSETS), self.draw.randbytes(100))

    def truncate(self) -> None:
        os.truncate(self.draw.choice(self.files), self.draw.choice(OFFSETS))

    def move(self) -> None:
        index = self.draw.randrange(len(self.files))
        self.files[index] = self.files[index].rename(self.new_path())

    def remove(self) -> None:
        if len(self.files) > 1:
            self.files.pop(self.draw.randrange(len(self.files))).unlink()

    def set_owner(self) -> None:
        os.chown(self.any_path(), self.draw.choice([0, 1000, 1 << 31]), self.draw.choice([0, 100]))

    def set_mode(self) -> None:
        self.any_path().chmod(self.draw.randrange(0o10000))

    def set_times(self) -> None:
        os.utime(self.any_path(), ns=(self.draw.randrange(1 << 60), self.draw.randrange(1 << 60)))

    def set_xattr(self) -> None:
        os.setxattr(self.any_path(), self.draw.choice(["user.a", "trusted.b"]), self.draw.randbytes(self.draw.randrange(9)))

    def set_policy(self) -> None:
        name, value = self.draw.choice([("ceph.quota.max_files", b"5000"), ("ceph.dir.layout", LAYOUT)])
        os.setxattr(self.draw.choice(self.folders), name, value)

    def change(self, count: int) -> None:
        if not self.files:
            self.add_file()

        steps = [self.add_folder, self.add_file, self.write] * 2 + [self.add_link, self.add_fifo, self.link, self.truncate]
        steps += [self.move, self.remove, self.set_owner, self.set_mode, self.set_times, self.set_xattr, self.set_policy]
        for step in self.draw.choices(steps, k=count):
            try:
                step()
            except OSError as error:
                # No file passes the border of a quota.
                if error.errno != errno.EXDEV:
                    raise
