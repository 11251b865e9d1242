"""A host of the lab with a kernel of its own, for what a container cannot do: device-mapper, and a real boot.

It begins as a container, where installing is fast. Then QEMU boots the same files with Debian's kernel.
"""

import os
import shlex
import subprocess
from pathlib import Path

from lab import HOME, ROOT, WORK, Host, sh, shut_down, until, write

# What such a host installs from apt's cache.
PACKAGES = ["cryptsetup-bin", "kmod"]
# An emulated processor is slow, and may share a real one.
SECONDS = 600


def new_disk(name, size):
    sh(f"truncate -s {size} {WORK / name}")
    return WORK / name


def holds_bytes(disk, wanted):
    """True if a disk's file has these bytes anywhere. Its holes are not read."""
    with open(disk, "rb", buffering=0) as file:
        end = 0
        while True:
            try:
                start = file.seek(end, os.SEEK_DATA)
            except OSError:
                return False
            end = file.seek(start, os.SEEK_HOLE)
            if wanted in os.pread(file.fileno(), end - start, start):
                return True


class Emulated(Host):
    """`disks` are files, which it sees as vda, vdb and so on from its next boot. `admin` reaches it by ssh.

    A compute host has a second card, eth1, on the bridge lab1.
    """

    def __init__(self, container, admin, disks):
        self.name, self.dir, self.admin, self.disks, self.process = container.name, container.dir, admin, disks, None
        self.system, self.tap, root = self.dir / "system.raw", f"tap-{container.name}", container.root
        self.is_compute = container.is_compute
        self.taps = {self.tap: "lab0"} | ({f"tp-{self.name}": "lab1"} if self.is_compute else {})
        # A compute host's own cache of packages is empty.
        sh(f"cp {ROOT}/var/cache/apt/archives/kmod_*.deb {root}/kmod.deb")
        container("dpkg -i /kmod.deb")
        # Its neighbours remember this.
        self.mac = container("ip -br link show host0").split()[2]
        shut_down(container)
        [modules] = Path(os.environ["GUEST_KERNEL"], "lib/modules").iterdir()
        self.kernel = Path(os.environ["GUEST_KERNEL"], f"boot/vmlinuz-{modules.name}")
        sh(f"""cd {root}; rm -r etc/udev/rules.d/00-lab.rules var/cache/apt var/lib/apt; mkdir -p usr/lib/modules
            cp -r {modules} usr/lib/modules; sed -i s/host0/eth0/ etc/systemd/network/10-host0.network
            touch etc/.updated var/.updated; mke2fs -q -t ext4 -d . {self.system} {"4G" if self.is_compute else "2G"}""")
        for tap, bridge in self.taps.items():
            sh(f"ip tuntap add {tap} mode tap; ip link set {tap} master {bridge} up")

    def power_on(self):
        # This kernel has NVMe and ext4 built in, so it needs no initrd.
        line = f"""qemu-system-x86_64 -accel tcg -cpu max -m 1536 -nodefaults -display none -no-reboot -kernel {self.kernel}
            -serial file:{self.dir}/console -nic tap,ifname={self.tap},script=no,downscript=no,model=virtio-net-pci,mac={self.mac}
            -drive file={self.system},format=raw,if=none,id=system -device nvme,drive=system,serial=system""".split()
        if self.is_compute:
            mac = self.mac[:-2] + f"{int(self.mac[-2:], 16) ^ 1:02x}"
            line += ["-m", "3072", "-nic", f"tap,ifname=tp-{self.name},script=no,downscript=no,model=virtio-net-pci,mac={mac}"]
        for disk in self.disks:
            line += ["-drive", f"file={disk},format=raw,if=virtio"]
        flags = "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 net.ifnames=0 no_timer_check cryptomgr.notests"
        self.process = subprocess.Popen([*line, "-append", f"{flags} mitigations=off"], stdin=subprocess.DEVNULL)

    def await_boot(self):
        def answers():
            assert self.process.poll() is None, f"{self.name} has ended:\n{(self.dir / 'console').read_text()}"
            return self.holds("udevadm settle")

        until(f"{self.name} runs sshd", answers, SECONDS)

    def start(self, line):
        return self.admin.start(f"ssh -oConnectTimeout=30 {self.name} {shlex.quote(f'set -e; {line}')}")

    def ended(self):
        self.process.wait(SECONDS)
        self.process = None

    def shut_down(self):
        # The session may end before the answer comes.
        self.answer("systemctl reboot")
        self.ended()

    def cut_power(self):
        self.process.kill()
        self.ended()

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if self.process and self.process.poll() is None:
            if failure:
                logs = self.answer("journalctl -q -n200 -u 'ceph*' -u 'loligo*' -u libvirtd; dmesg | tail -n50; "
                                   "tail -n100 /var/log/{ceph,loligo}/*.log /var/lib/loligo/agent/servers/*/*.log")[0]
                write(HOME / f"{self.name}.log", logs)
            self.cut_power()
        sh("; ".join(f"ip link del {tap}" for tap in self.taps))
