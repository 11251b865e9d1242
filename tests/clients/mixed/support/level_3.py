"""What format level 3 adds to a saved cluster: an erasure coded pool, a load balancer, a trunk and a second factor.

level_3.py fill DIR      makes them
level_3.py append DIR    overwrites a part of a stripe, for the journals
level_3.py show DIR      prints them as JSON
level_3.py check DIR     compares them with DIR/level_3.json, and scrubs the pool
"""

import json
import sys
from pathlib import Path

import rados
from contents import command, differences, digest, pattern
from o_http import LIMIT, Cloud, same, wait

POOL = "coded"
LBAAS, NETWORK = "/load-balancer/v2/lbaas", "/network/v2.0"
STATUSES = {"status", "operating_status", "provisioning_status"}


def fill_pool(cluster):
    command(cluster, "osd erasure-code-profile set", name=POOL, profile=["k=2", "m=1", "crush-failure-domain=osd"])
    command(cluster, "osd pool create", pool=POOL, pg_num=1, pool_type="erasure", erasure_code_profile=POOL, autoscale_mode="off")
    command(cluster, "osd pool set", pool=POOL, var="allow_ec_overwrites", val="true")
    command(cluster, "osd pool application enable", pool=POOL, app="saved")
    cluster.wait_for_latest_osdmap()
    with cluster.open_ioctx(POOL) as pool:
        for name, size in [("empty", 0), ("small", 100), ("large", 300_007)]:
            pool.write_full(name, pattern(name, size))
            pool.set_xattr(name, "color", name.encode())
        pool.create_snap("first")
        pool.write("large", b"overwritten", 70_001)


def show_pool(cluster):
    with cluster.open_ioctx(POOL) as pool:
        names = sorted(o.key for o in pool.list_objects())
        heads = [[name, digest(pool.read(name, 1 << 20)), pool.get_xattr(name, "color").decode()] for name in names]
        pool.set_read(pool.lookup_snap("first").snap_id)
        return {"heads": heads, "snapshot": digest(pool.read("large", 1 << 20))}


def scrub(cluster):
    """Reads need no parity shard, so only this shows that it still fits the others."""

    def pg():
        return json.loads(command(cluster, "pg ls-by-pool", poolstr=POOL, format="json"))["pg_stats"][0]

    wait("the PG", lambda: pg()["state"], "active+clean")
    before = pg()["last_deep_scrub_stamp"]
    command(cluster, "pg deep-scrub", pgid=pg()["pgid"])
    wait("whether the PG was scrubbed", lambda: pg()["last_deep_scrub_stamp"] != before, True)
    same(pg()["stat_sum"]["num_scrub_errors"], 0)


def fill_cloud(cloud):
    def make(under, kind, **fields):
        return cloud.ok("POST", f"{under}/{kind}s", {kind: fields})[kind]["id"]

    def balance(under, kind, **fields):
        made = make(LBAAS + under, kind, **fields)
        wait(kind, lambda: cloud.ok("GET", f"{LBAAS}/loadbalancers")["loadbalancers"][0]["provisioning_status"], "ACTIVE")
        return made

    network = make(NETWORK, "network", name="balanced", dns_domain="saved.test.")
    subnet = make(NETWORK, "subnet", network_id=network, ip_version=4, cidr="10.8.0.0/24")
    parent, child = (make(NETWORK, "port", network_id=network, dns_name=name) for name in ["parent", "child"])
    make(NETWORK, "trunk", port_id=parent, sub_ports=[{"port_id": child, "segmentation_type": "vlan", "segmentation_id": 7}])
    balancer = balance("", "loadbalancer", name="saved", vip_subnet_id=subnet)
    listener = balance("", "listener", loadbalancer_id=balancer, protocol="TCP", protocol_port=80)
    pool = balance("", "pool", listener_id=listener, protocol="TCP", lb_algorithm="ROUND_ROBIN")
    balance(f"/pools/{pool}", "member", address="10.8.0.11", protocol_port=8080)
    balance("", "healthmonitor", pool_id=pool, type="TCP", delay=5, timeout=3, max_retries=2)
    user = make("/identity/v3", "user", name="careful", password="careful")
    make("/identity/v3", "credential", user_id=user, type="totp", blob="GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ")


def show_cloud(cloud):
    pool = cloud.ok("GET", f"{LBAAS}/pools")["pools"][0]["id"]
    kinds = ["loadbalancers", "listeners", "pools", f"pools/{pool}/members", "healthmonitors"]
    shown = {}
    for path in [f"{NETWORK}/trunks", "/identity/v3/credentials", *(f"{LBAAS}/{kind}" for kind in kinds)]:
        things = cloud.ok("GET", path)[path.rpartition("/")[2]]
        shown[path] = [{key: value for key, value in thing.items() if key not in STATUSES} for thing in things]
    return shown


def main(action, folder):
    cloud = Cloud(folder)
    with rados.Rados(conffile=str(folder / "ceph.conf"), conf={"rados_osd_op_timeout": str(LIMIT)}) as cluster:

        def show():
            return {"pool": show_pool(cluster), "cloud": show_cloud(cloud)}

        match action:
            case "fill":
                fill_pool(cluster)
                fill_cloud(cloud)
            case "append":
                with cluster.open_ioctx(POOL) as pool:
                    pool.write("large", pattern("journal", 5000), 200_001)
            case "show":
                print(json.dumps(show(), indent=1))
            case "check":
                same(differences(json.loads((folder / "level_3.json").read_text()), show()), [])
                scrub(cluster)
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
