"""Faults. Each is there inside its `with`, and its cause is gone after it. The cluster must do the rest."""

import json
from contextlib import contextmanager

from lab import boot, sh, until
from soak import logs

UNITS = "systemctl list-units --plain --no-legend --state=running --type=service 'ceph-*' 'loligo*' | cut -d' ' -f1"
OPEN_ROTATED_LOGS = "ls -l /proc/[0-9]*/fd 2>/dev/null | grep -E '/var/log/(ceph|loligo)/.*[.]log[.]1'"


def any_osd(site, dice):
    host = dice.choice(site.storage)
    number = dice.choice(sorted(unit for unit in host(UNITS).split() if "osd@" in unit)).split("@")[1].split(".")[0]
    partition = host(f"findmnt -no SOURCE /var/lib/ceph/osd/ceph-{number}")
    [disk] = [name for name, disk in host.disks.items() if partition.startswith(f"{disk.node}p")]
    return host, number, disk


@contextmanager
def daemons_are_killed(site, dice):
    """systemd starts them again."""
    running = [(host, unit) for host in site.hosts.values() for unit in sorted(host(UNITS).split())]
    victims = dice.sample(running, 3)
    for host, unit in victims:
        host(f"systemctl kill --kill-whom=main --signal=KILL {unit}")
    yield " ".join(f"{host.name}:{unit.removesuffix('.service')}" for host, unit in victims)
    for host, unit in victims:
        until(f"{unit} runs again", lambda host=host, unit=unit: host.holds(f"systemctl is-active {unit}"))


@contextmanager
def a_disk_hangs(site, dice):
    host, number, disk = any_osd(site, dice)
    sh(f"fsfreeze --freeze {host.disks[disk].folder}")
    try:
        assert not site.admin.holds(f"timeout 3 ceph tell osd.{number} bench 4096 4096"), "the OSD still writes"
        yield f"osd.{number}"
    finally:
        sh(f"fsfreeze --unfreeze {host.disks[disk].folder}")


@contextmanager
def disks_fill(site, dice):
    """The lab's disks are in memory, so their limit is lowered to a little above what they hold."""
    fullest = max(osd["utilization"] for osd in site.admin.ceph("osd df")["nodes"])
    # A ratio below a lesser one would be raised to that.
    site.admin(f"for limit in nearfull backfillfull full; do ceph osd set-$limit-ratio {fullest / 100 + 0.01:.3f}; done")
    # In a pool that compresses, the benchmark's objects would take next to no space.
    write = "loligo rados -p plain bench 600 write -b 1M -t 1 --max-objects 400 --no-cleanup"
    site.admin(f"systemd-run --unit ballast --collect {write}")
    until("an OSD is full", lambda: "OSD_FULL" in site.admin.ceph("health")["checks"])
    site.admin.answer("systemctl stop ballast")
    yield f"at {fullest + 1:.0f} %"
    site.admin("ceph osd set-full-ratio 0.95; ceph osd set-backfillfull-ratio 0.9; ceph osd set-nearfull-ratio 0.85")
    site.admin("loligo rados -p plain ls | grep ^benchmark_data | xargs loligo rados -p plain rm")


@contextmanager
def a_disk_is_replaced(site, dice):
    """The old disk is wiped, and is its host's next spare."""
    host, number, old = any_osd(site, dice)
    host.kill(f"ceph-osd@{number}")
    yield f"osd.{number}"
    site.admin(f"ceph-deploy --yes osd replace {number} {host.name}:{site.spares[host.name]}")
    site.admin(f"ceph-deploy disk zap {host.name}:{old}")
    sh(f"blkdiscard --force {host.disks[old].node}")
    site.spares[host.name] = old


@contextmanager
def a_host_is_cut_off(site, dice):
    host = dice.choice(list(site.hosts.values()))
    host.cut_link()
    yield host.name
    host.restore_link()


@contextmanager
def a_host_loses_power(site, dice):
    host = dice.choice(list(site.hosts.values()))
    host.cut_power()
    yield host.name
    boot(host)


@contextmanager
def a_host_dies_for_long(site, dice):
    """Its guests restart on the other host."""
    host = dice.choice(list(site.guests.values())).host()
    host.cut_power()

    def are_elsewhere():
        return all(guest.host() is not host and guest.show()["status"] == "ACTIVE" for guest in site.guests.values())

    until("its guests run elsewhere", are_elsewhere)
    yield host.name
    boot(host)
    until("its fence is lifted", lambda: ":0/0 " not in site.admin("ceph osd blocklist ls 2>&1"), 300)


@contextmanager
def a_guest_moves(site, dice):
    """No fault, but it spreads the guests again after those of their hosts."""
    name = dice.choice(list(site.guests))
    guest = site.guests[name]
    source, boot_id = guest.host(), guest.boot_id()
    guest.action({"os-migrateLive": {"host": None, "block_migration": "auto"}})
    until(f"{name} has moved", lambda: guest.host() is not source and guest.show()["status"] == "ACTIVE", 180)
    guest.await_ssh()
    assert guest.boot_id() == boot_id, f"{name} has restarted"
    yield name


@contextmanager
def logs_are_rotated(site, dice):
    """No fault either, as long as each daemon survives it, and writes to the new file."""

    def processes():
        return {host.name: host(f"systemctl show -P MainPID $({UNITS})") for host in site.hosts.values()}

    before = processes()
    for host in site.hosts.values():
        logs.check(host)
        host("logrotate -f /etc/logrotate.conf")
    yield "on all hosts"
    assert processes() == before
    for host in site.hosts.values():
        until(f"no daemon of {host.name} has a rotated log open", lambda host=host: not host.holds(OPEN_ROTATED_LOGS))


@contextmanager
def a_volume_is_restored(site, dice):
    """A user overwrites a volume, and gets it back from a backup."""
    api, admin = site.api, site.admin
    volumes = f"/volume/v3/{api.project}/volumes"
    tiny = api("GET", "/image/v2/images?name=tiny")["images"][0]["id"]
    volume = api("POST", volumes, {"volume": {"size": 1, "imageRef": tiny}})["volume"]["id"]
    until("the volume is made", lambda: api("GET", f"{volumes}/{volume}")["volume"]["status"] == "available")

    image = f"volumes/volume-{volume}"
    checksum = f"loligo rbd export --no-progress {image} - | cksum"
    saved = admin(checksum)
    admin(f"loligo backup create volume:{volume}")
    admin(f"loligo rbd bench --io-type write --io-size 64K --io-total 4M {image}")
    assert admin(checksum) != saved
    yield volume

    backups = json.loads(admin(f"loligo backup list --json volume:{volume}"))
    [backup] = [backup["id"] for backup in backups if backup["schedule"] == "manual"]
    admin(f"loligo backup restore {backup} --in-place")
    admin(checksum, saved)
    admin(f"loligo backup forget {backup}")
    api("DELETE", f"{volumes}/{volume}")


ALL = [
    daemons_are_killed,
    a_disk_hangs,
    disks_fill,
    a_disk_is_replaced,
    a_host_is_cut_off,
    a_host_loses_power,
    a_host_dies_for_long,
    a_guest_moves,
    logs_are_rotated,
    a_volume_is_restored,
]
