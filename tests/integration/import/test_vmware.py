"""VMs of VMware become servers: each form of their files, the safeguards, and runs that are interrupted."""

import contextlib
import gzip
import json
import os
import re
import shutil
import signal
import struct
import tarfile
import zlib
from pathlib import Path

import pytest
import rados
import rbd

from harness.built import LOLIGO
from harness.process import attempt, everything_printed, refused, run
from harness.vmware import MACS, MIB, PORT_GROUPS, Vm, assert_same_bytes, make_raw, pack, to_vmdk, write_manifest
from harness.wait import wait_until

NETWORK = "/network/v2.0"
SERVERS = "/compute/v2.1/servers"


class Project:
    """A new project with a network for each port group, and the imports into it."""

    def __init__(self, admin, member, cluster):
        self.admin = admin
        self.member = member
        self.cluster = cluster

        [role] = admin.ok("GET", "/identity/v3/roles?name=member")["roles"]
        self.role = f"/identity/v3/projects/{member.project}/users/{admin.user}/roles/{role['id']}"
        admin.ok("PUT", self.role)

        self.flags = ["--dir", cluster.dir, "--project", member.project]
        self.networks = []
        for number, group in enumerate(PORT_GROUPS):
            network = member.ok("POST", f"{NETWORK}/networks", {"network": {}})["network"]["id"]
            subnet = {"network_id": network, "cidr": f"10.{number}.0.0/24", "ip_version": 4}
            member.ok("POST", f"{NETWORK}/subnets", {"subnet": subnet})
            self.networks.append(network)
            self.flags += ["--network", f"{group}={network}"]

    def command(self, file, *flags):
        drivers = [] if "--drivers" in flags else ["--drivers", "emulated"]
        return [LOLIGO, "import", "vmware", file, *self.flags, *drivers, *flags]

    def run(self, file, *flags, **options):
        return json.loads(run(*self.command(file, "--json", *flags), **options))

    def refuses(self, cause, file, *flags):
        """Nothing is made."""
        before = self.resources()
        refused(1, cause, *self.command(file, *flags))
        assert self.resources() == before

    def ports(self):
        return sorted(self.member.ok("GET", f"{NETWORK}/ports?device_owner=compute:nova")["ports"], key=lambda port: port["name"])

    def resources(self):
        ports = self.member.ok("GET", f"{NETWORK}/ports")["ports"]
        return sorted(one["id"] for one in ports + self.member.all("volume") + self.member.all("server"))

    def volumes(self):
        """In the order of their devices."""
        return sorted(self.member.all("volume"), key=lambda volume: volume["attachments"][0]["device"])

    def assert_has_disks(self, raws):
        for raw, volume in zip(raws, self.volumes(), strict=True):
            assert_same_bytes(raw, volume["id"], self.cluster.conf)


@pytest.fixture
def project(cloud, member, cluster):
    return Project(cloud, member, cluster)


@pytest.fixture
def vm(tmp_path):
    return Vm("books (old)", [make_raw(tmp_path / "root", 10 * MIB), make_raw(tmp_path / "data", 5 * MIB + 512)])


def edit(file, old, new):
    assert old.encode() in file.read_bytes()
    file.write_bytes(file.read_bytes().replace(old.encode(), new.encode(), 1))


def append(file, lines):
    file.write_text(f"{file.read_text()}{lines}\n")


def made(report):
    return {row["kind"]: row["new"] for row in report["records"] if row["kind"] != "flavor"}


def notes(report):
    return "\n".join(finding["message"] for finding in report["findings"])


def as_chunks(vm, folder):
    ovf = vm.as_ovf(folder)
    run("split --bytes=70000 --numeric-suffixes --suffix-length=9", folder / "disk0.vmdk", folder / "disk0.vmdk.")
    (folder / "disk0.vmdk").unlink()
    edit(ovf, "<File ", '<File ovf:chunkSize="70000" ')
    write_manifest(folder)
    return pack(folder)


def as_split(vm, folder):
    """Its second disk takes two files, and has data on both sides of their border."""
    vm.disks[1] = make_raw(vm.disks[1], 2048 * MIB + 1024, step=1000 * MIB)
    return vm.as_workstation(folder, "twoGbMaxExtentSparse")


FORMS = {
    "ova": Vm.as_ova,
    "chunks": as_chunks,
    "esxi": Vm.as_esxi,
    "folder": lambda vm, folder: vm.as_workstation(folder, "monolithicSparse").parent,
    "split": as_split,
}


@pytest.mark.parametrize("form", FORMS)
def test_a_vm_keeps_its_bytes_its_order_and_its_addresses(project, vm, tmp_path, form):
    vm.firmware = "efi"
    file = FORMS[form](vm, tmp_path / "vm")
    before = project.resources()
    assert made(project.run(file, "--dry-run")) == {"port": 2, "volume": 2, "server": 1}
    assert project.resources() == before

    report = project.run(file, "--address", "ethernet1=10.1.0.20")
    server = project.member.ok("GET", f"{SERVERS}/{report['server']['id']}", headers={"openstack-api-version": "compute 2.47"})[
        "server"
    ]
    assert (server["name"], server["status"], server["description"]) == (vm.name, "SHUTOFF", "The books\nof 2026")
    assert (server["flavor"]["vcpus"], server["flavor"]["ram"]) == (1, 256)

    project.assert_has_disks(vm.disks)
    assert [volume["name"] for volume in project.volumes()] == [f"{vm.name}-scsi0:0", f"{vm.name}-scsi0:1"]
    assert project.volumes()[0]["volume_image_metadata"]["hw_firmware_type"] == "uefi"

    ports = project.ports()
    assert [(port["mac_address"], port["network_id"]) for port in ports] == list(zip(MACS, project.networks, strict=True))
    assert ports[1]["fixed_ips"][0]["ip_address"] == "10.1.0.20"

    imported = project.resources()
    project.admin.ok("POST", f"{SERVERS}/{server['id']}/action", {"os-resetState": {"state": "error"}})
    assert project.run(file)["server"] == {"id": server["id"], "status": "ERROR", "name": vm.name}
    assert project.resources() == imported


def test_flags_choose_the_disks(project, vm, tmp_path):
    vm.disks.append(make_raw(tmp_path / "scratch", MIB))
    ovf = vm.as_ovf(tmp_path / "vm")
    edit(ovf, 'ovf:fileRef="file2" ovf:capacity="1048576"', 'ovf:capacity="3" ovf:capacityAllocationUnits="byte * 2^30"')
    other = make_raw(tmp_path / "other", 2 * MIB)
    run("qemu-img convert -O qcow2", other, "other.qcow2")

    project.refuses("no disk scsi0:7, but scsi0:0", ovf, "--skip-disk", "scsi0:7")
    project.refuses("no card ethernet2", ovf, "--address", "ethernet2=10.0.0.9")
    project.run(
        ovf, "--disk", "scsi0:1=other.qcow2", "--boot-disk", "scsi0:1", "--skip-disk", "scsi0:0", "--drivers", "virtio", "--start"
    )

    Path("empty").touch()
    project.assert_has_disks([other, Path("empty")])
    assert [(volume["size"], volume["attachments"][0]["device"]) for volume in project.volumes()] == [
        (1, "/dev/vda"),
        (3, "/dev/vdb"),
    ]
    assert project.member.find("server", vm.name)["status"] == "ACTIVE"


def test_what_was_closed_comes_closed(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    append(vmx, 'ethernet0.filter4.name = "vmware-sfw"\nethernet1.startConnected = "FALSE"')
    assert "is not filtered" in notes(project.run(vmx, "--unfiltered", "--dry-run"))

    assert "comes closed" in notes(project.run(vmx, "--start"))
    states = [(port["port_security_enabled"], port["security_groups"], port["admin_state_up"]) for port in project.ports()]
    assert states == [(True, [], True), (False, [], False)]


def test_no_file_outside_the_folder_is_read(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    neighbour = vm.as_esxi(tmp_path / "vm2").parent
    for file, name in (vmx, "disk0.vmdk"), (tmp_path / "vm/disk0.vmdk", "disk0-flat.vmdk"):
        for path in f"../vm2/{name}", f"{neighbour}/{name}", f"..\\vm2\\{name}":
            edit(file, name, path)
            project.refuses("outside the VM's folder", vmx)
            edit(file, path, name)

    flat = tmp_path / "vm/disk0-flat.vmdk"
    flat.unlink()
    flat.symlink_to(neighbour / flat.name)
    project.refuses("is a link to a place outside", vmx)
    project.refuses("disk0-flat.vmdk is no regular file", pack(vmx.parent))

    flat.unlink()
    os.mkfifo(flat)
    project.refuses("disk0-flat.vmdk is no regular file", vmx)

    ovf = vm.as_ovf(tmp_path / "export")
    edit(ovf, "disk0.vmdk", "%2e%2e%2fvm2%2fdisk0.vmdk")
    project.refuses("is missing", ovf)


def test_a_running_vm_and_a_snapshot_are_refused(project, vm, tmp_path):
    vmx = vm.as_workstation(tmp_path / "vm", "monolithicSparse")
    for lock in "vm.vmx.lck", "vm-1a2b.vswp", ".lck-0100":
        (vmx.parent / lock).touch()
        project.refuses(f"seems to have it open.*{lock}", vmx)
        assert lock in notes(project.run(vmx, "--ignore-locks", "--dry-run"))
        (vmx.parent / lock).unlink()

    disk = vmx.parent / "disk0.vmdk"
    with disk.open("r+b") as file:
        file.seek(72)
        file.write(b"\1")
    project.refuses("seems to have it open.*disk0.vmdk", vmx)

    base = disk.rename(vmx.parent / "base.vmdk")
    for subformat in "monolithicSparse", "twoGbMaxExtentSparse":
        run("qemu-img create -f vmdk -F vmdk -o", f"subformat={subformat}", "-b", base.name, disk)
        project.refuses("changes since a snapshot", vmx)

    edit(vmx, "disk0.vmdk", "base.vmdk")
    assert "do not come: disk0-s001.vmdk, disk0.vmdk" in notes(project.run(vmx, "--ignore-locks", "--dry-run"))

    # Numbered files that are whole VMDKs are no chunks.
    ovf = vm.as_ovf(tmp_path / "export")
    shutil.move(ovf.with_name("disk0.vmdk"), ovf.with_name("disk0.vmdk.000000000"))
    shutil.copy(ovf.with_name("disk1.vmdk"), ovf.with_name("disk0.vmdk.000000001"))
    project.refuses("is another VMDK", ovf)

    suspended = vm.as_esxi(tmp_path / "suspended")
    append(suspended, 'checkpoint.vmState = "vm.vmss"')
    project.refuses("It is suspended", suspended)


def test_damaged_files_are_refused_before_anything_is_made(project, vm, tmp_path):
    folder = tmp_path / "vm"
    ova = vm.as_ova(folder)
    whole = ova.read_bytes()
    for content, cause in (
        (whole[:20000], "is cut off"),
        (gzip.compress(whole), "is compressed"),
        (b"<html>" * 999, "no tar archive"),
    ):
        ova.write_bytes(content)
        project.refuses(cause, ova)

    ova.write_bytes(whole)
    with tarfile.open(ova, "a") as archive:
        archive.add(folder / "disk1.vmdk", "disk0.vmdk")
    project.refuses("has disk0.vmdk twice", ova)

    shutil.copy(folder / "disk1.vmdk", folder / "disk0.vmdk")
    project.refuses("disk0.vmdk does not have the checksum", pack(folder))
    project.refuses("disk0.vmdk does not have the checksum", folder / "vm.ovf", "--dry-run")

    for vmx, data in (
        (vm.as_esxi(tmp_path / "a"), "disk1-flat.vmdk"),
        (vm.as_workstation(tmp_path / "b", "monolithicSparse"), "disk1.vmdk"),
    ):
        os.truncate(vmx.parent / data, (vmx.parent / data).stat().st_size - 70000)
        project.refuses(f"{data}.* is cut off", vmx)


def test_the_base_of_a_snapshot_does_not_pass_for_the_disk(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    datastore = vm.as_esxi(tmp_path / "other").parent
    delta = datastore / "disk1-000001.vmdk"
    run("qemu-img create -f vmdk -F vmdk -b disk1.vmdk", delta)
    edit(vmx, "disk1.vmdk", f"/vmfs/volumes/other/{delta.name}")

    flags = ["--disk", f"scsi0:1={datastore}/disk1.vmdk"]
    project.refuses("disk1.vmdk lacks the changes since a snapshot, which are in disk1-000001.vmdk", vmx, *flags)

    # A copy that has merged the snapshot may have the same name.
    delta.unlink()
    assert made(project.run(vmx, *flags, "--dry-run"))["volume"] == 2


def test_a_descriptor_that_leaves_out_the_end_of_its_data_is_refused(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    descriptor = vmx.with_name("disk0.vmdk")
    edit(descriptor, "RW 20480", "RW 4096")
    project.refuses(f"disk0-flat.vmdk has {10 * MIB} bytes, but disk0.vmdk covers only {2 * MIB}", vmx)

    append(descriptor, 'RW 16384 FLAT "disk0-flat.vmdk" 4096')
    project.run(vmx)
    project.assert_has_disks(vm.disks)


def test_what_the_cloud_would_refuse_is_found_before_the_copy(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    project.refuses("has no subnet for 192.0.2.1", vmx, "--address", "ethernet0=192.0.2.1")
    project.refuses("no volume type gold", vmx, "--volume-type", "gold")

    port = {"network_id": project.networks[0], "mac_address": MACS[0], "fixed_ips": [{"ip_address": "10.0.0.7"}]}
    project.member.ok("POST", f"{NETWORK}/ports", {"port": port})
    project.refuses(f"has its address {MACS[0]}", vmx)
    edit(vmx, MACS[0], "00:50:56:00:00:09")
    project.refuses("has its address 10.0.0.7", vmx, "--address", "ethernet0=10.0.0.7")

    edit(vmx, "VM Network", "Other Network")
    project.refuses("give --network 'Other Network'=NETWORK", vmx)
    edit(vmx, '"256"', '"99999"')
    project.refuses("quota set --ram 99999", vmx)

    project.admin.ok("DELETE", project.role)
    project.refuses("openstack role add", vmx)


def test_a_network_for_a_port_group_that_no_card_has_is_named(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    findings = project.run(vmx, "--network", "Lab=office", "--dry-run")["findings"]
    notes = [finding["message"] for finding in findings if "--network" in finding["message"]]
    assert notes == ["--network Lab=office has no effect: nothing of this VM is on Lab."]


def test_cards_that_collide_with_each_other_are_refused(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    edit(vmx, PORT_GROUPS[1], PORT_GROUPS[0])
    twice = ["--address", "ethernet0=10.0.0.7", "--address", "ethernet1=10.0.0.7"]
    project.refuses("ethernet1.*its address 10.0.0.7 is that of .*ethernet0", vmx, *twice, "--dry-run")

    edit(vmx, MACS[1], MACS[0])
    project.refuses(f"ethernet1.*its address {MACS[0]} is that of .*ethernet0", vmx)


def test_a_multicast_mac_address_is_refused(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    edit(vmx, MACS[1], "01:00:5e:00:00:01")
    project.refuses("multicast", vmx)


@pytest.mark.parametrize(
    ("quota", "flags"),
    [
        ("per_volume_gigabytes", "--per-volume-gigabytes 3"),
        ("gigabytes___DEFAULT__", "--volume-type __DEFAULT__ --gigabytes 4"),
        ("volumes___DEFAULT__", "--volume-type __DEFAULT__ --volumes 2"),
    ],
)
def test_each_quota_of_volumes_is_checked_first(project, vm, tmp_path, quota, flags):
    ovf = vm.as_ovf(tmp_path / "vm")
    edit(ovf, f'ovf:capacity="{5 * MIB + 512}"', f'ovf:capacity="{3 << 30}"')
    quotas = f"/volume/v3/{project.admin.project}/os-quota-sets/{project.member.project}"
    project.admin.ok("PUT", quotas, {"quota_set": {quota: 1}})
    project.refuses(f"quota set {flags}", ovf, "--dry-run")


def test_a_renamed_ovf_keeps_its_manifest(project, vm, tmp_path):
    folder = tmp_path / "vm"
    vm.as_ova(folder)
    shutil.copy(folder / "disk1.vmdk", folder / "disk0.vmdk")
    project.refuses("disk0.vmdk does not have the checksum", (folder / "vm.ovf").rename(folder / "books.ovf"))


def test_a_raw_disk_that_is_shorter_than_its_ovf_says_is_refused(project, vm, tmp_path):
    ovf = vm.as_ovf(tmp_path / "vm")
    edit(ovf, 'ovf:href="disk0.vmdk"', f'ovf:href="disk0.img" ovf:size="{10 * MIB}"')
    raw = shutil.copy(vm.disks[0], ovf.with_name("disk0.img"))
    assert made(project.run(ovf, "--dry-run"))["volume"] == 2

    os.truncate(raw, 6 * MIB)
    project.refuses("disk0.img is cut off", ovf)


def test_a_disk_that_no_drive_has_is_named(project, vm, tmp_path):
    ovf = vm.as_ovf(tmp_path / "vm")
    edit(ovf, "<DiskSection>", '<DiskSection><Disk ovf:diskId="archive" ovf:capacity="1"/>')
    assert "No drive has these disks, so they do not come: archive." in notes(project.run(ovf, "--dry-run"))


def test_a_fixed_vhd_is_read_without_its_footer(project, vm, tmp_path):
    run("qemu-img convert -f raw -O vpc -o subformat=fixed,force_size", vm.disks[0], "fixed.vhd")
    project.run(vm.as_esxi(tmp_path / "vm"), "--disk", "scsi0:0=fixed.vhd")
    project.assert_has_disks(vm.disks)


def flip_last_grain(vmdk):
    """Damages the last data of a compressed VMDK, or mends it. The file keeps its time."""
    times = vmdk.stat()
    content = bytearray(vmdk.read_bytes())
    markers = [at for at in range(0, len(content), 512) if content[at + 12 : at + 14] == b"\x78\x9c"]
    [length] = struct.unpack_from("<I", content, markers[-1] + 8)
    content[markers[-1] + 12 + length // 2] ^= 0xFF

    vmdk.write_bytes(content)
    os.utime(vmdk, ns=(times.st_atime_ns, times.st_mtime_ns))


def lengthen_first_grain(vmdk):
    """Flips one bit, by which the first data of a compressed VMDK unpacks to more bytes than it had."""
    content = bytearray(vmdk.read_bytes())
    start = next(at + 14 for at in range(0, len(content), 512) if content[at + 12 : at + 14] == b"\x78\x9c")
    for at in range(start, start + 1000):
        content[at] ^= 1
        with contextlib.suppress(zlib.error):
            if len(zlib.decompressobj(wbits=-15).decompress(content[start:])) > 65536:
                return vmdk.write_bytes(content)
        content[at] ^= 1

    raise AssertionError("no bit makes it longer")


def test_a_damaged_grain_that_unpacks_too_long_makes_no_server(project, vm, tmp_path):
    vm.disks[0].write_text("".join(f"{number:>15}\n" for number in range(4096)))
    ovf = vm.as_ovf(tmp_path / "vm")
    lengthen_first_grain(ovf.with_name("disk0.vmdk"))

    refused(1, "disk0.vmdk: a compressed part of the image is damaged", *project.command(ovf))
    assert project.member.all("server") == []


def test_a_broken_copy_goes_on_only_with_the_same_files(project, vm, tmp_path):
    vm.disks[1] = make_raw(vm.disks[1], 100 * MIB)
    ovf = vm.as_ovf(tmp_path / "vm")
    vmdk = ovf.with_name("disk1.vmdk")
    flip_last_grain(vmdk)
    refused(1, "scsi0:1: disk1.vmdk: a compressed part of the image is damaged", *project.command(ovf))
    assert {volume["name"] for volume in project.member.all("volume")} == {f"unfinished import of {vm.name}"}
    assert project.member.all("server") == []

    flip_last_grain(vmdk)
    copied = vmdk.stat()
    vmdk.touch()
    project.refuses("is a copy of other or older files", ovf)
    os.utime(vmdk, ns=(copied.st_atime_ns, copied.st_mtime_ns))
    project.refuses("exists with other settings", ovf, "--address", "ethernet0=10.0.0.222")

    done = attempt(*project.command(ovf, "--json"))
    assert "scsi0:1: going on behind 64 of 100 MiB" in everything_printed(done)
    assert made(json.loads(done.stdout)) == {"port": 0, "volume": 0, "server": 1}
    project.assert_has_disks(vm.disks)


def test_the_volumes_of_a_deleted_server_are_never_written_again(project, vm, tmp_path):
    vmx = vm.as_esxi(tmp_path / "vm")
    server = project.run(vmx)["server"]["id"]
    old_volumes = project.volumes()

    newer = make_raw(tmp_path / "vm/disk0-flat.vmdk", 10 * MIB)
    project.refuses("no copy of these files as they are now", vmx)
    project.member.ok("DELETE", f"{SERVERS}/{server}")
    project.member.until("server", server, "gone")

    assert made(project.run(vmx)) == {"port": 0, "volume": 2, "server": 1}
    assert_same_bytes(vm.disks[0], old_volumes[0]["id"], project.cluster.conf)
    [root] = [volume for volume in project.member.all("volume") if volume["attachments"] and volume["name"].endswith(":0")]
    assert_same_bytes(newer, root["id"], project.cluster.conf)


def test_a_server_that_finds_no_host_needs_no_second_copy(project, vm, tmp_path):
    project.admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{project.member.project}", {"quota_set": {"ram": -1}})
    vmx = vm.as_esxi(tmp_path / "vm")
    edit(vmx, '"256"', '"9999999"')
    printed = refused(1, "No valid host", *project.command(vmx))

    [server] = re.findall(r"openstack server delete ([-\w]+)", printed)
    project.member.ok("DELETE", f"{SERVERS}/{server}")
    project.member.until("server", server, "gone")
    edit(vmx, '"9999999"', '"256"')
    assert made(project.run(vmx)) == {"port": 0, "volume": 0, "server": 1}
    project.assert_has_disks(vm.disks)


def test_no_plain_data_is_written_into_an_encrypted_volume(project, vm, tmp_path, name):
    types = f"/volume/v3/{project.admin.project}/types"
    secret = project.admin.ok("POST", types, {"volume_type": {"name": name}})["volume_type"]["id"]
    project.admin.ok(
        "POST", f"{types}/{secret}/encryption", {"encryption": {"provider": "luks", "control_location": "front-end"}}
    )

    refused(1, "type is encrypted", *project.command(vm.as_esxi(tmp_path / "vm"), "--volume-type", name))
    wait_until("the volume to go", lambda: project.member.all("volume") == [])
    project.admin.ok("DELETE", f"{types}/{secret}")


# It reads its disks by qemu-img, as virt-v2v does, and marks each where that would install drivers.
STAND_IN = """#!/usr/bin/python3
import os, subprocess, sys
from xml.etree import ElementTree

if sys.argv[1] != "--version":
    output = sys.argv[sys.argv.index("-os") + 1]
    domain = ElementTree.parse(sys.argv[sys.argv.index("libvirtxml") + 1])
    for letter, disk in zip("abc", domain.iter("disk")):
        raw = f"{output}/{domain.findtext('name')}-sd{letter}"
        source = ["-f", disk.find("driver").get("type"), disk.find("source").get("file")]
        subprocess.run(["qemu-img", "convert", "-O", "raw", *source, raw], check=True)
        os.pwrite(os.open(raw, os.O_WRONLY), b"drivers", 0)
        disk.find("target").set("bus", os.environ["BUS"])
    domain.write(f"{output}/{domain.findtext('name')}.xml")
    if "TOUCH" in os.environ:
        open(os.environ["TOUCH"], "a").close()
        os.utime(os.environ["TOUCH"])
"""


def install_stand_in(folder):
    """Returns the environment in which it is found."""
    (folder / "virt-v2v").write_text(STAND_IN)
    (folder / "virt-v2v").chmod(0o755)
    return {"PATH": f"{folder}:{os.environ['PATH']}"}


@pytest.mark.parametrize(("file", "cause"), [("vm.vmx", "vm.vmx has changed"), ("vm-1a2b.vswp", "has opened it.*vm-1a2b.vswp")])
def test_a_vm_that_is_started_on_a_snapshot_meanwhile_gets_no_server(project, vm, tmp_path, file, cause):
    """Its disks' files stay as they are then."""
    vmx = vm.as_esxi(tmp_path / "vm")
    environment = install_stand_in(tmp_path) | {"BUS": "virtio", "TOUCH": vmx.with_name(file)}
    refused(1, cause, *project.command(vmx, "--drivers", "virt-v2v", "--staging", tmp_path), env=environment)
    assert project.member.all("server") == []


@pytest.mark.parametrize(
    ("form", "bus", "device"), [("ova", "virtio", "/dev/vda"), ("split", "ide", "/dev/sda"), ("esxi", "virtio", "/dev/vda")]
)
def test_the_disks_and_drivers_of_virt_v2v_are_taken(project, vm, tmp_path, form, bus, device):
    file = FORMS[form](vm, tmp_path / "vm")
    staging = tmp_path / "staging"
    staging.mkdir()
    flags = ["--drivers", "virt-v2v", "--staging", staging]
    path = install_stand_in(tmp_path)

    refused(1, "virt-v2v has failed", *project.command(file, *flags), env=path)
    assert list(staging.iterdir()) == []

    changed = {"BUS": bus, "TOUCH": file if form == "ova" else file.with_name("disk0.vmdk")}
    refused(1, "has changed during the import", *project.command(file, *flags), env=path | changed)

    project.run(file, *flags, env=path | {"BUS": bus})
    for raw in vm.disks:
        with raw.open("r+b") as disk:
            disk.write(b"drivers")
    project.assert_has_disks(vm.disks)
    assert project.volumes()[0]["attachments"][0]["device"] == device
    assert list(staging.iterdir()) == []


def copied_bytes(project):
    """By the checkpoints of all volumes."""
    with rados.Rados(conffile="") as client, client.open_ioctx("volumes") as pool:
        total = 0
        for volume in project.member.all("volume"):
            if volume["status"] == "available":
                with rbd.Image(pool, f"volume-{volume['id']}", read_only=True) as image:
                    total += int(dict(image.metadata_list()).get("loligo.import.copied", 0))

        return total


def test_a_network_s_name_means_the_project_s_own(project, vm, tmp_path):
    """The cloud's first network has this name, and so has each that the web page makes with a server."""
    project.member.ok("PUT", f"{NETWORK}/networks/{project.networks[1]}", {"network": {"name": "private"}})
    project.flags[-1] = f"{PORT_GROUPS[1]}=private"
    vmx = vm.as_esxi(tmp_path / "vm")

    project.refuses("no card eth0. Its cards: ethernet0, ethernet1", vmx, "--address", "eth0=10.0.0.9")
    project.run(vmx)
    assert [port["network_id"] for port in project.ports()] == project.networks


@pytest.mark.long
def test_a_killed_import_of_a_large_disk_goes_on_in_little_memory(project, tmp_path, background):
    raw = tmp_path / "large"
    with raw.open("wb") as disk:
        for number in range(768):
            disk.write(number.to_bytes(4) * (MIB // 8) + b"data" * (MIB // 8))
    ovf = Vm("large", [make_raw(tmp_path / "small", MIB)]).as_ovf(tmp_path / "vm")
    to_vmdk(raw, ovf.with_name("disk0.vmdk"), "streamOptimized")
    ova = pack(ovf.parent)

    first = background.start("first", *project.command(ova))
    wait_until("a checkpoint", lambda: copied_bytes(project))
    first.send_signal(signal.SIGKILL)
    assert first.wait() == -signal.SIGKILL

    # With no folder for temporary files, it can stage nothing.
    second = background.start("second", *project.command(ova, "--staging", "absent"), env={"TMPDIR": "absent"})
    _, status, usage = os.wait4(second.pid, 0)
    assert status == 0, background.log("second")
    assert "going on behind" in background.log("second")
    assert usage.ru_maxrss < 256 << 10
    project.assert_has_disks([raw])
