"""What a member does for one server: a backup on request, a clone, and CDs that outlast a restore."""

import html
import time

import pytest

from harness.backups import API, NEVER, SERVERS, Store, assert_has, await_next_second, write
from harness.cloud import IMAGES
from harness.cluster import loligo
from harness.dashboard import Client
from harness.wait import wait_for, wait_until


@pytest.fixture
def admin(shared_admin, cluster, tmp_path):
    Store(tmp_path / "near", tmp_path / "key").backup("store add near")
    shared_admin.await_steward()
    yield shared_admin
    loligo("backup store remove near")


@pytest.fixture
def ann(admin, name):
    return admin.add_user(f"ann-{name}", name)


@pytest.fixture
def nightly(admin):
    """It opens the store to the servers with the tag `saved`."""
    loligo("schedule add nightly backup tag:saved --store near", *NEVER)
    yield
    loligo("schedule remove nightly")


def back_up(user, server):
    begun = user.ok("POST", f"{API}/runs", {"server_id": server})["run"]

    def status():
        return next(run for run in user.ok("GET", f"{API}/runs")["runs"] if run["id"] == begun["id"])["status"]

    wait_until("the end of the backup", lambda: status() != "running")
    assert status() == "done", user.ok("GET", f"{API}/runs")
    return wait_until(
        "its listing", lambda: [it for it in user.backups(f"item_id={server}") if it["time"] == begun["created_at"]]
    )[0]


def add_iso(user, name):
    image = user.ok("POST", IMAGES, {"name": name, "disk_format": "iso", "container_format": "bare"})["id"]
    user.ok("PUT", f"{IMAGES}/{image}/file", bytes(32768) + b"\x01CD001\x01" + bytes(32761))
    return user.until("image", image, "active")["id"]


def disks(user, server):
    listed = user.ok("GET", f"/compute/servers/{server}/hardware")["hardware"]["disks"]
    return [(disk["device"], disk["kind"], disk["medium"]) for disk in listed]


def test_a_member_backs_up_to_the_stores_of_the_servers_schedules(admin, ann, name, nightly):
    server = ann.new_server("web")
    request = {"server_id": server}
    assert ann.ask("POST", f"{API}/runs", request)[0] == 409
    assert admin.ok("GET", f"{API}/servers/{server}/stores")["stores"] == ["near"]

    ann.ok("PUT", f"{SERVERS}/{server}/tags/saved")
    bob = admin.add_user(f"bob-{name}", f"other-{name}")
    assert bob.ask("POST", f"{API}/runs", request)[0] == 404
    assert admin.add_user(f"rita-{name}", name, "reader").ask("POST", f"{API}/runs", request)[0] == 403
    assert ann.ask("POST", f"{API}/runs", request | {"store": "far"})[0] == 400
    assert ann.ask("POST", f"{API}/runs", {"server_id": "../flavors"})[0] == 404

    root = f"vms/{server}_disk"
    write(root, 1)
    backup = back_up(ann, server)
    assert loligo("rbd snap ls", root).strip() == ""
    assert bob.ok("GET", f"{API}/runs?server_id={server}")["runs"] == []
    assert [run["detail"] for run in ann.ok("GET", f"{API}/runs")["runs"]] == [None]

    write(root, 2)
    ann.act(server, "os-stop", "SHUTOFF")
    ann.restore(backup["id"], "in_place")
    assert_has(root, 1)


def test_each_server_keeps_its_newest_backups_on_request_beside_the_scheduled_ones(ann, nightly):
    busy, quiet = (ann.new_server(name, tags=["saved"]) for name in ("busy", "quiet"))
    loligo("schedule run nightly")
    back_up(ann, quiet)
    for _ in range(6):
        await_next_second(time.time())
        back_up(ann, busy)

    def schedules(server):
        return sorted(backup["schedule"] for backup in ann.backups(f"item_id={server}"))

    wait_for("the retention", lambda: schedules(busy), ["nightly"] + 5 * ["on:request"])
    assert schedules(quiet) == ["nightly", "on:request"]


def test_cds_stay_cds_through_restores(ann, nightly):
    setup, drivers = add_iso(ann, "setup"), add_iso(ann, "drivers")
    server = ann.new_server("web", tags=["saved"], **{"loligo:cds": [{"image_id": setup}, {}]})
    backup = back_up(ann, server)["id"]

    copy = ann.restore(backup, "new", stopped=True)
    assert copy["left_out"] == []
    assert [(device, kind, bool(cd)) for device, kind, cd in disks(ann, copy["item_id"])] == [
        ("vda", "volume", False),
        ("hda", "cd", True),
        ("hdb", "cd", False),
    ]

    for device, image in ("hda", None), ("hdb", drivers):
        ann.ok("PUT", f"/compute/servers/{server}/cds/{device}", {"cd": {"image_id": image}})
        ann.until("server", server, "ACTIVE")
    ann.act(server, "os-stop", "SHUTOFF")
    assert ann.restore(backup, "in_place")["left_out"] == []
    assert disks(ann, server) == [("vda", "root", None), ("hda", "cd", None), ("hdb", "cd", "drivers")]


def test_a_clone_and_its_source_have_their_own_data_and_outlive_each_other(ann):
    volume = ann.new_volume("data")
    source = ann.new_server("web", [volume])
    originals = [f"vms/{source}_disk", f"volumes/volume-{volume}"]
    for image in originals:
        write(image, 1)

    clone = ann.ok("POST", f"/compute/servers/{source}/clone", {"clone": {"name": "twin"}})["server_id"]
    ann.until("server", clone, "SHUTOFF")
    wait_for("the snapshot's end", lambda: ann.ok("GET", f"/compute/servers/{source}/snapshots")["snapshots"], [])
    copies = [f"vms/{clone}_disk", *ann.images_of(clone)]
    for original, copy in zip(originals, copies, strict=True):
        assert_has(copy, 1)
        write(copy, 2)
        assert_has(original, 1)
        write(original, 3)

    ann.until("server", source, "ACTIVE")
    ann.ok("POST", f"{SERVERS}/{source}/action", {"rebuild": {"imageRef": ann.find("image", "web")["id"]}})
    ann.until("server", source, "ACTIVE")
    ann.ok("DELETE", f"{SERVERS}/{source}")
    ann.until("server", source, "gone")
    ann.ok("DELETE", f"{ann.paths['volume']}/{volume}")
    ann.until("volume", volume, "gone")
    for copy in copies:
        assert_has(copy, 2)


def test_the_page_gives_an_iso_a_disk_and_says_what_is_wrong(admin, ann, name):
    [flavor] = [it["id"] for it in ann.ok("GET", "/compute/v2.1/flavors")["flavors"] if it["name"] == "least"]
    form = {"name": "win", "image": add_iso(ann, "setup"), "flavor": flavor, "size": "1", "count": "1", "system": "windows"}
    page = Client(ann.address, f"ann-{name}")

    def refusal(path, fields):
        status, text = page.ask(f"/dashboard/{path}", fields)
        assert status != 303
        return html.unescape(text)

    assert "is no IP address" in refusal("servers/new", form | {"network": "new", "address": "10.0.0"})
    assert "needs a network" in refusal("servers/new", form | {"address": "10.0.0.9"})
    assert "Choose from the lists" in refusal("servers/new", form | {"firmware": "other"})
    assert "Only an administrator" in refusal("networks/lan", None)
    assert page.ask("/dashboard/servers/new", form | {"network": "new", "address": "10.0.0.9"})[0] == 303

    server = ann.until("server", "win", "ACTIVE")["id"]
    assert disks(ann, server) == [("sda", "volume", None), ("sdb", "cd", "setup")]
    shown = page.ask(f"/dashboard/servers/{server}")[1]
    assert all(text in shown for text in ("UEFI with secure boot", "TPM 2.0", "10.0.0.9", f"ann-{name}"))
    assert "No store takes" in refusal(f"servers/{server}/backup", None)
    assert "255 characters" in refusal(f"servers/{server}/notes", {"notes": "x" * 256})
    assert page.ask(f"/dashboard/servers/{server}/notes", {"tags": "a, b c,a", "notes": "one\r\ntwo"})[0] == 303
    assert [ann.find("server", server)[field] for field in ("tags", "description")] == [["a", "b c"], "one\ntwo"]
    assert "an operator can recover" in refusal(f"servers/revert?id={server}", None)

    assert page.ask(f"/dashboard/servers/{server}/clone", {"name": "twin", "tpm": "new"})[0] == 303
    assert "this name already" in refusal(f"servers/{server}/clone", {"name": "twin", "tpm": "new"})

    admin.add_user(f"bob-{name}", f"other-{name}")
    bob = Client(ann.address, f"bob-{name}")
    for path in "clone", "backup", "notes", "cds/new", "cds/sdb/eject":
        assert bob.ask(f"/dashboard/servers/{server}/{path}", {"name": "x"})[0] == 404
    assert bob.ask(f"/dashboard/admin/servers/selected/delete?id={server}", {})[0] == 403
