"""The manual's steps put a guest on the office LAN of a cloud of one host, and a PC of that LAN logs in to it."""

import os
import re
import shutil
import sys
from pathlib import Path

from cloudlab import SSH_KEY
from lab import ROOT, WORK, Disk, Host, boot, sh, until, write

sys.path.append(str(Path(__file__).resolve().parents[2] / "clients/cloud/support"))
import tutorial  # noqa: E402

DOWNLOADS = ["ifupdown", "bridge-utils"]
WORKSTATION = WORK / "workstation"
ON_PC = "ip netns exec office-pc"
SSH = "ssh -F none -oBatchMode=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null"


def boot_host(lab):
    """A bare host with three disks, and with the tools for `/etc/network/interfaces`."""
    host = Host("compute1")
    lab.hosts.append(host)
    host.disks = {name: Disk(host.dir / name, "8G") for name in ["sdb", "sdc", "sdd"]}
    write(host.root / "etc/hostname", "host1\n")
    boot(host)

    for package in DOWNLOADS:
        sh(f"cp {ROOT}/var/cache/apt/archives/{package}_*.deb {WORK}/shared")
    host("dpkg -i /lab/*.deb")

    return host


def plug_in_office(host):
    """A switch that joins the host's card `eno2` and a PC. The workstation has no address there."""
    sh(f"""ip link add office up type bridge
        ip link add to-host up master office type veth peer name eno2 netns {host.pid}
        ip netns add office-pc
        ip link add to-pc up master office type veth peer name eth0 netns office-pc
        {ON_PC} ip address add 192.0.2.1/24 dev eth0
        {ON_PC} ip link set eth0 up""")


def section(page, heading):
    """The text from a heading of the manual to the next one."""
    text = (tutorial.PAGES.parent / page).read_text()
    return text.split(f"## {heading}\n")[1].split("\n##")[0]


def block(text, language):
    return re.search(rf"```{language}\n(.*?)```", text, re.S)[1]


def run_on_workstation(host, text):
    ssh_config = f"Host host1\nHostName {host.address}\nIdentityFile {SSH_KEY}\n"
    tutorial.run(text, WORKSTATION, WORK / "shared/bin", ssh_config)


def story(lab):
    host = boot_host(lab)
    plug_in_office(host)
    WORKSTATION.mkdir()
    shutil.copy(os.environ["GUEST_DISK"], WORKSTATION / "tiny.raw")

    # The tutorial asks for this key on hosts without KVM.
    deployment = section("operate/planning.md", "Deploy on a single host")
    run_on_workstation(host, deployment.replace("[hosts.host1]\n", '[hosts.host1]\nhypervisor = "qemu"\n'))

    guide = section("cloud/networks.md", "How do I put a guest straight on the office LAN?")
    write(host.root / "etc/network/interfaces", block(guide, "text"))
    host("ifup br-office")

    with open(WORKSTATION / "cluster.toml", "a") as file:
        file.write(block(guide, "ini"))
    run_on_workstation(host, "```console\n$ loligo deploy apply cluster.toml\n...\n$ . ./openrc\n```\n" + guide)

    ping, login = block(guide, "sh").splitlines()
    login = login.replace("ssh", SSH, 1)
    until("the PC logs in", lambda: sh(f"cd {WORKSTATION}; {ON_PC} timeout 60 {login} || true") == "intranet", 300)
    sh(f"{ON_PC} {ping}")

    # This makes the bridge anew, without its guests.
    host("ifdown br-office; ifup br-office")
    until("the guest is plugged in again", lambda: " 0% packet loss" in sh(f"{ON_PC} {ping} || true"), 120)
