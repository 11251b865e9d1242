"""A client of librbd. Each line of its input calls a method of `Worker`, and each line of its output is a result."""

import hashlib
import json
import sys

import rados
import rbd
from model import BLOCK_BYTES, GROUP_SNAPSHOT, OBJECT_ORDER

TAG_BYTES = 8


def encode(tags):
    return b"".join(tag.to_bytes(TAG_BYTES) * (BLOCK_BYTES // TAG_BYTES) for tag in tags)


def decode(data):
    tags = []
    for offset in range(0, len(data), BLOCK_BYTES):
        tag = int.from_bytes(data[offset : offset + TAG_BYTES])
        tags.append(tag if data[offset : offset + BLOCK_BYTES] == encode([tag]) else "torn bytes")
    return tags


def snapshot_ids(image):
    ids = {}
    for snapshot in image.list_snaps():
        if snapshot["namespace"] == rbd.RBD_SNAP_NAMESPACE_TYPE_USER:
            ids[snapshot["name"]] = snapshot["id"]
        elif snapshot["namespace"] == rbd.RBD_SNAP_NAMESPACE_TYPE_GROUP:
            ids[GROUP_SNAPSHOT] = snapshot["id"]
    return ids


def map_name(image_id, snap_id):
    return f"rbd_object_map.{image_id}" + ("" if snap_id is None else f".{snap_id:016x}")


class Worker:
    def __init__(self, pool, options):
        self.cluster = rados.Rados(conffile="", conf=options)
        self.cluster.connect()
        self.pool = self.cluster.open_ioctx(pool)
        self.images = {}

    def identify(self):
        with open("/proc/self/maps") as maps:
            library = "ours" if "libloligo" in maps.read() else "stock"
        return library, self.cluster.get_addrs()

    def blocklist(self, address):
        command = {"prefix": "osd blocklist", "blocklistop": "add", "addr": address}
        code, _, message = self.cluster.mon_command(json.dumps(command), b"")
        assert code == 0, message

    def await_osdmap(self):
        self.cluster.wait_for_latest_osdmap()

    # An image stays open until `close`, so its handle has to follow what the others do.

    def open(self, name):
        if name not in self.images:
            self.images[name] = rbd.Image(self.pool, name)

    def close(self, name):
        if name in self.images:
            self.images.pop(name).close()

    def on_image(self, name, method, *args):
        self.open(name)
        return getattr(self.images[name], method)(*args)

    def on_pool(self, method, *args):
        return getattr(rbd.RBD(), method)(self.pool, *args)

    def on_group(self, group, method, *args):
        getattr(rbd.Group(self.pool, group), method)(*args)

    def on_member(self, group, method, name):
        self.on_group(group, method, self.pool, name)

    def create(self, name, blocks, features):
        rbd.RBD().create(self.pool, name, blocks * BLOCK_BYTES, OBJECT_ORDER, old_format=False, features=features)

    def clone(self, parent, snapshot, name, features, clone_format):
        self.cluster.conf_set("rbd_default_clone_format", str(clone_format))
        rbd.RBD().clone(self.pool, parent, snapshot, self.pool, name, features, OBJECT_ORDER)

    def rollback(self, name, snapshot):
        # A rollback does not ask another owner for the lock.
        has_lock = self.on_image(name, "features") & rbd.RBD_FEATURE_EXCLUSIVE_LOCK
        if has_lock:
            self.on_image(name, "lock_acquire", rbd.RBD_LOCK_MODE_EXCLUSIVE)
        try:
            self.on_image(name, "rollback_to_snap", snapshot)
        finally:
            self.close(name)

    def write(self, name, first, tags):
        self.on_image(name, "write", encode(tags), first * BLOCK_BYTES)

    def read(self, name, first, count):
        return decode(self.on_image(name, "read", first * BLOCK_BYTES, count * BLOCK_BYTES))

    # Checks use handles of their own, which take no lock.

    def describe(self, name):
        with rbd.Image(self.pool, name, read_only=True) as image:
            try:
                parent = image.parent_info()[1]
            except rbd.ImageNotFound:
                parent = None

            snapshots = sorted(snapshot_ids(image))
            return {
                "features": image.features() & ~rbd.RBD_FEATURE_OPERATIONS,
                "snapshots": snapshots,
                "protected": [snap for snap in snapshots if snap != GROUP_SNAPSHOT and image.is_protected_snap(snap)],
                "parent": parent,
                "is_v2_clone": bool(parent and image.op_features() & rbd.RBD_OPERATION_FEATURE_CLONE_CHILD),
                "is_in_group": bool(image.group()["name"]),
            }

    def export(self, name, snapshot, diff_from):
        """The content of an image or snapshot, and the blocks that fast-diff reports since the snapshot `diff_from`."""
        changed = []

        def note_extent(offset, length, _exists):
            changed.extend(range(offset // BLOCK_BYTES, (offset + length) // BLOCK_BYTES))

        with rbd.Image(self.pool, name, read_only=True) as image:
            snap_id = snapshot_ids(image)[snapshot] if snapshot else None
            if snapshot:
                image.set_snap_by_id(snap_id)

            data = image.read(0, image.size())
            if diff_from:
                image.diff_iterate(0, len(data), diff_from, note_extent, whole_object=True)

            return {
                "id": image.id(),
                "snap_id": snap_id,
                "flags": image.flags(),
                "tags": decode(data),
                "checksum": hashlib.sha256(data).hexdigest(),
                "changed": changed,
            }

    # These go past librbd, to the objects.

    def unmapped_objects(self, image_id, snap_id):
        """The objects that have data although the object map calls them nonexistent. None without a map."""
        try:
            stored = self.pool.read(map_name(image_id, snap_id))
        except rados.ObjectNotFound:
            return None

        # The header of 18 bytes ends with the number of objects. Each has two bits, from the top of a byte.
        count = int.from_bytes(stored[10:18], "little")
        absent = [index for index in range(count) if (stored[18 + index // 4] >> (6 - index % 4 * 2)) & 3 == 0]

        unmapped = []
        with self.cluster.open_ioctx(self.pool.name) as pool:
            if snap_id is not None:
                pool.set_read(snap_id)
            for index in absent:
                try:
                    if any(pool.read(f"rbd_data.{image_id}.{index:016x}", 1 << OBJECT_ORDER)):
                        unmapped.append(index)
                except rados.ObjectNotFound:
                    continue
        return unmapped

    def overwrite_first_block(self, image_id, tag):
        self.pool.write(f"rbd_data.{image_id}.{0:016x}", encode([tag]))

    def copy_map(self, image_id, snap_id):
        self.pool.write_full(map_name(image_id, None), self.pool.read(map_name(image_id, snap_id)))


def main():
    worker = Worker(sys.argv[1], json.loads(sys.argv[2]))
    for line in sys.stdin:
        method, *args = json.loads(line)
        try:
            reply = {"value": getattr(worker, method)(*args)}
        except (rbd.OSError, rados.OSError) as error:
            reply = {"errno": error.errno}
        print(json.dumps(reply), flush=True)


if __name__ == "__main__":
    main()
