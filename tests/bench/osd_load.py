"""A cluster with one image, and fio's load on it through our librbd, which $CLIENT_LIB names.

A job's figures come from the OSDs, in a window after all clients have connected. So fio's start is no part of them.
"""

import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

SLOW_DISK = Path(__file__).resolve().parents[1] / "clients/osd/support/slow_disk/lib.sh"
WINDOW_SECONDS = float(os.environ.get("WINDOW_SECONDS", 2))
JOBS = {
    "randwrite-4k-q32": "--rw=randwrite --bs=4k --iodepth=32",
    "randwrite-4k-q1": "--rw=randwrite --bs=4k --iodepth=1",
    "randread-4k-q32": "--rw=randread --bs=4k --iodepth=32",
    "randread-4k-q1": "--rw=randread --bs=4k --iodepth=1",
    "randread-4k-q256": "--rw=randread --bs=4k --iodepth=256",
    "seqwrite-4m-q4": "--rw=write --bs=4m --iodepth=4",
    "seqread-4m-q4": "--rw=read --bs=4m --iodepth=4",
    "mixed-4k-q32": "--rw=randrw --rwmixread=70 --bs=4k --iodepth=32",
    "mixed-4k-q1": "--rw=randrw --rwmixread=70 --bs=4k --iodepth=1",
    "reader-beside-writer": "--rw=randread --bs=4k --name=writer --rw=randwrite --bs=4k",
    "64-guests-read": "--rw=randread --bs=4k --numjobs=64 --clientname=guest",
    "64-guests-mixed": "--rw=randrw --rwmixread=70 --bs=4k --numjobs=64 --clientname=guest",
}


@dataclass
class Figures:
    iops: float
    cpu_us: float
    read_mean_us: float


class Cluster:
    def __init__(self, program, folder, osds, copies, image="1G"):
        self.program = program
        self.dir = Path(folder).resolve()
        self.osds = osds
        self.slow_disk = None
        self.env = os.environ | {
            "CEPH_CONF": f"{self.dir}/ceph.conf",
            "CEPH_ARGS": "--rbd_cache=false",
            "LOLIGO_NO_STEWARD": "1",
        }

        self.run(f"""
            {program} up --dir {self.dir} --osds {osds}
            {program} ceph config set global mon_allow_pool_size_one true
            {program} ceph osd set noscrub
            {program} ceph osd pool create bench {max(32, 8 * osds)} --autoscale-mode off
            {program} ceph osd pool set bench size {copies} --yes-i-really-mean-it
            {program} rbd create bench/image --size {image} --image-feature layering
            {program} ceph auth get-or-create client.guest mon 'profile rbd' \\
                osd 'profile rbd pool=images, profile rbd pool=vms, profile rbd pool=bench' >{self.dir}/guest.keyring
            printf '[client.guest]\\nkeyring = {self.dir}/guest.keyring\\n' >>$CEPH_CONF
        """)
        self.run_fio(JOBS["seqwrite-4m-q4"])

    def run(self, script):
        subprocess.run(["bash", "-ec", script], env=self.env, stdout=sys.stderr, check=True)

    def start_fio(self, job, *common):
        fixed = "--thread --ioengine=rbd --clientname=admin --pool=bench --rbdname=image --randrepeat=0 --norandommap"
        output = ["--group_reporting", "--output-format=json", f"--output={self.dir}/fio.json"]
        command = ["fio", *fixed.split(), *output, *common, "--name=job", *job.split()]
        return subprocess.Popen(command, env=self.env | {"LD_LIBRARY_PATH": os.environ["CLIENT_LIB"]}, stdout=sys.stderr)

    def run_fio(self, job):
        assert self.start_fio(job).wait() == 0

    def warm_up(self):
        """A read enters the page cache at its second miss."""
        self.run_fio(JOBS["seqread-4m-q4"] + " --loops=2")

    def pid(self, osd):
        return int((self.dir / f"run/osd.{osd}.pid").read_text())

    def counter(self, *names):
        total = 0
        for osd in range(self.osds):
            with socket.socket(socket.AF_UNIX) as admin:
                admin.connect(f"{self.dir}/run/osd.{osd}.asok")
                admin.sendall(b'{"prefix": "perf dump"}\0')
                counters = json.loads(admin.makefile("rb").read()[4:])["osd"]
            total += sum(counters[name] for name in names)
        return total

    def cpu_seconds(self):
        # The number of a process's CPU clock, as clock_getcpuclockid makes it.
        return sum(time.clock_gettime(~self.pid(osd) << 3 | 2) for osd in range(self.osds))

    def measure(self, job, is_cold=False):
        """With `is_cold`, the OSDs' page cache is dropped ten times a second."""
        if is_cold:
            self.drop_cache()
        under_way = self.counter("op_in_bytes", "op_out_bytes") + (1 << 20)
        fio = self.start_fio(job, "--time_based", "--runtime=600")
        while self.counter("op_in_bytes", "op_out_bytes") < under_way:
            assert fio.poll() is None, job
            time.sleep(0.2)

        ops = self.counter("op")
        cpu = self.cpu_seconds()
        began = time.monotonic()
        while time.monotonic() < began + WINDOW_SECONDS:
            time.sleep(0.1)
            if is_cold:
                self.drop_cache()
        ops = self.counter("op") - ops
        cpu = self.cpu_seconds() - cpu
        seconds = time.monotonic() - began

        fio.send_signal(signal.SIGINT)
        fio.wait()
        text = (self.dir / "fio.json").read_text()
        report = json.loads(text[text.index("{") :])["jobs"][0]
        assert report["error"] == 0, report
        return Figures(ops / seconds, cpu * 1e6 / ops, report["read"]["clat_ns"]["mean"] / 1e3)

    def drop_cache(self):
        for block in self.dir.glob("osd/*/block"):
            with block.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def move_to_slow_disk(self):
        """Each read of the first OSD's device then takes 0.5 ms."""
        block = self.dir / "osd/ceph-0/block"
        self.run(f"{self.program} down --dir {self.dir}; . {SLOW_DISK}; slow_disk_attach {block} {self.dir} 500")
        self.slow_disk = block.readlink()
        self.run(f"{self.program} up --dir {self.dir}")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.run(f"{self.program} down --dir {self.dir}")
        if self.slow_disk:
            self.run(f". {SLOW_DISK}; SLOW_DISK={self.slow_disk} SLOW_DISK_FOLDER={self.dir} slow_disk_detach")
        shutil.rmtree(self.dir)
