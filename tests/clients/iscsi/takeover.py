"""See takeover.sh."""

import json
import os
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from support.scripts import say, start_gateway

from harness.cluster import loligo
from harness.iscsi import SECRET, add_login, export, make_pools, owner
from harness.iscsi_initiator import CHECK_CONDITION, CONFLICT, GOOD, Libiscsi, Session, read_cdb, refusal, write_cdb
from harness.wait import wait_until

PATIENCE = int(os.environ.get("PATIENCE", "1"))
ROUNDS = 250
REGISTER, RESERVE, WRITE_EXCLUSIVE = 0, 1, 1


def block(text):
    return str(text).encode().ljust(512)


def login(gateway, iqn, **how):
    start = time.monotonic()
    session = Session(gateway.port, **how).login(iqn, "user", SECRET)
    say(f"the login took {time.monotonic() - start:.1f} s")
    return session


def fences():
    return len(loligo("ceph osd blocklist ls").splitlines())


def blocklist():
    """The days that each entry has left."""
    entries = json.loads(loligo("ceph osd dump -f json"))["blocklist"]
    return {address: (datetime.fromisoformat(end).timestamp() - time.time()) / 86400 for address, end in entries.items()}


def gets_no_answer(session):
    try:
        session.result()
    except ConnectionResetError:
        return True
    return False


make_pools()
a, b = start_gateway(), start_gateway()

say("two initiators count up one block through different portals")
counter = export("counter", "user")
together = threading.Barrier(2)


def count(gateway):
    together.wait()
    disk = Libiscsi(gateway.port, f"iqn.2025-01.test:{gateway.port}", counter, "user", SECRET)
    together.wait()
    successes, misses, longest = 0, 0, 0.0
    while successes < ROUNDS:
        start, old = time.monotonic(), disk.read(7)
        new = (int.from_bytes(old, "big") + 1).to_bytes(512, "big")
        won = disk.compare_and_write(7, old, new) == GOOD
        successes, misses = successes + won, misses + (not won)
        longest = max(longest, time.monotonic() - start)
    return disk, misses, longest


with ThreadPoolExecutor() as threads:
    disks, misses, longest = zip(*threads.map(count, (a, b)), strict=True)
say(f"{2 * ROUNDS} successes, {sum(misses)} miscompares; the longest round took {max(longest):.3f} s")
assert [int.from_bytes(disk.read(7), "big") for disk in disks] == [2 * ROUNDS] * 2
assert sum(misses) > 0 and max(longest) < PATIENCE
assert (a.log() + b.log()).count("the lock is ours") == 1 and fences() == 0

say("OSDs that peer anew get no gateway fenced")
other_portal = b if owner(counter) == a.portal else a
for osd in range(3):
    loligo(f"ceph osd down {osd}")
    assert refusal(lambda: login(other_portal, counter)).status == 0x0101
    assert int.from_bytes(disks[0].read(7), "big") == 2 * ROUNDS
    wait_until("the OSD is back", lambda: "3 up" in loligo("ceph osd stat"))
loligo(f"iscsi export rm {counter}")
assert fences() == 0

say("a frozen gateway is fenced, and nothing of it lands when it thaws")
disk = export("disk", "user")
holder, reader = login(a, disk), login(a, disk)
assert holder.write(0, block("first")) == GOOD
assert holder.reserve_out(REGISTER, new_key=7) == holder.reserve_out(RESERVE, WRITE_EXCLUSIVE, key=7) == GOOD
redirect = refusal(lambda: login(b, disk))
assert (redirect.status, redirect.keys) == (0x0101, {"TargetAddress": f"{a.portal},1"})
a.process.send_signal(signal.SIGSTOP)
holder.submit(write_cdb(0), block("stale"))
# The frozen gateway's object map shows this block's object as absent.
reader.submit(read_cdb(100_000), length=512)
assert refusal(lambda: Session(b.port).login(disk, "user", "a.wrong.secret")).status == 0x0201 and fences() == 0
successor = login(b, disk, isid=holder.isid)
assert fences() == 1 and owner(disk) == b.portal and successor.read(0) == block("first")
assert successor.write(0, block("second")) == successor.write(100_000, block("new")) == GOOD
assert login(b, disk).write(0, block("stranger")) == CONFLICT
a.process.send_signal(signal.SIGCONT)
assert gets_no_answer(reader) and gets_no_answer(holder)
a.wait_for_start()
assert successor.read(0) == block("second")
assert refusal(lambda: login(a, disk)).keys == {"TargetAddress": f"{b.portal},1"}

say("a killed gateway is fenced, and no acknowledged write is lost")
other = export("other", "user")
stock = Libiscsi(b.port, "iqn.2025-01.test:stock", other, "user", SECRET)
for number in range(200):
    assert successor.write(number * 512, block(number)) == GOOD
successor.submit(write_cdb(1), block("unanswered"))
b.process.kill()
last = login(a, disk, isid=holder.isid)
assert fences() == 2 and all(last.read(number * 512) == block(number) for number in range(200))
assert last.write(1, block("repeated")) == GOOD and login(a, disk).write(1, block("stranger")) == CONFLICT

say("libiscsi goes on when its portal is back, redirected to the new owner")
newcomer = login(a, other)
assert newcomer.write(3, block("meanwhile")) == GOOD
b.start()
# A new session begins with a unit attention.
assert stock.test_unit_ready() == CHECK_CONDITION
assert stock.read(3) == block("meanwhile") and owner(other) == a.portal

say("the removal of a login fences an owner that is frozen")
a.process.send_signal(signal.SIGSTOP)
last.submit(write_cdb(1), block("revoked"))
loligo(f"iscsi login rm {disk} user")
assert fences() == 3
add_login(disk, "user")
check = login(b, disk)
assert check.read(1) == block("repeated")
a.process.send_signal(signal.SIGCONT)
assert gets_no_answer(last) and check.read(1) == block("repeated")
a.wait_for_start()

say("a stopped gateway hands over without a fence; a killed one is fenced by its next start, or by hand")
b.process.terminate()
assert b.process.wait() == 0 and check.is_closed()
assert login(a, disk).read(1) == block("repeated") and fences() == 3
a.process.kill()
a.process.wait()
a.start()
assert fences() == 4 and login(a, disk).read(1) == block("repeated")
wait_until("the export is let go", lambda: owner(disk) is None)
a.process.kill()
loligo(f"iscsi gateway rm {a.portal}")
assert loligo("iscsi gateway ls") == "" and "iscsi_gateway" not in loligo("rados -p iscsi ls")

a.start()
b.start()
for name, fence in [
    ("takeover", lambda iqn: login(b, iqn)),
    ("revocation", lambda iqn: loligo(f"iscsi login rm {iqn} user")),
]:
    say(f"a {name} prolongs the short entry of a broken lock")
    iqn = export(name, "user")
    writer = login(a, iqn)
    assert writer.write(0, block("first")) == GOOD
    a.process.send_signal(signal.SIGSTOP)
    (lock,) = json.loads(loligo(f"rbd lock ls disks/{name} --format json"))
    loligo("rbd lock rm", f"disks/{name}", lock["id"], lock["locker"])
    (address,) = (address for address, days in blocklist().items() if days < 1)

    fence(iqn)
    loligo(f"ceph osd blocklist add {address} 1")
    assert blocklist()[address] > 29
    a.process.send_signal(signal.SIGCONT)
    a.wait_for_start()
