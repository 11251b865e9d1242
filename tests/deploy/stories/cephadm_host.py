"""The package comes, rotates its logs and goes on a host of cephadm, whose daemons must not notice."""

from lab import Lab, write

HAS_COMPUTE_HOSTS = False
FSID = "11111111-2222-4333-8444-555555555555"
# As in cephadm's units, the main process is a shell, which SIGHUP ends cleanly.
UNIT = f"""[Unit]
PartOf=ceph-{FSID}.target
[Service]
ExecStart=/bin/bash -c 'sleep infinity; true'
Restart=on-failure
[Install]
WantedBy=ceph-{FSID}.target
"""
TARGET = "[Unit]\nPartOf=ceph.target\n[Install]\nWantedBy=multi-user.target ceph.target\n"
DAEMONS = f"ceph-{FSID}@mon.ceph1.service ceph-{FSID}@osd.7.service"


def story(lab: Lab) -> None:
    [host] = lab.add("ceph1")
    units = host.root / "etc/systemd/system"
    write(units / f"ceph-{FSID}@.service", UNIT)
    write(units / f"ceph-{FSID}.target", TARGET)
    write(units / "ceph.target", "[Install]\nWantedBy=multi-user.target\n")
    host(f"""systemctl -q enable --now ceph.target ceph-{FSID}.target {DAEMONS}
        mkdir -p /var/log/ceph/{FSID}; cd /var/log/ceph; echo words | tee cephadm.log {FSID}/ceph-osd.7.log""")

    def state() -> str:
        processes = f"systemctl show -p MainPID,ActiveState,UnitFileState {DAEMONS} ceph.target ceph-{FSID}.target"
        return host(f"{processes}; cat /var/log/ceph/{FSID}/ceph-osd.7.log")

    before = state()
    assert before.count("ActiveState=active") == 4

    for line in ["loligo deploy install ceph1", "logrotate -f /etc/logrotate.conf", "/lab/bin/loligo deploy purge ceph1"]:
        host(line)
        assert state() == before, f"after {line}:\n{state()}"
    host("ls /var/log/ceph", "cephadm.log")
