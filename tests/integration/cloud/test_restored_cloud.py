"""A restored cloud fences a former node, and gives out no volume that a guest of that node may have open."""

import signal

import pytest
import rados
import rbd

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.process import free_port
from harness.wait import LIMIT_SECONDS, wait_for, wait_until


@pytest.fixture(scope="module")
def storage(module_cluster):
    module_cluster.up("--osds 1 --osd-size 1G")
    for pool in ["volumes", "images", "new-images"]:
        module_cluster.create_pool(pool)

    return module_cluster


def start(background, name, folder, port, flags):
    process = background.start(name, LOLIGO, "cloud", "-d", "--dir", folder, "--listen", f"127.0.0.1:{port}", *flags)
    wait_until(f"the start of {name}", lambda: "the cloud is at" in background.log(name))
    return process


@pytest.mark.parametrize("case", ["no cluster of its own", "no pool of images", "another pool of images"])
def test_a_former_node_is_blocklisted_and_stops(storage, background, tmp_path, case):
    flags = ["--ceph-conf", storage.conf]
    options = "[DEFAULT]\nenabled_backends = only\n[only]\nrbd_pool = volumes\nrbd_user = admin\n"
    if case == "no cluster of its own":
        flags = []
        options += f"rbd_ceph_conf = {storage.conf}\n"
    else:
        pool = "missing" if case == "no pool of images" else "images"
        options += f"[glance_store]\nrbd_store_user = admin\nrbd_store_pool = {pool}\n"

    folder = tmp_path / "former"
    folder.mkdir(mode=0o700)
    (folder / "cloud.conf").write_text(options)
    port = free_port()
    first = start(background, "first", folder, port, flags)
    loligo("cloud backup", tmp_path / "backup", "--dir", folder)
    first.terminate()
    first.wait(LIMIT_SECONDS)

    (folder / "cloud.conf").write_text(options.replace("= images", "= new-images"))
    former = start(background, "former", folder, port, flags)

    cloud = Login.administrator(folder)
    cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": "newer", "size": 1}})
    cloud.until("volume", "newer", "available")
    former.send_signal(signal.SIGSTOP)
    [client] = [file.read_text() for file in folder.glob("client.admin*.address")]

    loligo("cloud restore", tmp_path / "backup", "--dir", tmp_path / "restored")
    restored = start(background, "restored", tmp_path / "restored", free_port(), flags)
    wait_until("the fence of the former node", lambda: client in storage.query("osd dump")["blocklist"])

    former.send_signal(signal.SIGCONT)
    assert former.wait(LIMIT_SECONDS) == 1
    assert "this member is superseded" in background.log("former")
    assert restored.poll() is None


def test_a_volume_is_held_back_for_a_guest_but_not_for_a_mirror_daemon(storage, background, tmp_path):
    flags = ["--ceph-conf", storage.conf]
    folder = tmp_path / "former"
    folder.mkdir(mode=0o700)
    (folder / "cloud.conf").write_text(
        "[DEFAULT]\nenabled_backends = only\n[only]\nrbd_pool = volumes\nrbd_user = admin\n"
        "[glance_store]\nrbd_store_user = admin\nrbd_store_pool = images\n"
    )
    port = free_port()
    former = start(background, "former", folder, port, flags)

    cloud = Login.administrator(folder)
    ids = {}
    for name in ["mirrored", "in a guest"]:
        cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": name, "size": 1}})
        ids[name] = cloud.until("volume", name, "available")["id"]

    loligo("cloud backup", tmp_path / "backup", "--dir", folder)
    former.terminate()
    former.wait(LIMIT_SECONDS)

    def act(name, action, **arguments):
        status, _ = cloud.ask("POST", f"{cloud.paths['volume']}/{ids[name]}/action", {action: arguments})
        return status

    with (
        rados.Rados(conffile=str(storage.conf)) as daemon,
        daemon.open_ioctx("volumes") as daemons_pool,
        rados.Rados(conffile=str(storage.conf)) as guest,
        guest.open_ioctx("volumes") as guests_pool,
    ):
        # A mirror daemon is known by this watch.
        daemons_pool.write_full("rbd_mirroring", b"")
        with daemons_pool.watch("rbd_mirroring", lambda *_: None), rbd.Image(daemons_pool, f"volume-{ids['mirrored']}"):
            with rbd.Image(guests_pool, f"volume-{ids['in a guest']}"):
                loligo("cloud restore", tmp_path / "backup", "--dir", tmp_path / "restored")
                start(background, "restored", tmp_path / "restored", port, flags)
                cloud = Login.administrator(folder)

                wait_for("the mirrored volume", lambda: act("mirrored", "os-reserve"), 202)
                assert act("in a guest", "os-reserve") == 409
                assert act("in a guest", "os-initialize_connection", connector={"host": "other"}) == 409

            wait_for("the guest's volume", lambda: act("in a guest", "os-reserve"), 202)
