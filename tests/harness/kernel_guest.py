"""An emulated guest with Debian's kernel, busybox and `loligo`, for tests of Linux's own clients."""

import re
import shutil
import socket
import tempfile
from collections.abc import Sequence
from pathlib import Path

from harness.built import GUEST_KERNEL, LOLIGO
from harness.cluster import Cluster
from harness.process import Background, attempt, run
from harness.wait import LIMIT_SECONDS

TAP = "kernel-guest"
BOOT_MODULES = "virtio_pci virtio_net virtio_blk ext4 crc32c_generic"
CIPHERS = "aes_generic cbc ctr gcm ghash-generic"
KERNEL_FLAGS = "console=ttyS0 quiet loglevel=5 panic=-1 no_timer_check cryptomgr.notests mitigations=off"
COMPLAINTS = "WARNING|Call Trace|corrupt|mismatch|bad |fail.* (auth|decode)|auth.* fail|protocol error|unknown"

# The cluster listens on 127.0.0.1 only, so the guest reaches that address through its network card.
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
modprobe -a {BOOT_MODULES}
mount -t ext4 -o ro /dev/vda /program
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
ip address add 192.0.2.2/24 dev eth0
ip link set eth0 up
ip route add 127.0.0.1 via 192.0.2.1

exec </dev/ttyS1 >/dev/ttyS1 2>&1
stty raw -echo
export PATH=/sbin:/bin CEPH_ARGS="--id $user"
rbd() {{ /program/loligo rbd "$@"; }}
echo status=0
while read -r line; do
  (set -e; eval "$line") </dev/null
  echo "status=$?"
done
"""


class Guest:
    """Its console is among the cluster's logs."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.folder = Path(tempfile.mkdtemp(prefix="guest.", dir="/tmp"))
        self.background = Background(cluster.dir / "log")
        [self.version] = [modules.name for modules in (GUEST_KERNEL / "lib/modules").iterdir()]

    def boot(self, user: str, module: str, programs: Sequence[str] = ()) -> None:
        """The guest has the key of `client.USER`, can load this module, and has these programs of this machine."""
        run("ip tuntap add", TAP, "mode", "tap")
        run("ip address add 192.0.2.1/24 dev", TAP)
        run("ip link set up dev", TAP)
        Path(f"/proc/sys/net/ipv4/conf/{TAP}/route_localnet").write_text("1")

        machine = f"""qemu-system-x86_64 -accel tcg -cpu max -m 384 -nodefaults -display none -no-reboot
            -serial stdio -serial unix:{self.folder}/shell -initrd {self._make_initrd(user, module, programs)}
            -drive file={self._make_disk()},format=raw,if=virtio,readonly=on
            -nic tap,ifname={TAP},script=no,downscript=no,model=virtio-net-pci"""
        kernel = ["-kernel", GUEST_KERNEL / f"boot/vmlinuz-{self.version}", "-append", f"{KERNEL_FLAGS} user={user}"]

        with socket.create_server(f"{self.folder}/shell", family=socket.AF_UNIX) as listener:
            listener.settimeout(LIMIT_SECONDS)
            self.background.start("guest", machine, *kernel)
            self.shell, _ = listener.accept()

        self.shell.settimeout(LIMIT_SECONDS)
        self._answer()

    def close(self) -> None:
        self.background.stop_all()
        attempt("ip link delete", TAP)
        shutil.rmtree(self.folder)

    def attempt(self, line: str) -> tuple[int, str]:
        """The status and the output of a line of the guest's shell."""
        self.shell.sendall(f"{line}\n".encode())
        return self._answer()

    def run(self, line: str) -> str:
        status, printed = self.attempt(line)
        assert status == 0, f"{line}: {printed}"
        return printed.strip()

    def complaints(self) -> list[str]:
        """The kernel's new stack traces, and its new lines about a peer that breaks the protocol."""
        lines = [line for line in self.run("dmesg -c").splitlines() if re.search("ceph|rbd|Call Trace", line)]
        return [line for line in lines if re.search(COMPLAINTS, line)]

    def _answer(self) -> tuple[int, str]:
        printed = b""
        while not (end := re.search(rb"status=(\d+)\n$", printed)):
            more = self.shell.recv(65536)
            assert more, "the guest has ended"
            printed += more

        return int(end[1]), printed[: end.start()].decode(errors="replace")

    def _make_initrd(self, user: str, module: str, programs: Sequence[str]) -> Path:
        root = self.folder / "root"
        modules = root / "lib/modules" / self.version
        for folder in "bin", "dev", "etc/ceph", "program", "proc", "sbin", "sys", "tmp", modules:
            (root / folder).mkdir(parents=True)

        shutil.copy(GUEST_KERNEL / "bin/busybox", root / "bin")
        (root / "sbin/modprobe").symlink_to("../bin/busybox")
        (root / "init").write_text(INIT)
        (root / "init").chmod(0o755)
        run("cp -L --parents -t", root, *re.findall(r"/\S+", run("ldd", LOLIGO)))
        for program in programs:
            path = run("which", program).strip()
            shutil.copy(path, root / "sbin")
            run("cp -L --parents -t", root, *re.findall(r"/\S+", run("ldd", path)))

        modprobe = f"modprobe -C /dev/null -S {self.version} --show-depends -a {BOOT_MODULES} {CIPHERS} {module}"
        for file in re.findall(r"(?m)^insmod (\S+)", run(modprobe, "-d", GUEST_KERNEL)):
            shutil.copy(file, modules)
        run("depmod -b", root, self.version)

        [mon_host] = re.findall("(?m)^mon host.*", self.cluster.conf.read_text())
        (root / "etc/ceph/ceph.conf").write_text(f"[global]\n{mon_host}\n")
        self.cluster.ceph("auth get", f"client.{user}", "-o", root / "etc/ceph/keyring")

        initrd = self.folder / "initrd"
        run("cpio --create --format=newc -D", root, "-O", initrd, stdin=run("find", root, "-mindepth", 1, "-printf", "%P\n"))
        return initrd

    def _make_disk(self) -> Path:
        """From a disk the guest reads only those pages of the program that it runs."""
        files = self.folder / "program"
        files.mkdir()
        shutil.copy(LOLIGO, files / "loligo")

        disk = self.folder / "disk"
        mib = LOLIGO.stat().st_size // 2**20 + 128
        run("mke2fs -q -t ext4 -O ^has_journal -d", files, disk, f"{mib}M")
        shutil.rmtree(files)
        return disk
