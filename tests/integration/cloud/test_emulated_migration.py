"""An emulated guest loses no write to its memory in a live migration, although QEMU 7.2 by itself can miss some."""

import re
import subprocess
import uuid
from pathlib import Path

import pytest

from harness.built import EXAMPLES
from harness.process import attempt, run, succeeds
from harness.wait import wait_until

pytestmark = pytest.mark.long

MOVES = 2
# QEMU's fault needs a round after the first in which the guest still runs.
ROUNDS = 4

# It counts in a register and in 128 pages, which stay in the TLB. It prints dots while all agree, and else an X.
BOOT_SECTOR = """.code16
    cli
    mov $0x3f8, %dx
    xor %ecx, %ecx
    mov $0x1000, %bx
clear:
    mov %bx, %es
    mov %ecx, %es:0
    add $0x100, %bx
    cmp $0x9000, %bx
    jne clear
round:
    mov $0x1000, %bx
count:
    mov %bx, %es
    cmp %ecx, %es:0
    jne lost
    incl %es:0
    add $0x100, %bx
    cmp $0x9000, %bx
    jne count
    inc %ecx
    test $0xfff, %ecx
    jnz round
    mov $0x2e, %al
    out %al, %dx
    jmp round
lost:
    mov $0x58, %al
    out %al, %dx
    hlt
.org 510
.word 0xaa55
"""
QEMU_CONF = """user = "root"
group = "root"
stdio_handler = "file"
security_driver = "none"
namespaces = []
cgroup_controllers = []
"""
# Each libvirtd sees its own folders in place of the machine's.
LIBVIRTD = """mkdir -p /etc/libvirt
mount --bind "$0/etc" /etc/libvirt
for folder in /run/libvirt /var/lib/libvirt /var/log/libvirt /var/cache/libvirt; do
    mkdir -p $folder
    mount -t tmpfs libvirt $folder
done
exec unshare --pid --fork --kill-child --mount-proc sh -c 'libvirtd --pid-file /run/libvirt/pid; exit'"""


def start_libvirtd(background, folder):
    (folder / "etc").mkdir(parents=True)
    (folder / "etc/qemu.conf").write_text(QEMU_CONF)
    conf = f'unix_sock_dir = "{folder}"\nauth_unix_rw = "none"\nauth_unix_ro = "none"\nhost_uuid = "{uuid.uuid4()}"\n'
    (folder / "etc/libvirtd.conf").write_text(conf)

    background.start(folder.name, "unshare --mount sh -ec", LIBVIRTD, folder)
    uri = f"qemu+unix:///system?socket={folder}/libvirt-sock"
    wait_until("libvirtd", lambda: succeeds("virsh --connect", uri, "list"))
    return uri


def has_had_its_rounds(uri):
    """Also true if the guest has left."""
    job = attempt("virsh --connect", uri, "domjobinfo", "guest")
    rounds = re.search(rb"Iteration: +(\d+)", job.stdout)
    return job.returncode != 0 or (rounds is not None and int(rounds[1]) >= ROUNDS)


def test_a_guest_that_keeps_writing_the_same_pages_moves_back_and_forth(background, tmp_path):
    run("as -o boot.o", stdin=BOOT_SECTOR)
    run("objcopy -O binary -j .text boot.o disk")
    run("truncate -s 1M disk")
    # libvirt looks this user up before it reads its configuration.
    if not succeeds("id libvirt-qemu"):
        run("useradd --system --user-group libvirt-qemu")
    uris = [start_libvirtd(background, tmp_path / name) for name in ("one", "two")]

    console = Path("console").absolute()

    def verdict():
        before = console.read_bytes().count(b".")
        wait_until("the guest's word", lambda: b"X" in (now := console.read_bytes()) or now.count(b".") > before + 1)
        return "lost" if b"X" in console.read_bytes() else "whole"

    line = [EXAMPLES / "migrate", *uris, tmp_path / "disk", console, "64"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
        assert driver.stdout.readline() == "started\n"
        assert verdict() == "whole"

        for move in range(MOVES):
            # At 1 MiB/s, its pages do not fit into the pause of a handover.
            source = uris[move % 2]
            run("virsh --connect", source, "migrate-setspeed", "guest", 1)
            print(file=driver.stdin, flush=True)
            wait_until("several rounds", lambda source=source: has_had_its_rounds(source))
            attempt("virsh --connect", source, "migrate-setspeed", "guest", 1000)

            assert driver.stdout.readline() == "moved\n"
            assert verdict() == "whole", f"after move {move + 1}"
