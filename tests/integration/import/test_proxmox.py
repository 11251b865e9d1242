"""The firewall of a guest of Proxmox becomes a security group."""

import json
from pathlib import Path

from harness.cloud import Login
from harness.cluster import loligo, loligo_refuses

GUEST = """name: wiki
ipconfig0: ip=10.0.0.5/24
net0: virtio=BC:24:11:5E:00:02,bridge=vmbr0,firewall=1
smbios1: uuid=0f9a2b64-1d6c-4c0e-9f0a-3d1f0c1b2a3e
virtio0: ceph:vm-101-disk-0,size=1G,backup=0
"""
FIREWALL = """[OPTIONS]
enable: 1
policy_out: DROP

[RULES]
IN DROP -source 10.0.0.0/9
GROUP admins
OUT Ping(ACCEPT)
OUT ACCEPT -p gre -dest 192.0.2.1
"""
CLUSTER = "[OPTIONS]\nenable: 1\n[IPSET office]\n10.0.0.0/8\n[group admins]\nIN SSH(ACCEPT) -source +dc/office\n"
FIELDS = "direction", "ethertype", "protocol", "port_range_min", "remote_ip_prefix"


def test_a_port_gets_the_rules_of_its_firewall(own_cluster):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 8G")
    cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    cluster.up("--cloud --empty --fake-hypervisor")
    admin = Login.administrator(cluster.dir)

    network = admin.ok("POST", "/network/v2.0/networks", {"network": {}})["network"]["id"]
    admin.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.0.0.0/24", "ip_version": 4}})
    loligo("rbd create --size 1G volumes/vm-101-disk-0")
    Path("101.conf").write_text(GUEST)
    Path("101.fw").write_text(FIREWALL, newline="\r\n")

    command = f"import proxmox 101.conf --firewall 101.fw --json --project admin --network vmbr0={network} --dir {cluster.dir}"
    loligo_refuses(1, "uses the group admins", command)
    Path("cluster.fw").write_text(CLUSTER)
    [finding] = json.loads(loligo(command))["findings"]
    assert "virtio0 has backup=0" in finding["message"]

    [port] = admin.ok("GET", "/network/v2.0/ports?name=wiki-net0")["ports"]
    assert port["port_security_enabled"]
    [group] = port["security_groups"]
    rules = admin.ok("GET", f"/network/v2.0/security-groups/{group}")["security_group"]["security_group_rules"]
    assert {tuple(rule[field] for field in FIELDS) for rule in rules} == {
        ("ingress", "IPv4", "tcp", 22, "10.128.0.0/9"),
        ("egress", "IPv4", "icmp", 8, None),
        ("egress", "IPv6", "ipv6-icmp", 128, None),
        ("egress", "IPv4", "47", None, "192.0.2.1/32"),
    }

    assert all(row["new"] == 0 for row in json.loads(loligo(command))["records"])

    surplus = f"--network vmbr9={network} --storage sdd=ceph --storage ceph=ceph"
    notes = [finding["message"] for finding in json.loads(loligo(f"{command} {surplus}"))["findings"]]
    assert [note for note in notes if "no effect" in note] == [
        f"--network vmbr9={network} has no effect: nothing of this VM is on vmbr9.",
        "--storage sdd=ceph has no effect: nothing of this VM is on sdd.",
    ]

    Path("101.fw").write_text(FIREWALL.replace("GROUP admins", ""))
    assert f"security-group wiki-net0 ({group})" in loligo(command)
