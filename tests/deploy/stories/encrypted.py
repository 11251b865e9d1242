"""An encrypted OSD returns by itself after its host's reboot, and its disks hold no plain text."""

import base64
import json

from emulated import PACKAGES, SECONDS, Emulated, holds_bytes, new_disk
from lab import boot, until
from storagelab import APPLY, healthy, spread_over_osds, write_file

DOWNLOADS, HAS_COMPUTE_HOSTS = PACKAGES, False
MONITOR = "dashboard = false\n[hosts.ceph1]\nroles = ['mon', 'admin']\n"
# osd.0 has all its parts behind LUKS. osd.1 is the control, with the same objects.
OSDS = "[hosts.ceph2]\nosds = [{ data = 'vda', journal = 'vdb', block_db = 'vdb', dmcrypt = true }, 'vdc']\n"
# A large object passes the journal by, and omap lies in the index.
MARKERS = {kind: f"plain-text-of-{kind}" for kind in ["large", "small", "omap", "name"]}


def refuse_without_means(admin, container):
    """A container has no device-mapper, and this one has no cryptsetup at first."""
    container("ceph-volume lvm batch --report --dmcrypt /dev/sdb", "needs cryptsetup", "apt-get install cryptsetup-bin", code=1)
    container("mkfs.ext4 -q /dev/sdb")
    create = "ceph-deploy osd create --dmcrypt --zap-disk ceph2:sdb --yes-i-really-mean-it"
    admin(create, "installing by apt-get", "device-mapper", code=1)
    container("blkid -p /dev/sdb; test ! -e /var/lib/loligo/osds", "ext4")


def store_markers(admin):
    admin(f"""ceph osd pool create data 4 --autoscale-mode off; ceph osd pool application enable data rados
        yes {MARKERS["large"]} | head -c 1M >large; echo {MARKERS["small"]} >small
        rados -p data put large large; rados -p data put small small
        rados -p data setomapval {MARKERS["name"]} key {MARKERS["omap"]}""")


def check_markers(admin):
    admin("for name in large small; do timeout 300 rados -p data get $name - | cmp - $name; done")
    admin(f"rados -p data getomapval {MARKERS['name']} key /dev/stdout", MARKERS["omap"])


def check_lockbox(admin, uuid):
    """Its key reads one passphrase and nothing else, and nobody replaces that by asking for the OSD again."""
    user, key = f"client.osd-lockbox.{uuid}", f"dm-crypt/osd/{uuid}/luks"
    admin(f"ceph auth get {user} -o lockbox; ceph config-key set dm-crypt/osd/other/luks x")
    passphrase = admin(f"ceph -n {user} -k lockbox config-key get {key} 2>/dev/null")
    for words in ["config-key get dm-crypt/osd/other/luks", "config-key dump", f"config-key rm {key}", "auth get osd.0"]:
        admin(f"ceph -n {user} -k lockbox {words}", "denied", code=13)
    same = {"cephx_secret": admin("ceph auth get-key osd.0"), "cephx_lockbox_secret": admin(f"ceph auth get-key {user}")}
    same["dmcrypt_key"] = passphrase
    for change, code in [({}, 0), ({"dmcrypt_key": "other"}, 17), ({"cephx_lockbox_secret": same["cephx_secret"]}, 17)]:
        admin(f"echo '{json.dumps(same | change)}' | ceph osd new {uuid} -i -", code=code)
    return passphrase


def story(lab):
    admin, container = lab.add("ceph1", "ceph2")
    spread_over_osds(admin, size=2)
    admin("ceph-deploy install ceph{1,2}; ceph-deploy mon create-initial; ceph-deploy config push ceph2")
    refuse_without_means(admin, container)
    data, flash, control = disks = [new_disk("data", "2G"), new_disk("flash", "1G"), new_disk("control", "2G")]
    with Emulated(container, admin, disks) as host:
        boot(host)
        write_file(admin, MONITOR + OSDS)
        admin(APPLY)
        store_markers(admin)
        healthy(admin, 2, ["ceph1"])
        kinds = host("cd /var/lib/ceph/osd/ceph-0; lsblk -ndo TYPE $(findmnt -no SOURCE .) $(realpath block journal block.db)")
        assert kinds.split() == ["crypt"] * 4, kinds
        admin("ceph-deploy osd list ceph2", "--block-db /dev/vdb --dmcrypt; now on /dev/vda1 /dev/vda2 /dev/vdb1 /dev/vdb2")
        uuid = admin.ceph("osd dump")["osds"][0]["uuid"]
        passphrase = check_lockbox(admin, uuid)
        assert admin(f"stat -c %a dmcrypt.{uuid}.json dmcrypt.{uuid}.keyring").split() == ["600", "600"]
        admin(f"grep -qF {passphrase} dmcrypt.{uuid}.json; rm dmcrypt.*; ceph-deploy gatherkeys ceph1", "is a secret")
        admin(f"grep -qF {passphrase} dmcrypt.{uuid}.json")
        keys = [admin(f"ceph auth get-key osd.{number}") for number in (0, 1)]

        # The host comes back before the monitor does, and its disks have other names.
        host.shut_down()
        admin("systemctl stop ceph-mon@ceph1")
        host.disks = [control, data, flash]
        boot(host)
        waits = "journalctl -b -u ceph-osd@0 | grep 'the monitors give no passphrase'"
        until("osd.0 waits for its passphrase", lambda: host.holds(waits), SECONDS)
        host("test $(ls /dev/mapper) = control; systemctl stop ceph-osd@1")
        admin("systemctl start ceph-mon@ceph1")
        until("only osd.0 is up", lambda: [osd["up"] for osd in admin.ceph("osd dump")["osds"]] == [1, 0], SECONDS)
        check_markers(admin)
        host.shut_down()

    for marker in MARKERS.values():
        assert holds_bytes(control, marker.encode()), f"the search does not find {marker} on a plain OSD"
    assert holds_bytes(control, keys[1].encode()), "the search does not find a plain OSD's key"
    secrets = [passphrase.encode(), keys[0].encode(), base64.b64decode(keys[0])[-16:]]
    for disk in [data, flash, host.system]:
        for text in [marker.encode() for marker in MARKERS.values()] + secrets:
            assert not holds_bytes(disk, text), f"{disk.name} holds {text}"
    # The deployer's log has each command line of the host.
    admin("grep -c 'cryptsetup luksFormat' ceph-deploy-ceph.log", "4")
    admin(f"grep -rlF {passphrase} *.log /var/log", code=1)

    admin("ceph osd down 0; ceph osd destroy 0 --yes-i-really-mean-it")
    assert uuid not in admin("ceph auth ls; ceph config-key ls"), "a destroyed OSD has left a key"
