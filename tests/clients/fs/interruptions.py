"""The steps of interruptions.sh, by name. The script kills daemons between them."""

import os
import signal
import sys

from support.volume_commands import ADMIN, await_purges, fs, mount, names, read, wait, write

TRASH = "/volumes/_deleting"
FOLDERS = 1500


def content(version: str) -> bytes:
    return version.encode() * 100_000


def fill() -> None:
    client = mount()
    fs("subvolume create", sub_name="neighbour")
    file = fs("subvolume getpath", sub_name="neighbour") + "/file"
    for snapshot in ("first", "second"):
        write(client, file, content(snapshot))
        fs("subvolume snapshot create", sub_name="neighbour", snap_name=snapshot)
        # The client learns of the snapshot by a message, which comes before this request's reply.
        client.mkdir(f"{file}.{snapshot}", 0o755)
    write(client, file, content("present"))

    fs("subvolume create", sub_name="doomed", namespace_isolated=True)
    root = fs("subvolume getpath", sub_name="doomed")
    for number in range(FOLDERS):
        client.mkdir(f"{root}/{number}", 0o755)
        if number % 100 == 0:
            write(client, f"{root}/{number}/file", b"doomed")
    client.shutdown()


def doomed_objects() -> int:
    with ADMIN.open_ioctx("data") as pool:
        pool.set_namespace("fsvolumens_doomed")
        return len(list(pool.list_objects()))


def freeze_a_purge(manager: str) -> None:
    """Stops the manager when it has purged some of a subvolume, and not all."""
    client = mount()
    data = os.path.basename(fs("subvolume getpath", sub_name="doomed"))
    assert doomed_objects() > 0
    fs("subvolume rm", sub_name="doomed")
    [entry] = names(client, TRASH)

    def folders() -> int:
        return len(names(client, f"{TRASH}/{entry.decode()}/{data}"))

    def is_frozen_halfway() -> bool:
        os.kill(int(manager), signal.SIGSTOP)
        if folders() < FOLDERS:
            return True
        os.kill(int(manager), signal.SIGCONT)
        return False

    wait("the purge begins", is_frozen_halfway)
    assert folders() > 0
    client.shutdown()


def check_purge() -> None:
    assert fs("subvolume ls") == [{"name": "neighbour"}]
    await_purges()
    wait("the data is gone", lambda: doomed_objects() == 0, 90)


def check_neighbour() -> None:
    client = mount()
    base, data = os.path.split(fs("subvolume getpath", sub_name="neighbour"))
    assert read(client, f"{base}/{data}/file") == content("present")
    assert read(client, f"{base}/.snap/second/{data}/file") == content("second")
    client.shutdown()


globals()[sys.argv[1]](*sys.argv[2:])
