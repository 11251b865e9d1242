"""`up --nfs`, with libnfs as the client: exports come, narrow, move and go while one Ganesha runs."""

import errno
import re
import socket
import tarfile
from pathlib import Path

import cephfs
import pytest
import rados

from harness.cluster import loligo, loligo_refuses
from harness.nfs import NfsCluster, make_files
from harness.process import attempt, kill, run, succeeds
from harness.wait import wait_for, wait_until

ODD = "/o d;d} #'{,=é"
ODD_PSEUDO = ODD.removesuffix("é")
FIRST_USER = "client.nfs.shares.1"
AS_NOBODY = "setpriv --reuid nobody --regid nogroup --clear-groups"


@pytest.fixture(scope="module")
def with_files(module_cluster):
    """Not the shared cluster, since after `up --nfs` each `up` starts Ganesha."""
    # Ganesha resolves its address with AI_ADDRCONFIG, which fails while 127.0.0.1 is the only IPv4 address.
    run("ip address replace 127.0.0.2/32 dev lo")

    module_cluster.up("--osds 1 --osd-size 1G --nfs")
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("CEPH_CONF", str(module_cluster.conf))
        make_files({"/one/file": "one", "/two/file": "two", f"{ODD}/file": "odd"})
        yield module_cluster


@pytest.fixture
def cluster(with_files):
    with_files.up()
    return with_files


@pytest.fixture
def restartable(cluster):
    """A new NFS cluster. Its removal must leave no daemon, object or user."""
    with rados.Rados(conffile="") as client:
        nfs = NfsCluster(client)
        yield nfs

        assert nfs.ok("cluster rm") == "NFS Cluster Deleted Successfully"
        wait_until("the daemon's end", lambda: "nfs" not in cluster.daemons())
        with nfs.objects() as pool:
            assert list(pool.list_objects()) == []
        assert "client.nfs" not in cluster.ceph("auth ls")


@pytest.fixture
def nfs(cluster, restartable):
    """The same, for a test that must not restart Ganesha."""
    first = ganesha(cluster)
    yield restartable
    assert ganesha(cluster) == first, "Ganesha was restarted"


def ganesha(cluster):
    return int((cluster.dir / "nfs/ganesha.pid").read_text())


def url(path):
    return f"nfs://127.0.0.1{path}?version=4"


def read(path, prefix=""):
    """None if it is refused."""
    done = attempt(f"{prefix} nfs-cat", url(path))
    return done.stdout.decode() if done.returncode == 0 else None


def listing(path, prefix=""):
    return attempt(f"{prefix} nfs-ls", url(path)).stdout.decode()


def can_write(path):
    """The text is short, since libnfs 4.0 cannot encode a long write."""
    Path("text").write_text("written")
    return succeeds("nfs-cp text", url(path))


def create(nfs, pseudo, path, **arguments):
    return nfs.send("export create cephfs", pseudo_path=pseudo, fsname="cephfs", path=path, **arguments)


def share(path, access_type, address="127.0.0.1", **fields):
    """As Manila describes one."""
    clients = [{"access_type": access_type, "addresses": [address], "squash": "none"}]
    fsal = {"name": "CEPH", "fs_name": "cephfs"}
    return {"path": path, "pseudo": "/share", "squash": "none", "protocols": [4], "fsal": fsal, "clients": clients} | fields


def problems(nfs):
    return nfs.ok("cluster info")["shares"].get("problems")


def test_an_export_is_added_narrowed_moved_and_removed(cluster, nfs):
    assert nfs.ok("export apply", share("/one", "rw")) == "Added export /share"
    assert read("/share/file") == "one"
    assert can_write("/share/new")
    assert read("/share/new") == "written"
    assert read("/share/file", AS_NOBODY) is None, "a port that any user can bind"

    nfs.ok("export apply", share("/one", "ro"))
    assert read("/share/file") == "one"
    assert not can_write("/share/newer")

    nfs.ok("export apply", share("/one", "rw", "192.0.2.0/24"))
    assert read("/share/file") is None

    nfs.ok("export apply", share("/two", "rw", "0.0.0.0/0"))
    assert read("/share/file") == "two"
    [user] = cluster.query("auth get", FIRST_USER)
    assert user["caps"]["mds"] == "allow rw fsname=cephfs path=/two"

    nfs.ok("export apply", share("/two", "rw", export_id=1, pseudo="/deep/er"))
    assert read("/share/file") is None
    assert read("/deep/er/file") == "two"

    nfs.ok("export rm", pseudo_path="/deep/er")
    assert read("/deep/er/file") is None
    loligo_refuses(2, "failed to find", "ceph auth get", FIRST_USER)


def test_ganesha_listens_at_no_other_address_on_a_host_without_ipv6(nfs):
    socket.create_connection(("127.0.0.1", 2049)).close()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", 2049))


def test_odd_paths_stay_text_and_an_export_that_ganesha_refuses_stays_closed(nfs):
    assert create(nfs, "/odd", ODD)[0] == 0
    assert read("/odd/file") == "odd"
    assert nfs.ok("export info", pseudo_path="/odd")["path"] == ODD
    assert create(nfs, ODD, "/one")[0] == errno.EINVAL, "`ceph` could not remove it"
    assert create(nfs, ODD_PSEUDO, "/one")[0] == 0
    assert ODD_PSEUDO[1:] in listing("/")

    assert create(nfs, '/a"; path="/', "/one")[0] == errno.EINVAL
    assert create(nfs, "/a", "/one", client_addr=["127.0.0.1; access_type=rw"])[0] == errno.EINVAL
    assert create(nfs, "/a", "/one/file")[0] == errno.ENOTDIR
    assert nfs.send("export create rgw", pseudo_path="/a", bucket="b")[0] == errno.EOPNOTSUPP
    assert nfs.ok("export ls") == ["/odd", ODD_PSEUDO]

    code, _, status = nfs.send("export apply", share("/one", "rw", "on"))
    assert code == errno.EIO
    assert "/share is not served" in status
    wait_until("the problem to be listed", lambda: problems(nfs))
    assert read("/share/file") is None
    assert read("/odd/file") == "odd"

    nfs.ok("export rm", pseudo_path="/share")
    nfs.ok("export rm", pseudo_path=ODD_PSEUDO)


def test_nested_pseudo_paths_never_reach_ganesha(nfs):
    assert create(nfs, "/x/y", "/one")[0] == 0
    assert create(nfs, "/x/yy", "/two")[0] == 0
    for pseudo in "/x", "/x/y/z":
        assert "cannot be nested" in create(nfs, pseudo, "/two")[2]
        assert "cannot be nested" in nfs.send("export apply", share("/two", "rw", pseudo=pseudo))[2]

    # As stock's manager may have stored it.
    with nfs.objects() as pool:
        pool.write_full("export-2", pool.read("export-2").replace(b'"/x/yy"', b'"/x/y/z"'))
    nfs.reload()
    wait_until("the inner one to be left out", lambda: "nested" in str(problems(nfs)))
    assert read("/x/y/file") == "one"

    nfs.ok("export rm", pseudo_path="/x/y/z")
    nfs.ok("export rm", pseudo_path="/x/y")


def test_a_command_that_was_cut_off_can_be_repeated(cluster, nfs):
    def cut_off():
        """Both a creation and a removal leave an object that the index lacks."""
        with nfs.objects() as pool:
            pool.write_full("conf-nfs.shares", b"")
        cluster.ceph("auth rm", FIRST_USER)
        nfs.reload()
        assert read("/odd/file") is None

    assert create(nfs, "/odd", ODD)[0] == 0
    cut_off()
    assert create(nfs, "/odd", ODD) == (0, "", "Export already exists")
    assert read("/odd/file") == "odd"

    cut_off()
    assert nfs.ok("export rm", pseudo_path="/odd") == "Successfully deleted export"
    assert nfs.ok("export ls") == []


def test_a_malformed_export_hinders_no_other_and_is_removed_by_its_object(nfs):
    assert create(nfs, "/bad", "/one")[0] == 0
    with nfs.objects() as pool:
        pool.write_full("export-1", b"EXPORT {")
        code, _, status = nfs.send("export ls")
        assert code == 0
        assert "`ceph nfs export rm shares export-1`" in status

        assert create(nfs, "/good", "/two")[0] == 0
        nfs.ok("export apply", share("/one", "rw"))
        assert nfs.ok("export ls") == ["/good", "/share"]
        assert nfs.ok("export info", pseudo_path="/good")["export_id"] == 2
        assert pool.read("export-1") == b"EXPORT {"

    assert "export-1 is malformed" in nfs.send("export rm", pseudo_path="/bad")[2]
    assert nfs.send("export rm", pseudo_path="export-2")[2].startswith("Export does not exist")
    for name in "/good", "/share", "export-1":
        assert nfs.ok("export rm", pseudo_path=name) == "Successfully deleted export"
    assert nfs.send("export ls") == (0, "[]\n", "")
    loligo_refuses(2, "failed to find", "ceph auth get", FIRST_USER)


def test_a_viewer_changes_nothing_and_no_key_is_shown(cluster, nfs):
    [user] = cluster.query("auth get-or-create client.viewer", "mon", "allow r", "mgr", "allow r")
    with rados.Rados(conffile="", rados_id="viewer", conf={"key": user["key"]}) as viewer:
        assert NfsCluster(viewer).send("export ls")[0] == 0
        assert NfsCluster(viewer).send("export apply", share("/", "rw"))[0] == errno.EACCES

    nfs.ok("export apply", share("/one", "rw"))
    loligo("support-bundle bundle.tar.gz --dir", cluster.dir)
    with tarfile.open("bundle.tar.gz") as bundle:
        texts = {member.name: bundle.extractfile(member).read().decode() for member in bundle if member.isfile()}
    assert any(name.endswith("nfs.log") for name in texts)

    shown = "".join([*texts.values(), cluster.log("nfs"), nfs.send("export ls", detailed=True)[1]])
    for entity in FIRST_USER, "client.nfs-server.shares":
        assert cluster.query("auth get-key", entity)["key"] not in shown
    assert (cluster.dir / "nfs/ganesha.conf").stat().st_mode & 0o077 == 0


@pytest.mark.long
def test_the_steward_reports_a_folder_that_is_deleted_and_made_anew(cluster, nfs):
    def failed_exports():
        return "".join(cluster.health_checks().get("NFS_EXPORT_FAILED", []))

    cluster.up("--steward")
    make_files({"/lost/file": "former"})
    assert create(nfs, "/lost", "/lost")[0] == 0
    with cephfs.LibCephFS(conffile="") as fs:
        fs.unlink("/lost/file")
        fs.rmdir("/lost")
    wait_until("a warning", lambda: "shares:/lost is not served: its folder cephfs:/lost is gone" in failed_exports())

    make_files({"/lost/file": "new"})
    wait_until("the new folder to be noticed", lambda: "was replaced" in failed_exports())
    assert read("/lost/file") is None

    nfs.ok("export rm", pseudo_path="/lost")
    assert create(nfs, "/lost", "/lost")[0] == 0
    assert read("/lost/file") == "new"
    wait_for("the end of the warning", failed_exports, "")


def test_ganesha_comes_back_after_a_new_configuration_a_crash_and_down(cluster, restartable):
    def lists_share(prefix=""):
        """libnfs speaks NFSv4.0, and so cannot open a file before the grace period has run out."""
        return re.search(r" file$", listing("/share", prefix), re.MULTILINE)

    restartable.ok("export apply", share("/one", "rw"))
    assert read("/share/file") == "one"

    former = ganesha(cluster)
    assert restartable.send("cluster config set", "NFSv4 { RecoveryBackend = fs; }")[0] == errno.EINVAL
    restartable.ok("cluster config set", "EXPORT_DEFAULTS { PrivilegedPort = false; }")
    wait_until("any port to be admitted", lambda: lists_share(AS_NOBODY))
    assert ganesha(cluster) != former

    kill(ganesha(cluster))
    wait_until("Ganesha to be back", lists_share)

    # It leaves no session for the next MDS to wait for.
    cluster.down()
    assert not (cluster.dir / "nfs/ganesha.conf").exists()
    cluster.up()
    assert lists_share()
