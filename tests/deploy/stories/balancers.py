"""A load balancer in front of three real guests, while a member dies and the balancer's host loses its power."""

import socket
import time
from collections import Counter

from cloudlab import NETWORK, Cloud
from lab import until

API = "/load-balancer/v2/lbaas"
WEIGHTS = {"a": 3, "b": 2, "c": 1}
SERVE = "mkdir -p /tmp/www; echo {name} >/tmp/www/index.html; busybox httpd -p 8000 -h /tmp/www"


def who(address, port, seconds=10):
    try:
        with socket.create_connection((address, port), seconds) as connection:
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return connection.makefile().read().split()[-1]
    except (OSError, IndexError):
        return None


def open_subnet(cloud):
    """Lets the network `private`, and so its balancers, reach the guests. Answers its subnet."""
    api = cloud.api
    [subnet] = api("GET", f"{NETWORK}/subnets?network_id={cloud.network_id('private')}&ip_version=4")["subnets"]
    [group] = api("GET", f"{NETWORK}/security-groups?name=default&project_id={api.project}")["security_groups"]
    api.network("security_group_rule", security_group_id=group["id"], direction="ingress", remote_ip_prefix=subnet["cidr"])
    return subnet


def story(lab):
    cloud = Cloud(lab, members=1)
    api, subnet = cloud.api, open_subnet(cloud)
    monitor = {"type": "HTTP", "delay": 2, "timeout": 2, "max_retries": 1, "max_retries_down": 2}
    pool = {"name": "web", "protocol": "HTTP", "lb_algorithm": "ROUND_ROBIN", "healthmonitor": monitor}
    listeners = [{"protocol": p, "protocol_port": n, "default_pool": {"name": "web"}} for p, n in (("TCP", 80), ("HTTP", 88))]
    new = {"vip_subnet_id": subnet["id"], "pools": [pool], "listeners": listeners}
    balancer = api("POST", f"{API}/loadbalancers", {"loadbalancer": new})["loadbalancer"]
    public = api.network("floatingip", floating_network_id=cloud.network_id("public"), port_id=balancer["vip_port_id"])
    address, members = public["floating_ip_address"], f"{API}/pools/{balancer['pools'][0]['id']}/members"
    [other] = {"compute1", "compute2"} - {balancer["host"]}
    guests = dict(zip(WEIGHTS, cloud.boot(**dict.fromkeys(WEIGHTS, other)), strict=True))
    for name, guest in guests.items():
        guest(SERVE.format(name=name))
    all_three = [{"name": n, "address": g.address, "protocol_port": 8000, "weight": WEIGHTS[n]} for n, g in guests.items()]
    api("PUT", members, {"members": all_three})

    def health():
        return {member["name"]: member["operating_status"] for member in api("GET", members)["members"]}

    def shares(port, count):
        return Counter(who(address, port) for _ in range(count))

    until("all members are online", lambda: health() == dict.fromkeys(WEIGHTS, "ONLINE"))
    for port in 80, 88:
        assert (seen := shares(port, 60)) == {"a": 30, "b": 20, "c": 10}, seen
    own = guests["c"](f"for n in 1 2 3 4 5 6; do busybox wget -qO- http://{balancer['vip_address']}/; done")
    assert Counter(own.split()) == WEIGHTS, own

    guests["b"].action({"pause": None})
    until("the guest stands still", lambda: guests["b"].show()["status"] == "PAUSED")
    began = time.monotonic()
    until("the dead member is out", lambda: health()["b"] == "ERROR", 10)
    print(f"  a dead member was out after {time.monotonic() - began:.1f} s; its monitor needs up to 6 s", flush=True)
    for port in 80, 88:
        assert set(seen := shares(port, 20)) == {"a", "c"}, seen

    began = time.monotonic()
    cloud.hosts[balancer["host"]].cut_power()
    until("new connections succeed again", lambda: all(who(address, port, 0.5) in ("a", "c") for port in (80, 88)), 60)
    print(f"  new connections succeeded {time.monotonic() - began:.1f} s after the host was killed", flush=True)
    assert api("GET", f"{API}/loadbalancers/{balancer['id']}")["loadbalancer"]["host"] == other
    until("the new host knows the members", lambda: health() == {"a": "ONLINE", "b": "ERROR", "c": "ONLINE"}, 10)
    assert set(seen := shares(80, 20)) == {"a", "c"}, seen
