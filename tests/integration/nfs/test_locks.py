"""A client's lock outlasts failovers that go badly. The hosts `a` and `b` serve at two addresses of this machine."""

import contextlib
import fcntl
import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import rados

from harness.built import LOLIGO
from harness.cluster import loligo
from harness.file_system import Mounts
from harness.lockstep import pause, resume
from harness.nfs import CLUSTER, NfsCluster, make_files
from harness.nfs4 import DENIED, OK, Client
from harness.process import kill, run
from harness.wait import wait_for, wait_until

pytestmark = pytest.mark.long

ADDRESSES = {"a": "127.0.0.2", "b": "127.0.0.3"}
FILE = "/share/file"
GRACE_SECONDS = 45
USER = f"client.nfs-server.{CLUSTER}"


@pytest.fixture
def cluster(own_cluster):
    # Ganesha resolves its address with AI_ADDRCONFIG, which fails while 127.0.0.1 is the only IPv4 address.
    run("ip address replace 127.0.0.2/32 dev lo")

    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 1G --fs")
    make_files({"/one/file": "one"})

    with rados.Rados(conffile="") as client:
        nfs = NfsCluster(client)
        nfs.ok("cluster create")
        nfs.ok("cluster config set", f"NFSv4 {{ Grace_Period = {GRACE_SECONDS}; }} EXPORT_DEFAULTS {{ PrivilegedPort = false; }}")
        nfs.ok("export create cephfs", pseudo_path="/share", fsname="cephfs", path="/one")

    (cluster.dir / "keyring.nfs").write_text(cluster.ceph("auth get", USER))
    return cluster


class Host:
    def __init__(self, cluster, background, name):
        self.dir = cluster.dir / f"nfs-{name}"
        self.address = ADDRESSES[name]

        flags = ["--host", name, "--listen", self.address, "--state-dir", self.dir, "--name", USER]
        flags += ["--keyring", cluster.dir / "keyring.nfs", "--log-file", cluster.dir / f"log/nfs-{name}.log"]
        self.daemon = background.start(name, LOLIGO, "nfs", "serve", CLUSTER, *flags)

    def ganesha(self):
        return int((self.dir / "ganesha.pid").read_text())

    def list_requests(self):
        """The requests that Ganesha has made for its list of clients, by its only client that is none of CephFS."""
        counters = [json.loads(loligo("ceph daemon", socket, "perf", "dump")) for socket in self.dir.glob("sockets/*")]
        [requests] = [found["objecter"]["op_reply"] for found in counters if "client" not in found]
        return requests


def lock_holder(host):
    client = Client("holder")
    client.connect(host.address)
    client.end_reclaims()
    wait_for("the first lock", lambda: client.lock(FILE), OK)
    return client


def check_lock_returns(holder, host):
    """Ends after the grace period."""
    holder.connect(host.address)
    assert holder.reclaim() == OK
    holder.end_reclaims()

    rival = Client("rival")
    rival.connect(host.address)
    rival.end_reclaims()

    def look():
        holder.in_session()
        return rival.lock(FILE)

    wait_for("the rival to be denied", look, DENIED)


def test_a_lock_outlasts_an_mds_that_is_away_for_the_whole_grace_period(cluster, background):
    host = Host(cluster, background, "a")
    holder = lock_holder(host)

    cluster.kill(*[daemon for daemon in cluster.daemons() if daemon.startswith("mds")])
    kill(host.ganesha())
    wait_until("the next Ganesha", lambda: cluster.log("nfs-a").count("Now IN GRACE") > 1)
    time.sleep(GRACE_SECONDS + 5)

    cluster.up()
    check_lock_returns(holder, host)


def test_a_ganesha_that_thaws_cannot_empty_its_successors_list_of_clients(cluster, background):
    first = Host(cluster, background, "a")
    holder = lock_holder(first)

    # It freezes in a grace period, at whose end it stores that nobody has come back.
    kill(first.ganesha())
    wait_until("the next Ganesha", lambda: cluster.log("nfs-a").count("this host serves") > 1)
    requests = first.list_requests()
    frozen = first.ganesha()
    pause(first.daemon.pid)
    pause(frozen)

    second = Host(cluster, background, "b")
    check_lock_returns(holder, second)

    def has_written():
        holder.in_session()
        return first.list_requests() > requests

    resume(frozen)
    wait_until("the end of the former grace period", has_written)

    kill(first.daemon.pid)
    kill(second.ganesha())
    check_lock_returns(holder, second)


def test_a_client_of_cephfs_cannot_take_a_lock_before_it_is_reclaimed(cluster, background, tmp_path):
    first = Host(cluster, background, "a")
    holder = lock_holder(first)

    with contextlib.closing(Mounts(tmp_path)) as mounts, open(mounts.mount("direct") / "one/file", "r+b") as file:
        pause(first.daemon.pid)
        kill(first.ganesha())
        for session in json.loads(loligo("ceph tell mds.cephfs:0 session ls")):
            if "uuid" in session["client_metadata"]:
                loligo("ceph tell mds.cephfs:0 session evict", f"id={session['id']}")

        with ThreadPoolExecutor() as pool:
            attempt = pool.submit(fcntl.lockf, file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            check_lock_returns(holder, Host(cluster, background, "b"))

            def has_ended():
                holder.in_session()
                return attempt.done()

            wait_until("the end of the MDS's grace period", has_ended)
        assert isinstance(attempt.exception(), BlockingIOError)

    kill(first.daemon.pid)
