"""A deployed host has Ceph's packages, as after a takeover. Neither their purge nor needrestart touches a daemon."""

from lab import Lab, boot, shut_down, until
from storagelab import APPLY, write_file

HAS_COMPUTE_HOSTS = False
DOWNLOADS = ["ceph-mds", "needrestart"]
FILE = '[hosts.ceph1]\nroles = ["mon", "admin", "mds"]\nosds = {osds}\n'
UNITS = "ceph-mon@ceph1 ceph-osd@0 ceph-osd@1 loligo-mds@ceph1 loligo-steward@ceph1"
APT = "DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a apt-get -qq --no-install-recommends"


def story(lab: Lab) -> None:
    [host] = lab.add("ceph1")
    write_file(host, FILE.format(osds=["sdb"]))
    host(f"{APPLY} --yes")

    # ceph-volume enables its OSDs for one boot only. A new OSD may get the number of such a one.
    host("systemctl -q enable --runtime ceph-osd@1")
    write_file(host, FILE.format(osds=["sdb", "sdc"]))
    host(f"{APPLY} --yes")

    def state() -> str:
        return host(f"systemctl show -p MainPID {UNITS}; cd /etc/ceph; stat -c '%n %U %a' ceph.*; sha256sum ceph.*")

    before = state()
    host.use_mirror()
    host(f"{APT} install ceph-mds needrestart")

    # As an upgrade replaces it.
    host("cp /usr/bin/loligo /usr/bin/loligo.new; mv /usr/bin/loligo.new /usr/bin/loligo")
    host("needrestart -b -r l -l", "NEEDRESTART-SVC: ceph-osd@0.service")
    host("needrestart -r a -l")
    assert state() == before, "needrestart has restarted a daemon"

    host(f"{APT} remove ceph-osd")
    host(f"{APT} purge 'ceph-*'")
    assert not host.holds("dpkg -s ceph-common")
    assert state() == before, f"the purge has changed\n{before}\nto\n{state()}"
    until("the log is open again", lambda: host.holds("test -e /var/log/ceph/ceph-osd.0.log"))

    # The operator's own commands still work.
    host("systemctl stop ceph-osd.target; ! systemctl -q is-active ceph-osd@0")

    shut_down(host)
    boot(host)
    until("all daemons run", lambda: host.answer(f"systemctl is-active {UNITS}")[0].split() == ["active"] * 5)
    until("both OSDs are up", lambda: host.ceph("osd stat")["num_up_osds"] == 2)
