"""A real guest moves: live, with stock's librbd and with ours, beside plain `virsh migrate`; then cold.

It moves between two hosts, and its router is on a third. So the lab's packets reach it by VXLAN at its floating
address, and by a flat network at its second card.
"""

import contextlib
import os
import re
import select
import socket
import struct
import threading
import time

from cloudlab import Cloud
from lab import PUBLIC_GATEWAY, sh, until

BY_VXLAN, BY_FLAT = PUBLIC_GATEWAY.split("/")[0], "10.77.1.253"
# Most blocks begin a new RADOS object, which the target's librbd has not known when it opened the image.
WRITER = """
place() { echo $(($1 % 250 * 1024 + $1 / 250)); }
n=0
while [ ! -e /tmp/stop ]; do
  n=$((n + 1))
  echo "block $n" | dd of=$1 bs=4096 seek=$(place $n) conv=sync,fsync oflag=direct 2>/dev/null || exit
  for k in $n $((n / 2 + n % 2)); do
    [ "$(dd if=$1 bs=4096 skip=$(place $k) count=1 iflag=direct 2>/dev/null | head -n1)" = "block $k" ] || exit
  done
  echo $n >>/tmp/written; usleep 100000
done
touch /tmp/verified
"""
# QEMU 7.2's emulation can miss writes to pages that are in its TLB (docs/cloud/migration.md). Each switch between these two
# processes flushes that.
FLUSHER = "mkfifo /tmp/ball; cat /tmp/ball | while echo && read -r _; do :; done >/tmp/ball"


def start_flusher(guest):
    """Its process group is in /tmp/flusher."""
    guest(f"""setsid sh -ec 'renice 19 $$; echo $$ >/tmp/flusher; {FLUSHER}' </dev/null >/dev/null 2>&1 &
        for _ in $(seq 30); do test -p /tmp/ball || sleep 1; done; kill -0 $(cat /tmp/flusher)""")


class Pings(threading.Thread):
    """Pings every 10 ms, and keeps the times of the replies."""

    def __init__(self, source, address):
        super().__init__(daemon=True)
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        self.socket.bind((source, 0))
        self.socket.connect((address, 0))
        self.replies, self.is_on = [], True
        self.start()
        until(f"{address} answers", lambda: self.replies)

    def run(self):
        while self.is_on:
            # It cannot send while too many pings wait for ARP.
            with contextlib.suppress(OSError):
                self.socket.send(struct.pack("!BBHI", 8, 0, 0xF7FF, 0), socket.MSG_DONTWAIT)
            end = time.monotonic() + 0.01
            while select.select([self.socket], [], [], max(end - time.monotonic(), 0))[0]:
                with contextlib.suppress(OSError):
                    if self.socket.recv(128, socket.MSG_DONTWAIT)[20] == 0:
                        self.replies.append(time.monotonic())

    def longest_gap_ms(self):
        now = time.monotonic()
        until("pings return", lambda: self.replies[-1] > now + 0.5, 20)
        self.is_on = False
        self.join()
        return round(1000 * max(b - a for a, b in zip(self.replies, self.replies[1:], strict=False)))


def open_echo(guest, address):
    """A connection that the guest opens, and on which it only answers. No rule would let our packets in."""
    with socket.create_server((address, 0)) as server:
        server.settimeout(30)
        guest(f"setsid nc {address} {server.getsockname()[1]} -e cat </dev/null >/dev/null 2>&1 &")
        return server.accept()[0]


def check_echo(connection, seconds=10):
    word = os.urandom(8)
    connection.settimeout(seconds)
    connection.sendall(word)
    assert connection.recv(8, socket.MSG_WAITALL) == word


class Mover:
    """The guest, and the two hosts between which it moves."""

    def __init__(self, cloud):
        computes = [host for host in cloud.hosts.values() if host.is_compute]
        [router] = until("a host has the router", lambda: [h for h in computes if h.holds("ip netns | grep router")])
        self.cloud, (self.here, self.there) = cloud, [host for host in computes if host is not router]
        self.guest = cloud.create("mover", self.here.name, config_drive=True)
        self.guest.await_ssh()
        self.domain = self.guest.show()["OS-EXT-SRV-ATTR:instance_name"]
        card = {"interfaceAttachment": {"net_id": cloud.network_id("public")}}
        card = cloud.api("POST", f"{self.guest.path}/os-interface", card)["interfaceAttachment"]
        self.flat = card["fixed_ips"][0]["ip_address"]
        groups = cloud.api("GET", f"/network/v2.0/ports/{self.guest.port}")["port"]["security_groups"]
        cloud.api("PUT", f"/network/v2.0/ports/{card['port_id']}", {"port": {"security_groups": groups}})
        until("the guest has a second card", lambda: self.guest.holds("ip link set eth1 up"))
        self.guest(f"ip address add {self.flat}/32 dev eth1; ip route add {BY_FLAT} dev eth1")
        sh(f"ip address add {BY_FLAT}/32 dev lab1")

    def migration(self):
        all_ = self.cloud.api("GET", f"/compute/v2.1/os-migrations?instance_uuid={self.guest.id}")["migrations"]
        return max(all_, key=lambda migration: migration["id"])

    def begin(self):
        self.guest.action({"os-migrateLive": {"host": self.there.name, "block_migration": "auto"}})

    def begin_slowly(self):
        """Returns the migration's path when memory is on its way, and far from done."""
        self.here(f"virsh migrate-setspeed {self.domain} 1")
        self.begin()
        path = f"{self.guest.path}/migrations/{self.migration()['id']}"

        def copies():
            assert self.migration()["status"] in ("accepted", "queued", "preparing", "running"), self.failure()
            return any(m["memory_processed_bytes"] for m in self.cloud.api("GET", f"{self.guest.path}/migrations")["migrations"])

        until("memory is copied", copies)
        return path

    def speed_up(self):
        self.here(f"virsh migrate-setspeed {self.domain} 100000")

    def failure(self):
        actions = f"{self.guest.path}/os-instance-actions"
        last = self.cloud.api("GET", actions)["instanceActions"][0]["request_id"]
        return self.migration(), self.cloud.api("GET", f"{actions}/{last}")

    def await_end(self, status):
        until("the migration ends", lambda: self.migration()["status"] in ("completed", "cancelled", "error", "failed"))
        assert self.migration()["status"] == status, self.failure()
        if status == "completed":
            self.here, self.there = self.there, self.here

    def await_one_copy(self, status="ACTIVE"):
        until(f"the server is {status}", lambda: self.guest.show()["status"] == status)
        assert self.guest.host() is self.here
        until("one copy remains", lambda: list(self.guest.copies()) == [self.here.name])
        leftovers = f"virsh dominfo {self.domain} || ip link | grep lot- || ls /var/lib/loligo/agent/servers/{self.guest.id}"
        until("the other host keeps nothing", lambda: not self.there.holds(leftovers))

    def library(self):
        return self.here(f"grep -oE 'librbd|libloligo-client' /proc/{self.guest.copies()[self.here.name]}/maps | sort -u")

    def pause_ms(self, target):
        """libvirt's own figure: from the stop of the processors on the source to their start on the target."""
        return int(re.search(r"Total downtime: +(\d+)", target(f"virsh domjobinfo --completed {self.domain}"))[1])

    def move_live(self):
        echoes = [open_echo(self.guest, address) for address in (BY_VXLAN, BY_FLAT)]
        pings = [Pings(BY_VXLAN, self.guest.floating), Pings(BY_FLAT, self.flat)]
        library, began = self.library(), time.monotonic()
        self.begin()
        self.await_end("completed")
        try:
            seconds, gaps = time.monotonic() - began, [p.longest_gap_ms() for p in pings]
        except AssertionError as error:
            # A crash of the guest shows there; a fault of the network does not.
            error.add_note("Its console:\n" + self.guest.action({"os-getConsoleOutput": {"length": 40}})["output"])
            raise
        pause = self.pause_ms(self.here)
        self.await_one_copy()
        print(f"  {seconds:5.1f} s  live, {library} to {self.library()}: pause {pause} ms; "
              f"no ping for {gaps[0]} ms by VXLAN, {gaps[1]} ms by flat", flush=True)
        for echo in echoes:
            check_echo(echo)
            echo.close()
        # A speed is never a test. This one is far from the usual, and means that packets went astray.
        assert max(gaps) < pause + 1000, gaps
        self.await_writes()

    def move_by_virsh(self):
        """The same guest, there and back, without the agents."""
        taps = re.findall(r"lot-\S+", self.here(f"virsh domiflist {self.domain}"))
        folder = f"/var/lib/loligo/agent/servers/{self.guest.id}"
        for host in (self.here, self.there):
            host("systemctl stop loligo-agent")
        self.there(f"mkdir -p {folder}; " + "; ".join(f"ip tuntap add {tap} mode tap; ip link set {tap} up" for tap in taps))
        self.there(f"ip link set {taps[1]} master br-public")
        for source, target in [(self.here, self.there), (self.there, self.here)] * 2:
            pings, began = Pings(BY_FLAT, self.flat), time.monotonic()
            source(f"virsh migrate-setmaxdowntime {self.domain} 50; virsh migrate --live {self.domain} "
                   f"qemu+ssh://{target.name}/system tcp://{target.address}")
            seconds, gap, pause = time.monotonic() - began, pings.longest_gap_ms(), self.pause_ms(target)
            print(f"  {seconds:5.1f} s  virsh migrate: pause {pause} ms; no ping for {gap} ms by flat", flush=True)
        self.there("; ".join(f"ip link delete {tap}" for tap in taps))
        for host in (self.here, self.there):
            host("systemctl start loligo-agent")
        self.await_one_copy()

    def await_writes(self):
        count = self.guest("wc -l </tmp/written")
        until("the guest writes on", lambda: self.guest.holds(f"test $(wc -l </tmp/written) -gt {int(count) + 3}"), 60)


def abort(mover):
    mover.cloud.api("DELETE", mover.begin_slowly())
    mover.await_end("cancelled")
    mover.await_one_copy()
    mover.await_writes()


def force_complete(mover):
    """Also for a connection that begins during the copy."""
    path = mover.begin_slowly()
    echo = open_echo(mover.guest, BY_VXLAN)
    mover.cloud.api("POST", f"{path}/action", {"force_complete": None})
    until("the guest is paused", lambda: mover.here(f"virsh domstate {mover.domain}") == "paused")
    mover.speed_up()
    mover.await_end("completed")
    mover.await_one_copy()
    check_echo(echo)
    mover.await_writes()


def lose_the_target_during_the_copy(mover):
    mover.begin_slowly()
    mover.there.kill("loligo-agent")
    mover.await_end("failed")
    mover.there("systemctl start loligo-agent")
    mover.await_one_copy()
    mover.await_writes()


def lose_libvirt_during_the_copy(mover):
    mover.begin_slowly()
    mover.here.kill("libvirtd")
    mover.here("systemctl start libvirtd")
    mover.await_end("failed")
    mover.await_one_copy()
    mover.await_writes()


def move_paused(mover):
    mover.guest.action({"pause": None})
    mover.await_one_copy("PAUSED")
    mover.begin()
    mover.await_end("completed")
    mover.await_one_copy("PAUSED")
    assert mover.here(f"virsh domstate {mover.domain}") == "paused"
    mover.guest.action({"unpause": None})
    mover.await_one_copy()
    mover.await_writes()


def move_without_io_threads(mover):
    """A guest as release 0.4 has started it takes a disk, and moves. Its next start brings the threads."""
    guest, domain = mover.guest, mover.domain
    guest("sync")
    mover.here(f"""systemctl stop loligo-agent; virsh destroy {domain}
        virsh dumpxml {domain} | sed -E "/<iothreads>/d; s/ iothread='[0-9]+'//; /LD_LIBRARY_PATH/d" >/tmp/domain.xml
        virsh define /tmp/domain.xml; virsh start {domain}; systemctl start loligo-agent""")
    guest.await_ssh()
    boot = guest.boot_id()
    _, device = guest.attach_volume()
    guest(f"echo plugged | dd of={device} bs=4096 conv=sync,fsync")

    # Paused, since this guest has no flusher.
    guest.action({"pause": None})
    mover.await_one_copy("PAUSED")
    mover.begin()
    mover.await_end("completed")
    mover.await_one_copy("PAUSED")
    guest.action({"unpause": None})
    mover.await_one_copy()
    assert guest(f"dd if={device} bs=4096 count=1 iflag=direct 2>/dev/null | head -n1") == "plugged"
    assert guest.boot_id() == boot
    assert guest.qemu().io_threads() == [None] * 3

    guest.action({"reboot": {"type": "HARD"}})
    mover.await_one_copy()
    assert all(guest.qemu().io_threads())


def move_other_hardware(mover):
    """q35 with UEFI and SCSI. The guest stays in its firmware."""
    cloud = mover.cloud
    cloud.api("DELETE", mover.guest.path)
    image = cloud.api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
    cloud.openstack(f"image set {image} --property hw_machine_type=q35 --property hw_firmware_type=uefi "
                    "--property hw_disk_bus=scsi --property hw_scsi_model=virtio-scsi --property hw_qemu_guest_agent=yes")
    mover.guest = cloud.create("uefi", mover.here.name)
    mover.domain = mover.guest.show()["OS-EXT-SRV-ATTR:instance_name"]
    mover.await_one_copy()
    for _ in range(2):
        mover.begin()
        mover.await_end("completed")
        mover.await_one_copy()
        mover.here(f"virsh domstate --reason {mover.domain}", "running (migrated)")
        mover.here(f"virsh dumpxml {mover.domain}", "pc-q35", "OVMF")


def lose_the_source_after_finish(mover):
    """The source never confirms. The target's libvirt is held, so that Finish waits in its socket."""
    source, target, boot = mover.here, mover.there, mover.guest.boot_id()
    mover.begin_slowly()
    target("systemctl kill --kill-whom=main --signal=STOP libvirtd")
    mover.speed_up()
    until("Finish waits", lambda: target.holds("ss -Hxn src /run/libvirt/libvirt-sock | awk '$3 > 400' | grep ."), 20)
    source.kill("loligo-agent")
    target("systemctl kill --kill-whom=main --signal=CONT libvirtd")
    mover.await_end("completed")
    assert mover.guest.boot_id() == boot and source(f"virsh domstate {mover.domain}") == "paused"
    mover.await_writes()
    count = stop_writer(mover.guest)
    mover.guest.action({"reboot": {"type": "HARD"}})
    source("systemctl start loligo-agent")
    mover.await_one_copy()
    mover.guest.await_ssh()
    assert mover.guest.boot_id() != boot
    return count


def stop_writer(guest):
    guest("touch /tmp/stop")
    until("the guest has verified all that it wrote", lambda: guest.holds("test -e /tmp/verified"), 30)
    return int(guest("tail -n1 /tmp/written"))


def move_cold(mover, action):
    boot = mover.guest.boot_id()
    mover.guest(f"echo {boot} >/root/before")
    mover.guest.action(action)
    until("the server has moved", lambda: mover.guest.show()["status"] == "VERIFY_RESIZE")
    mover.guest.action({"confirmResize": None})
    if mover.guest.host() is not mover.here:
        mover.here, mover.there = mover.guest.host(), mover.here
    mover.await_one_copy()
    mover.guest.await_ssh()
    assert mover.guest("cat /root/before") == boot != mover.guest.boot_id()


def story(lab):
    cloud = Cloud(lab, computes=3)
    cloud.admin("loligo tls status", "mode: required")
    mover = Mover(cloud)
    guest = mover.guest
    volume, device = guest.attach_volume()
    guest(f"cat >/tmp/writer <<'END'{WRITER}END\ntouch /tmp/written; setsid sh /tmp/writer {device} </dev/null >/dev/null 2>&1 &")
    start_flusher(guest)
    boot = guest.boot_id()

    # A new cloud has our library. The guest changes its library only when it moves.
    cloud.apply(client_lib=False)
    guest.qemu().check_disks(mover.await_writes)
    # Without the key, the hosts keep what they have.
    cloud.apply(client_lib=None)
    for _ in range(4):
        mover.move_live()
    guest.qemu().check_disks(mover.await_writes, "librbd")
    assert "is ready" in guest.action({"os-getConsoleOutput": {}})["output"]
    mover.move_by_virsh()
    cloud.apply(client_lib=True)
    for _ in range(3):
        mover.move_live()
        guest.qemu().check_disks(mover.await_writes)

    for case in (abort, lose_the_target_during_the_copy, lose_libvirt_during_the_copy, force_complete, move_paused):
        print(f"           {case.__name__}", flush=True)
        case(mover)
    assert guest.boot_id() == boot
    count = lose_the_source_after_finish(mover)
    stored = cloud.admin(f"loligo rbd export-diff --no-progress volumes/volume-{volume} - | grep -aoE 'block [0-9]+'")
    assert sorted(stored.splitlines()) == sorted(f"block {n + 1}" for n in range(count))
    print(f"           {count} blocks written and verified", flush=True)

    target = mover.there
    move_cold(mover, {"migrate": {"host": target.name}})
    assert mover.here is target
    cloud.api("POST", "/compute/v2.1/flavors", {"flavor": {"id": "big", "name": "big", "vcpus": 2, "ram": 768, "disk": 2}})
    move_cold(mover, {"resize": {"flavorRef": "big"}})
    assert guest("nproc; cat /sys/block/vda/size").split() == ["2", str(2 << 21)]
    move_without_io_threads(mover)
    move_other_hardware(mover)
