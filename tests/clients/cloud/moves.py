"""The steps of moves.sh: CLOUD-FOLDER STOCK-FOLDER LOLIGO."""

import json
import os
import subprocess

import rbd
from moving import (
    MANAGED,
    POOLS,
    VOLUMES,
    await_end,
    check_one_image_each,
    create,
    folder,
    image,
    kill,
    loligo,
    message,
    place,
    retype,
    up,
)
from o_http import same, wait
from o_lib import cloud, ok, refused, say, until

from harness.trash import end_deferments

MIB = 1 << 20
ROOT = f"/volume/v3/{cloud.project}"
# Offsets and bytes, with a hole between them.
DATA = {5: os.urandom(40 * MIB), (1 << 30) - 1000: os.urandom(1000)}


def check_data(volume):
    with image(volume) as disk:
        same([disk.read(at, len(data)) == data for at, data in DATA.items()], [True, True])


def cinder(line, error=None):
    done = subprocess.run(["cinder", "--os-volume-api-version", "3.70", *line.split()], capture_output=True, text=True)
    assert error in done.stderr if error else done.returncode == 0, f"FAILED: cinder {line}: {done.stdout}{done.stderr}"
    return done.stdout


def backup_command(line):
    store = ["--url", f"{folder}/store", "--key-file", f"{folder}/key", "--conf", f"{folder}/ceph.conf"]
    done = subprocess.run([loligo, "backup", *line.split(), *store], capture_output=True, text=True)
    return done.returncode, done.stdout + done.stderr


def listed(kind, query=""):
    entries = cloud.ok("GET", f"{ROOT}/os-{kind}-manage/detail?host=loligo@stock{query}")[f"manageable-{kind}s"]
    return {entry["reference"]["source-name"]: entry["reason_not_safe"] for entry in entries}


def used(*names):
    quotas = cloud.ok("GET", f"{ROOT}/os-quota-sets/{cloud.project}?usage=true")["quota_set"]
    return [quotas[name]["in_use"] for name in names]


say("a volume goes to another pool, to another cluster and back; it stays thin, and its backups go on")
one = create("one", "ceph")
with image(one, read_only=False) as disk:
    for at, data in DATA.items():
        disk.write(data, at)
ok("volume backup create --name full one")
until("backup", "full", "available")
for backend in ["fast", "stock", "ceph"]:
    retype(one, backend)
    await_end(one, backend)
    check_data(one)
    check_one_image_each()
    same(used("gigabytes", f"gigabytes_{backend}"), [1, 1])
same(sum(o.key.startswith("rbd_data.") for o in POOLS["ceph"].list_objects()), 12)
same([v["id"] for v in cloud.ok("GET", f"{VOLUMES}/detail?migration_status=success")["volumes"]], [one])
DATA[5] = os.urandom(MIB) + DATA[5][MIB:]
with image(one, read_only=False) as disk:
    disk.write(DATA[5][:MIB], 5)
ok("volume backup create --incremental --name more one")
backup = until("backup", "more", "available")["id"]
restored = create("restored", "fast")
cloud.ok("POST", f"{cloud.paths['backup']}/{backup}/restore", {"restore": {"volume_id": restored}})
until("volume", restored, "available")
check_data(restored)
end_deferments(POOLS["fast"])
ok(f"volume delete {restored}")
until("volume", restored, "gone")

say("a parent moves away from its clone, and the clone after it; the cloud is killed during that copy")
two = create("two", "ceph", source_volid=one)
retype(one, "fast")
await_end(one, "fast")
check_data(two)
cloud.ok("POST", f"{VOLUMES}/{two}/action", {"os-retype": {"new_type": "stock", "migration_policy": "on-demand"}})
wait("whether the copy has begun", lambda: bool(rbd.RBD().list(POOLS["stock"])), True)
kill("cloud")
up()
await_end(two, "stock")
check_data(two)
check_one_image_each()

say("two backends on one pool: a new host, and the same image")
three = create("three", "ceph")
refused(f"volume migrate --host loligo@twin#twin {three}", "extra specs")
ok(f"volume set --type __DEFAULT__ {three}")
ok(f"volume migrate --host loligo@twin#twin {three}")
await_end(three, "twin")
same(place(three), ("twin", f"volume-{three}"))
same(f"volume-{three}" in rbd.RBD().list(POOLS["ceph"]), True)

say("a move waits for a client that has the image open, can be cancelled, and gives up for a snapshot that would be lost")
with rbd.Image(POOLS["ceph"], f"volume-{three}") as disk:
    ok(f"volume migrate --lock-volume --host loligo@fast {three}")
    wait("whether the cloud says why it waits", lambda: "is in use" in message(three), True)
    same(cloud.find("volume", three)["status"], "maintenance")
    cinder(f"reset-state --reset-migration-status {three}")
    await_end(three, "twin", "error")
    ok(f"volume migrate --host loligo@fast {three}")
    disk.write(b"late", 0)
await_end(three, "fast")
with image(three, read_only=False) as disk:
    same(disk.read(0, 4), b"late")
    disk.create_snap("mine")
ok(f"volume migrate --host loligo@stock {three}")
await_end(three, "fast", "error")
assert "snapshot mine" in message(three), message(three)
check_one_image_each()

say("an image of an odd size and its snapshot are taken in")
SMALL = os.urandom(5 * MIB + 512)
rbd.RBD().create(POOLS["stock"], "old disk", len(SMALL))
manage = {"volume": {"host": "loligo@stock", "ref": {"source-name": "old disk"}, "name": "old", "volume_type": "stock"}}
with rbd.Image(POOLS["stock"], "old disk") as disk:
    disk.write(SMALL, 0)
    disk.create_snap("then")
    disk.write(b"later", 0)
    same(listed("volume"), {"old disk": "volume in use", place(two)[1]: "already managed"})
    assert "volume in use" in str(cloud.ask("POST", f"{ROOT}/os-volume-manage", manage)), "FAILED: an open image was taken"
same(listed("volume", "&sort=reference:asc&limit=1"), {"old disk": None})
assert "old disk" in cinder("manageable-list loligo@stock")
cinder("manage --volume-type stock loligo@stock nothing", "does not exist")
cinder(f"manage --volume-type stock loligo@stock {place(two)[1]}", "already managed")
cloud.ok("PUT", f"{ROOT}/os-quota-sets/{cloud.project}", {"quota_set": {"volumes_stock": 1}})
same(cloud.ask("POST", f"{ROOT}/os-volume-manage", manage)[0], 413)
cloud.ok("PUT", f"{ROOT}/os-quota-sets/{cloud.project}", {"quota_set": {"volumes_stock": -1}})
cloud.ok("POST", f"{ROOT}/os-volume-manage", manage)
old = until("volume", "old", "available")["id"]
MANAGED[old] = "old disk"
same((listed("volume")["old disk"], listed("snapshot")), ("already managed", {"then": None}))
cinder("snapshot-manage --name then old then")
snapshot = until("snapshot", "then", "available")["id"]
same((listed("snapshot"), used("snapshots_stock")), ({f"snapshot-{snapshot}": "already managed"}, [1]))
check_one_image_each()

say("that snapshot can be backed up, restored and gone back to")
ok("volume backup create --snapshot then --name then old")
backup = until("backup", "then", "available")["id"]
cloud.ok("POST", f"{cloud.paths['backup']}/{backup}/restore", {"restore": {"volume_id": one}})
cinder(f"revert-to-snapshot {snapshot}")
for volume in [one, old]:
    until("volume", volume, "available")
    with image(volume) as disk:
        same((disk.size(), disk.read(0, 6 * MIB) == SMALL.ljust(6 * MIB, b"\0")), (1 << 30, True))

for pool in POOLS.values():
    end_deferments(pool)
ok(f"volume delete {create('sweep', 'ceph')}")
until("volume", "sweep", "gone")

say("unmanaged, both stay in Ceph")
cinder("unmanage old", "snapshots")
cinder(f"snapshot-unmanage {snapshot}")
cinder("unmanage old")
until("volume", old, "gone")
same((listed("volume")["old disk"], listed("snapshot")), (None, {f"snapshot-{snapshot}": None}))
same(used("volumes_stock", "snapshots"), [1, 0])
check_one_image_each(("stock", "old disk"))

say("the steward's backups have what is in another cluster, and keep no volume from moving")
ok(f"volume set --bootable {two}")
data, lone = create("data", "ceph"), create("lone", "stock")
mapping = f"uuid={data},source_type=volume,destination_type=volume"
ok(f"server create --volume {two} --block-device {mapping} --flavor m1.tiny --network private split")
server = until("server", "split", "ACTIVE")["id"]
same(backup_command("store add here")[0], 0)
status, said = backup_command(f"create project:{cloud.project}")
assert status == 0, said
same(backup_command(f"create volume:{lone}")[0], 0)
[saved] = json.loads(backup_command(f"list --json server:{server}")[1])
status, said = backup_command(f"restore {saved['id']} --new {folder}/openrc")
assert status == 0, said
with image(three) as disk:
    names = [snap["name"] for snap in disk.list_snaps()]
assert any(name.startswith("loligo-backup.") for name in names), names
with image(three, read_only=False) as disk:
    disk.remove_snap("mine")
ok(f"volume migrate --host loligo@stock {three}")
await_end(three, "stock")
