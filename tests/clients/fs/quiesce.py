"""The steps of quiesce.sh, by name."""

import errno
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from queue import Queue
from typing import Any

from support.volume_commands import connect, fs, mon, mount, names, read, send, wait

# Each as a member of a set, and as the arguments of other commands.
SUBVOLUMES = {
    "one": {"sub_name": "one"},
    "csi/two": {"sub_name": "two", "group_name": "csi"},
    "csi/three": {"sub_name": "three", "group_name": "csi"},
}
MEMBERS = list(SUBVOLUMES)
TIMES = {"timeout": 180.0, "expiration": 180.0}
ROUNDS = 5
RECORD_BYTES = 8
FILE_EVERY = 20


def quiesce(set_id: str, **arguments: Any) -> str:
    """The state of the set after a command that must succeed."""
    return str(fs("quiesce", set_id=set_id, **arguments)["sets"][set_id]["state"]["name"])


def records(count: int) -> bytes:
    return b"".join(b"%07d\n" % number for number in range(count))


class Relay:
    """Clients that append a number to their logs in turn, and never flush. So no log is ever ahead of the first."""

    def __init__(self) -> None:
        self.turns: list[Queue[int | None]] = [Queue() for _ in SUBVOLUMES]
        self.laps = 0
        self.is_over = threading.Event()

    def run(self, position: int, root: str) -> None:
        client = mount(root)
        log = client.open("/log", os.O_WRONLY | os.O_CREAT, 0o644)
        is_last = position == len(self.turns) - 1
        following = self.turns[0 if is_last else position + 1]

        try:
            while (number := self.turns[position].get()) is not None and not self.is_over.wait(0.002):
                client.write(log, b"%07d\n" % number, number * RECORD_BYTES)
                if number % FILE_EVERY == 0:
                    client.mkdir(f"/d{number}", 0o755)
                self.laps += is_last
                following.put(number + is_last)
        finally:
            following.put(None)

        client.close(log)
        client.shutdown()

    def await_laps(self) -> None:
        goal = self.laps + 2 * FILE_EVERY
        wait("the writers go on", lambda: self.laps >= goal)


def logged(reader: Any, root: str) -> int:
    """How many numbers a writer has logged. It makes each directory right after the record."""
    log = read(reader, f"{root}/log")
    count = len(log) // RECORD_BYTES
    assert log == records(count), root

    made = {int(name[1:]) for name in names(reader, root) if name != b"log"}
    assert made in [set(range(0, end, FILE_EVERY)) for end in (count - 1, count)], (root, count, made)
    return count


def in_snapshot(root: str, snapshot: str) -> str:
    base, data = root.rsplit("/", 1)
    return f"{base}/.snap/{snapshot}/{data}"


def consistent() -> None:
    roots = [fs("subvolume getpath", **subvolume) for subvolume in SUBVOLUMES.values()]
    reader = mount()
    relay = Relay()
    paused_at = {}

    with ThreadPoolExecutor(len(roots)) as pool:
        writers = [pool.submit(relay.run, position, root) for position, root in enumerate(roots)]
        relay.turns[0].put(0)
        try:
            for snapshot in (f"round-{number}" for number in range(ROUNDS)):
                relay.await_laps()
                assert quiesce(snapshot, members=MEMBERS, await_for=180.0, **TIMES) == "QUIESCED"
                paused_at[snapshot] = [logged(reader, root) for root in roots]

                for subvolume in SUBVOLUMES.values():
                    fs("subvolume snapshot create", snap_name=snapshot, **subvolume)
                assert quiesce(snapshot, release=True, await_for=180.0) == "RELEASED"

            relay.await_laps()
        finally:
            relay.is_over.set()
            send("quiesce", cancel=True, all=True)

    for writer in writers:
        writer.result()

    for snapshot, counts in paused_at.items():
        first, second, third = counts
        assert first >= second >= third >= first - 1, (snapshot, counts)
        assert [logged(reader, in_snapshot(root, snapshot)) for root in roots] == counts, snapshot
        print(f"{snapshot}: {counts} records")
    reader.shutdown()


def csi() -> None:
    """ceph-csi never awaits. It repeats each command until the set has the state."""
    assert quiesce("group", members=MEMBERS, **TIMES) == "QUIESCING"
    wait("the set is quiesced", lambda: quiesce("group", members=MEMBERS, **TIMES) == "QUIESCED")
    wait("the set is released", lambda: quiesce("group", release=True) == "RELEASED")

    assert send("quiesce", set_id="group", members=MEMBERS, **TIMES)[0] == errno.EPERM
    assert quiesce("group", members=MEMBERS, reset=True, timeout=180.0, expiration=0.5) == "QUIESCING"
    wait("the set expires", lambda: quiesce("group", query=True) == "EXPIRED")


def refusals() -> None:
    for code, arguments in [
        (errno.ENOENT, {"members": ["one", "missing"]}),
        (errno.ENOENT, {"members": ["one"], "vol_name": "missing"}),
        (errno.ENOENT, {"members": ["one"], "with_leader": 1}),
        (errno.EINVAL, {"members": ["a/b/c"]}),
        (errno.EINVAL, {"members": ["csi/.."]}),
        (errno.EINVAL, {"members": ["one"], "release": True}),
    ]:
        answer = send("quiesce", set_id="refused", **TIMES, **arguments)
        assert answer[0] == code and answer[2], (arguments, answer)

    caps = ["mon", "allow r", "mgr", "allow r", "mds", "allow rwps"]
    reader = connect("reader", mon("auth get-or-create", entity="client.reader", caps=caps)[0]["key"])
    assert send("quiesce", reader, set_id="refused", members=["one"], **TIMES)[0] == errno.EACCES
    assert fs("quiesce", set_id="refused", query=True)["sets"] == {}


if __name__ == "__main__":
    {"consistent": consistent, "csi": csi, "refusals": refusals}[sys.argv[1]]()
