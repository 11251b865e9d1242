"""See gateway.sh."""

import json
import os
import socket

from support.gateways import (
    FOLDER,
    SECRET,
    Gateway,
    export,
    fails,
    loligo,
    make_pools,
    owner,
    refusal,
    run,
    say,
    wait_until,
)
from support.initiator import CHECK_CONDITION, DATA_PROTECT, GOOD, UNIT_ATTENTION, Session, write_cdb

AUTHENTICATION_FAILED = 0x0201

say("commands")
fails("iscsi export ls", "there is no pool iscsi")
make_pools()
one, two, hidden = export("one", "alice"), export("two", "alice"), export("hidden")
loligo(f"iscsi export add {one.upper()} disks/one")
fails(f"iscsi export add {one} disks/two", "exists, with another image")
fails("iscsi export add iqn.2025-01.test:again disks/one", f"already exported as {one}")
fails("iscsi export add iqn.2025-01.test:none disks/none", "image none")
fails("iscsi export add disk1 disks/one", "no iSCSI name")
fails(f"iscsi login add {one} bob --secret-file -", "12 to 255 bytes", stdin="short")
fails(f"iscsi login add {one} alice", "has another login of user alice")
fails("iscsi serve --listen 127.0.0.1:0 --portal 0.0.0.0", "--portal")
loligo(f"iscsi login add {one} alice --secret-file -", stdin=f"\ufeff{SECRET}\r\n")
loligo(f"iscsi login add {hidden} alice")
loligo(f"iscsi login add {one} reader --read-only --initiator iqn.2025-01.test:Reader --secret-file -", SECRET)
made = dict(line.split(": ") for line in loligo(f"iscsi login add {one} bob --mutual-user disk").splitlines())
assert len(made["secret"]) == 16 and made["secret"] not in loligo("iscsi export ls") + loligo("iscsi export ls --json")
gateway = Gateway()
port = gateway.port
assert [(g["portal"], g["state"]) for g in json.loads(loligo("iscsi gateway ls --json"))] == [(gateway.portal, "up")]
fails(f"iscsi serve --listen 127.0.0.1:0 --portal {gateway.portal}", "another running gateway")
fails(f"iscsi gateway rm {gateway.portal}", "is running")
silent = Session(port)

say("no access without a login")
for attempt in [
    lambda: Session(port).login(one, "alice", "another.secret"),
    lambda: Session(port).login(one, "nobody", SECRET),
    lambda: Session(port).login(hidden, "alice", SECRET),
    lambda: Session(port).login("iqn.2025-01.test:none", "alice", SECRET),
    lambda: Session(port).login(one, "reader", SECRET),
    lambda: Session(port).login(one, "alice", SECRET, mutual=("disk", SECRET)),
    lambda: Session(port).login(None, "alice", "another.secret"),
    lambda: Session(port).step(0x81, InitiatorName="iqn.a", TargetName=one, AuthMethod="None"),
    lambda: Session(port).step(0x87, InitiatorName="iqn.a", SessionType="Discovery"),
]:
    assert refusal(attempt).status == AUTHENTICATION_FAILED

say("discovery shows only what the login may see")
discovery = Session(port).login(None, "alice", SECRET)
address = ("TargetAddress", f"{gateway.portal},1")
assert discovery.send_targets() == [("TargetName", one), address, ("TargetName", two), address]

say("mutual CHAP, digests, and bursts across two objects")
bob = Session(port).login(one, "bob", made["secret"], mutual=("disk", made["mutual secret"]), digests=True)
data = os.urandom(100 * 512)
assert bob.write(8150, data) == GOOD and bob.read(8150, 100) == data
assert bob.write(8150, bytes(len(data)), damage=True) == CHECK_CONDITION and bob.read(8150, 100) == data
assert bob.read(100_000, 8) == bytes(4096)
reader = Session(port, "iqn.2025-01.test:reader").login(one, "reader", SECRET)
assert reader.read(8150, 100) == data and reader.write(0, bytes(512)) == CHECK_CONDITION

say("growth and a snapshot while in use")
loligo("rbd resize --no-progress disks/one --size 96M")
loligo("rbd snap create disks/one@before")
for session in (bob, reader):
    wait_until("a unit attention", lambda s=session: s.command(bytes(6))[1][2:3] == bytes([UNIT_ATTENTION]))
    assert session.blocks() == 96 * 2048
assert bob.write(96 * 2048 - 1, data[:512]) == GOOD and bob.write(8150, bytes(512)) == GOOD
run("rbd", "export", "--no-progress", "disks/one@before", f"{FOLDER}/before")
with open(f"{FOLDER}/before", "rb") as image:
    assert image.read()[8150 * 512 :][: len(data)] == data

say("reinstatement, and the limit of a login's sessions")
first = Session(port).login(one, "alice", SECRET)
alice = Session(port, isid=first.isid).login(one, "alice", SECRET)
assert first.is_closed()
more = [Session(port).login(one, "alice", SECRET) for _ in range(15)]
assert refusal(lambda: Session(port).login(one, "alice", SECRET)).status == 0x0302
for session in more:
    session.logout()

say("a removed login ends its sessions, and no others")
loligo(f"iscsi login rm {one} alice")
alice.socket.setblocking(False)
assert alice.socket.recv(1) == b"" and bob.read(8151) == data[512:1024]
assert refusal(lambda: Session(port).login(one, "alice", SECRET)).status == AUTHENTICATION_FAILED
assert discovery.send_targets() == [("TargetName", two), address]
discovery.logout()
loligo(f"iscsi export rm {one}")
loligo("rbd snap purge disks/one")
loligo("rbd rm disks/one")
assert bob.is_closed() and reader.is_closed()
assert one not in loligo("rados -p iscsi listomapkeys iscsi_exports")

say("QEMU writes, zeroes and compares, with a header digest")
with open(f"{FOLDER}/source", "wb") as source:
    source.write(os.urandom(12 << 20))
    source.truncate(64 << 20)
options = f"driver=iscsi,transport=tcp,portal={gateway.portal},target={two},user=alice,password-secret=s"
qemu = ["--object", f"secret,id=s,data={SECRET}"]
disk = f"{options},header-digest=crc32c"
run("qemu-img", "convert", *qemu, "-n", "-W", "-f", "raw", f"{FOLDER}/source", "--target-image-opts", disk)
run("qemu-img", "compare", *qemu, "--image-opts", f"driver=file,filename={FOLDER}/source", disk)
run("qemu-img", "compare", "-f", "raw", "-F", "raw", f"{FOLDER}/source", "rbd:disks/two")
wait_until("the last session lets the export go", lambda: owner(two) is None)

say("an export does not pass to a later image of its name")
loligo("rbd rm disks/two")
loligo("rbd create disks/two --size 1M")
assert refusal(lambda: Session(port).login(two, "alice", SECRET)).status == 0x0204

say("a full pool refuses writes, and still takes logins, reads and UNMAP")
full = export("full", "alice")
writer = Session(port).login(full, "alice", SECRET)
assert writer.write(0, data) == GOOD
loligo("ceph osd pool set-quota disks max_bytes 1")
blocks = iter(range(1000, 100_000))
wait_until("the quota bites", lambda: writer.write(next(blocks), data[:512]) == CHECK_CONDITION, 60)
status, sense = writer.command(write_cdb(120_000), data[:512])
assert (status, sense[2], sense[12:14]) == (CHECK_CONDITION, DATA_PROTECT, b"\x27\x07"), sense
writer.logout()
wait_until("the image is closed", lambda: owner(full) is None)
writer = Session(port).login(full, "alice", SECRET)
assert writer.read(0, 100) == data
assert writer.unmap(0, 8192) == GOOD and writer.read(0) == bytes(512)
loligo("ceph osd pool set-quota disks max_bytes 0")
wait_until("there is room again", lambda: writer.write(120_000, data) == GOOD, 60)
assert writer.read(120_000, 100) == data

say("logins are limited in number, size and time")
big = Session(port)
big.socket.sendall(b"\x43\x81\0\0\0\xff\xff\xff".ljust(48, b"\0"))
big.socket.settimeout(10)
assert big.is_closed()
waiting = [socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.2", 0)) for _ in range(65)]
waiting[-1].settimeout(10)
assert waiting[-1].recv(1) == b""
assert refusal(lambda: Session(port).login(two, "nobody", SECRET)).status == AUTHENTICATION_FAILED
for connection in waiting:
    connection.close()
assert silent.is_closed()

say("a stop leaves nothing behind")
gateway.process.terminate()
assert gateway.process.wait() == 0
assert loligo("iscsi gateway ls") == "" and "iscsi_gateway" not in loligo("rados -p iscsi ls")
assert SECRET not in gateway.log()
