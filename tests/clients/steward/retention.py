"""See retention.sh."""

import json

import cephfs
from stewards import loligo, run_on_schedule, say, until

LIMIT = 10


def old_names(schedule, count):
    return [f"scheduled-{schedule}-2020-01-{day:02}-00_00_00_UTC" for day in range(1, count + 1)]


def add_schedule(name, selector, *flags):
    loligo("schedule", "add", name, "snapshot", selector, "--when", "every 5000w", *flags)


def folder_snapshots(path):
    names = set()
    with fs.opendir(f"{path}/.snap") as folder:
        while entry := fs.readdir(folder):
            names.add(entry.d_name.decode())
    return names - {".", ".."}


def full_folder(name, own, *flags):
    """A folder at its limit, with so many snapshots of its schedule. Gives the names of the others."""
    others = {f"by-hand-{n}" for n in range(LIMIT - own)}
    fs.mkdir(f"/{name}", 0o755)
    for snapshot in [*old_names(name, own), *others]:
        fs.mkdir(f"/{name}/.snap/{snapshot}", 0o755)
    add_schedule(name, f"fs:cephfs:/{name}", *flags)
    return others


def image_snapshots():
    return {snap["name"] for snap in json.loads(loligo("rbd", "snap", "ls", "p/disk", "--format", "json"))}


def mds_limit():
    return json.loads(loligo("ceph", "tell", "mds.cephfs:0", "config", "get", "mds_max_snaps_per_dir"))


loligo("ceph", "config", "set", "mds", "mds_max_snaps_per_dir", str(LIMIT))
until("the MDS has the limit", lambda: int(mds_limit()["mds_max_snaps_per_dir"]) == LIMIT)
fs = cephfs.LibCephFS(conffile="")
fs.mount()

say("a full folder is pruned, and gets its snapshot")
others = full_folder("pruned", 9, "--keep", "last=2")
loligo("schedule", "run", "pruned", code=1)
assert set(old_names("pruned", 9)) < folder_snapshots("/pruned"), "a run by hand has removed scheduled snapshots"
assert run_on_schedule("pruned")["is_ok"]
left = folder_snapshots("/pruned")
assert len(left - others) == 2, left
assert left & set(old_names("pruned", 9)) == {old_names("pruned", 9)[-1]}, left
assert others <= left, left

say("the rules of stock's schedules add up")
fs.mkdir("/rules", 0o755)
days = {day: f"scheduled-2020-01-{day:02}-00_00_00_UTC" for day in range(1, 9)}
for snapshot in days.values():
    fs.mkdir(f"/rules/.snap/{snapshot}", 0o755)
loligo("ceph", "fs", "snap-schedule", "add", "/rules", "5000w")
loligo("ceph", "fs", "snap-schedule", "retention", "add", "/rules", "1h2d1w")
loligo("ceph", "fs", "snap-schedule", "add", "/rules", "1M")
until("a scheduled run has pruned", lambda: len(folder_snapshots("/rules") & set(days.values())) <= 3, seconds=120)
loligo("ceph", "fs", "snap-schedule", "deactivate", "/rules")
left = folder_snapshots("/rules")
# The hour keeps the new snapshot, the days keep the 8th and the 7th, and the week keeps the Sunday before them.
assert [day for day, snapshot in days.items() if snapshot in left] == [5, 7, 8], left

say("without a retention, one place stays free")
others = full_folder("all", 8)
assert run_on_schedule("all")["is_ok"]
left = folder_snapshots("/all")
assert left & set(old_names("all", 8)) == set(old_names("all", 8)[2:]), left
assert len(left) == LIMIT - 1, left

say("other snapshots do not push a schedule out")
full_folder("crowded", 3)
assert not run_on_schedule("crowded")["is_ok"]
assert len(folder_snapshots("/crowded")) == LIMIT

say("a limit of 0 stops new snapshots, and removes none")
loligo("ceph", "config", "set", "mds", "mds_max_snaps_per_dir", "0")
until("the MDS has the limit", lambda: int(mds_limit()["mds_max_snaps_per_dir"]) == 0)
before = folder_snapshots("/crowded")
assert not run_on_schedule("crowded")["is_ok"]
assert folder_snapshots("/crowded") == before
fs.shutdown()

say("an image at its limit, whose oldest snapshot is protected")
loligo("ceph", "osd", "pool", "create", "p", "1")
loligo("rbd", "create", "--size", "1M", "p/disk")
old = old_names("disk", 4)
for name in old:
    loligo("rbd", "snap", "create", f"p/disk@{name}")
loligo("rbd", "snap", "protect", f"p/disk@{old[0]}")
loligo("rbd", "snap", "limit", "set", "--limit", "4", "p/disk")
add_schedule("disk", "rbd:p/disk", "--keep", "last=1")
assert not run_on_schedule("disk")["is_ok"]
assert image_snapshots() & set(old) == {old[0]}, image_snapshots()
assert len(image_snapshots()) == 2, image_snapshots()
