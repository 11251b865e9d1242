"""In Chromium, an operator replaces a dead disk that has a journal elsewhere, removes an OSD, and adds one."""

import os
import subprocess

from lab import Host, boot
from storagelab import APPLY, check_data, healthy, spread_over_osds, store_data, tree, write_file

HAS_COMPUTE_HOSTS = False
MON = ["ceph1"]


def story(lab):
    ceph1, ceph2 = lab.hosts = [Host("ceph1"), Host("ceph2")]
    boot(ceph1, ceph2)
    spread_over_osds(ceph1, size=2)
    write_file(ceph1, """[hosts.ceph1]
        roles = ['mon', 'admin']
        osds = ['sdb', 'sdc']
        [hosts.ceph2]
        osds = [{ data = 'sdb', journal = 'sdd' }]
        """)
    ceph1(APPLY)
    store_data(ceph1)
    healthy(ceph1, 3, MON)
    [osd], url, key = tree(ceph1)["ceph2"], ceph1("cat /var/lib/loligo/dashboard/url"), ceph1("ceph auth get-key client.admin")

    def order(button, said, fields=()):
        line = [os.environ["BROWSER_PYTHON"], "-B", "tests/clients/web/disks.py", url, button, said, *fields]
        subprocess.run(line, input=key, text=True, check=True)

    # A host's own key opens nothing but its order.
    own = "loligo ceph -n client.disks.ceph2 -k /var/lib/loligo/disks/keyring"
    for words in "config-key dump", "config-key set disks/ceph2/order x", "config-key get steward/lease", "osd out 0":
        ceph2(f"{own} {words}", "denied", code=13)

    old, new = ceph2("readlink -f /dev/sdb /dev/sdc").split()
    ceph2.kill(f"ceph-osd@{osd}")
    order("Replace", f"Moving osd.{osd} to {new}: done", [new])
    healthy(ceph1, 3, MON)
    ceph2(f"test /var/lib/ceph/osd/ceph-{osd}/journal -ef /dev/sdd2")
    check_data(ceph1)

    order("Remove", f"Removing osd.{osd}: done")
    healthy(ceph1, 2, MON)
    ceph1("ceph-deploy disk zap ceph2:sdb")
    order("Add a disk", f"Adding {old}: done", [old])
    healthy(ceph1, 3, MON)
    check_data(ceph1)

    audit = ceph1("ceph log last 10000 debug '*'")
    assert "orders the disk job" in audit and f"ceph2: Removing osd.{osd}" in audit and "key = " not in audit
    assert "disk-order" not in ceph1("ceph auth ls")
