"""Scheduled backups of running guests go to MinIO. The cluster is deleted, and new hosts get it back with the key alone."""

import json
import os
import shutil
import subprocess
import time
from pathlib import Path

from cloudlab import NETWORK, SERVERS, SSH, Cloud
from lab import WORK, sh, until, write

from harness.alert_receivers import make_certificate

TOOLS = Path("target/tools").absolute()
MINIO, AGENT = TOOLS / "minio/bin/minio", TOOLS / "guest-agent"
SECRET = "a secret of minio"
STORE = """
[stores.offsite]
url = "s3:https://10.77.0.254:9000/backups/site"
access_key = "loligo"
secret_key_file = "s3-secret"
ca_file = "s3.pem"
"""
SCHEDULE = """
[schedules.nightly]
job = "backup"
select = ["cloud"]
store = "offsite"
when = "every 1m"
keep = { last = 2 }
"""


def fetch():
    """MinIO comes from conda-forge. Debian's guest agent is only unpacked: installed, it would run on this machine."""
    sh(f"test -x {MINIO} || micromamba create -q -y -p {TOOLS}/minio -c conda-forge minio-server")
    sh(f"test -d {AGENT} || {{ cd $(mktemp -d); apt-get download -qq qemu-guest-agent; dpkg -x *.deb {AGENT}; rm -r $PWD; }}")


class Site(Cloud):
    def __init__(self, lab, files, **options):
        self.files = files
        super().__init__(lab, computes=1, **options)

    def describe(self, before="", after=""):
        for name, text in self.files.items():
            write(self.admin.root / "root/my-cluster" / name, text)
        return before + super().describe(members=1, initial=not before) + STORE + after

    def backups(self, text):
        return json.loads(self.admin(f"loligo backup list --json {text}"))


def start_minio(folder):
    (folder / "data/backups").mkdir(parents=True)
    make_certificate(folder, "10.77.0.254")
    env = {"MINIO_ROOT_USER": "loligo", "MINIO_ROOT_PASSWORD": SECRET, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
    line = [MINIO, "server", "--quiet", "--address", "10.77.0.254:9000", "--certs-dir", folder, folder / "data"]
    return subprocess.Popen(line, env=env | {"HOME": str(folder), "MINIO_CI_CD": "1"}, stdout=subprocess.DEVNULL)


def start_guest_agent(guest):
    module = sh(f"modprobe -C /dev/null -d $GUEST_KERNEL -S {guest('uname -r')} --show-depends virtio_console").split()[-1]
    program = AGENT / "usr/sbin/qemu-ga"
    files = f"{module} {program} $(ldd {program} | grep -o '/[^ ]*')"
    sh(f"tar -chf - --transform 's|.*/||' {files} | {' '.join(SSH)} root@{guest.floating} 'mkdir /tmp/a; tar -xf - -C /tmp/a'")
    guest("""cd /tmp/a; insmod virtio_console.ko; until ls /dev/vport*; do sleep 1; done
        LD_LIBRARY_PATH=. ./qemu-ga -d -p /dev/vport* -t /tmp -f /tmp/a/pid -l /tmp/a/log -v""")


def outline(cloud):
    """What users would miss."""
    paths = {"/identity/v3/users": "name", f"{NETWORK}/networks": "name", f"{NETWORK}/floatingips": "floating_ip_address"}
    paths |= {f"/volume/v3/{cloud.api.project}/volumes": "name", SERVERS: "name", "/image/v2/images": "name"}
    return {path: {one["id"]: one[key] for one in cloud.api("GET", path)[path.split("/")[-1]]} for path, key in paths.items()}


def story(lab):
    outside = Path(WORK.parent, "minio")
    shutil.rmtree(outside, ignore_errors=True)
    minio = start_minio(outside)
    try:
        drill(lab, {"s3-secret": SECRET, "s3.pem": (outside / "ca.pem").read_text()})
    finally:
        minio.kill()
        minio.wait()
        shutil.rmtree(outside)


def drill(lab, files):
    cloud = Site(lab, files)
    cloud.api("POST", "/identity/v3/users", {"user": {"name": "ann", "password": "her password"}})
    plain = cloud.create("plain", "compute1")
    cloud.openstack("image set --property hw_qemu_guest_agent=yes tiny")
    frozen = cloud.create("frozen", "compute1")
    for guest in plain, frozen:
        guest.await_ssh()
    start_guest_agent(frozen)
    (_, device), (_, other) = frozen.attach_volume(name="data"), plain.attach_volume(name="log")
    plain(f"head -c 3000000 /dev/urandom >/root/file; dd if=/root/file of={other} conv=fsync; sync")
    # Only a freeze brings this file to the disk.
    frozen("echo 0 >/proc/sys/vm/dirty_writeback_centisecs; mount -o remount,commit=9999 /")
    frozen(f"head -c 3000000 /dev/urandom >/root/file; dd if=/root/file of={device} conv=fsync")
    read = "sha256sum /root/file; head -c 3000000 /dev/vdb | sha256sum"
    sums, before = {guest.id: guest(read) for guest in (plain, frozen)}, outline(cloud)

    cloud.apply(after=SCHEDULE)

    def last_run():
        runs = json.loads(cloud.admin("loligo schedule list --json"))["runs"].get("nightly")
        return runs and runs["made"] >= 8 and runs["last"][1] or time.sleep(1)

    outcome = until("the schedule has run twice", last_run, 300)
    print(f"  {outcome['summary']}", flush=True)
    assert outcome["is_ok"] and "not frozen" not in outcome["summary"], outcome
    assert frozen("touch /root/thawed; grep -c 'fsfreeze.*freeze' /tmp/a/log || :") != "0"
    cloud.admin("loligo backup verify", "are whole")
    files["backup-offsite.key"] = (cloud.admin.root / "root/my-cluster/backup-offsite.key").read_text()

    program = shutil.copy(WORK / "shared/bin/loligo", WORK.parent / "drill")
    lab.__exit__(None)
    lab.__init__(program)
    os.remove(program)
    began, cloud = time.monotonic(), Site(lab, files, before='restore_from = "offsite"\n')
    assert outline(cloud) == before
    for guest in plain, frozen:
        guest.cloud = cloud
        guest.await_ssh()
        assert guest(read) == sums[guest.id]
    print(f"  {time.monotonic() - began:5.1f} s  from bare hosts until the guests have their files", flush=True)
    cloud.admin("loligo backup check", "agree")
    cloud.admin("loligo steward resume", "counts as gone")
    ann = {"name": "ann", "password": "her password", "domain": {"id": "default"}}
    cloud.api("POST", "/identity/v3/auth/tokens", {"auth": {"identity": {"methods": ["password"], "password": {"user": ann}}}})
