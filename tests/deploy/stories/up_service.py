"""A cloud of `loligo up --service` outlives a crash, a reboot and a power cut, and nobody logs in."""

from lab import Lab, boot, shut_down, until

HAS_COMPUTE_HOSTS = False
DIR = "--dir /srv/my-cloud"
RADOS = "loligo rados -c /srv/my-cloud/ceph.conf"
UNIT = r"'loligo-up-srv-my\x2dcloud.service'"


def story(lab: Lab) -> None:
    [host] = lab.add("ceph1")

    def await_cloud() -> None:
        until("all daemons run", lambda: host.holds(f"systemctl is-active {UNIT} && loligo status {DIR}"))
        assert host(f"{RADOS} -p volumes get note -") == "kept"

    host("loligo up --dir /tmp/cloud --service", "every user may write in /tmp", code=1)
    host(f"loligo up {DIR} --cloud --fake-hypervisor --osd-size 256M --service")
    host("cat /proc/$(cat /srv/my-cloud/run/mon.a.pid)/cgroup", "loligo-up-srv")
    host(f"echo kept | {RADOS} -p volumes put note -")

    host("pid=$(cat /srv/my-cloud/run/cloud.pid); kill -9 $pid; tail --pid=$pid -f /dev/null")
    await_cloud()

    shut_down(host)
    boot(host)
    await_cloud()

    host.cut_power()
    boot(host)
    await_cloud()

    host(f"loligo down {DIR}", "7 daemons stopped")
    assert not host.holds(f"systemctl is-active {UNIT}")
    host(f"loligo up {DIR}; systemctl is-active {UNIT}")

    host(f"loligo up {DIR} --no-service; loligo status {DIR}")
    assert not host.holds("ls /etc/systemd/system | grep loligo-up")
