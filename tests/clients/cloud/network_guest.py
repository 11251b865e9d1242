"""A guest with a card for each mode of IPv6, extra DHCP options and a limit, behind a forwarded port: CLOUD-FOLDER."""

import base64
import shutil
import subprocess
import sys
import time
from pathlib import Path

from o_http import Cloud, same, wait

folder = sys.argv[1]
cloud = Cloud(folder)
COMPUTE, NETWORK = "/compute/v2.1", "/network/v2.0"
MODES = ["slaac", "dhcpv6-stateless", "dhcpv6-stateful"]
RATE, SIZE = 50_000, 600_000


def make(root, kind, **fields):
    return cloud.ok("POST", f"{root}/{kind.replace('_', '-')}s", {kind: fields})[kind]


def named(root, kind, name):
    return next(thing["id"] for thing in cloud.ok("GET", f"{root}/{kind}s")[f"{kind}s"] if thing["name"] == name)


def guest(script):
    """What a script prints in the guest; None if it fails."""
    options = ["BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=QUIET"]
    options += ["ConnectTimeout=30", "ControlMaster=auto", f"ControlPath={folder}/ssh", "ControlPersist=20"]
    ssh = ["ssh", "-F", "none", *(f"-o{option}" for option in options), "-i", key, "-p", "2222", f"root@{address}", "sh -e"]
    done = subprocess.run(ssh, input=script, stdout=subprocess.PIPE, text=True, timeout=120, check=False)
    return done.stdout.strip() if done.returncode == 0 else None


key = f"{folder}/key"
subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
cloud.ok("POST", f"{COMPUTE}/os-keypairs", {"keypair": {"name": "key", "public_key": Path(f"{key}.pub").read_text()}})
public = named(NETWORK, "network", "public")
router = make(NETWORK, "router", external_gateway_info={"network_id": public})["id"]
group = make(NETWORK, "security_group", name="guest")["id"]
make(NETWORK, "security_group_rule", security_group_id=group, direction="ingress", protocol="tcp")
ports = []
for number, mode in enumerate(MODES):
    network = make(NETWORK, "network")["id"]
    subnets = [{"ip_version": 4, "cidr": "10.7.0.0/24"}] * (number == 0)
    subnets += [{"ip_version": 6, "cidr": f"fd00:{number + 1}::/64", "gateway_ip": f"fd00:{number + 1}::1",
                 "ipv6_address_mode": mode, "ipv6_ra_mode": mode, "dns_nameservers": ["fd00::53"]}]
    for subnet in subnets:
        made = make(NETWORK, "subnet", network_id=network, **subnet)["id"]
        cloud.ok("PUT", f"{NETWORK}/routers/{router}/add_router_interface", {"subnet_id": made})
    options = [{"opt_name": "mtu", "opt_value": "1400"}, {"opt_name": "dns-server", "opt_value": "10.7.0.53"}]
    ports.append(make(NETWORK, "port", network_id=network, security_groups=[group], extra_dhcp_opts=options))
policy = cloud.ok("POST", f"{NETWORK}/qos/policies", {"policy": {"name": "slow"}})["policy"]["id"]
cloud.ok("POST", f"{NETWORK}/qos/policies/{policy}/bandwidth_limit_rules", {"bandwidth_limit_rule": {"max_kbps": RATE // 125}})
cloud.ok("PUT", f"{NETWORK}/ports/{ports[0]['id']}", {"port": {"qos_policy_id": policy}})
floating = make(NETWORK, "floatingip", floating_network_id=public)
address = floating["floating_ip_address"]
forwarding = {"protocol": "tcp", "external_port": 2222, "internal_port": 22, "internal_port_id": ports[0]["id"]}
cloud.ok("POST", f"{NETWORK}/floatingips/{floating['id']}/port_forwardings", {"port_forwarding": forwarding})

server = make(COMPUTE, "server", name="guest", imageRef=cloud.find("image", "tiny")["id"], key_name="key",
              flavorRef=named(COMPUTE, "flavor", "m1.tiny"), networks=[{"port": port["id"]} for port in ports])["id"]
cloud.until("server", server, "ACTIVE")
console = Path(f"{folder}/agent/servers/{server}/console.log")
wait("the guest's start", lambda: b"is ready" in console.read_bytes(), True, 300)
wait("ssh by the forwarded port", lambda: guest("hostname"), "guest")
same(guest("cat /sys/class/net/eth0/mtu /etc/resolv.conf"), "1400\nnameserver 10.7.0.53")

# busybox has no client of DHCPv6. The guest has this machine's C library, so it can run its dhclient.
program = base64.encodebytes(Path(shutil.which("dhclient")).read_bytes()).decode()
same(guest(f"""base64 -d >/tmp/dhclient <<END\n{program}END
    printf '#!/bin/sh\\necho $new_ip6_address $new_dhcp6_name_servers >>/tmp/$interface\\n' >/tmp/script
    chmod +x /tmp/dhclient /tmp/script; ip link set eth1 up; ip link set eth2 up"""), "")
for number, (mode, port) in enumerate(zip(MODES, ports, strict=True)):
    card, own = f"eth{number}", next(f["ip_address"] for f in port["fixed_ips"] if ":" in f["ip_address"])
    wait(f"the router of {card}", lambda c=card: "default via fe80::" in guest(f"ip -6 route show dev {c}"), True)
    wait(f"the addresses of {card}", lambda c=card: "tentative" in guest(f"ip -6 address show dev {c}"), False)
    if mode != "slaac":
        flags = f"-6 {'-S' * (mode == 'dhcpv6-stateless')} -1 -sf /tmp/script -lf /tmp/{card}.leases --no-pid"
        guest(f"/tmp/dhclient {flags} {card} >/dev/null 2>&1 </dev/null")
        wait(mode, lambda c=card: guest(f"cat /tmp/{c}"), f"{own} " * (mode == "dhcpv6-stateful") + "fd00::53")
    if mode == "dhcpv6-stateful":
        guest(f"ip address add {own}/64 dev {card}")
    assert f"{own}/64" in guest(f"ip -6 address show dev {card}"), mode
    wait(f"the router's answer on {card}", lambda n=number: guest(f"ping -6 -q -c 1 -W 2 fd00:{n + 1}::1") is not None, True)
    print(f"{mode}: {own}", flush=True)

began = time.monotonic()
same(len(guest(f"head -c {SIZE} /dev/zero")), SIZE)
took = time.monotonic() - began
print(f"at {RATE} B/s, {SIZE} bytes took {took:.1f} s")
# The bucket begins full, with one second's worth and the smallest burst.
assert took >= (SIZE - RATE - 66_000) / RATE
