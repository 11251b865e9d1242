"""The commands of docs/start/three-hosts.md work, and print what that page shows."""

import os
import shutil
import sys
from pathlib import Path

from cloudlab import SSH_KEY
from lab import WORK, Disk, Host, boot, write

sys.path.append(str(Path(__file__).resolve().parents[2] / "clients/cloud/support"))
import tutorial  # noqa: E402


def story(lab):
    # The page's hosts are the lab's compute hosts, each with a disk and another name.
    hosts = {f"host{n}": Host(f"compute{n}") for n in (1, 2, 3)}
    lab.hosts += hosts.values()
    for name, host in hosts.items():
        host.disks["sdb"] = Disk(host.dir / "sdb", "8G")
        write(host.root / "etc/hostname", f"{name}\n")
    boot(*hosts.values())

    workstation = WORK / "workstation"
    workstation.mkdir()
    shutil.copy(os.environ["GUEST_DISK"], workstation / "tiny.raw")
    page = (tutorial.PAGES / "three-hosts.md").read_text().replace("/tmp/cloud", str(workstation))
    # As the page says for hosts without KVM.
    page = page.replace('osds = ["sdb"]\n', 'osds = ["sdb"]\nhypervisor = "qemu"\n')
    ssh_config = "".join(f"Host {name}\nHostName {host.address}\nIdentityFile {SSH_KEY}\n" for name, host in hosts.items())
    tutorial.run(page, workstation, WORK / "shared/bin", ssh_config)
