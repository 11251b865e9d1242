"""usage: kills.py FOLDER. See mock.sh."""
import copy
import json
import os
import random
import signal
import sys
from pathlib import Path

from losses import CHECKS
from mock_site import FLAVOR, Site, Target, id_of
from o_http import Cloud, same, wait

HOME, IMPORT = Path(sys.argv[1]), "openstack clouds.yaml --hashes hashes"
IS_SHORT = os.environ["PATIENCE"] != "1"
SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
LBAAS = "/load-balancer/v2/lbaas"


def records(target):
    """All that the APIs show, without what each cloud has of its own."""
    cloud, shown = Cloud(target.folder), {}
    paths = [f"/network/v2.0/{kind}" for kind in ["networks", "subnets", "ports", "routers", "floatingips", "trunks"]]
    paths += [f"{LBAAS}/{kind}" for kind in ["loadbalancers", "pools", "listeners", "healthmonitors", "l7policies"]]
    paths += ["/compute/v2.1/servers/detail?all_tenants=1", f"{cloud.paths['volume']}/detail?all_tenants=1"]
    for path in paths:
        text = json.dumps(cloud.ok("GET", path), sort_keys=True)
        shown[path.replace(cloud.project, "")] = text.replace(cloud.address, "").replace(cloud.project, "")
    return shown


def count(target):
    return sum(Cloud(target.folder).ok("GET", "/import/status")["records"].values())


def kills_change_nothing(site, calm):
    print(f"-- kills at random points, with the seed {SEED}", flush=True)
    dice, target, total = random.Random(SEED), Target(HOME / "b", site), count(calm)
    site.serve(HOME, page_size=40)
    for n, point in enumerate(sorted(dice.sample(range(1, total), 3 if IS_SHORT else 30))):
        process, cloud = target.start(IMPORT), Cloud(target.folder)
        while process.poll() is None and sum(cloud.ok("GET", "/import/status")["records"].values()) < point:
            pass
        process.kill()
        if n % 2:
            os.kill(target.pid(), signal.SIGKILL)
            wait("the cloud", lambda: Path(f"/proc/{target.pid()}/exe").exists(), False)
            target.up()
        process.communicate()
    target.run(IMPORT)
    same(count(target), total)
    theirs = records(calm)
    for path, text in records(target).items():
        same(text, theirs[path])
    return target


def refusals_are_named(site, calm):
    print("-- what cannot come is named, and a dry run stores nothing", flush=True)
    project, user = id_of("projects", "p0"), id_of("users", "p0")
    inner = (id_of("networks", "p0"), id_of("subnets", "p0"), "10.0.")
    site.server(900, project, user, inner, flavor=FLAVOR | {"extra_specs": {"hw:cpu_policy": "dedicated"}})
    site.server(901, project, user, inner, status="VERIFY_RESIZE")
    site.server(902, project, user, inner)
    site.add("volumes", "sealed\x1b[2J", status="available", encrypted=True)
    site.port("card", inner, 999, project, "", "", {"binding:vnic_type": "direct"})
    site.add("listeners", "tls", protocol="TERMINATED_HTTPS")
    site.lists["servers"][0]["name"] = "renamed"
    before, said = count(calm), calm.run("openstack clouds.yaml --dry-run --hashes hashes", code=1)
    for subject, cause in [
        ("server s900", "has not come"), ("server s901", "Confirm it"), ("volume s902", "No backend here has its image"),
        ("volume sealed?[2J", "Barbican"), ("port card", "direct"), ("listener tls", "in Barbican"),
        ("server renamed", "changed at the source"), ("service orchestration", "Nothing of it comes"),
    ]:
        assert any(subject in line and cause in line for line in said.splitlines()), f"FAILED: {subject} in {said}"
    same(count(calm), before)


def a_router_goes_with_its_networks(calm):
    print("-- a router goes with its servers and its load balancer", flush=True)
    cloud = Cloud(calm.folder)
    balancer = lambda name: cloud.ok("GET", f"{LBAAS}/loadbalancers/{id_of('loadbalancers', name)}")["loadbalancer"]  # noqa: E731
    server = lambda name: f"/compute/v2.1/servers/{id_of('servers', name)}"  # noqa: E731
    for action in ["unshelve", "os-start"]:
        same(cloud.ask("POST", f"{server('s0')}/action", {action: None})[0], 409)
    assert "is not handed over" in calm.run("commit", code=1)
    kinds = [line.split()[0] for line in calm.run("hand-over --router p0").splitlines()]
    same(kinds, ["router", "load-balancer"] + ["server"] * 50)
    same([cloud.ok("GET", server(name))["server"]["status"] for name in ["s0", "s50"]], ["ACTIVE", "SHELVED_OFFLOADED"])
    wait("the balancer", lambda: balancer("p0")["provisioning_status"], "ACTIVE")
    same(balancer("p1")["host"], "")
    same(balancer("p0")["listeners"], [{"id": id_of("listeners", "p0")}])
    calm.run("hand-back --server s7")
    wait("the balancer's host", lambda: balancer("p0")["host"], "")
    same(cloud.ok("GET", server("s0"))["server"]["status"], "SHELVED_OFFLOADED")
    calm.run("commit --force")
    same(cloud.ask("POST", f"{server('s0')}/action", {"unshelve": None})[0], 202)
    same(count(calm), 0)


print("-- a source with small pages, which is slow, fails, and forgets tokens", flush=True)
site = Site(60 if IS_SHORT else 500)
site.serve(HOME, page_size=40, trouble=0.15)
calm = Target(HOME / "a", site)
said = calm.run(IMPORT)
assert "stays behind" not in said and "amphora" not in json.dumps(records(calm)["/network/v2.0/ports"]), said
user = {"name": "p0", "password": "old", "domain": {"id": "default"}}
login = {"auth": {"identity": {"methods": ["password"], "password": {"user": user}}}}
same(Cloud(calm.folder).ask("POST", "/identity/v3/auth/tokens", login)[0], 201)
killed = kills_change_nothing(site, calm)
same(site.changes, [])
lossy = copy.deepcopy(site)
refusals_are_named(site, calm)
a_router_goes_with_its_networks(calm)

lossy.serve(HOME)
for check in CHECKS:
    print(f"-- {check.__name__.replace('_', ' ')}", flush=True)
    check(lossy, killed)
