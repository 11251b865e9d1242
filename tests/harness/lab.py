"""Hosts with systemd in containers, for tests of `loligo deploy`. They are those of `tests/deploy/lab.py`.

Their root file system is made once, with a network: run this module as a program.
"""

import contextlib
import os
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

from harness.built import LOLIGO, ROOT
from harness.cluster import read_exports
from harness.process import Word, arguments, run

# It finds its folder, target/lab, from the working directory of its import.
with contextlib.chdir(ROOT):
    from deploy.lab import HOME, Host, Lab, build_root, enter

BUILD_COMMAND = f"cd {ROOT / 'tests'} && /usr/bin/python3 -B -m harness.lab"


def has_root() -> bool:
    return (HOME / "root/etc/lab").exists()


@contextlib.contextmanager
def opened() -> Iterator[Lab]:
    """A lab without hosts. Meanwhile /run is an empty one, so the caller must have mounts and a network of its own."""
    # With this variable `enter` stays in this process. It names the hosts' cgroups, which are the whole machine's.
    os.environ["LAB"] = f"loligo-lab-{uuid.uuid4().hex[:8]}"
    enter(downloads=[], has_compute_hosts=False)

    with contextlib.ExitStack() as undo:
        undo.callback(os.environ.pop, "LAB")
        undo.callback(run, "umount --lazy /run")
        undo.callback(run, "ip link del lab0")
        undo.callback(run, "ip link del lab1")

        # Each host gets several copies of the program, and has its disks in memory.
        with tempfile.TemporaryDirectory() as folder:
            run("strip -o", f"{folder}/loligo", LOLIGO)
            lab = Lab(f"{folder}/loligo")

        # A fixture does not learn whether its tests have failed, so the hosts' logs always stay in target/lab.
        undo.callback(lab.__exit__, failure=True)
        yield lab


def working_folder(admin: Host) -> Path:
    """Where a host runs its commands, as the tests reach it."""
    return admin.root / "root/my-cluster"


def openstack(admin: Host, *words: Word) -> str:
    """Stock's client, outside the hosts, with the `openrc` that `deploy` has left on one."""
    openrc = read_exports(working_folder(admin) / "openrc")
    openrc["OS_CACERT"] = f"{admin.root}{openrc['OS_CACERT']}"
    return run("openstack", *arguments(*words), env=openrc)


if __name__ == "__main__":
    HOME.mkdir(parents=True, exist_ok=True)
    build_root(downloads=[])
