"""One OSD on a model of a hard disk (hard_disk.c), under stock's fio and librbd. The cluster has no OSD yet.

usage: CEPH_CONF=DIR/ceph.conf hard_disk.py alone|ssd|busy SECONDS OSD_PROGRAM...

alone: all of the OSD is on the hard disk. ssd: journal and index (stock: DB and WAL) are on this machine's disk.
busy: as alone, but it only reads the aged image ten times, without a rest after the aging.
The page cache is dropped ten times a second, as for an OSD with far more data than memory.
One line per job: name, IOPS, p99 in ms, and the head's jumps and the disk's KiB for each operation.
The lines "rest" and "crash" have seconds.
"""
import contextlib
import json
import os
import signal
import struct
import subprocess
import sys
import threading
import time
import uuid
from pathlib import Path

LAYOUT, SECONDS, OSD = sys.argv[1], int(sys.argv[2]), " ".join(sys.argv[3:])
IS_STOCK = OSD == "ceph-osd"
DIR = Path(os.environ["CEPH_CONF"]).parent
HOME, MODEL = DIR / "osd" / ("0" if IS_STOCK else "ceph-0"), DIR / "model"
DATA_BYTES, JOURNAL_BYTES, DB_BYTES = 10 << 30, 256 << 20, 4 << 30
SMALL_WRITES = "--rbdname=fresh --rw=randwrite --bs=4k --iodepth=32"
# Each runs for so many times SECONDS. Small writes must outlast what an OSD can keep in memory.
JOBS = {
    "randread-4k-q32": (3, "--rbdname=fresh --rw=randread --bs=4k --iodepth=32"),
    "seqread-4m-q4": (2, "--rbdname=fresh --rw=read --bs=4m --iodepth=4"),
    "aged-seqread-4m-q4": (2, "--rbdname=aged --rw=read --bs=4m --iodepth=4"),
    "seqwrite-4m-q4": (2, "--rbdname=fresh --rw=write --bs=4m --iodepth=4"),
    "randwrite-4k-q1": (2, "--rbdname=fresh --rw=randwrite --bs=4k --iodepth=1"),
    "randwrite-4k-q32": (8, SMALL_WRITES),
    "randwrite-64k-q32": (3, "--rbdname=fresh --rw=randwrite --bs=64k --iodepth=32"),
    "mixed-16k-q16": (4, "--rbdname=fresh --rw=randrw --rwmixread=70 --bs=16k --iodepth=16"),
    "worn-seqread-4m-q4": (2, "--rbdname=fresh --rw=read --bs=4m --iodepth=4"),
}
BUSY_JOBS = [f"unrested-seqread-4m-q4-pass{number}" for number in range(1, 11)]
FIO = "fio --thread --name=j --output-format=json --unified_rw_reporting=1 --randrepeat=0 --ioengine=rbd --pool=p"
os.environ["CEPH_ARGS"] = "--rbd_cache=false"


def sh(line):
    done = subprocess.run(["sh", "-ec", line], text=True, capture_output=True)
    assert done.returncode == 0, f"{line}: {done.stdout[-500:]}{done.stderr[-500:]}"
    return done.stdout.strip()


def fio(args):
    out = sh(f"{FIO} {args}")
    return json.loads(out[out.index("{") :])["jobs"][0]["mixed"]


def take_counts(takes_time=True):
    """The disk's reads, writes, bytes and jumps since the last call."""
    with open(MODEL / "control", "r+b", buffering=0) as control:
        counts = struct.unpack("5Q", control.read(40))[1:]
        control.seek(0)
        control.write(struct.pack("5Q", takes_time, 0, 0, 0, 0))
    return counts


def make_disk(stack):
    """Its bytes lie in memory, so the model is the only wait."""
    MODEL.mkdir()
    sh(f"mount -t tmpfs -o size=11G tmpfs {MODEL}")
    stack.callback(sh, f"umount --lazy {MODEL}")
    sh(f"""cd {MODEL}; truncate -s {DATA_BYTES + JOURNAL_BYTES} bytes; touch disk
        gcc -O2 -o server {Path(__file__).with_suffix(".c")} $(pkg-config --cflags --libs fuse3)
        ./server bytes control {MODEL}/disk""")
    stack.callback(sh, f"umount --lazy {MODEL}/disk")


def link_partition(stack, name, offset, size):
    device = sh(f"losetup --find --show --direct-io=on --offset {offset} --sizelimit {size} {MODEL}/disk")
    stack.callback(sh, f"losetup --detach {device}")
    Path(f"/sys/block/{Path(device).name}/queue/rotational").write_text("1")
    (HOME / name).symlink_to(device)


def make_osd(stack):
    HOME.mkdir(parents=True)
    link_partition(stack, "block", 0, DATA_BYTES)
    if LAYOUT != "ssd" and not IS_STOCK:
        link_partition(stack, "journal", DATA_BYTES, JOURNAL_BYTES)
    db = f"--bluestore-block-db-create=true --bluestore-block-db-size={DB_BYTES}" if LAYOUT == "ssd" else ""
    key, name = sh("ceph-authtool --gen-print-key"), uuid.uuid4()
    (HOME / "keyring").write_text(f"[osd.0]\nkey = {key}\n")
    sh(f"""echo '{json.dumps({"cephx_secret": key})}' | ceph osd new {name} 0 -i -
        {OSD} -i 0 --mkfs --osd-uuid {name} {db}""")


def start_osd():
    def up_from():
        osd = json.loads(sh("ceph osd dump -f json"))["osds"][0]
        return osd["up"] * osd["up_from"]

    before = up_from()
    sh(f"{OSD} -i 0 >/dev/null 2>{DIR}/osd.err")
    while up_from() <= before:
        time.sleep(0.1)


def kill_osd():
    pid = int((DIR / "run/osd.0.pid").read_text())
    with contextlib.suppress(OSError):
        os.kill(pid, signal.SIGKILL)
        while any("(zombie)" not in task.read_text() for task in Path(f"/proc/{pid}").glob("task/*/status")):
            time.sleep(0.05)


def drop_cache(done):
    while not done.wait(0.1):
        for device in filter(Path.is_block_device, [HOME / "block", HOME / "journal"]):
            with open(device, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def fill():
    """The aged image has a quarter of its blocks overwritten at random, in one burst."""
    sh("""ceph config set global mon_allow_pool_size_one true; ceph osd set noscrub; ceph osd set nodeep-scrub
        ceph osd pool create p 32; ceph osd pool set p size 1 --yes-i-really-mean-it; rbd pool init p""")
    fresh = [] if LAYOUT == "busy" else [("fresh", "4G")]
    for name, size in *fresh, ("aged", "512M"):
        sh(f"rbd create p/{name} --size {size}")
        fio(f"--rbdname={name} --rw=write --bs=4m --iodepth=4")
    fio("--rbdname=aged --rw=randwrite --bs=4k --iodepth=32 --io_size=128M")


def rest():
    """Waits until the OSD has left the disk alone for four seconds, but for trifles. Answers how long it was busy."""
    start = busy = time.monotonic()
    while time.monotonic() < min(busy + 4, start + 120):
        time.sleep(0.5)
        if take_counts()[2] > 256 << 10:
            busy = time.monotonic()
    return busy - start


def measure(name, args):
    take_counts()
    job = fio(args)
    _, _, moved, jumps = (count / job["total_ios"] for count in take_counts())
    print(name, job["iops"], job["clat_ns"]["percentile"]["99.000000"] / 1e6, jumps, moved / 1024, flush=True)


def crash():
    """The seconds from the start of an OSD that was killed under load until it is up."""
    with subprocess.Popen(f"{FIO} {SMALL_WRITES} --time_based --runtime=600".split(), stdout=subprocess.DEVNULL) as load:
        time.sleep(2 * SECONDS)
        kill_osd()
        load.kill()
    start = time.monotonic()
    start_osd()
    return time.monotonic() - start


with contextlib.ExitStack() as stack:
    make_disk(stack)
    make_osd(stack)
    if IS_STOCK:
        # Its cache would hold these small images after one pass.
        sh("ceph config set osd bluestore_default_buffered_read false")
    start_osd()
    stack.callback(kill_osd)
    assert json.loads(sh("ceph osd metadata 0"))["rotational"] == "1"
    fill()
    done = threading.Event()
    dropper = threading.Thread(target=drop_cache, args=[done])
    dropper.start()
    stack.callback(dropper.join)
    stack.callback(done.set)
    take_counts()
    if LAYOUT == "busy":
        for name in BUSY_JOBS:
            measure(name, JOBS["aged-seqread-4m-q4"][1])
    else:
        print("rest", rest())
        for name, (times, args) in JOBS.items():
            measure(name, f"{args} --time_based --runtime={times * SECONDS}")
        print("crash", crash())
