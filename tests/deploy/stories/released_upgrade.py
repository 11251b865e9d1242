"""`deploy upgrade` from the last release, whose program is LAST_RELEASED, marks only the OSDs down that it restarts."""

import os
import re
import time

from lab import WORK, Lab, sh
from storagelab import THREE, healthy, start_steady_writer, write_file

HAS_COMPUTE_HOSTS = False
OSDS = 6


def story(lab: Lab) -> None:
    hosts = lab.add(*THREE)
    admin = hosts[0]
    sh(f'strip -o {WORK}/shared/released "{os.environ["LAST_RELEASED"]}"')
    write_file(admin, "".join(f'[hosts.{name}]\nroles = ["mon", "admin"]\nosds = ["sdb", "sdc"]\n' for name in THREE))
    admin("/lab/released deploy apply cluster.toml")
    writer = start_steady_writer(admin)
    healthy(admin, OSDS)

    began = time.monotonic()
    admin("/lab/bin/loligo deploy upgrade", f"restart osd.{OSDS - 1}")
    # Each phase lasts longer than the old grace of 20 s.
    writer.goes_on(1500)
    admin("loligo deploy finalize --yes")
    writer.goes_on(1500)
    healthy(admin, OSDS)

    marks = re.findall(r"osd\.(\d+) marked down: (.*)", admin("loligo ceph log last 1000"))
    assert sorted(marks) == [(str(osd), "it said so") for osd in range(OSDS)], marks
    assert not any(host.holds("grep -r 'wrongly marks me down' /var/log/ceph") for host in hosts)
    print(f"  writes stand for {writer.longest_stall(began):.1f} s at most", flush=True)

    # The quick detection is in force, without a further restart.
    hosts[2].cut_link()
    writer.goes_on()
    admin("loligo ceph log last 1000", f"host {hosts[2].name} has been silent")
    writer.background.stop_all()
