"""The cluster keeps its `cluster.toml`, and `apply` says when it undoes what a command has done."""

from lab import Lab
from storagelab import APPLY, write_file

HAS_COMPUTE_HOSTS = False
FILE = """# Büro
[hosts.ceph1]
roles = ["mon", "admin"]
osds = ["sdb"]
[schedules.night]
job = "snapshot"
when = "daily 02:30"
select = ["pool:rbd"]
"""
UNDOES = "after the last apply, and this file undoes that"


def story(lab: Lab) -> None:
    [host] = lab.add("ceph1")
    write_file(host, FILE)
    assert UNDOES not in host(f"{APPLY} --yes")

    host(f"""mkdir ../new; cd ../new; loligo deploy config pull ceph1; {APPLY}
        for file in cluster.toml backup-local.key; do cmp $file ../my-cluster/$file; done""")

    host("loligo deploy osd create ceph1:sdc")
    host(f"{APPLY} --dry-run", f"osd.1 was made on /dev/sdc {UNDOES}", "add /dev/sdc to the host's osds")

    write_file(host, FILE.replace('["sdb"]', '["sdb", "sdc"]'))
    host("loligo schedule remove night")
    said = host(APPLY, f"schedules/night was changed {UNDOES}")
    assert said.count(UNDOES) == 1

    write_file(host, FILE.replace('["sdb"]', '["sdb", "sdc"]').replace("02:30", "03:30"))
    assert UNDOES not in host(APPLY)
