"""A drill of real guests: two that boot, each with another sign of it, and one whose disk was wiped before its backup."""

import contextlib

import pytest

from harness.backups import NEVER, SERVERS, Store, User
from harness.cloud import IMAGES
from harness.cluster import loligo, loligo_refuses
from harness.process import run
from harness.uefi_guest import make_disk
from harness.wait import wait_until

pytestmark = pytest.mark.long

MODULES = "virtio_pci virtio_net virtio_blk"
# The first boot only marks the disk. So a sign of life shows that the copy has the backup's disk, and not the image.
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
modprobe -a {MODULES}
mark() {{ printf marked | dd of=/dev/vda bs=1M seek=100 conv=fsync 2>/dev/null; }}

if [ "$(dd if=/dev/vda bs=1M skip=100 count=1 2>/dev/null | head -c 6)" != marked ]; then
  mark
  poweroff -f
fi
"""
SIGNS = {
    "its console has a login prompt": "hostname guest; while :; do getty -L 0 ttyS0; done",
    "it writes to a disk, and sends packets": "ip link set eth0 up; while :; do mark; udhcpc -n -q -s /bin/true; sleep 5; done",
}
# The drill waits 15 minutes for a sign.
DRILL_SECONDS = 1800


def test_guests_that_boot_pass_and_a_wiped_one_is_an_alert(emulated, own_cluster, tmp_path):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 8G")
    cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    cluster.up("--cloud --empty --steward")
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")

    admin = User.administrator(cluster.dir)
    flavor = admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "small", "ram": 256, "vcpus": 1, "disk": 1}})["flavor"]
    network = admin.ok("POST", "/network/v2.0/networks", {"network": {"name": "lan"}})["network"]["id"]
    admin.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.9.0.0/24", "ip_version": 4}})

    servers = {}
    for number, (sign, script) in enumerate(SIGNS.items()):
        name = f"guest{number}"
        described = {"name": name, "disk_format": "raw", "container_format": "bare"}
        image = admin.ok("POST", IMAGES, described | {"hw_firmware_type": "uefi", "hw_machine_type": "q35"})["id"]
        (tmp_path / name).mkdir()
        with contextlib.chdir(tmp_path / name):
            admin.ok("PUT", f"{IMAGES}/{image}/file", make_disk(INIT + script, MODULES))

        fields = {"name": name, "flavorRef": flavor["id"], "imageRef": image, "networks": [{"uuid": network}]}
        servers[sign] = admin.ok("POST", SERVERS, {"server": fields})["server"]["id"]
        admin.until("server", servers[sign], "SHUTOFF")

    store.backup("create server:guest0 server:guest1")
    loligo("schedule add both drill cloud --store here", *NEVER)
    assert loligo("schedule run both", limit=DRILL_SECONDS).strip() == "2 servers restored and booted"
    for sign, server in servers.items():
        assert f"of server:{server} boots: {sign}" in cluster.log("steward")

    # The firmware finds nothing to start, and tries the network.
    wiped = servers["its console has a login prompt"]
    run("qemu-io -f raw", f"rbd:vms/{wiped}_disk", "-c", "write -P 0 0 1M")
    store.backup("create server:guest0")
    loligo("schedule add one drill server:guest0 --store here", *NEVER)
    loligo_refuses(1, "no sign of a running system", "schedule run one", limit=DRILL_SECONDS)

    [line] = wait_until("the alert", lambda: cluster.health_checks().get("DRILL_FAILED"))
    assert f"the backup {store.newest(wiped)[:8]} of server:{wiped}" in line
    assert len(admin.ok("GET", f"{SERVERS}?all_tenants=1")["servers"]) == 2
