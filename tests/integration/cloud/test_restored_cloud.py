"""A restored cloud fences a former node that does not share its pool of images."""

import signal

import pytest

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.process import free_port
from harness.wait import LIMIT_SECONDS, wait_until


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
