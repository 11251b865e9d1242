"""`deploy status` names what works now, or is not yet needed, and will fail later."""

import json

from lab import Lab, sh
from storagelab import APPLY, write_file

FILE = """public_network = "10.77.0.0/24"
[hosts.host1]
roles = ["mon", "admin", "cloud"]
osds = ["sdb"]
[hosts.host2]
roles = ["mon", "compute"]
hypervisor = "fake"
bridges = { office = "br-office" }
osds = ["sdb"]
[hosts.host3]
roles = ["mon"]
osds = ["sdb"]
"""


def story(lab: Lab) -> None:
    hosts = one, two, three = lab.add("host1", "host2", "host3")
    write_file(one, FILE)
    one(f"{APPLY} --yes", "the bridge br-office of the physical network office is missing")

    def warnings() -> list[str]:
        rows = json.loads(one("loligo deploy status --json 2>/dev/null"))
        return [f"{row['host']}: {text}" for row in rows for text in row["warnings"]]

    def expect(*beginnings: str) -> None:
        found = warnings()
        assert len(found) == len(beginnings), found
        assert all(map(str.startswith, found, beginnings)), found

    expect("host2: the bridge br-office of the physical network office is missing")
    two("ip link add br-office type bridge")
    expect()

    three("systemctl -q disable ceph-osd.target ceph-mon@host3")
    no_boot = "host3: no boot would start"
    expect(f"{no_boot} mon.host3; run `systemctl enable ceph-mon@host3.service`", f"{no_boot} osd.")
    one("loligo deploy status", "[host3] warning: no boot would start osd.", "systemctl enable ceph-osd.target")
    three("systemctl -q enable ceph-osd.target ceph-mon@host3")

    three("systemctl -q mask ceph-mon.target")
    expect(f"{no_boot} mon.host3; run `systemctl unmask ceph-mon.target`")
    three("systemctl -q unmask ceph-mon.target")

    # A new working folder knows every host.
    one("mkdir ../new; cd ../new; loligo deploy config pull host1; grep -c host[123]: *hosts*", "3")

    rules = "add table inet f; add chain inet f i { type filter hook input priority 0; }; add rule inet f i"
    two(f"nft '{rules} tcp dport 9 drop'")
    three(f"nft '{rules} ip saddr {two.address} tcp dport 6789 reject with tcp reset'")
    expect("host1: it does not reach TCP port 9 of host2", "host2: it does not reach TCP port 6789 of host3")
    for host in [two, three]:
        host("nft delete table inet f")

    for host in hosts:
        sh(f"ip link set vb-{host.name} mtu 9000")
    for host in [one, two]:
        host("ip link set host0 mtu 9000")
    expect("host1: its MTU toward host3", "host2: its MTU toward host3")

    # The switch's port was forgotten. ssh keeps to small packets, as from a workstation.
    for hook, end in [("output", "dport"), ("input", "sport")]:
        chain = f"add table inet f; add chain inet f {hook} {{ type filter hook {hook} priority 0; }}"
        one(f"nft '{chain}; add rule inet f {hook} tcp {end} 22 tcp flags syn tcp option maxseg size set 1400'")
    three("ip link set host0 mtu 9000")
    sh(f"ip link set vb-{three.name} mtu 1500")
    lost = "packets of 9000 bytes to"
    expect(f"host1: {lost} host3", f"host2: {lost} host3", f"host3: {lost} host1", f"host3: {lost} host2")
