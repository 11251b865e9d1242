"""Emulated machines, for what real hosts have and containers lack.

A machine boots Debian's own kernel and initramfs. It has systemd with its usual units, AppArmor, Linux's KVM module
on an emulated AMD processor, NVMe drives, a bond of two cards, and a firewall that opens only the manual's ports.
"""

import functools
import http.server
import os
import re
import shlex
import socket
import subprocess
import threading
import time
import uuid
from dataclasses import dataclass
from pathlib import Path

from lab import COMPUTE_PACKAGES, HOME, NAMES, PACKAGES, ROOT, WORK, Host, Lab, bootstrap, sh, until, write

# Linux's KVM module runs on this emulated processor. With XSAVE, a nested Linux fails to return from its first signal.
PROCESSOR = "EPYC,+svm,+npt,-avx,-avx2,-fma,-f16c,-xsave,-xsaveopt,-xgetbv1"
# An emulated processor is slow, and may share a real one.
SECONDS = 1200
SLOW_MACHINE = "no_timer_check cryptomgr.notests mitigations=off init_on_alloc=0 systemd.default_timeout_start_sec=600"
BASE = [*PACKAGES.split(","), "linux-image-amd64", "apparmor", "nftables", "needrestart", "smartmontools", "wget", "e2fsprogs"]
SERVICES = [*COMPUTE_PACKAGES.split(), "swtpm-tools", "nfs-ganesha", "nfs-ganesha-ceph", "tcpdump"]
# Those of them that a machine has, and libc, come again as updates. Their scripts restart systemd, libvirt and the firewall.
UPDATES = "systemd nftables libvirt-daemon-system"
REPOSITORY_URL = "http://10.77.0.254:8000"
APT = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a apt-get -qq --no-install-recommends"

NETWORK = {
    "bond0.netdev": "[NetDev]\nName=bond0\nKind=bond\n[Bond]\nMode=active-backup\nMIIMonitorSec=100ms\n",
    "bond0.network": "[Match]\nName=bond0\n[Network]\nAddress={address}/24\nLinkLocalAddressing=no\n",
    "bonded.network": "[Match]\nName=eth0 eth1\n[Network]\nBond=bond0\n",
    "public.netdev": "[NetDev]\nName=br-public\nKind=bridge\n",
    "public.network": "[Match]\nName=br-public\n[Link]\nRequiredForOnline=no\n[Network]\nLinkLocalAddressing=no\n",
    "uplink.network": "[Match]\nName=eth2\n[Network]\nBridge=br-public\n",
}
# The bridge of the lab that each card is plugged into.
CARDS = ["lab0", "lab0", "lab1"]
FIREWALL = """flush ruleset
table inet filter {{
    chain input {{
        type filter hook input priority filter; policy drop
        iif lo accept
        ct state established,related accept
        meta l4proto icmp accept
        tcp dport {{ 22, {tcp} }} accept
        udp dport {{ {udp} }} accept
    }}
}}
"""


@dataclass(frozen=True)
class System:
    """An installation of Debian, as the image of a disk. It is built once, with the network."""

    name: str
    suite: str
    packages: tuple[str, ...]

    @property
    def folder(self) -> Path:
        return HOME / f"machine-{self.name}"

    def build(self) -> None:
        packages = ",".join([*BASE, *self.packages])
        stamp = self.folder / "packages"
        if stamp.exists() and stamp.read_text() == packages:
            return

        root = self.folder / "root"
        root.mkdir(parents=True, exist_ok=True)
        bootstrap(self.suite, root, packages)

        apt = "chroot . apt-get -qq -oAcquire::Check-Valid-Until=false"
        updates = " ".join(name for name in UPDATES.split() if (root / f"var/lib/dpkg/info/{name}.list").exists())
        sh(f"""cd {root}; {apt} update; {apt} download libc6 {updates}; mkdir srv/updates; mv *.deb srv/updates
            rm -rf etc/apt/sources.list var/lib/apt/lists/* var/lib/dbus/machine-id
            chroot . systemctl enable systemd-networkd nftables; touch etc/.updated var/.updated
            cp -L vmlinuz initrd.img ..; rm -f ../system.raw; mke2fs -q -t ext4 -d . ../system.raw 12G""")
        sh(f"rm -rf --one-file-system {root}")
        write(stamp, packages)


DEBIAN_12 = System("debian12", "bookworm", tuple(SERVICES))
DEBIAN_13 = System("debian13", "trixie", tuple(SERVICES))


def documented_ports(protocol: str) -> str:
    """The ports of the manual's table, as a set of nftables."""
    table = Path("docs/reference/security.md").read_text().split("## Ports")[1].split("\n## ")[0]
    cells = [row.split("|")[1] for row in table.splitlines() if row.startswith("|")]
    ranges = [found for cell in cells if protocol in cell for found in re.findall(r"\b(\d+)(?: to (\d+))?", cell)]
    ports = {port for first, last in ranges for port in range(int(first), int(last or first) + 1)}
    return ", ".join(map(str, sorted(ports)))


class Machine(Host):
    """Its system is on nvme0n1, and its blank `drives` are nvme1n1 and so on. Lines run by ssh."""

    def __init__(self, name: str, system: System, drives: int = 0, has_iommu: bool = False) -> None:
        self.name = name
        self.has_iommu = has_iommu
        self.system = system
        self.dir = WORK / name
        self.address = f"10.77.0.{NAMES[name]}"
        self.is_compute = name.startswith(("compute", "host"))
        self.uuid = uuid.uuid4()
        self.process = None

        self.dir.mkdir()
        self.drives = [self.dir / f"drive{n}" for n in range(drives + 1)]
        sh(f"cp --sparse=always {system.folder}/system.raw {self.drives[0]}")
        for drive in self.drives[1:]:
            sh(f"truncate -s 6G {drive}")
        self.configure()

        self.cables = {f"t{n}-{name}": bridge for n, bridge in enumerate(CARDS)}
        for tap in self.cables:
            sh(f"ip tuntap add {tap} mode tap")
        self.restore_link()

    def configure(self) -> None:
        """Does what an installer and the operator's first hour would."""
        root = self.dir / "root"
        sh(f"mkdir {root}; mount -o loop {self.drives[0]} {root}")
        sh(f"cd {ROOT}; cp -a --parents root/.ssh root/my-cluster etc/ssh/ssh_host_* {root}")

        write(root / "etc/hostname", f"{self.name}\n")
        write(root / "etc/machine-id", f"{self.uuid.hex}\n")
        write(root / "etc/hosts", "127.0.0.1 localhost\n" + "".join(f"10.77.0.{n} {host}\n" for host, n in NAMES.items()))
        write(root / "etc/fstab", "/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_drive0 / ext4 defaults 0 1\n")
        write(root / "etc/nftables.conf", FIREWALL.format(tcp=documented_ports("TCP"), udp=documented_ports("UDP")))
        for file, text in NETWORK.items():
            write(root / f"etc/systemd/network/10-{file}", text.format(address=self.address))

        # As `deploy` does when it installs Ganesha itself.
        (root / "etc/systemd/system/nfs-ganesha.service").symlink_to("/dev/null")
        sh(f"umount {root}")

    def drive(self, number: int) -> str:
        """Linux numbers NVMe drives in the order in which they answer, so only this name stays."""
        return f"/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_drive{number}"

    def power_on(self, has_carrier: bool = True) -> None:
        # QEMU's model of Intel's IOMMU also serves an AMD processor. It must come before all other devices.
        iommu = "-device intel-iommu,intremap=on,caching-mode=on" * self.has_iommu
        line = f"""qemu-system-x86_64 -machine q35 {iommu} -accel tcg -cpu {PROCESSOR} -m 4G -uuid {self.uuid} -S
            -nodefaults -display none -no-reboot -serial file:{self.dir}/console -device virtio-rng-pci
            -monitor unix:{self.dir}/monitor,server,nowait
            -kernel {self.system.folder}/vmlinuz -initrd {self.system.folder}/initrd.img""".split()
        for n, drive in enumerate(self.drives):
            line += ["-drive", f"file={drive},format=raw,if=none,id=drive{n},discard=unmap"]
            line += ["-device", f"nvme,drive=drive{n},serial=drive{n}"]
        for n, tap in enumerate(self.cables):
            line += ["-netdev", f"tap,id=cable{n},ifname={tap},script=no,downscript=no"]
            line += ["-device", f"virtio-net-pci,id=card{n},netdev=cable{n},mac=02:77:00:00:{n + 2:02x}:{NAMES[self.name]:02x}"]

        flags = f"root={self.drive(0)} ro console=ttyS0 quiet panic=-1 net.ifnames=0"
        flags += " intel_iommu=on iommu=pt" * self.has_iommu
        (self.dir / "monitor").unlink(missing_ok=True)
        with open(self.dir / "qemu.log", "w") as log:
            words = [*line, "-append", f"{flags} {SLOW_MACHINE}"]
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stderr=log)

        until(f"{self.name} has a monitor", (self.dir / "monitor").exists)
        self.set_carrier(has_carrier)
        self.monitor("cont")

    def monitor(self, command: str) -> None:
        with socket.socket(socket.AF_UNIX) as monitor:
            monitor.connect(str(self.dir / "monitor"))
            monitor.sendall(f"{command}\n".encode())
            said = b""
            while said.count(b"(qemu) ") < 2:
                part = monitor.recv(4096)
                assert part, f"{self.name} has ended at {command}"
                said += part

    def set_carrier(self, is_on: bool, cards: tuple[int, ...] = (0, 1, 2)) -> None:
        """As a switch does that gets or loses its power."""
        for card in cards:
            self.monitor(f"set_link card{card} {'on' if is_on else 'off'}")

    def await_boot(self) -> None:
        def answers() -> bool:
            assert self.process.poll() is None, sh(f"cd {self.dir}; tail -v console qemu.log")
            return self.holds("udevadm settle") or time.sleep(1)

        until(f"{self.name} runs sshd", answers, SECONDS)

    def start(self, line: str) -> subprocess.Popen:
        # A login takes seconds here, so all lines share one.
        ssh = f"""ssh -F none -i {ROOT}/root/.ssh/id_ed25519 -oUserKnownHostsFile={ROOT}/root/.ssh/known_hosts
            -oBatchMode=yes -oLogLevel=error -oConnectTimeout=60
            -oControlMaster=auto -oControlPersist=yes -oControlPath=/run/ssh-{self.name}-{self.process.pid}""".split()
        words = [*ssh, f"root@{self.address}", f"timeout {SECONDS} bash -ec {shlex.quote(line)} 2>&1"]
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    def ended(self) -> None:
        self.process.wait(SECONDS)
        self.process = None

    def shut_down(self) -> None:
        self("systemd-run --quiet --on-active=1 systemctl poweroff")
        self.ended()

    def cut_power(self) -> None:
        self.process.kill()
        self.ended()

    def reboot(self) -> None:
        self.shut_down()
        self.power_on()
        self.await_boot()

    def upgrade_debian(self) -> None:
        """As `apt upgrade` with needrestart's automatic restarts, and then a night's log rotation."""
        self(f"{APT} -oDpkg::Options::=--force-confold install --reinstall /srv/updates/*.deb")
        self("logrotate -f /etc/logrotate.conf")

    def check_apparmor(self) -> None:
        """It is on, and has refused nothing since the boot."""
        assert self("cat /sys/module/apparmor/parameters/enabled") == "Y"
        denials = self.answer("""journalctl -qb _TRANSPORT=kernel _TRANSPORT=audit | grep 'apparmor="DENIED"'""")[0]
        assert not denials, denials

    def remove(self, has_failed: bool) -> None:
        if self.process and self.process.poll() is None:
            if has_failed:
                logs = "journalctl -qb -n1500; tail -n200 /var/log/{ceph,loligo,libvirt/qemu}/*.log"
                write(HOME / f"{self.name}.log", self.answer(f"{logs} /var/lib/loligo/agent/servers/*/*.log")[0])
            self.cut_power()
        sh("; ".join(f"ip link del {tap}" for tap in self.cables))


class Room:
    """A lab in which the hosts that `systems` names are machines, and a web server has the signed repository."""

    def __init__(self, lab: Lab, drives: int = 0, package: str = "loligo", has_iommu: bool = False, **systems: System) -> None:
        self.lab = lab
        self.has_iommu = has_iommu
        self.drives = drives
        self.package = package
        self.systems = systems
        self.machines: list[Machine] = []

        # Nobody has a program but by the package.
        sh(f"rm {WORK}/shared/bin/*; cp {os.environ['REPOSITORY']}/loligo.gpg {WORK}/shared")
        files = functools.partial(QuietFiles, directory=os.environ["REPOSITORY"])
        self.server = http.server.ThreadingHTTPServer(("10.77.0.254", 8000), files)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def ship_client_lib(self) -> None:
        """The package has it."""

    def boot(self, *names: str) -> list[Host]:
        machines = [Machine(name, self.systems[name], self.drives, self.has_iommu) for name in names if name in self.systems]
        self.machines += machines
        for machine in machines:
            machine.power_on()

        containers = self.lab.add(*(name for name in names if name not in self.systems))
        for container in containers:
            # Its commands wait for the machines.
            container.line_seconds = 2 * SECONDS
        for machine in machines:
            machine.await_boot()
        return sorted(machines + containers, key=lambda host: names.index(host.name))

    def install(self, host: Host) -> None:
        """The steps of docs/start/install.md. A container has no wget."""
        is_machine = isinstance(host, Machine)
        key = "/etc/apt/keyrings/loligo.gpg"
        host(f"wget -qO {key} {REPOSITORY_URL}/loligo.gpg" if is_machine else f"cp /lab/loligo.gpg {key}")
        host(f"""rm -f /etc/apt/sources.list
            echo "deb [signed-by={key}] {REPOSITORY_URL} ./" >/etc/apt/sources.list.d/loligo.list
            apt-get -qq update; {APT} install '{self.package}'
            sync""")

    def add(self, *names: str) -> list[Host]:
        hosts = self.boot(*names)
        for host in hosts:
            self.install(host)
        return hosts

    def __enter__(self) -> "Room":
        return self

    def __exit__(self, failure: type | None, *_: object) -> None:
        for machine in self.machines:
            machine.remove(has_failed=failure is not None)
        self.server.shutdown()
        self.server.server_close()


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass
