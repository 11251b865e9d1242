"""A real guest with UEFI, a TPM, two cards and an encrypted volume comes back from its backup.

The guest is Debian's kernel with busybox. Each boot reports on its console what it finds, and powers off.
"""

import re
import struct

import pytest

from harness.backups import SERVERS, Store, User
from harness.cloud import IMAGES
from harness.cluster import loligo
from harness.uefi_guest import make_disk
from harness.wait import wait_until

pytestmark = pytest.mark.long

MODULES = "virtio_pci virtio_net virtio_blk efivarfs"
SECRET = b"opensesame"
OWNER = 0x40000001
FIRST_TRANSIENT = 0x80000000
PERSISTENT = 0x81000001


def sized(data):
    return struct.pack(">H", len(data)) + data


def tpm_command(code, handles, parameters=b""):
    """A command of TPM 2.0 with an empty password, as an argument for `printf`."""
    session = struct.pack(">IHBH", 0x40000009, 0, 0, 0)
    body = b"".join(struct.pack(">I", handle) for handle in handles) + struct.pack(">I", len(session)) + session + parameters
    return "".join(f"\\{byte:03o}" for byte in struct.pack(">HII", 0x8002, 10 + len(body), code) + body)


# A keyed hash with SHA-256 that is bound to this TPM, and needs only its password.
SEALED_OBJECT = struct.pack(">HHIHHH", 0x0008, 0x000B, 0x452, 0, 0x0010, 0)
SEAL = tpm_command(0x131, [OWNER], sized(sized(b"") + sized(SECRET)) + sized(SEALED_OBJECT) + sized(b"") + bytes(4))
PERSIST = tpm_command(0x120, [OWNER, FIRST_TRANSIENT], struct.pack(">I", PERSISTENT))
EVICT = tpm_command(0x120, [OWNER, PERSISTENT], struct.pack(">I", PERSISTENT))
UNSEAL = tpm_command(0x15E, [PERSISTENT])

# The first boot marks the volume, the TPM and the firmware. Each later one wipes the TPM after its report.
INIT = rf"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
modprobe -a {MODULES}
mount -t efivarfs variables /sys/firmware/efi/efivars
variable=/sys/firmware/efi/efivars/Mark-ab0c2f1e-54a7-4f4e-9d0a-6d0a3f1c7b11
exec 3<>/dev/tpm0
tpm() {{ printf "$1" >/request; cat /request >&3; dd bs=4096 count=1 <&3 2>/dev/null; }}

if [ "$(head -c 6 /dev/vdb)" = marked ]; then
  echo "report: volume=marked"
  is_later=1
else
  echo "report: volume=blank"
  printf marked | dd of=/dev/vdb conv=fsync 2>/dev/null
  tpm '{SEAL}' >/dev/null
  tpm '{PERSIST}' >/dev/null
  printf '\007\000\000\000marked' >/value
  cat /value >$variable
fi

echo "report: tpm=$(tpm '{UNSEAL}' | strings)"
echo "report: uefi=$(strings $variable)"
for card in eth0 eth1; do
  ip link set $card up
  lease=$(udhcpc -i $card -n -q -t 60 -T 1 -s /bin/true 2>&1 | sed -n 's/.*lease of \([0-9.]*\).*/\1/p')
  echo "report: $card=$(cat /sys/class/net/$card/address) $lease"
done

if [ "$is_later" ]; then
  tpm '{EVICT}' >/dev/null
  echo "report: wiped=$(tpm '{UNSEAL}' | strings)"
fi
poweroff -f
"""


def report(user, server):
    """What the guest says in the boot that has begun."""
    user.until("server", server, "SHUTOFF")
    output = user.ok("POST", f"{SERVERS}/{server}/action", {"os-getConsoleOutput": {}})["output"]
    return dict(re.findall(r"report: (\w+)=([^\r\n]*)", output)) or {"console": output[-2000:]}


def boot(user, server):
    user.ok("POST", f"{SERVERS}/{server}/action", {"os-start": None})
    wait_until("the guest to start", lambda: user.find("server", server)["status"] == "ACTIVE")
    return report(user, server)


def test_a_deleted_guest_returns_with_its_addresses_and_unseals_what_it_sealed(emulated, own_cluster, tmp_path):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 8G")
    cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    cluster.up("--cloud --empty --steward")
    Store(tmp_path / "store", tmp_path / "key").backup("store add here")

    admin = User.administrator(cluster.dir)
    flavor = admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "small", "ram": 256, "vcpus": 1, "disk": 1}})["flavor"]
    types = f"/volume/v3/{admin.project}/types"
    secret = admin.ok("POST", types, {"volume_type": {"name": "secret"}})["volume_type"]["id"]
    admin.ok("POST", f"{types}/{secret}/encryption", {"encryption": {"provider": "luks", "control_location": "front-end"}})
    admin.await_steward()

    ann = admin.add_user("ann", "ann")
    hardware = {"hw_firmware_type": "uefi", "hw_machine_type": "q35", "hw_tpm_version": "2.0"}
    image = ann.ok("POST", IMAGES, {"name": "guest", "disk_format": "raw", "container_format": "bare"} | hardware)["id"]
    ann.ok("PUT", f"{IMAGES}/{image}/file", make_disk(INIT, MODULES))

    networks = []
    for cidr in "10.9.0.0/24", "10.1.0.0/24":
        networks.append(ann.ok("POST", "/network/v2.0/networks", {"network": {"name": cidr}})["network"]["id"])
        ann.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": networks[-1], "cidr": cidr, "ip_version": 4}})

    data = {"source_type": "blank", "destination_type": "volume", "volume_size": 1, "volume_type": "secret"}
    fields = {"name": "vault", "flavorRef": flavor["id"], "imageRef": image, "networks": [{"uuid": id} for id in networks]}
    fields["block_device_mapping_v2"] = [data | {"boot_index": -1, "delete_on_termination": True}]
    server = ann.ok("POST", SERVERS, {"server": fields})["server"]["id"]

    first = report(ann, server)
    addresses = ann.find("server", server)["addresses"].items()
    cards = {network: f"{found['OS-EXT-IPS-MAC:mac_addr']} {found['addr']}" for network, [found] in addresses}
    marks = {"tpm": SECRET.decode(), "uefi": "marked", "eth0": cards["10.9.0.0/24"], "eth1": cards["10.1.0.0/24"]}
    assert first == marks | {"volume": "blank"}

    backup = admin.save(f"server:{server}", "here")
    ann.ok("DELETE", f"{SERVERS}/{server}")
    ann.ok("DELETE", f"{IMAGES}/{image}")
    wait_until("the server and its volume to go", lambda: not ann.all("server") and not ann.all("volume"))

    restore = ann.restore(backup, "new", stopped=True)
    assert restore["left_out"] == []
    again = restore["item_id"]
    before_the_wipe = admin.save(f"server:{again}", "here")
    assert boot(ann, again) == marks | {"volume": "marked", "wiped": ""}

    # The host still has its own, newer file of the TPM.
    assert ann.restore(before_the_wipe, "in_place")["left_out"] == []
    # Other hardware takes nothing from it.
    loligo("hardware --set hw_video_model=vga --dir", cluster.dir, again)
    assert boot(ann, again) == marks | {"volume": "marked", "wiped": ""}
