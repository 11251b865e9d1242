"""A real guest writes and verifies a volume by iSCSI, with QEMU's initiator, while it moves and its host fails.

The gateway writes for all hosts alike, so no blocklist protects the volume: only the end of a host's login does.
"""

import json
import re
import time

from cloudlab import Cloud
from lab import until
from stories.migration import WRITER, stop_writer

UNIT = "gateway"
OSD_CAPS = "profile rbd pool=iscsi, profile rbd pool=volumes"
KEYRING = "/etc/ceph/ceph.client.iscsi.keyring"


class Site:
    """A guest with such a volume. It starts on the host that does not have the router."""

    def __init__(self, lab):
        self.cloud = cloud = Cloud(lab, members=1)
        self.volumes, self.gateway = f"/volume/v3/{cloud.api.project}/volumes", cloud.admin
        self.gateway(f"""ceph osd pool create iscsi 4; rbd pool init iscsi; umask 077
            ceph auth get-or-create client.iscsi mon 'profile rbd' osd '{OSD_CAPS}' -o {KEYRING}
            systemd-run --unit {UNIT} -p Restart=always loligo iscsi serve --listen {self.gateway.address} -n client.iscsi
            (cat {KEYRING}; ceph auth get client.cinder) >keyring
            loligo cloud backend add gateway --pool volumes --keyring keyring --dir /var/lib/loligo/cloud \
                --set target_protocol=iscsi --set target_ip_address={self.gateway.address}""")
        by_iscsi = {"name": "iscsi", "extra_specs": {"volume_backend_name": "gateway"}}
        cloud.api("POST", f"/volume/v3/{cloud.api.project}/types", {"volume_type": by_iscsi})
        computes = [host for host in cloud.hosts.values() if host.is_compute]
        [self.there] = until("a host has the router", lambda: [h for h in computes if h.holds("ip netns | grep router")])
        [self.here] = [host for host in computes if host is not self.there]
        [self.guest] = cloud.boot(one=self.here.name)
        self.domain = self.guest.show()["OS-EXT-SRV-ATTR:instance_name"]
        self.volume, self.device = self.guest.attach_volume(volume_type="iscsi")

    def logins(self):
        """The CHAP users that the gateway admits."""
        exports = json.loads(self.gateway("loligo iscsi export ls --json"))
        return [login["user"] for export in exports for login in export["logins"]]

    def user(self):
        """The CHAP user of the guest's QEMU, once it is the only one."""
        disks = re.findall(r"<disk .*?</disk>", self.here(f"virsh dumpxml {self.domain}"), re.S)
        [disk] = [disk for disk in disks if "protocol='iscsi'" in disk]
        user = re.search(r"<auth username='(\w+)'", disk)[1]
        until("only the guest's host has a login", lambda: self.logins() == [user], 30)
        return user

    def blocks(self):
        """The numbers of the blocks in the volume's image."""
        image = f"volumes/volume-{self.volume}"
        stored = self.gateway(f"loligo rbd export-diff --no-progress {image} - | grep -aoE 'block [0-9]+'")
        return sorted(int(line.split()[1]) for line in stored.splitlines())

    def start_writer(self):
        self.guest(f"""cat >/tmp/writer <<'END'{WRITER}END
            touch /tmp/written; setsid sh /tmp/writer {self.device} </dev/null >/dev/null 2>&1 &""")

    def await_writes(self):
        """Returns the number of blocks that were acknowledged."""
        count = int(self.guest("wc -l </tmp/written")) + 3
        until("the guest writes on", lambda: int(self.guest("wc -l </tmp/written")) >= count, 90)
        return count

    def await_arrival(self):
        def has_arrived():
            server = self.guest.show()
            return (server["OS-EXT-SRV-ATTR:host"], server["status"]) == (self.there.name, "ACTIVE")

        until("the server runs on the other host", has_arrived)
        self.here, self.there = self.there, self.here


def the_gateway_is_killed(site):
    site.gateway(f"systemctl kill --signal=KILL {UNIT}")
    site.await_writes()


def the_volume_grows(site):
    version = {"openstack-api-version": "volume 3.42"}
    site.cloud.api("POST", f"{site.volumes}/{site.volume}/action", {"os-extend": {"new_size": 2}}, headers=version)
    until("the guest sees 2 GiB", lambda: site.guest(f"blockdev --getsize64 {site.device}") == str(2 << 30), 60)
    site.await_writes()


def the_guest_moves_live(site):
    user, boot = site.user(), site.guest.boot_id()
    site.guest.action({"os-migrateLive": {"host": site.there.name, "block_migration": "auto"}})
    site.await_arrival()
    site.await_writes()
    assert site.user() != user and site.guest.boot_id() == boot
    until("the source forgets its secret", lambda: not site.there.holds("virsh secret-list | grep iscsi"), 30)


def the_host_is_cut_off_and_returns(site):
    failed, user, acknowledged = site.here, site.user(), site.await_writes()
    failed.cut_link()
    site.await_arrival()
    assert user not in site.logins() and site.user() != user
    blocks = site.blocks()
    assert len(blocks) >= acknowledged and blocks == list(range(1, len(blocks) + 1)), blocks
    # Its agent must not save the volume from the old guest, whose QEMU logs in again by itself.
    failed("systemctl kill --kill-whom=main --signal=STOP loligo-agent")
    failed.restore_link()
    refusal = f"journalctl -u {UNIT} | grep 'login of .*{failed.address}:.* is refused: authentication failed'"
    print("          ", until("the old secret is refused", lambda: site.gateway.answer(refusal)[0]).splitlines()[0])
    assert len(site.guest.copies()) == 2 and site.blocks() == blocks
    failed("systemctl kill --kill-whom=main --signal=CONT loligo-agent")
    until("one copy remains", lambda: list(site.guest.copies()) == [site.here.name])

    site.guest.await_ssh()
    place = WRITER.strip().splitlines()[0]
    read = f"dd if={site.device} bs=4096 skip=$(place $n) count=1 iflag=direct 2>/dev/null | head -n1"
    found = site.guest(f"{place}; for n in $(seq {len(blocks)}); do {read}; done")
    assert found.splitlines() == [f"block {n}" for n in blocks]
    print(f"           {len(blocks)} blocks written, and read on the new host", flush=True)
    site.start_writer()
    site.await_writes()
    stop_writer(site.guest)


def the_volume_is_detached(site):
    site.cloud.api("DELETE", f"{site.guest.path}/os-volume_attachments/{site.volume}")
    path = f"{site.volumes}/{site.volume}"
    until("the volume is free", lambda: site.cloud.api("GET", path)["volume"]["status"] == "available")
    until("its export is gone", lambda: json.loads(site.gateway("loligo iscsi export ls --json")) == [], 30)
    until("the host forgets the secret", lambda: not site.here.holds("virsh secret-list | grep iscsi"), 30)


def story(lab):
    site = Site(lab)
    site.start_writer()
    site.await_writes()
    moves = [the_guest_moves_live] * 2
    for case in (the_gateway_is_killed, the_volume_grows, *moves, the_host_is_cut_off_and_returns, the_volume_is_detached):
        began = time.monotonic()
        case(site)
        print(f"  {time.monotonic() - began:5.1f} s  {case.__name__}", flush=True)
