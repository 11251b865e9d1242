"""Compute hosts with a real libvirt on this machine, and guests that are only a boot sector."""

import shutil
import signal
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from harness.built import LOLIGO
from harness.cloud import IMAGES, Login
from harness.cluster import Cluster
from harness.process import Background, Word, run, succeeds
from harness.wait import wait_for, wait_until

Json = dict[str, Any]

SECTOR = 512
VERSION = {"openstack-api-version": "compute 2.79"}

# Behind the boot sector, the guest appends about nine sectors a second. Each begins with the number of its boot.
# The serial port gets a dot for each write that has succeeded. The first one that fails stops the guest.
WRITER = """
        .code16
        xor %ax, %ax
        mov %ax, %ds
        mov $1, %bl
seek:   incw block
        mov $0x4200, %ax
        call disk
        cmpb $0, 0x8000
        je append
        mov 0x8000, %bl
        inc %bl
        jmp seek
append: mov %bl, 0x8000
        mov $0x4300, %ax
        call disk
        mov $'.', %al
        mov $0x3f8, %dx
        out %al, %dx
        incw block
        sti
        hlt
        hlt
        jmp append
disk:   mov $packet, %si
        mov $0x80, %dl
        int $0x13
        jc refused
        ret
refused: mov $'!', %al
        mov $0x3f8, %dx
        out %al, %dx
        cli
        hlt
packet: .word 16, 1, 0x8000, 0
block:  .quad 0
        .org 510
        .word 0xaa55
"""

# Lays the folders below $0 over libvirt's, and hides KVM, as `loligo up` does.
ENTER = """for at in /etc /run /var/lib /var/log /var/cache; do
  mkdir -p "$0/${at##*/}"; mount --bind "$0/${at##*/}" $at/libvirt
done
[ ! -e /dev/kvm ] || { install -m 0 /dev/null "$0/no-kvm"; mount --bind "$0/no-kvm" /dev/kvm; }
exec "$@"
"""


def writer_disk() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        run("as --32 -o", f"{folder}/guest.o", stdin=WRITER)
        run("ld -m elf_i386 -Ttext 0x7c00 -e 0x7c00 --oformat binary -o", f"{folder}/guest", f"{folder}/guest.o")
        return Path(folder, "guest").read_bytes()[:SECTOR].ljust(1 << 20, b"\0")


class Site:
    """A cloud with one real host, which `loligo up` runs. Its servers are emulated, and have no network."""

    def __init__(self, cluster: Cluster, flags: str = "") -> None:
        self.cluster = cluster

        # Only in this run's own mounts. To try KVM, `up` would download a kernel, and tests have no network.
        if Path("/dev/kvm").exists():
            run("mount --bind /dev/null /dev/kvm")

        cluster.up(f"--cloud --empty {flags}")
        self.uri = f"qemu+unix:///system?socket={cluster.dir}/libvirt/run/libvirt-sock"
        self.cloud = Login.administrator(cluster.dir)

        flavor = {"id": "small", "name": "small", "vcpus": 1, "ram": 128, "disk": 1}
        self.cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": flavor})
        self.image = self.upload("writer")

    def upload(self, name: str, **properties: str) -> str:
        # The guest ignores the power button.
        properties["os_shutdown_timeout"] = "0"
        image = self.cloud.ok("POST", IMAGES, {"name": name, "disk_format": "raw", "container_format": "bare", **properties})
        self.cloud.ok("PUT", f"{IMAGES}/{image['id']}/file", writer_disk())
        return self.cloud.until("image", name, "active")["id"]

    def boot(self, name: str, **fields: Any) -> Json:
        server = {"name": name, "flavorRef": "small", "imageRef": self.image, "networks": "none", **fields}
        self.cloud.ok("POST", self.cloud.paths["server"], {"server": server}, VERSION)
        return self.cloud.until("server", name, "ACTIVE")

    def delete_servers(self) -> None:
        """Otherwise `loligo down` would wait a minute for them."""
        for server in self.cloud.all("server"):
            self.cloud.ok("DELETE", f"{self.cloud.paths['server']}/{server['id']}")
        wait_for("the servers to be gone", lambda: self.cloud.all("server"), [])

    def act(self, server: Json, action: Json, status: str) -> Json:
        self.cloud.ok("POST", f"{self.cloud.paths['server']}/{server['id']}/action", action, VERSION)
        return self.cloud.until("server", server["id"], status)


class ComputeHost:
    """A further host of a site, with its own libvirt. It has the same address as all else."""

    def __init__(self, site: Site, name: str, background: Background) -> None:
        self.site = site
        self.name = name
        self.dir = site.cluster.dir / name
        self.libvirt = self.dir / "libvirt"
        self.uri = f"qemu+unix:///system?socket={self.libvirt}/run/libvirt-sock"

        shutil.copytree(site.cluster.dir / "libvirt/etc", self.libvirt / "etc", ignore=shutil.ignore_patterns("*.xml"))
        for daemon in ["virtlogd", "libvirtd"]:
            words = [ENTER, self.libvirt, daemon, "--pid-file", self.dir / f"{daemon}.pid"]
            background.start(f"{name}-{daemon}", "unshare --mount --propagation slave sh -euc", *words)
            wait_until(f"the socket of {daemon}", (self.libvirt / f"run/{daemon.replace('libvirtd', 'libvirt')}-sock").exists)

        self.agent = self.start_agent(background)
        wait_until(f"{name} to be up", self.is_up)

    def start_agent(self, background: Background) -> subprocess.Popen[bytes]:
        cloud = self.site.cloud
        (self.dir / "agent").mkdir()
        (self.dir / "agent/secret").write_text(
            cloud.ok("POST", "/compute/agents", {"agent": {"host": self.name}})["agent"]["secret"]
        )

        flags: dict[str, Word] = {
            "dir": self.dir / "agent",
            "cloud": f"http://{cloud.address}/compute",
            "host": self.name,
            "tag": self.name,
            "ceph-conf": self.site.cluster.dir / "cloud/ceph.conf",
            "connect": self.uri,
            "libvirt-lib": self.libvirt / "lib",
            "virt-type": "qemu",
            "log-file": self.site.cluster.dir / f"log/agent-{self.name}.log",
        }
        return background.start(f"{self.name}-agent", LOLIGO, "agent", "-f", *(f"--{key}={flags[key]}" for key in flags))

    def is_up(self) -> bool:
        assert self.agent.poll() is None, f"the agent of {self.name} has ended"
        services = self.site.cloud.ok("GET", "/compute/v2.1/os-services")["services"]
        return any(service["host"] == self.name and service["state"] == "up" for service in services)

    def has_domain(self, server: Json) -> bool:
        return succeeds("virsh --connect", self.uri, "domstate", server["id"])

    def qemu(self, server: Json) -> int:
        return int((self.libvirt / f"run/qemu/{server['OS-EXT-SRV-ATTR:instance_name']}.pid").read_text())

    def console(self, server: Json) -> str:
        file = self.dir / f"agent/servers/{server['id']}/console.log"
        return file.read_text(errors="replace") if file.exists() else ""

    def freeze_agent(self) -> None:
        self.agent.send_signal(signal.SIGSTOP)

    def thaw_agent(self) -> None:
        self.agent.send_signal(signal.SIGCONT)
