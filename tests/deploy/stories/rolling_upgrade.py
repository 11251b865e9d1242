"""`deploy upgrade` passes through three members and two compute hosts. No request fails, and no guest restarts."""

from cloudlab import STORAGE_HOSTS, Cloud
from lab import another_build
from load import ApiLoad, DiskLoad


def story(lab):
    cloud = Cloud(lab)
    one, two = guests = cloud.boot(one="compute1", two="compute2")
    before = [guest.identity() for guest in guests]
    disk, api = DiskLoad(one), ApiLoad(cloud.api, repeats=False)
    api.longest_pause()
    new = another_build("new")
    cloud.admin(f"{new} deploy upgrade", "restart cloud", "restart agent", "HEALTH_OK")
    cloud.admin(f"{new} deploy finalize --yes")
    pause = api.longest_pause()
    changes = api.check([cloud.hosts[name] for name in STORAGE_HOSTS])
    print(f"  {changes} changes, none repeated, failed or doubled; longest pause {pause:.1f} s; {disk.check()} verified writes")
    for host in cloud.hosts.values():
        for pid in set(host("systemctl show -P MainPID 'loligo-*'").split()) - {"0"} or ["none"]:
            host(f"cmp /proc/{pid}/exe {new}")
    assert [guest.identity() for guest in guests] == before
    one(f"ping -c1 {two.address}")
    two.attach_volume()
