"""A restore of a server or a volume gives back what was saved, or names the difference.

The first test draws its cases, as `tests/round_trip` describes. The others are fixed ones.
"""

import base64
import json
import random

import pytest

from harness.backups import SERVERS, assert_has, write
from harness.built import IS_LONG, LOLIGO, seeds
from harness.cloud import IMAGES
from harness.cluster import loligo, loligo_refuses
from harness.lockstep import Lockstep
from harness.wait import wait_for
from round_trip import observe, ways
from round_trip.judge import Result, judge
from round_trip.site import STORE, Site

UEFI = {"hw_firmware_type": "uefi", "hw_machine_type": "q35", "hw_tpm_version": "2.0"}
# As large as the state of a TPM whose memory is full.
FULL_TPM = "saved" * 40_000


@pytest.fixture(scope="module")
def site(module_cluster, tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CEPH_CONF", str(module_cluster.conf))
        site = Site(module_cluster, tmp_path_factory.mktemp("trips"))
        yield site
        site.close()


@pytest.mark.parametrize("seed", seeds(range(200 if IS_LONG else 2)))
def test_a_restore_names_each_difference(site, seed):
    wrong = ways.run(site, seed)
    assert not wrong, "\n".join(wrong[:20])


class Project:
    """A new project, and the calls of its member."""

    def __init__(self, site):
        self.site = site
        self.names = site.begin()
        self.user = site.users["member_a"]

    def create(self, service, path, key, **fields):
        made = self.site.create(service, path, key, "member_a", **fields)
        self.site.settle()
        return made

    def image(self, **properties):
        image = self.user.ok("POST", IMAGES, {"disk_format": "raw", "container_format": "bare"} | properties)["id"]
        self.user.ok("PUT", f"{IMAGES}/{image}/file", bytes(512))
        return image

    def server(self, **fields):
        usual = {"name": "shop", "flavorRef": self.names["small.id"], "imageRef": self.names["base.id"], "networks": "none"}
        return self.create("compute", "/servers", "server", **usual | fields)

    def save(self, kind, item):
        return self.site.admin.save(f"{kind}:{item}", STORE)

    def delete(self, service, path):
        self.site.ask(service, "DELETE", path)
        self.site.settle()

    def on_host(self, server):
        return observe.see_server(self.site, server).server.facts["host"]

    def set_tpm(self, server, text):
        state = base64.b64encode(text.encode()).decode()
        self.site.as_agent("POST", "tpm", {"server": server, "state": state})
        return state


@pytest.fixture
def project(site):
    yield Project(site)
    site.end()


def test_a_deleted_server_returns_with_its_hardware_cards_and_disks(site, project):
    names = project.names
    back = project.create("network", "/networks", "network", name="back")
    project.create("network", "/subnets", "subnet", network_id=back, cidr="10.7.0.0/24", ip_version=4)
    options = [{"opt_name": "bootfile-name", "opt_value": "boot"}]
    ports = [
        project.create("network", "/ports", "port", network_id=back, admin_state_up=False, extra_dhcp_opts=options),
        project.create(
            "network", "/ports", "port", network_id=names["network_a.id"], qos_policy_id=names["limited.id"], dns_name="shop"
        ),
        project.create("network", "/ports", "port", network_id=names["office.id"]),
    ]
    shared = project.create("network", "/floatingips", "floatingip", floating_network_id=names["public"])
    forwarding = {"protocol": "tcp", "external_port": 80, "internal_port": 81, "internal_port_id": ports[1]}
    project.create("network", f"/floatingips/{shared}/port_forwardings", "port_forwarding", **forwarding)
    project.create("network", "/floatingips", "floatingip", floating_network_id=names["public"], port_id=ports[1])

    archive = project.create("volume", "/volumes", "volume", size=1)
    site.ask("volume", "POST", f"/volumes/{archive}/action", {"os-update_readonly_flag": {"readonly": True}})
    blank = {"source_type": "blank", "destination_type": "volume", "volume_size": 1, "delete_on_termination": True}
    disks = [
        {"source_type": "volume", "destination_type": "volume", "uuid": archive, "disk_bus": "virtio"},
        blank | {"disk_bus": "sata", "volume_type": "secret"},
        blank | {"device_type": "cdrom"},
    ]

    image = project.image(hw_disk_bus="scsi", **UEFI)
    cards = [{"port": port} for port in sorted(ports, reverse=True)]
    fields = {"flavorRef": names["with_disks.id"], "hostname": "shop-1", "config_drive": True}
    server = project.server(imageRef=image, networks=cards, block_device_mapping_v2=disks, **fields)
    project.delete("image", f"/images/{image}")
    observe.scribble(site, observe.see_server(site, server), random.Random(1))
    before = observe.see_server(site, server)
    backup = project.save("server", server)

    project.delete("compute", f"/servers/{server}")
    project.delete("volume", f"/volumes/{archive}")
    for port in ports:
        project.delete("network", f"/ports/{port}")
    restore = project.user.restore(backup, "new")
    site.settle()

    assert restore["left_out"] == []
    assert [note.split(" is a volume now")[0] for note in restore["notes"][:2]] == ["The local disk sda", "The local disk sdb"]
    assert [note.split(" was ")[0] for note in restore["notes"][2:]] == ["The image of the server"]
    assert judge(before, observe.see_server(site, restore["item_id"]), Result(True, [], restore["notes"]), False) == []


def test_a_controller_returns_whose_last_disk_was_detached(site, project):
    volume = project.create("volume", "/volumes", "volume", size=1)
    disk = {"source_type": "volume", "destination_type": "volume", "uuid": volume, "disk_bus": "scsi"}
    server = project.server(block_device_mapping_v2=[disk])
    project.delete("compute", f"/servers/{server}/os-volume_attachments/{volume}")

    restore = project.user.restore(project.save("server", server), "new")
    site.settle()

    assert restore["left_out"] == []
    assert project.on_host(restore["item_id"])["hardware"]["scsi_model"] == "virtio-scsi"


def test_what_has_not_come_back_is_named_and_fails_the_command(site, project, tmp_path):
    server = project.server(networks=[{"uuid": project.names["office.id"]}])
    [card] = observe.see_server(site, server).cards
    site.ask("network", "PUT", f"/ports/{card.id}", {"port": {"allowed_address_pairs": [{"ip_address": "10.3.0.200"}]}})
    backup = project.save("server", server)
    project.delete("compute", f"/servers/{server}")

    restore = project.user.restore(backup, "new")
    [lost] = restore["left_out"]
    assert lost.startswith(f"The allowed_address_pairs of port {card.id} is not restored")
    assert lost in restore["notes"]
    [again] = observe.see_server(site, restore["item_id"]).cards
    assert again.facts["port"]["fixed_ips"] == card.facts["port"]["fixed_ips"]

    as_new = ["backup restore", backup, "--store", STORE, "--new", project.user.write_openrc(tmp_path / "openrc")]
    said = loligo_refuses(1, "the restore is incomplete", *as_new)
    assert f"the allowed_address_pairs of port {card.id} is NOT restored" in said
    assert f"the fixed_ips of port {card.id} is NOT restored" in said


def test_a_member_gets_back_no_address_outside_the_pools_of_a_shared_network(site, project):
    server = project.server(networks=[{"uuid": project.names["office.id"]}])
    [card] = observe.see_server(site, server).cards
    site.ask("network", "PUT", f"/ports/{card.id}", {"port": {"fixed_ips": [{"ip_address": "10.3.0.1"}]}})
    backup = project.save("server", server)
    project.delete("compute", f"/servers/{server}")

    restore = project.user.restore(backup, "new")
    [lost] = restore["left_out"]
    assert "only the network's owner may choose it" in lost
    [again] = observe.see_server(site, restore["item_id"]).cards
    [address] = again.facts["port"]["fixed_ips"]
    assert address["ip_address"] != "10.3.0.1"


def test_a_port_that_was_cleared_and_attached_again_is_one_card(site, project):
    server = project.server(networks=[{"uuid": project.names["network_a.id"]}])
    [card] = observe.see_server(site, server).cards
    site.ask("network", "PUT", f"/ports/{card.id}", {"port": {"device_id": ""}}, "member_a")
    site.ask("compute", "POST", f"/servers/{server}/os-interface", {"interfaceAttachment": {"port_id": card.id}}, "member_a")
    assert len(observe.see_server(site, server).cards) == 1

    restore = project.user.restore(project.save("server", server), "new")
    assert restore["left_out"] == []
    assert len(observe.see_server(site, restore["item_id"]).cards) == 1


def test_a_deleted_encrypted_volume_returns_with_its_key(site, project):
    volume = project.create("volume", "/volumes", "volume", size=1, volume_type="secret")
    write(f"volumes/volume-{volume}", 7)
    before = observe.see_volume(site, volume).facts
    backup = project.save("volume", volume)
    project.delete("volume", f"/volumes/{volume}")

    after = observe.see_volume(site, project.user.restore(backup, "new")["item_id"]).facts
    assert after["content"] == before["content"]
    assert after["volume"]["size"] == 1
    assert after["volume"]["encryption_key_id"] == before["volume"]["encryption_key_id"]

    forged = {"size": 1, "volume_type": "secret", "loligo:sealed_key": base64.b64encode(bytes(80)).decode()}
    assert site.request("member_a", "volume", "POST", "/volumes", {"volume": forged})[0] == 400


def test_only_an_administrator_reads_or_sets_a_machine_and_never_a_running_one(site, project):
    server = project.server(imageRef=project.image(**UEFI))
    state = project.set_tpm(server, "a secret")
    path = f"/compute/operator/servers/{server}/machine"

    machine = site.admin.ok("GET", path)
    assert state not in json.dumps(machine)
    assert site.admin.ask("PUT", path, machine)[0] == 409

    project.user.act(server, "os-stop", "SHUTOFF")
    assert project.user.ask("GET", path)[0] == 403
    assert project.user.ask("PUT", path, machine)[0] == 403
    assert project.user.ask("PUT", path, {"record": {"tpm_state": FULL_TPM}})[0] == 403
    assert site.admin.ask("PUT", path, {"record": machine["record"] | {"hardware": {"hw_unknown": "1"}}})[0] == 400


def test_a_server_gets_other_firmware_and_keeps_its_tpm(project, tmp_path):
    server = project.server(imageRef=project.image(hw_tpm_version="2.0", hw_disk_bus="sata"))
    state = project.set_tpm(server, "sealed")
    command = ["hardware --dir", project.site.cluster.dir, server]
    before = json.loads(loligo(*command, "--json"))
    uefi = ["--set", "hw_firmware_type=uefi", "--set", "hw_machine_type=q35"]

    loligo_refuses(1, "stop it first", *command, *uefi)
    project.user.act(server, "os-stop", "SHUTOFF")
    loligo_refuses(1, "not authorized", "hardware --openrc", project.user.write_openrc(tmp_path / "openrc"), server, *uefi)
    loligo_refuses(1, "is not supported", *command, "--set", "hw_firmware_type=efi")
    loligo_refuses(1, "firmware is no setting", *command, *uefi, "--set", "firmware=uefi")
    loligo_refuses(1, "has no property", *command, "--unset", "hw_vif_model")
    assert json.loads(loligo(*command, "--json")) == before

    assert json.loads(loligo(*command, *uefi, "--unset", "hw_disk_bus", "--json")) == UEFI
    project.user.act(server, "os-start", "ACTIVE")
    on_host = project.on_host(server)
    assert on_host["hardware"]["firmware"] == "uefi"
    assert on_host["tpm_state"] == state
    assert [disk.device for disk in observe.see_server(project.site, server).disks] == ["vda"]


@pytest.fixture
def restored_in_place(project):
    """A server that was rebuilt after its backup, and is restored. Gives it, and the command that undoes that."""
    server = project.server(imageRef=project.image(**UEFI))
    write(f"vms/{server}_disk", 1)
    project.set_tpm(server, FULL_TPM)
    backup = project.save("server", server)

    rebuild = {"rebuild": {"imageRef": project.image(hw_tpm_version="2.0")}}
    project.user.ok("POST", f"{SERVERS}/{server}/action", rebuild)
    project.site.settle()
    write(f"vms/{server}_disk", 2)
    project.set_tpm(server, "later")
    project.user.act(server, "os-stop", "SHUTOFF")

    return server, loligo("backup restore", backup, "--store", STORE, "--in-place").split()[-4:]


def test_a_restore_in_place_brings_the_firmware_and_the_tpm_back_and_so_does_its_undoing(project, restored_in_place):
    def assert_is(byte, firmware, tpm):
        on_host = project.on_host(server)
        assert_has(f"vms/{server}_disk", byte)
        assert on_host["hardware"]["firmware"] == firmware
        assert base64.b64decode(on_host["tpm_state"]) == tpm

    server, undo = restored_in_place
    assert_is(1, "uefi", FULL_TPM.encode())
    redo = loligo(*undo).split()[-4:]
    assert_is(2, "bios", b"later")
    loligo(*redo)
    assert_is(1, "uefi", FULL_TPM.encode())


@pytest.mark.long
def test_a_server_cannot_start_while_its_restore_is_undone(site, project, restored_in_place, background):
    def task_state():
        return project.user.find("server", server)["OS-EXT-STS:task_state"]

    server, undo = restored_in_place
    command = background.start("undo", LOLIGO, *undo)
    with Lockstep(site.cluster.pid("osd.0"), command.pid) as steps:
        steps.until("the server to be held", lambda: task_state() == "restoring_backup")
        assert project.user.ask("POST", f"{SERVERS}/{server}/action", {"os-start": None})[0] == 409

    assert command.wait() == 0
    wait_for("the end of the hold", task_state, None)
    assert_has(f"vms/{server}_disk", 2)
    assert [action for action, _ in project.user.history(server)][-2:] == ["restore_backup"] * 2
