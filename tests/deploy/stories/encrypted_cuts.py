"""The making of an encrypted OSD is cut off at its delicate points, and repeated. Then its index gets a new disk."""

from emulated import PACKAGES, Emulated, new_disk
from lab import boot
from storagelab import healthy, spread_over_osds

DOWNLOADS, HAS_COMPUTE_HOSTS = PACKAGES, False
CREATE = "ceph-deploy osd create --dmcrypt --block-db vdb ceph2:vda"
# It stands in for cryptsetup. After a call with the word in /run/cut, it does what /run/action says.
CRYPTSETUP = """#!/bin/bash
/opt/cryptsetup "$@" || exit
if [ -e /run/cut ] && [ "$1" = "$(</run/cut)" ]; then rm /run/cut; . /run/action; fi
"""
KILL_CALLER = "kill -9 $PPID"
# It stands in for the installed program, and kills whoever has made a store.
LOLIGO = """#!/bin/bash
(exec -a "${0##*/}" /opt/installed "$@") || exit
if [ "$2" = --mkfs ]; then kill -9 $PPID; fi
"""
# A session checks the program's digest when it begins, so this comes halfway through one. It lasts until the next boot.
COVER_LOLIGO = "ln /usr/bin/loligo /opt/installed; mount --bind /opt/loligo /usr/bin/loligo"


def install_cutters(container):
    container("apt-get -qq install --no-install-recommends cryptsetup-bin; mv /usr/sbin/cryptsetup /opt")
    for path, script in [("/usr/sbin/cryptsetup", CRYPTSETUP), ("/opt/loligo", LOLIGO)]:
        container(f"cat >{path} <<'END'\n{script}END\nchmod +x {path}")


def cut_off(admin, host, word, action=KILL_CALLER):
    host(f"echo {word} >/run/cut; echo '{action}' >/run/action")
    admin(CREATE, code=1)
    host("test ! -e /run/cut")


def story(lab):
    admin, container = lab.add("ceph1", "ceph2")
    spread_over_osds(admin, size=2)
    admin("ceph-deploy install ceph{1,2}; ceph-deploy mon create-initial; ceph-deploy admin ceph1")
    admin("ceph-deploy osd create ceph1:sdb")
    install_cutters(container)
    with Emulated(container, admin, [new_disk("data", "2G"), new_disk("flash", "1G"), new_disk("new", "1G")]) as host:
        boot(host)
        # The operator gives up on an OSD with an open partition.
        cut_off(admin, host, "open")
        admin("ceph-deploy disk zap ceph2:vda; ceph osd purge 1 --yes-i-really-mean-it", "osd.1 was half made here")
        host("test $(ls /dev/mapper) = control")

        # The next one has a header without a lockbox, then an open partition, then a whole store.
        cut_off(admin, host, "luksFormat")
        cut_off(admin, host, "open")
        cut_off(admin, host, "luksFormat", COVER_LOLIGO)
        host.cut_power()
        boot(host)
        assert "luksFormat" not in admin(f"{CREATE} --verbose"), "a whole store was made again"
        healthy(admin, 2, ["ceph1"])
        assert len(admin.ceph("config-key dump dm-crypt/")) == 1

        admin("ceph-deploy osd replace-db 1 ceph2:vdc")
        host("lsblk -nsro NAME,TYPE $(realpath /var/lib/ceph/osd/ceph-1/block.db)", "crypt\nvdc1 part")
        host("test $(ls /dev/mapper | wc -l) = 5")
        healthy(admin, 2, ["ceph1"])
