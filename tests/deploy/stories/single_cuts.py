"""The commands of ceph-deploy and ceph-volume are interrupted one by one, and repeated. `power` does that with `apply`."""

import itertools
import re

from lab import Disk, boot
from storagelab import check_data, cut_at_each_step, healthy, store_data

HAS_COMPUTE_HOSTS = False
OPTIONS = """
osd_crush_chooseleaf_type = 0
osd_pool_default_size = 2
osd_pool_default_min_size = 1
osd_journal_size = 128
osd_memory_target = 256M
"""
# What differs between two runs of a command.
RANDOM = r"[0-9a-f-]{36}|AQ\S{38}"


def with_power_cuts(admin, victim, line):
    cut_at_each_step(admin, victim, f"ceph-deploy {line} --verbose", f"[{victim.name}]")


def files_of(folder):
    """The mode and text of each file that a user would take for a result."""
    files = [*folder.glob("*.conf"), *folder.glob("*.keyring")]
    return {file.name: (file.stat().st_mode, re.sub(RANDOM, "", file.read_text())) for file in files}


def with_kills(admin, line, *removed):
    """Kills a command at each of its syncs. It begins without the `removed` files of the working folder."""
    folder = admin.root / "root/my-cluster"

    def remove():
        for pattern in removed:
            for file in folder.glob(pattern):
                file.unlink()

    remove()
    admin(f"ceph-deploy {line}")
    whole = files_of(folder)

    for count in itertools.count(1):
        remove()
        injection = f"inject=fsync:signal=KILL:when={count}"
        run = admin.start(f"ceph-deploy {line}", ["strace", "-f", "-o", "/dev/null", "-e", "trace=fsync", "-e", injection])
        run.communicate()
        assert files_of(folder).items() <= whole.items(), f"{line}: a kill at sync {count} has left a partial file"

        if run.returncode != 0:
            admin(f"ceph-deploy {line}")
        assert files_of(folder) == whole, f"{line}: files are missing after a kill at sync {count}"
        if run.returncode == 0:
            assert count > 1, f"{line} syncs nothing"
            return print(f"  {count - 1:3} kills {line}", flush=True)


def story(lab):
    admin, victim = lab.add("ceph1", "ceph2")
    with_power_cuts(admin, victim, "install ceph2")
    with_kills(admin, "new ceph2", "ceph.conf", "*.keyring")
    admin(f"echo '{OPTIONS}' >>ceph.conf")

    with_power_cuts(admin, victim, "mon create-initial")
    with_kills(admin, "gatherkeys ceph2", "ceph.client.admin.keyring", "ceph.bootstrap-*.keyring")
    with_kills(admin, "config pull ceph2", "ceph.conf")

    admin("echo '# a change' >>ceph.conf; ceph-deploy install ceph1; ceph-deploy admin ceph1")
    with_power_cuts(admin, victim, "config push ceph2")
    assert victim("cat /etc/ceph/ceph.conf") == admin("cat ceph.conf")
    with_power_cuts(admin, victim, "admin ceph2")
    victim("loligo ceph status")

    admin("ceph-deploy osd create ceph1:sdb")
    with_power_cuts(admin, victim, "osd prepare ceph2:sdb --block-db sdd")
    admin("ceph-deploy osd activate ceph2:sdb")
    store_data(admin)
    healthy(admin, 2, ["ceph2"])

    # The disk with the index dies.
    victim.cut_power()
    victim.disks["sdd"].held.close()
    victim.disks["sdd"] = Disk(victim.dir / "new", "1G")
    boot(victim)
    with_power_cuts(admin, victim, "osd replace-db 1 ceph2:sdd")
    healthy(admin, 2, ["ceph2"])
    victim("realpath /var/lib/ceph/osd/ceph-1/block.db", f"{victim.disks['sdd'].node}p")

    # From here on the host with the working folder loses power.
    admin("cp ceph.bootstrap-osd.keyring /var/lib/ceph/bootstrap-osd/ceph.keyring; sync -f .")
    cut_at_each_step(admin, admin, "ceph-volume lvm create --data /dev/sdc", "Running command")
    cut_at_each_step(admin, admin, "ceph-volume lvm batch --yes /dev/sdd", "Running command", "sfdisk|mkfs")
    healthy(admin, 4, ["ceph2"])

    with_power_cuts(admin, admin, "mon create ceph1")
    healthy(admin, 4, ["ceph1", "ceph2"])
    check_data(admin)
