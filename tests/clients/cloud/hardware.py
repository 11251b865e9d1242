"""libvirt and QEMU take every model and limit that the cloud accepts, and a guest sees them: CLOUD-FOLDER LOLIGO [STEP...]."""

import base64
import json
import os
import struct
import subprocess
import sys
import uuid
import xml.etree.ElementTree as ET

from o_http import IMAGES, Cloud, same, wait
from qemu_process import Qemu

folder, loligo = sys.argv[1:3]
cloud = Cloud(folder)
SERVERS, VOLUMES, CINDER = cloud.paths["server"], cloud.paths["volume"], f"/volume/v3/{cloud.project}"
NETWORK = cloud.ok("GET", "/network/v2.0/networks?name=private")["networks"][0]["id"]
Q35 = {"hw_machine_type": "q35"}
UEFI = {"hw_firmware_type": "uefi"}


def output(*words):
    return subprocess.run(words, check=True, stdout=subprocess.PIPE, text=True).stdout


def image(properties, data=bytes(65536)):
    made = cloud.ok("POST", IMAGES, {"name": "disk", "disk_format": "raw", "container_format": "bare", **properties})["id"]
    cloud.ok("PUT", f"{IMAGES}/{made}/file", data)
    return made


def bootable_iso(text):
    """An ISO that is no hybrid. Its El Torito loader for BIOS writes a text to the serial port, and halts."""
    validation = bytearray(b"\1".ljust(30, b"\0") + b"\x55\xaa")
    struct.pack_into("<H", validation, 28, -sum(struct.unpack("<16H", validation)) & 0xFFFF)
    # mov dx, 0x3f8; then mov al, BYTE and out dx, al for each; cli; hlt
    loader = b"\xba\xf8\x03" + b"".join(bytes([0xB0, byte, 0xEE]) for byte in text) + b"\xfa\xf4"
    sectors = [b""] * 16 + [
        b"\1CD001\1",
        b"\0CD001\1EL TORITO SPECIFICATION".ljust(71, b"\0") + struct.pack("<I", 19),
        b"\xffCD001\1",
        bytes(validation) + struct.pack("<BBHBBHI", 0x88, 0, 0, 0, 0, 4, 20),
        loader,
    ]
    return b"".join(sector.ljust(2048, b"\0") for sector in sectors).ljust(65536, b"\0")


def flavor(specs):
    size = {"name": str(uuid.uuid4()), "ram": 256, "vcpus": 2, "disk": 1}
    made = cloud.ok("POST", "/compute/v2.1/flavors", {"flavor": size})["flavor"]["id"]
    cloud.ok("POST", f"/compute/v2.1/flavors/{made}/os-extra_specs", {"extra_specs": specs})
    return made


def server(image_id, specs=None, status="ACTIVE", **fields):
    body = {
        "name": "hardware",
        "imageRef": image_id,
        "flavorRef": flavor(specs or {}),
        "networks": [{"uuid": NETWORK}],
        "config_drive": True,
    }
    return cloud.until("server", cloud.ok("POST", SERVERS, {"server": {**body, **fields}})["server"]["id"], status)["id"]


def act(server_id, action, then):
    cloud.ok("POST", f"{SERVERS}/{server_id}/action", action)
    cloud.until("server", server_id, then)


def rebuild(server_id, image_id):
    # A guest without a system would be asked to shut down for a minute.
    output("virsh", "destroy", server_id)
    cloud.until("server", server_id, "SHUTOFF")
    act(server_id, {"rebuild": {"imageRef": image_id}}, "SHUTOFF")
    act(server_id, {"os-start": None}, "ACTIVE")


def delete(server_id):
    cloud.ok("DELETE", f"{SERVERS}/{server_id}")
    cloud.until("server", server_id, "gone")


def volume(**fields):
    return cloud.until("volume", cloud.ok("POST", VOLUMES, {"volume": {"size": 1, **fields}})["volume"]["id"], "available")["id"]


def attach(server_id, volume_id):
    cloud.ok("POST", f"{SERVERS}/{server_id}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume_id}})
    cloud.until("volume", volume_id, "in-use")


def detach(server_id, volume_id):
    cloud.ok("DELETE", f"{SERVERS}/{server_id}/os-volume_attachments/{volume_id}")
    cloud.until("volume", volume_id, "available")


def add_port(server_id):
    port = cloud.ok("POST", f"{SERVERS}/{server_id}/os-interface", {"interfaceAttachment": {"net_id": NETWORK}})[
        "interfaceAttachment"
    ]
    wait("the card", lambda: port["mac_addr"] in output("virsh", "dumpxml", server_id), True)


def has(server_id, *paths):
    text = output("virsh", "dumpxml", server_id)
    for path in paths:
        assert ET.fromstring(text).find(".//" + path) is not None, f"FAILED: no {path} in {text}"


def console_has(server_id, text):
    def console():
        with open(f"{folder}/agent/servers/{server_id}/console.log", errors="replace") as f:
            return f.read()

    wait("the console", lambda: text in console() or console()[-2000:], True)


def models():
    """Each value of each model starts. Network cards are hot plugged, too."""
    rows = [
        ("e1000", "vga", "sata", {**Q35, "hw_video_ram": "32"}, "video/model[@vram='32768']"),
        ("e1000e", "bochs", "usb", {**Q35, "hw_input_bus": "virtio"}, "input[@bus='virtio']"),
        ("vmxnet3", "qxl", "virtio", {**Q35, "hw_cdrom_bus": "scsi", "hw_watchdog_action": "reset"}, "watchdog"),
        ("rtl8139", "cirrus", "ide", {"os_type": "windows"}, "clock[@offset='localtime']"),
        ("pcnet", "vmvga", "scsi", {"hw_scsi_model": "lsilogic", "hw_boot_menu": "1"}, "bootmenu"),
        ("ne2k_pci", "none", "sata", {"hw_pmu": "0", "img_hide_hypervisor_id": "1"}, "kvm/hidden"),
    ]
    for card, video, bus, more, path in rows:
        properties = {"hw_vif_model": card, "hw_video_model": video, "hw_disk_bus": bus, **more}
        one = server(image(properties), {"hw_video:ram_max_mb": "64"})
        add_port(one)
        has(one, f"interface/model[@type='{card}']", f"video/model[@type='{video}']", f"disk/target[@bus='{bus}']", path)
        delete(one)


def scsi():
    """A public image's properties; nine volumes share the one controller."""
    properties = {"hw_disk_bus": "scsi", "hw_scsi_model": "virtio-scsi", "hw_rng_model": "virtio", "hw_qemu_guest_agent": "yes"}
    one = server(image({**properties, "hw_vif_multiqueue_enabled": "true", "hw_watchdog_action": "reset", "os_type": "linux"}))
    volumes = [volume() for _ in range(9)]
    for each in volumes:
        attach(one, each)
    detach(one, volumes[6])
    act(one, {"reboot": {"type": "HARD"}}, "ACTIVE")
    has(one, "disk/target[@dev='sdj']", "channel/target[@name='org.qemu.guest_agent.0']")
    same(output("virsh", "dumpxml", one).count("<controller type='scsi'"), 1)
    delete(one)
    for each in volumes:
        cloud.ok("DELETE", f"{VOLUMES}/{each}")


def iso():
    """An ISO boots past the blank root disk: in a new server, after a rebuild and in a rescue. The tap follows the queues."""
    one = server(image({"disk_format": "iso"}, bootable_iso(b"first")), config_drive=False)
    console_has(one, "first")
    rebuild(one, image({"disk_format": "iso", **Q35, "hw_vif_multiqueue_enabled": "true"}, bootable_iso(b"second")))
    console_has(one, "second")
    has(one, "interface/driver[@queues='2']")
    act(one, {"rescue": {"rescue_image_ref": image({"disk_format": "iso"}, bootable_iso(b"third"))}}, "RESCUE")
    console_has(one, "third")
    delete(one)


def uefi():
    """The firmware runs. Its variables outlast a reboot, and neither a rebuild nor the server."""
    one = server(image({**UEFI, "disk_format": "iso"}, bootable_iso(b"")))
    console_has(one, "DVD-ROM")
    path = ET.fromstring(output("virsh", "dumpxml", one)).findtext("os/nvram")
    if "qemu+unix" in os.environ["LIBVIRT_DEFAULT_URI"]:
        path = path.replace("/var/lib/libvirt", f"{folder}/libvirt/lib")
    with open(path, "rb") as variables:
        act(one, {"reboot": {"type": "HARD"}}, "ACTIVE")
        same(os.fstat(variables.fileno()).st_nlink, 1)
        rebuild(one, image({**UEFI, **Q35, "os_secure_boot": "required"}))
        same(os.fstat(variables.fileno()).st_nlink, 0)
    has(one, "loader[@secure='yes']")
    console_has(one, "BdsDxe")
    assert os.path.exists(path)
    delete(one)
    assert not os.path.exists(path)


def shared():
    """A shared volume has no exclusive lock, and gets it back with another type."""

    def has_lock():
        info = output(loligo, "rbd", "info", "--format", "json", f"volumes/volume-{disk}")
        return "exclusive-lock" in json.loads(info)["features"]

    kind = cloud.ok(
        "POST", f"{CINDER}/types", {"volume_type": {"name": str(uuid.uuid4()), "extra_specs": {"multiattach": "<is> True"}}}
    )
    disk = volume(volume_type=kind["volume_type"]["id"])
    same(has_lock(), False)
    for new_type, wanted in ("__DEFAULT__", True), (kind["volume_type"]["id"], False):
        cloud.ok("POST", f"{VOLUMES}/{disk}/action", {"os-retype": {"new_type": new_type}})
        wait("the lock", has_lock, wanted)
    cloud.ok("DELETE", f"{VOLUMES}/{disk}")


GUEST = b"""#!/bin/sh
echo "flags: $(grep -m1 ^flags /proc/cpuinfo | tr ' ' '\\n' | grep -cxE 'cx16|lahf_lm|popcnt|pni|ssse3|sse4_1|sse4_2') of 7"
echo "cores: $(cat /sys/devices/system/cpu/cpu0/topology/core_siblings_list)"
echo "queues: $(ls /sys/class/net/eth0/queues | xargs)"
until [ -b /dev/vde ] && [ -e /sys/class/net/eth1 ]; do sleep 1; done
echo "disk queues: $(ls /sys/block/vda/mq | xargs), $(ls /sys/block/vde/mq | xargs)."
for disk in vdb vde; do
  if dd if=/dev/zero of=/dev/$disk bs=4k count=1 oflag=direct; then echo "$disk is written"; else echo "$disk refuses"; fi
done
"""


def guest():
    """A guest on q35 has x86-64-v2, gets disks and a card while it runs, and cannot write to a read-only volume."""
    tiny = image(Q35, cloud.ok("GET", f"{IMAGES}/{cloud.find('image', 'tiny')['id']}/file"))
    specs = {
        "hw:cpu_cores": "2",
        "hw:vif_multiqueue_enabled": "true",
        "hw_rng:rate_bytes": "4096",
        "quota:disk_total_iops_sec": "5000",
    }
    one = server(tiny, specs, config_drive=False, user_data=base64.b64encode(GUEST).decode())
    console_has(one, "flags: 7 of 7")
    console_has(one, "cores: 0-1")
    console_has(one, "queues: rx-0 rx-1 tx-0 tx-1")
    volumes = [volume() for _ in range(4)]
    cloud.ok("POST", f"{VOLUMES}/{volumes[0]}/action", {"os-update_readonly_flag": {"readonly": True}})
    for each in volumes:
        attach(one, each)
    add_port(one)
    console_has(one, "vdb refuses")
    console_has(one, "vde is written")
    console_has(one, "disk queues: 0 1, 0 1.")
    threads = Qemu(one).io_threads()
    same([threads.index(thread) for thread in threads if thread], [0, 1, 0, 1, 0])
    detach(one, volumes[3])
    has(one, "iotune[total_iops_sec='5000']", "rng/rate[@bytes='4096']")
    delete(one)


def bandwidth():
    """Limits of ports reach the tap. On a kernel without libvirt's queueing disciplines the server fails, and says so."""
    specs = {f"quota:vif_{way}_{what}": "8000" for way in ("inbound", "outbound") for what in ("average", "peak", "burst")}
    probe = "tc qdisc add dev lo root sfq && tc qdisc add dev lo ingress"
    probe += " && tc filter add dev lo ingress u32 match u32 0 0 police rate 1mbit burst 9k"
    if subprocess.run(["unshare", "--net", "sh", "-c", probe], capture_output=True, check=False).returncode:
        print("-- this kernel lacks sfq or police: only the failure is tested")
        one = server(image({}), specs, "ERROR")
        assert "(tc " in cloud.find("server", one)["fault"]["message"]
    else:
        one = server(image({}), specs)
        tap = ET.fromstring(output("virsh", "dumpxml", one)).find("devices/interface/target").get("dev")
        assert "htb" in output("tc", "qdisc", "show", "dev", tap)
        assert "police" in output("tc", "filter", "show", "dev", tap, "ingress")
    delete(one)


def cpu_models():
    """A guest starts with the CPU model that the operator has chosen, if QEMU can run it."""

    def cpu(*words):
        return subprocess.run([loligo, "cloud", "cpu", *words, "--dir", f"{folder}/cloud"], capture_output=True, text=True)

    def report():
        return json.loads(cpu("show", "--json").stdout)

    wait("the host's processor", lambda: report()["unreported"], [])
    [proposal] = report()["proposals"]
    capabilities = ET.fromstring(output("virsh", "domcapabilities", "--virttype", "qemu"))
    assert proposal["choice"]["models"][0] in [m.text for m in capabilities.findall("cpu/mode/model[@usable='yes']")]
    # The emulator lacks spec-ctrl, which this model has.
    for refused in ["--cpu-models=Westmere-IBRS"], ["--cpu-models=Westmare"], ["--cpu-model-extra-flags=avx512f"]:
        assert "None of the hosts" in cpu("set", *refused).stderr, refused
    chosen = cpu("set", "--cpu-models=Skylake-Server,westmere-ibrs", "--cpu-model-extra-flags=-spec-ctrl,pdpe1gb,-unknown")
    assert "no host has the CPU feature unknown" in chosen.stdout, chosen
    one = server(image({}))
    has(one, "cpu[model='Westmere-IBRS']", "cpu/feature[@policy='require'][@name='pdpe1gb']")
    has(one, "cpu/feature[@policy='disable'][@name='spec-ctrl']")
    cpu("set", "--cpu-mode=host-model").check_returncode()
    act(one, {"reboot": {"type": "HARD"}}, "ACTIVE")
    has(one, "cpu[model='Opteron_G3']")
    delete(one)


def cpu_shares():
    """Shares of the processor reach the cgroup. The libvirt that `up` starts has none: the server fails, and says so."""
    with open(f"{folder}/cloud.json") as f:
        has_cgroups = json.load(f)["hypervisor"] != "own"
    one = server(image({}), {"quota:cpu_shares": "512"}, "ACTIVE" if has_cgroups else "ERROR")
    if has_cgroups:
        assert "512" in output("virsh", "schedinfo", one)
    else:
        assert "cgroup" in cloud.find("server", one)["fault"]["message"]
    delete(one)


for step in models, scsi, iso, uefi, shared, guest, bandwidth, cpu_models, cpu_shares:
    if step.__name__ in sys.argv[3:] or not sys.argv[3:]:
        print("--", step.__doc__, flush=True)
        step()
