"""What the stories about storage share. `admin` is the host with the working folder."""

import re
import time

from lab import WORK, boot, until, write

from harness.process import Background
from harness.storage_hosts import POOL, Writer

THREE = ["ceph1", "ceph2", "ceph3"]
APPLY = "loligo deploy apply cluster.toml"


def write_file(admin, text):
    write(admin.root / "root/my-cluster/cluster.toml", text)


def healthy(admin, osds, mons=THREE):
    def holds():
        s = admin.ceph("status")
        counts = {s["osdmap"][key] for key in ["num_osds", "num_up_osds", "num_in_osds"]}
        is_clean = all(p["state_name"] == "active+clean" for p in s["pgmap"]["pgs_by_state"])
        return s["health"]["status"] == "HEALTH_OK" and counts == {osds} and sorted(s["quorum_names"]) == mons and is_clean
    try:
        until(f"HEALTH_OK with {osds} OSDs and {mons}", holds)
    except AssertionError as e:
        raise AssertionError(f"{e}\n{admin('loligo ceph -s; loligo ceph osd tree')}") from None


def tree(admin):
    return {n["name"]: sorted(n["children"]) for n in admin.ceph("osd tree")["nodes"] if n["type"] == "host"}


def store_data(admin):
    admin("""loligo ceph osd pool create data 32; loligo rbd pool init data; head -c 16M /dev/urandom >data
        loligo rbd import --no-progress --object-size 128K data data/data""")


def start_steady_writer(admin):
    """Stock's librados writes from outside the hosts, with the ceph.conf of `deploy`. The caller ends its process."""
    admin(f"loligo ceph osd pool create {POOL} 32; loligo rbd pool init {POOL}")
    folder = WORK / "steady"
    folder.mkdir()
    for name in ["ceph.conf", "ceph.client.admin.keyring"]:
        write(folder / name, (admin.root / "root/my-cluster" / name).read_text())

    flags = ["--keyring", folder / "ceph.client.admin.keyring"]
    writer = Writer(Background(folder), "steady", "rados", *flags, env={"CEPH_CONF": str(folder / "ceph.conf")})
    writer.goes_on()
    return writer


def check_data(admin):
    admin("timeout 120 loligo rbd export --no-progress data/data - | cmp - data")


def spread_over_osds(admin, size):
    """Lets a new cluster keep its replicas on one host."""
    admin(f"""printf '[global]\\nosd_crush_chooseleaf_type = 0\\nosd_pool_default_size = {size}\\n' >ceph.conf
        printf 'osd_pool_default_min_size = 1\\nosd_journal_size = 128\\nosd_memory_target = 256M\\n' >>ceph.conf
        ceph-deploy new {admin.name}""")


def cut_at_each_step(admin, victim, line, prefix, chosen=""):
    """Runs a command again and again. The victim loses power at each step or program that it has not met yet.

    The lines of its steps begin with `prefix`, and match `chosen`.
    """
    seen = set()
    while True:
        run, said = admin.start(line), ""
        for text in run.stdout:
            said += text
            # Numbers, ids and temporary names differ from run to run.
            kind = re.sub(r"/run/\.tmp\w+|[0-9a-f-]{36}|\d+", "N", text)
            if text.startswith(prefix) and "ERROR" not in text and re.search(chosen, text) and kind not in seen:
                break
        else:
            assert run.wait() == 0, f"{line}, after {len(seen)} cuts:\n{said[-3000:]}"
            assert seen, f"{line} has no step on {victim.name}"
            return print(f"  {len(seen):3} cuts  {line}", flush=True)
        seen.add(kind)
        # The slow programs get time to be in their middle.
        time.sleep(10 if "command: apt-get" in text else 0.25 if "dpkg" in text else 0.01)
        victim.cut_power()
        boot(victim)
        run.communicate()
