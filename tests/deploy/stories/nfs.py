"""The role `nfs` and one table: Ganesha is installed, its address survives a power cut, and both go with the role."""

import time

from lab import boot, until
from storagelab import APPLY, THREE, write_file

HAS_COMPUTE_HOSTS = False
DOWNLOADS = ["nfs-ganesha", "nfs-ganesha-ceph", "libnfs-utils"]
ADDRESS = "10.77.0.100"
FILE = """
[hosts.ceph1]
roles = ["mon", "admin", "mds"]
osds = ["sdb"]

[hosts.ceph2]
roles = ["mon", {role}]
osds = ["sdb"]

[hosts.ceph3]
roles = ["mon", {role}]
osds = ["sdb"]
"""
URL = f"'nfs://{ADDRESS}/all/file?version=4'"


def story(lab):
    admin, *servers = lab.add(*THREE)
    write_file(admin, FILE.format(role=""))
    admin(APPLY)
    admin("loligo ceph fs volume create cephfs")
    admin("apt-get install -qq --no-install-recommends libnfs-utils")

    started = time.monotonic()
    write_file(admin, FILE.format(role='"nfs"') + f'\n[nfs]\naddress = "{ADDRESS}"\n')
    admin(APPLY)
    admin("loligo ceph nfs export create cephfs shares /all cephfs --client_addr 10.77.0.0/24")
    until("a file is written", lambda: admin.holds(f"nfs-cp cluster.toml {URL}"))
    admin(f"nfs-cat {URL} | cmp - cluster.toml")
    print(f"  from the table to the first file: {time.monotonic() - started:.0f} s", flush=True)

    def info():
        return admin.ceph("nfs cluster info")["shares"]

    [active] = [host for host in servers if host.name == info()["backend"][0]["hostname"]]
    [standby] = [host for host in servers if host.name in info()["standby"]]
    status = active("cat /proc/$(cat /var/lib/loligo/nfs/ganesha.pid)/status")
    assert "CapEff:\t0000000000000000" in status and "Uid:\t0" not in status, status
    assert not active.holds("systemctl is-active nfs-ganesha")

    process = "systemctl show -P MainPID loligo-nfs"
    before = active(process)
    admin(APPLY)
    assert active(process) == before

    active.cut_power()
    listing = f"timeout 5 nfs-ls 'nfs://{ADDRESS}/all?version=4' | grep file"
    until("the standby serves", lambda: admin.holds(listing), 180)
    assert info()["backend"][0]["hostname"] == standby.name
    until("the dead host is missed", lambda: f"nfs.{active.name}" in admin("loligo ceph health detail"), 180)

    boot(active)
    until("it stands by", lambda: info()["standby"] == [active.name], 120)

    write_file(admin, FILE.format(role=""))
    admin(f"{APPLY} --yes")
    for host in servers:
        assert not host.holds(f"systemctl is-enabled loligo-nfs || ip address | grep -F {ADDRESS}")
    assert admin.ceph("nfs export ls shares") == ["/all"]
