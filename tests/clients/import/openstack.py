"""usage: openstack.py HOME TOOLS, in namespaces of its own. See openstack.sh."""
import json
import os
import re
import subprocess
import sys
import time
import urllib.error
from pathlib import Path

import rados
from sites import Site
from stock import KEYSTONE, PASSWORD, REGION, Session, Stock, sh, until

ROOT = Path(__file__).parents[3]
POOLS = ["images", "volumes", "vms", "backups"]
BEGAN = time.monotonic()


def say(text):
    print(f"-- {time.monotonic() - BEGAN:.0f} s: {text}", flush=True)


def start_ceph(home):
    sh(f"""ip link set lo up; mkdir {home}/keys; bash {ROOT}/tests/bench/stock.sh up {home}/ceph 6789 1
        export CEPH_CONF={home}/ceph/ceph.conf; ceph config set global mon_allow_pool_size_one true
        for pool in {' '.join(POOLS)}; do ceph osd pool create $pool 8
            ceph osd pool set $pool size 1 --yes-i-really-mean-it; done
        for user in cinder glance; do
            ceph auth get-or-create client.$user mon 'profile rbd' osd 'profile rbd' >{home}/keys/ceph.client.$user.keyring
        done
        grep -E '^(.global|fsid|mon host)' $CEPH_CONF >{home}/keys/ceph.conf""")


class Move:
    """Our cloud beside stock's, on the same pools."""

    def __init__(self, home, stock, site):
        self.home, self.stock, self.site, self.conf = home, stock, site, f"{home}/ceph/ceph.conf"
        # As on a host of its own, it sees nothing of stock's libvirt. It also has no KVM to try.
        hide = "mount -t tmpfs run /run; [ ! -e /dev/kvm ] || mount --bind /dev/null /dev/kvm"
        sh(f"unshare -m sh -ec '{hide}; {os.environ['LOLIGO']} up --dir {home}/c --cloud --empty --ceph-conf {self.conf}'")
        sh(f"ip address add 203.0.113.1/24 dev {json.loads((home / 'c/cloud.json').read_text())['tag']}")
        rc = dict(re.findall(r"export (\w+)=(.*)", (home / "c/openrc").read_text()))
        self.url, self.password = rc["OS_AUTH_URL"], rc["OS_PASSWORD"]
        auth = {"auth_url": KEYSTONE, "username": "admin", "password": PASSWORD, "project_name": "admin"}
        (home / "clouds.yaml").write_text(json.dumps({"clouds": {"old": {"auth": auth, "region_name": REGION}}}))
        query = re.search(r"```sql\n(.*?)```", (ROOT / "docs/operate/moving-from-openstack.md").read_text(), re.S)[1]
        (home / "hashes").write_text(stock.sql(query))

    def run(self, words):
        return sh(f"cd {self.home}; {os.environ['LOLIGO']} import --openrc c/openrc {words}")

    def objects(self):
        """Each object's version, but for the cloud's own owner record."""
        with rados.Rados(conffile=self.conf) as cluster:
            versions = {}
            for pool in POOLS:
                with cluster.open_ioctx(pool) as io:
                    for key in [o.key for o in io.list_objects() if not o.key.startswith("loligo_cloud.")]:
                        versions[pool, key] = io.stat(key), io.get_last_version()
            return versions

    def sums(self):
        """Of the volumes that no guest has."""
        listed = self.stock.admin()("volumev3", "/volumes/detail?all_tenants=1")["volumes"]
        free = sorted(volume["id"] for volume in listed if volume["status"] == "available")
        return {id: sh(f"rbd -c {self.conf} export-diff --no-progress volumes/volume-{id} - | sha256sum") for id in free}

    def ssh(self, name, line):
        options = "-oConnectTimeout=5 -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oLogLevel=ERROR"
        words = ["ssh", "-i", self.site.home / "key", *options.split(), f"root@{self.site.projects[name]['floating']}", line]
        return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout


def console(session, server):
    return session("compute", f"/servers/{server}/action", {"os-getConsoleOutput": {}})["output"]


def is_refused(call):
    try:
        call()
    except urllib.error.HTTPError as error:
        return error.code == 409 and b"loligo import commit" in error.read()
    return False


def bring_records(move):
    say("a dry run, and the import, write nothing into the pools")
    sh("for domain in $(virsh list --name); do virsh suspend $domain; done")
    before = move.objects()
    dry_run = move.run("openstack clouds.yaml --dry-run")
    assert move.run("status") == "0 imported records are not committed\n"
    said = move.run("openstack clouds.yaml --hashes hashes")
    print(said)
    assert said.splitlines()[1:] == dry_run.splitlines()[1:], dry_run
    again = move.run("openstack clouds.yaml --hashes hashes").splitlines()[1:]
    assert all(line.split()[2:] == ["0", "0"] for line in again), again
    assert move.objects() == before and any(key.startswith("rbd_data.") for _, key in before)
    sh("for domain in $(virsh list --name); do virsh resume $domain; done")


def hand_over(move, kept):
    say("no server starts while stock's guest has its disks open")
    assert "lab" not in move.run("hand-over --router shop --no-wait")
    until("the reason is shown", lambda: re.search(r"starting +shop +.* still has .* open", move.run("status")))
    assert sh(f"virsh -q -c 'qemu+unix:///system?socket={move.home}/c/libvirt/run/libvirt-sock' list --all").strip() == ""
    began = time.monotonic()
    print(move.run("hand-over --all --stop-at clouds.yaml"))
    say(f"stock's guests have stopped, and ours have started, in {time.monotonic() - began:.0f} s")
    move.stock.stop()
    for name, project in move.site.projects.items():
        said = until(f"{name} answers", lambda name=name: move.ssh(name, "cat /kept; ip address show eth0; ls /dev/vd?"))
        assert all(word in said for word in [kept[name], project["mac"], "10.1.0.10/24", "/dev/vdb"]), said


def use(move):
    say("with stock stopped: old logins work, and OpenTofu finds nothing to do")
    for name, project in move.site.projects.items():
        robot = Session(move.url, {"methods": ["application_credential"], "application_credential": project["credential"]})
        for session in [move.site.login(move.url, name), robot]:
            assert [server["id"] for server in session("compute", "/servers")["servers"]] == [project["server"]]
    move.site.tofu("plan -detailed-exitcode", move.url, move.password)

    say("what stock needs cannot be removed or changed")
    shop, project = move.site.login(move.url, "shop"), move.site.projects["shop"]
    server, [snapshot], [backup] = project["server"], *(shop("volumev3", f"/{k}")[k] for k in ["snapshots", "backups"])
    image = shop("compute", f"/servers/{server}")["server"]["image"]["id"]
    for call in [
        lambda: shop("compute", f"/servers/{server}", method="DELETE"),
        lambda: shop("compute", f"/servers/{server}/action", {"rebuild": {"imageRef": image}}),
        lambda: shop("volumev3", f"/volumes/{project['volume']}/action", {"os-extend": {"new_size": 2}}),
        lambda: shop("volumev3", f"/snapshots/{snapshot['id']}", method="DELETE"),
        lambda: shop("volumev3", f"/backups/{backup['id']}", method="DELETE"),
    ]:
        assert is_refused(call)


def go_back(move, sums):
    say("the way back: stock starts again, and finds its volumes whole")
    move.run("hand-back --all")
    move.stock.start()
    assert move.sums() == sums
    for name, project in move.site.projects.items():
        move.site.login(KEYSTONE, name)("compute", f"/servers/{project['server']}/action", {"os-start": None})
    admin = move.stock.admin()
    for project in move.site.projects.values():
        until("stock's guest runs", lambda p=project: admin("compute", f"/servers/{p['server']}")["server"]["status"] == "ACTIVE")
        until("it has booted", lambda p=project: "is ready" in console(admin, p["server"]).rpartition("tiny: Linux")[2])


def commit(move):
    say("after the commit stock's backup is restored, and all can be deleted")
    move.run("hand-over --all --stop-at clouds.yaml")
    move.stock.end()
    move.run("commit")
    shop = move.site.login(move.url, "shop")
    [backup], [snapshot] = (shop("volumev3", f"/{kind}")[kind] for kind in ["backups", "snapshots"])
    restored = shop("volumev3", f"/backups/{backup['id']}/restore", {"restore": {}})["restore"]["volume_id"]
    until("it is restored", lambda: shop("volumev3", f"/volumes/{restored}")["volume"]["status"] == "available")
    head = lambda id: sh(f"rbd -c {move.conf} export --no-progress volumes/volume-{id} - | head -c 64M | sha256sum")  # noqa: E731
    assert head(restored) == head(move.site.projects["shop"]["volume"])
    [clone] = shop("volumev3", "/volumes?name=of-snapshot")["volumes"]
    for path in [f"backups/{backup['id']}", f"volumes/{restored}", f"volumes/{clone['id']}", f"snapshots/{snapshot['id']}"]:
        shop("volumev3", f"/{path}", method="DELETE")
    until("the snapshot is gone", lambda: not shop("volumev3", "/snapshots")["snapshots"])
    move.site.tofu("destroy -auto-approve -target module.shop -target module.lab", move.url, move.password)
    until("the pools are empty", lambda: not sh(f"for pool in vms volumes backups; do rbd -c {move.conf} ls $pool; done"))


def first_words(stock, site):
    """What each guest has written into a file at its first boot."""
    admin = stock.admin()
    word = lambda server: re.search(r"kept ([0-9a-f-]{36})", console(admin, server))  # noqa: E731
    return {name: until(f"{name} has booted", lambda p=p: word(p["server"]))[1] for name, p in site.projects.items()}


def main(home, tools):
    say("stock's Ceph and OpenStack")
    start_ceph(home)
    stock, site = Stock(home / "stock", home / "keys"), Site(home / "site", tools, os.environ["GUEST_DISK"])
    stock.install()
    say("OpenTofu makes a site")
    site.make()
    kept, move = first_words(stock, site), Move(home, stock, site)
    sums = move.sums()
    bring_records(move)
    hand_over(move, kept)
    use(move)
    go_back(move, sums)
    commit(move)
    say("ok")


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
