"""Faults. Each is there inside its `with`, and its cause is gone after it. The cluster must do the rest."""

from contextlib import contextmanager

from lab import boot, until
from stories.migration import start_flusher

UNITS = "systemctl list-units --plain --no-legend --state=running --type=service 'ceph-*' 'loligo*' | cut -d' ' -f1"


def any_osd(site, dice):
    host = dice.choice(site.storage)
    number = dice.choice(sorted(unit for unit in host(UNITS).split() if "osd@" in unit)).split("@")[1].split(".")[0]
    return host, number, f"/var/lib/ceph/osd/ceph-{number}"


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
    host, number, folder = any_osd(site, dice)
    host(f"fsfreeze --freeze {folder}")
    try:
        yield f"osd.{number}"
    finally:
        host(f"fsfreeze --unfreeze {folder}")


@contextmanager
def a_disk_fills(site, dice):
    host, number, folder = any_osd(site, dice)
    # Small pieces take what the large one leaves.
    host(f"""cd {folder}; fallocate -l $(($(df -B1 --output=avail . | tail -n1) - 8000000)) ballast
        n=0; while fallocate -l 256K ballast$n 2>/dev/null; do n=$((n + 1)); done""")
    yield f"osd.{number}"
    host(f"rm {folder}/ballast*")


@contextmanager
def a_disk_is_replaced(site, dice):
    """The old disk is wiped, and is its host's next spare."""
    host, number, folder = any_osd(site, dice)
    [old] = [name for name, disk in host.disks.items() if host(f"findmnt -no SOURCE {folder}").startswith(f"{disk.node}p")]
    host.kill(f"ceph-osd@{number}")
    yield f"osd.{number}"
    site.admin(f"ceph-deploy --yes osd replace {number} {host.name}:{site.spares[host.name]}")
    site.admin(f"ceph-deploy disk zap {host.name}:{old}")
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
def a_guest_moves(site, dice):
    """No fault, but it spreads the guests again after those of their hosts."""
    name = dice.choice(list(site.guests))
    guest = site.guests[name]
    source = guest.host()
    start_flusher(guest)
    guest.action({"os-migrateLive": {"host": None, "block_migration": "auto"}})
    until(f"{name} has moved", lambda: guest.host() is not source and guest.show()["status"] == "ACTIVE", 180)
    guest.await_ssh()
    guest("kill -- -$(cat /tmp/flusher); rm /tmp/ball")
    yield name


ALL = [daemons_are_killed, a_disk_hangs, a_disk_fills, a_disk_is_replaced, a_host_is_cut_off, a_host_loses_power, a_guest_moves]
