"""The gateways' `iscsi_address` under systemd: it is added, outlives its holder's power, and is taken away."""

from lab import WORK, Host, Lab, boot, sh, until, write
from storagelab import store_data

SHARED = "10.77.0.50"
TARGET = "iqn.2025-01.test:data"
FILE = """public_network = "10.77.0.0/24"
iscsi_pools = ["data"]
{address}
[hosts.ceph1]
roles = ["mon", "admin"]
osds = ["sdb"]
[hosts.ceph2]
roles = ["mon", "iscsi"]
osds = ["sdb"]
[hosts.ceph3]
roles = ["mon", "iscsi"]
osds = ["sdb"]
"""
PROCESS = "systemctl show -P MainPID loligo-iscsi"


def story(lab: Lab) -> None:
    admin, *gateways = lab.add("ceph1", "ceph2", "ceph3")
    folder = admin.root / "root/my-cluster"

    def apply(address: str | None, *words: str, code: int = 0) -> None:
        write(folder / "cluster.toml", FILE.format(address=f'iscsi_address = "{address}"' if address else ""))
        admin("loligo deploy apply cluster.toml --yes", *words, code=code)

    def holders() -> list[Host]:
        return [host for host in gateways if host.process and host.holds(f"ip -4 address | grep -F {SHARED}/")]

    def read_at(portal: str) -> None:
        sh(f"timeout 120 qemu-img dd -f raw bs=1M if=iscsi://user%twelve.bytes@{portal}/{TARGET}/0 of={WORK}/copy")
        sh(f"cmp {WORK}/copy {folder}/data")

    apply(None)
    store_data(admin)
    admin(f"loligo iscsi export add {TARGET} data/data")
    admin(f"echo twelve.bytes | loligo iscsi login add {TARGET} user --secret-file -")

    before = [host(PROCESS) for host in gateways]
    apply("192.0.2.50", "192.0.2.50 is not a host address in public_network", code=1)
    assert [host(PROCESS) for host in gateways] == before

    apply(SHARED)
    [first] = until("a gateway holds the address", holders)
    read_at(SHARED)

    first.cut_link()
    first.cut_power()
    until("the other gateway holds the address", holders)
    read_at(SHARED)

    boot(first)
    until("both gateways serve", lambda: admin("loligo iscsi gateway ls").split().count("up") == 2)
    assert len(holders()) == 1

    apply(None)
    until("nobody holds the address", lambda: not holders())
    for host in gateways:
        assert host("systemctl show -P AmbientCapabilities loligo-iscsi") == ""
        read_at(host.address)
