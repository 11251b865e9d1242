"""A machine runs Ceph from Debian's packages, with its OSD on ceph-volume's logical volume. loligo takes it over.

Then the operator purges Ceph's packages, reuses its disk, takes Debian's updates, and reboots.
"""
# runs-alone

import time
import uuid

from lab import Host, Lab, sh, until, write
from machines import APT, SECONDS, Machine, Room, System

HAS_COMPUTE_HOSTS = False
CEPH = System("ceph", "bookworm", ("ceph-mon", "ceph-osd", "ceph-mgr", "lvm2"))
fetch = CEPH.build

# With settings that operators really change.
CONF = """[global]
fsid = {fsid}
mon_host = {address}
mon_initial_members = ceph2
auth_allow_insecure_global_id_reclaim = false
ms_cluster_mode = secure
ms_service_mode = secure
mon_allow_pool_delete = true
mon_warn_on_pool_no_redundancy = false
osd_pool_default_size = 1
osd_pool_default_pg_autoscale_mode = off
osd_crush_chooseleaf_type = 0
osd_journal_size = 128
"""
FOUND = """cd /tmp; ceph-authtool -C keyring -g -n mon. --cap mon 'allow *'
    ceph-authtool -C /etc/ceph/ceph.client.admin.keyring -g -n client.admin --cap mon 'allow *' --cap osd 'allow *' \\
        --cap mds 'allow *' --cap mgr 'allow *'
    ceph-authtool -C /var/lib/ceph/bootstrap-osd/ceph.keyring -g -n client.bootstrap-osd --cap mon 'profile bootstrap-osd'
    mkdir -p /var/lib/ceph/mgr/ceph-ceph2
    ceph-authtool -C /var/lib/ceph/mgr/ceph-ceph2/keyring -g -n mgr.ceph2 --cap mon 'profile mgr' --cap osd 'allow *' \\
        --cap mds 'allow *'
    cat /etc/ceph/*.keyring /var/lib/ceph/bootstrap-osd/ceph.keyring /var/lib/ceph/mgr/*/keyring >>keyring
    ceph-mon --mkfs -i ceph2 --keyring keyring; chown -R ceph: /var/lib/ceph /var/log/ceph
    systemctl -q enable --now ceph-mon@ceph2 ceph-mgr@ceph2"""
UNITS = "ceph-mon@ceph2 ceph-osd@0 ceph-osd@1"


def start_ceph(workstation: Host, machine: Machine) -> None:
    conf = CONF.format(fsid=uuid.uuid4(), address=machine.address)
    machine(f"cat >/etc/ceph/ceph.conf <<END\n{conf}END\n{FOUND}")
    machine(f"ceph-volume lvm create --data $(realpath {machine.drive(1)})")

    write(workstation.root / "etc/ceph/ceph.conf", conf)
    write(workstation.root / "etc/ceph/ceph.client.admin.keyring", machine("cat /etc/ceph/ceph.client.admin.keyring") + "\n")
    workstation("ceph osd pool create data 4; ceph osd pool application enable data rbd; head -c 4M /dev/urandom >data")
    sh(f"{stock_rbd(workstation)} import --no-progress {workstation.root}/root/my-cluster/data data/data")


def stock_rbd(workstation: Host) -> str:
    folder = workstation.root / "etc/ceph"
    return f"timeout {SECONDS} rbd -c {folder}/ceph.conf --keyring {folder}/ceph.client.admin.keyring"


def await_clean(workstation: Host, osds: int) -> None:
    def is_clean() -> bool:
        status = workstation.ceph("status")
        states = [pgs["state_name"] for pgs in status["pgmap"]["pgs_by_state"]]
        return status["osdmap"]["num_up_osds"] == osds and states == ["active+clean"]

    until(f"{osds} OSDs are up, and all PGs clean", lambda: is_clean() or time.sleep(2), SECONDS)
    sh(f"{stock_rbd(workstation)} export --no-progress data/data - | cmp - {workstation.root}/root/my-cluster/data")


def story(lab: Lab) -> None:
    with Room(lab, drives=2, ceph2=CEPH) as room:
        workstation, machine = room.boot("ceph1", "ceph2")
        room.install(workstation)
        start_ceph(workstation, machine)
        await_clean(workstation, osds=1)

        workstation(f"loligo takeover start --osd ceph2:{machine.drive(2)}")
        workstation("loligo takeover switch; loligo takeover commit --yes-i-really-mean-it")
        workstation("loligo deploy config pull ceph2; loligo deploy gatherkeys ceph2; loligo deploy config push ceph2")
        await_clean(workstation, osds=1)

        processes = "systemctl show -P MainPID ceph-mon@ceph2 ceph-osd@1"
        before = machine(processes)
        machine(f"{APT} purge 'ceph-*'; ! dpkg -s ceph-common")
        machine.upgrade_debian()
        assert machine(processes) == before, "a daemon has restarted"

        # The new OSD gets the number of Ceph's.
        workstation(f"loligo deploy disk zap ceph2:{machine.drive(1)}; loligo deploy osd create ceph2:{machine.drive(1)}")
        await_clean(workstation, osds=2)

        machine.reboot()
        await_clean(workstation, osds=2)
        assert machine(f"systemctl is-active {UNITS}").split() == ["active"] * 3
        assert machine("systemctl list-units --failed --no-legend") == ""
        print(workstation("loligo deploy status"), flush=True)
