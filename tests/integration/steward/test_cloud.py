"""The steward in a cloud: scheduled snapshots and backups of servers and volumes, restores, and the check of the records.

The cloud is this file's own, since the selector `cloud` and `backup check` take in all of it.
The servers belong to another project than the steward's.
"""

import json
from pathlib import Path

import pytest

from harness.backups import NEVER, SERVERS, Store, User, assert_has, write
from harness.built import LOLIGO
from harness.cluster import loligo, loligo_refuses, read_exports
from harness.process import run_bytes
from harness.wait import wait_for

NETWORK = "/network/v2.0"
AGENT = {"hw_qemu_guest_agent": "yes"}


def backups(text=""):
    return json.loads(loligo("backup list --json", text))


def add_schedule(*words):
    loligo("schedule add all", *words, *NEVER, "--keep", "last=1")


def take_snapshot(user, volume):
    made = user.ok("POST", user.paths["snapshot"], {"snapshot": {"volume_id": volume}})["snapshot"]
    return user.until("snapshot", made["id"], "available")["id"]


@pytest.fixture(scope="module")
def admin(module_cluster):
    module_cluster.up("--osds 1 --osd-size 8G")
    module_cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    module_cluster.up("--cloud --fake-hypervisor --fake-vcpus 16 --fake-memory 16G --steward")

    admin = User.administrator(module_cluster.dir)
    admin.add_flavor()
    return admin


@pytest.fixture(autouse=True)
def store(admin, module_cluster, tmp_path, monkeypatch):
    """The cluster's only store. It goes with the test, and so does the schedule `all`."""
    monkeypatch.setenv("CEPH_CONF", str(module_cluster.conf))
    Store(tmp_path / "store", tmp_path / "key").backup("store add here")

    yield
    if "all" in json.loads(loligo("schedule list --json"))["schedules"]:
        loligo("schedule remove all")
    loligo("backup store remove here")


@pytest.fixture
def ann(admin, name):
    return admin.add_user(name, name)


@pytest.fixture
def data(ann):
    volume = ann.new_volume("data")
    write(f"volumes/volume-{volume}", 2)
    return volume


@pytest.fixture
def web(ann, data, name):
    """A server with the volume `data`. Its tag is the test's name."""
    server = ann.new_server("web", [data], AGENT, tags=[name])
    write(f"vms/{server}_disk", 1)
    return server


def test_a_schedule_takes_and_removes_snapshots_for_their_owner(ann, web, data, name):
    spare = ann.new_volume("spare")
    add_schedule("snapshot", f"tag:{name}", f"volume:{spare}")
    assert "2 snapshots made, 0 removed" in loligo("schedule run all")
    assert "2 snapshots made, 2 removed" in loligo("schedule run all")

    wait_for("the number of Ann's snapshots", lambda: len(ann.all("snapshot")), 2)
    [taken] = ann.ok("GET", f"/compute/servers/{web}/snapshots")["snapshots"]
    assert taken["name"].startswith("scheduled-all-")

    write(f"volumes/volume-{data}", 9)
    loligo("snapshot rollback web", taken["name"], "--stop", "--openrc", ann.write_openrc(Path("annrc")))
    assert_has(f"volumes/volume-{data}", 2)


def test_a_schedule_that_outgrows_a_quota_says_so_from_the_start(admin, ann, data):
    admin.ok("PUT", f"/volume/v3/{admin.project}/os-quota-sets/{ann.project}", {"quota_set": {"snapshots": 1}})
    loligo("schedule add all snapshot", f"volume:{data}", *NEVER, "--keep", "last=24")
    advice = f"openstack quota set --snapshots 25 {ann.project}"
    assert advice in loligo("schedule run all")

    refusal = loligo_refuses(1, advice, "schedule run all")
    assert "{" not in refusal


def test_a_single_backup_takes_a_name(ann, name):
    volume = ann.new_volume(name)
    loligo("backup create", f"volume:{name}")
    assert len(backups(volume)) == 1


def test_a_schedule_saves_the_whole_cloud_with_its_records(admin, web, data):
    loligo("rbd create -s 1M volumes/not-the-clouds")
    add_schedule("backup", "cloud", "--store", "here")
    loligo("schedule run all")
    summary = loligo("schedule run all")
    count = len(backups())
    assert summary.startswith(f"{count} backups made, {count} removed, 0 B read")

    # An attached volume is saved with its server.
    assert len(backups(f"server:{web}")) == 1
    assert backups(data) == []
    assert [saved["item"] for saved in backups("rbd:")] == ["rbd:volumes/not-the-clouds"]

    # An administrator gets the records only in a sealed form.
    assert b"loligo cloud backup" not in admin.ok("GET", "/compute/operator/records")
    Path("records").write_bytes(run_bytes(LOLIGO, "backup", "dump", "cloud", "cloud.backup"))
    loligo("cloud restore records --new-password --dir", Path.cwd() / "restored")
    assert read_exports(Path("restored/openrc"))["OS_PASSWORD"] != admin.openrc["OS_PASSWORD"]


def test_a_deleted_server_comes_back(ann, web, data, name):
    addresses = ann.find("server", web)["addresses"]
    add_schedule("backup", f"project:{ann.project}", "--store", "here")
    loligo("schedule run all")
    [saved] = backups(f"server:{web}")
    ann.ok("DELETE", f"{SERVERS}/{web}")
    ann.until("volume", data, "available")
    ann.until("server", web, "gone")

    again = loligo("backup restore", saved["id"], "--new", ann.write_openrc(Path("annrc"))).splitlines()[-1].split()[1]
    shown = ann.find("server", again)
    assert shown["name"] == "web"
    assert shown["addresses"] == addresses
    assert shown["tags"] == [name]

    root, second = ann.images_of(again)
    assert_has(root, 1)
    assert_has(second, 2)


def test_an_administrators_restore_returns_a_server_to_its_project(admin, ann, web, data):
    admin.await_steward()
    backup = admin.save(f"server:{web}", "here")
    users = admin.ok("GET", "/identity/v3/users")["users"]
    ann.ok("DELETE", f"{SERVERS}/{web}")
    ann.until("server", web, "gone")

    restore = admin.restore(backup, "new", stopped=True)
    assert (restore["project_id"], restore["left_out"]) == (ann.project, [])
    assert ann.find("server", restore["item_id"])["name"] == "web"

    twin = loligo("backup restore", backup, "--disk", "vdb", "--new", admin.write_openrc(Path("openrc"))).split()[1]
    assert ann.find("volume", twin)["status"] == "available"
    assert admin.ok("GET", "/identity/v3/users")["users"] == users


def test_a_dry_run_ends_as_the_restore_does_and_no_server_lacks_its_card(admin, ann, web):
    def limit_servers(count):
        admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{ann.project}", {"quota_set": {"instances": count}})

    loligo("backup create", f"server:{web}")
    as_new = ["backup restore", backups(web)[0]["id"], "--stopped", "--new", ann.write_openrc(Path("annrc"))]
    limit_servers(1)
    loligo_refuses(1, "quota of instances is 1", *as_new, "--dry-run")

    [port] = ann.ok("GET", f"{NETWORK}/ports?device_id={web}")["ports"]
    ann.ok("DELETE", f"{SERVERS}/{web}")
    ann.until("server", web, "gone")
    loligo(*as_new, "--dry-run")

    ann.ok("DELETE", f"{NETWORK}/networks/{port['network_id']}")
    for flags in ["--dry-run"], []:
        loligo_refuses(1, "name one with --network", *as_new, *flags)
    assert [volume["name"] for volume in ann.all("volume")] == ["data"]

    other = ann.ok("POST", f"{NETWORK}/networks", {"network": {"name": "other"}})["network"]["id"]
    ann.ok("POST", f"{NETWORK}/subnets", {"subnet": {"network_id": other, "cidr": "10.8.0.0/24", "ip_version": 4}})
    for flags in ["--dry-run"], []:
        loligo_refuses(1, f"the network_id of port {port['id']} is NOT restored", *as_new, "--network", "other", *flags)
    assert list(ann.find("server", "web")["addresses"]) == ["other"]


def test_a_dry_run_foresees_what_the_schedulers_and_the_network_refuse(admin, ann, name):
    def refused_alike(*patterns):
        for flags in ["--dry-run"], []:
            said = loligo_refuses(1, "incomplete", *as_new, *flags)
            assert [pattern for pattern in patterns if f"{pattern} is NOT restored" not in said] == []

    def set_zone(action):
        admin.ok("POST", f"/compute/v2.1/os-aggregates/{aggregate}/action", {action: {"host": service["host"]}})

    [service] = admin.ok("GET", "/compute/v2.1/os-services?binary=nova-compute")["services"]
    zone = {"aggregate": {"name": name[:30], "availability_zone": "east"}}
    aggregate = admin.ok("POST", "/compute/v2.1/os-aggregates", zone)["aggregate"]["id"]
    set_zone("add_host")

    groups = "/compute/v2.1/os-server-groups"
    group = ann.ok("POST", groups, {"server_group": {"name": "pair", "policy": "affinity"}})["server_group"]["id"]
    server = ann.new_server("placed", availability_zone="east", hints={"group": group})
    [port] = ann.ok("GET", f"{NETWORK}/ports?device_id={server}")["ports"]
    policy = admin.ok("POST", f"{NETWORK}/qos/policies", {"policy": {"name": "slow", "shared": True}})["policy"]["id"]
    ann.ok("PUT", f"{NETWORK}/ports/{port['id']}", {"port": {"qos_policy_id": policy, "dns_name": "shop"}})

    loligo("backup create", f"server:{server}")
    as_new = ["backup restore", backups(server)[0]["id"], "--stopped", "--new", ann.write_openrc(Path("annrc"))]
    ann.ok("DELETE", f"{SERVERS}/{server}")
    ann.until("server", server, "gone")
    loligo(*as_new, "--dry-run")

    admin.ok("PUT", f"/compute/v2.1/os-services/{service['id']}", {"status": "disabled"})
    loligo_refuses(1, "no host would take the server", *as_new, "--dry-run")
    admin.ok("PUT", f"/compute/v2.1/os-services/{service['id']}", {"status": "enabled"})

    set_zone("remove_host")
    ann.ok("DELETE", f"{groups}/{group}")
    admin.ok("DELETE", f"{NETWORK}/qos/policies/{policy}")
    rival = {"network_id": port["network_id"], "dns_name": "shop", "fixed_ips": [{"ip_address": "10.9.0.200"}]}
    ann.ok("POST", f"{NETWORK}/ports", {"port": rival})
    of_port = [f"the {field} of port {port['id']}" for field in ("qos_policy_id", "dns_name")]
    refused_alike("the pinned_availability_zone of the server", "the server_groups of the server", *of_port)


def test_a_dry_run_refuses_a_volume_whose_type_is_encrypted_now(admin, ann, name):
    def add_type():
        return admin.ok("POST", types, {"volume_type": {"name": name}})["volume_type"]["id"]

    types = f"/volume/v3/{admin.project}/types"
    plain = add_type()
    volume = ann.ok("POST", ann.paths["volume"], {"volume": {"size": 1, "volume_type": plain}})["volume"]["id"]
    ann.until("volume", volume, "available")
    loligo("backup create", f"volume:{volume}")
    ann.ok("DELETE", f"{ann.paths['volume']}/{volume}")
    ann.until("volume", volume, "gone")

    admin.ok("DELETE", f"{types}/{plain}")
    luks = {"provider": "luks", "control_location": "front-end", "cipher": "aes-xts-plain64", "key_size": 256}
    admin.ok("POST", f"{types}/{add_type()}/encryption", {"encryption": luks})
    as_new = ["backup restore", backups(volume)[0]["id"], "--new", ann.write_openrc(Path("annrc"))]
    for flags in ["--dry-run"], []:
        loligo_refuses(1, "encrypted", *as_new, *flags)


def test_a_volume_comes_back_as_a_new_one_and_in_place(ann, data):
    take_snapshot(ann, data)
    loligo("backup create", f"volume:{data}")
    [saved] = backups(data)

    as_new = ["backup restore", saved["id"], "--new", ann.write_openrc(Path("annrc"))]
    assert "would get" in loligo(*as_new, "--dry-run")
    twin = loligo(*as_new).split()[1]
    assert ann.until("volume", twin, "available")["name"] == "data-restored"
    assert_has(f"volumes/volume-{twin}", 2)

    write(f"volumes/volume-{data}", 9)
    loligo("backup restore", saved["id"], "--in-place")
    assert_has(f"volumes/volume-{data}", 2)
    assert "agree" in loligo("backup check")


def test_the_check_finds_and_mends_where_records_and_pools_differ(ann, data):
    snapshot = take_snapshot(ann, data)
    lost = ann.new_volume("lost")
    stray = "volume-00000000-0000-4000-8000-000000000000"
    assert "agree" in loligo("backup check")

    loligo("rbd rm", f"volumes/volume-{lost}")
    loligo("rbd create -s 1M", f"volumes/{stray}")
    loligo("rbd create -s 1M volumes/foreign")
    for verb in "unprotect", "rm":
        loligo("rbd snap", verb, f"volumes/volume-{data}@snapshot-{snapshot}")

    found = loligo_refuses(1, "on 3 things", "backup check")
    for wanted in lost, f"volumes/{stray}", snapshot:
        assert wanted in found

    # The cloud of the other site may use its copy.
    loligo("rbd mirror pool enable volumes image")
    loligo("rbd mirror image enable", f"volumes/{stray}", "snapshot")
    loligo_refuses(1, "is mirrored", "backup check --mend")
    loligo("rbd mirror image disable", f"volumes/{stray}")

    loligo("backup check --mend")
    assert "agree" in loligo("backup check")
    assert stray in loligo("rbd trash ls volumes")
    assert ann.find("volume", lost)["status"] == "error"


def test_a_volume_in_error_keeps_its_backups(module_cluster, admin, ann, data):
    def reset(status):
        admin.ok("POST", f"{admin.paths['volume']}/{data}/action", {"os-reset_status": {"status": status}})

    add_schedule("backup", "cloud", "--store", "here")
    loligo("schedule run all")
    reset("error")
    loligo_refuses(1, f"{data} is left out", "schedule run all")
    assert data in module_cluster.health_checks()["BACKUP_INCOMPLETE"][0]
    assert backups(data)

    reset("available")
    assert f"{data} is left out" not in loligo("schedule run all")


def test_a_backups_snapshot_is_the_clouds_own_and_goes_with_its_schedule(admin, data):
    add_schedule("backup", f"volume:{data}", "--store", "here")
    loligo("schedule run all")

    backend = admin.ok("GET", f"{admin.paths['volume']}/{data}")["volume"]["os-vol-host-attr:host"].split("#")[0]
    offered = admin.ok("GET", f"/volume/v3/{admin.project}/os-snapshot-manage?host={backend}")["manageable-snapshots"]
    assert {found["safe_to_manage"] for found in offered if "loligo-backup" in found["reference"]["source-name"]} == {False}

    loligo("schedule remove all")
    assert "loligo-backup" not in loligo("rbd snap ls", f"volumes/volume-{data}")
