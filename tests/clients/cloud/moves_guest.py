"""The steps of moves_guest.sh: CLOUD-FOLDER STOCK-FOLDER LOLIGO."""

import datetime
import hashlib
import os
import subprocess
import threading
import time
from pathlib import Path

from moving import VOLUMES, await_end, check_one_image_each, create, folder, image, kill, migration_status, place, retype, up
from o_http import same, wait
from o_lib import cloud, get, ok, say, until
from qemu_process import Qemu

# Most blocks begin a new RADOS object. Each is read back, with an older one, before its number is printed.
WRITER = """
place() { echo $(($1 % 250 * 1024 + $1 / 250)); }
n=FIRST
while echo "block $n" | dd of=/dev/vdb bs=4096 seek=$(place $n) conv=sync,fsync oflag=direct 2>/dev/null; do
  for k in $n $((n / 2 + n % 2)); do
    [ "$(dd if=/dev/vdb bs=4096 skip=$(place $k) count=1 iflag=direct 2>/dev/null | head -n1)" = "block $k" ] || break 2
  done
  echo $n; n=$((n + 1))
done
echo wrong
"""
READ_FAR = "dd if=/dev/vdc bs=1M count=2 iflag=direct 2>/dev/null | md5sum"
# It lies in the second GiB, and gives a copy something to do.
BALLAST = os.urandom(48 << 20)


def ssh(command):
    options = "-o BatchMode=yes -o ConnectTimeout=30 -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
    return ["ssh", "-qn", "-F", "none", *options.split(), "-i", f"{folder}/key", f"root@{address}", command]


def guest(command):
    return subprocess.run(ssh(command), check=True, capture_output=True, text=True).stdout.strip()


def virsh(line):
    return subprocess.run(["virsh", "-q", *line.split()], capture_output=True, text=True).stdout


def await_boot():
    until("server", server, "ACTIVE")
    wait("whether ssh answers", lambda: subprocess.run(ssh("test -b /dev/vdc")).returncode == 0 or time.sleep(1), True)
    return guest("cat /proc/sys/kernel/random/boot_id")


class Writer(threading.Thread):
    """The guest's writes. `count` is the last block that it has synced and read back."""

    def __init__(self, count):
        super().__init__(daemon=True)
        self.count, self.is_wrong = count, False
        self.process = subprocess.Popen(ssh(WRITER.replace("FIRST", str(count + 1))), stdout=subprocess.PIPE, text=True)
        self.start()
        self.goes_on()

    def run(self):
        for line in self.process.stdout:
            self.is_wrong = line.strip() == "wrong"
            self.count += not self.is_wrong

    def goes_on(self):
        before = self.count
        wait("whether the guest writes on", lambda: self.is_wrong or self.count > before + 5, True)
        assert not self.is_wrong, f"FAILED: the guest could not write or verify block {self.count + 1}"

    def end(self):
        """Checks each acknowledged write in the image that the cloud names."""
        self.process.kill()
        self.join()
        with image(data) as disk:
            for n in range(1, self.count + 1):
                same(disk.read((n % 250 * 1024 + n // 250) * 4096, 4096).rstrip(b"\0"), b"block %d\n" % n)
            same(disk.read(1 << 30, len(BALLAST)) == BALLAST, True)
        return self.count


def begin(backend):
    """Faster than the stock client, so that a fault meets the copy."""
    cloud.ok("POST", f"{VOLUMES}/{data}/action", {"os-retype": {"new_type": backend, "migration_policy": "on-demand"}})


def await_copy():
    wait("whether QEMU copies", lambda: "<mirror" in virsh(f"dumpxml {server}") or migration_status(data) == "success", True)


def await_pivot():
    while migration_status(data) not in ("completing", "success", "error"):
        pass


def move(volume, backend):
    """Prints how long the guest has stood still."""
    words = f"virsh event --domain {server} --event lifecycle --loop --timestamp".split()
    events = subprocess.Popen(["stdbuf", "-oL", *words], stdout=subprocess.PIPE, text=True)
    retype(volume, backend)
    await_end(volume, backend)
    Qemu(server).check_disks(writer.goes_on)
    events.terminate()
    lines = events.communicate()[0].splitlines()
    times = [datetime.datetime.fromisoformat(line[:28]) for line in lines if "Suspended" in line or "Resumed" in line]
    print(f"   paused for {(times[-1] - times[0]).total_seconds() * 1000:.0f} ms" if len(times) == 2 else lines, flush=True)
    check_one_image_each()


def reboot_hard():
    cloud.ok("POST", f"{cloud.paths['server']}/{server}/action", {"reboot": {"type": "HARD"}})


say("a guest boots from one pool, and has a volume in another pool and one in stock's cluster")
subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{folder}/key"], check=True)
ok(f"keypair create --public-key {folder}/key.pub key")
root = create("root", "ceph", imageRef=cloud.find("image", "tiny")["id"])
data, far = create("data", "fast", size=2), create("far", "stock")
with image(data, read_only=False) as disk:
    disk.write(BALLAST, 1 << 30)
server = get(f"server create --volume {root} --security-group ssh --flavor m1.tiny --network private --key-name key one")["id"]
address = get("floating ip create public")["floating_ip_address"]
until("server", server, "ACTIVE")
ok(f"server add floating ip one {address}")
console = Path(f"{folder}/agent/servers/{server}/console.log")
wait("whether the guest has booted", lambda: b"is ready" in console.read_bytes(), True)
wait("whether ssh answers", lambda: subprocess.run(ssh("true")).returncode == 0 or time.sleep(1), True)
for volume in [data, far]:
    ok(f"server add volume one {volume}")
    until("volume", volume, "in-use")
boot = await_boot()
same([line.split()[1].split("/")[0] for line in virsh(f"domblklist {server}").splitlines()], ["volumes", "fast", "far"])
guest("dd if=/dev/urandom of=/dev/vdc bs=1M count=2 conv=fsync")
digest = guest(READ_FAR)
with image(far) as disk:
    same(hashlib.md5(disk.read(0, 2 << 20)).hexdigest(), digest.split()[0])

say("a volume is retyped to stock's cluster while the guest writes and verifies")
writer = Writer(0)
move(data, "stock")
assert f"far/{place(data)[1]}" in virsh(f"domblklist {server}")

say("the boot volume moves to another pool")
guest("echo before >/root/letter; sync")
move(root, "fast")
guest("echo after >>/root/letter; sync")

for daemon, moment, backend in [
    ("agent", await_copy, "ceph"),
    ("libvirtd", await_copy, "stock"),
    ("cloud", await_pivot, "fast"),
    ("agent", await_pivot, "ceph"),
]:
    begin(backend)
    moment()
    status = migration_status(data)
    kill(daemon)
    say(f"{daemon} was killed while a move to {backend} was {status}")
    if daemon == "cloud":
        writer.goes_on()
    up()
    await_end(data, backend)
    writer.goes_on()
    check_one_image_each()
same(guest("cat /proc/sys/kernel/random/boot_id"), boot)

say("to another pool, more writes, a hard reboot: each acknowledged write is there")
move(data, "fast")
reboot_hard()
until("server", server, "ACTIVE")
count = writer.end()
assert await_boot() != boot
same(guest("cat /root/letter").split(), ["before", "after"])

say("the guest reboots hard during a copy")
writer = Writer(count)
begin("stock")
await_copy()
reboot_hard()
await_end(data, "stock")
count = writer.end()
await_boot()

say("its QEMU is killed during a copy, so the cloud copies; then it starts")
writer = Writer(count)
begin("ceph")
await_copy()
virsh(f"destroy {server}")
await_end(data, "ceph")
count = writer.end()
# It is off, unless the kill has met the pivot. This starts it either way.
reboot_hard()
await_boot()
writer = Writer(count)
say(f"{writer.end()} blocks were written and verified")
same(guest(READ_FAR), digest)
check_one_image_each()
