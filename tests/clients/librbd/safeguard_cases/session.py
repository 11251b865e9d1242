"""A client's process. It serves the calls of `harness.Proxy`, beginning with those of a `Session`."""

import json
import os
import pickle
import signal
import sys
import threading
from pathlib import Path

import rados
import rbd

ORDER = 16
OBJECT = 1 << ORDER

LOCKLESS = rbd.RBD_FEATURE_LAYERING
MAPLESS = LOCKLESS | rbd.RBD_FEATURE_EXCLUSIVE_LOCK
MAPS = rbd.RBD_FEATURE_OBJECT_MAP | rbd.RBD_FEATURE_FAST_DIFF
DEFAULT = MAPLESS | MAPS | rbd.RBD_FEATURE_DEEP_FLATTEN

# Kinds of notifies.
REQUEST_LOCK = 2
HEADER_UPDATE = 3
RESIZE = 7
QUIESCE = 18


def header_object(image_id):
    return f"rbd_header.{image_id}"


def first_object(image_id):
    return f"rbd_data.{image_id}.{0:016x}"


class Image(rbd.Image):
    def put(self, letters):
        """Fills one object with each letter, from the image's start."""
        self.write(b"".join(letter.encode() * OBJECT for letter in letters), 0)
        self.flush()

    def letters(self):
        """The first byte of each object, with "0" for a zero."""
        return self.read(0, self.size())[::OBJECT].replace(b"\0", b"0").decode()

    def snapshots(self):
        return {snapshot["name"]: snapshot["id"] for snapshot in self.list_snaps()}

    def metadata(self):
        return dict(self.metadata_list())

    def changed_objects(self, since):
        extents = []
        self.diff_iterate(0, self.size(), since, lambda *extent: extents.append(extent), whole_object=True)
        return extents

    def keep_lock(self):
        self.lock_acquire(rbd.RBD_LOCK_MODE_EXCLUSIVE)

    def lockers(self):
        lock = self.list_lockers()
        return [client for client, _cookie, _address in lock["lockers"]] if lock else []

    def break_owners_lock(self):
        (owner,) = self.lock_get_owners()
        self.lock_break(owner["mode"], owner["owner"])

    def watchers(self):
        return [f"client.{watcher['id']}" for watcher in self.watchers_list()]


class SlowWatcher:
    """Holds back its answer to one kind of notify, and so stops the sender at that step."""

    def __init__(self, pool, image_id, kind):
        self.kind = kind
        self.heard = threading.Event()
        self.may_answer = threading.Event()
        self.watch = pool.watch(header_object(image_id), self.on_notify)

    def on_notify(self, _notify_id, _notifier, _watch_id, payload):
        # The kind follows two versions and a length.
        if int.from_bytes(payload[6:10], "little") == self.kind:
            self.heard.set()
            self.may_answer.wait()

    def has_heard(self):
        return self.heard.is_set()

    def answer(self):
        self.may_answer.set()


class Session:
    def library(self):
        return "ours" if "libloligo" in Path("/proc/self/maps").read_text() else "stock"

    def connect(self, pool, user="client.admin", **options):
        defaults = {"rbd_default_clone_format": "2", "admin_socket": "", "log_file": ""}
        self.cluster = rados.Rados(name=user, conffile="", conf=defaults | options)
        self.cluster.connect()
        if not self.cluster.pool_exists(pool):
            self.create_pool(pool)
        self.pool = self.cluster.open_ioctx(pool)

    def entity(self):
        return f"client.{self.cluster.get_instance_id()}"

    def on_cluster(self, method, *args):
        return getattr(self.cluster, method)(*args)

    def command(self, prefix, **args):
        status, output, message = self.cluster.mon_command(json.dumps({"prefix": prefix, **args}), b"")
        assert status == 0, message
        return output

    def create_pool(self, name):
        self.command("osd pool create", pool=name, pg_num=1)
        self.cluster.wait_for_latest_osdmap()

    def limit_objects(self, pool, count):
        """0 lifts the limit."""
        self.command("osd pool set-quota", pool=pool, field="max_objects", val=str(count))

    def is_full(self, pool):
        pools = json.loads(self.command("osd dump", format="json"))["pools"]
        return any(entry["pool_name"] == pool and "full" in entry["flags_names"] for entry in pools)

    def create_user(self, osd_caps):
        """Gives the options to connect with."""
        user = f"client.{self.pool.name}"
        output = self.command("auth get-or-create", entity=user, caps=["mon", "profile rbd", "osd", osd_caps], format="json")
        return {"user": user, "key": json.loads(output)[0]["key"], "keyring": ""}

    def check_not_blocklisted(self):
        self.cluster.wait_for_latest_osdmap()
        self.pool.write_full("probe", b"probe")

    # Images and groups.

    def on_pool(self, method, *args):
        return getattr(rbd.RBD(), method)(self.pool, *args)

    def open(self, name, **how):
        return Image(self.pool, name, **how)

    def on_image(self, name, method, *args, **how):
        with self.open(name, **how) as image:
            return getattr(image, method)(*args)

    def inspect(self, name, method, *args):
        """Uses a new handle without a watch."""
        return self.on_image(name, method, *args, read_only=True)

    def create(self, name, letters="AAAA", features=DEFAULT, snapshot=None, data_pool=None):
        size = len(letters) * OBJECT
        rbd.RBD().create(self.pool, name, size, ORDER, old_format=False, features=features, data_pool=data_pool)
        with self.open(name) as image:
            image.put(letters)
            if snapshot:
                image.create_snap(snapshot)
            return image.id()

    def clone(self, parent, snapshot, name, features=DEFAULT, pool=None):
        with self.cluster.open_ioctx(pool or self.pool.name) as target:
            rbd.RBD().clone(self.pool, parent, snapshot, target, name, features)

    def copy_removed_snapshot(self, name, snapshot, copy):
        with self.open(name, snapshot=snapshot, read_only=True) as source:
            self.on_image(name, "remove_snap", snapshot)
            source.copy(self.pool, copy)

    def on_group(self, name, method, *args):
        return getattr(rbd.Group(self.pool, name), method)(*args)

    def add_to_group(self, group, image, namespace=""):
        with self.cluster.open_ioctx(self.pool.name) as pool:
            pool.set_namespace(namespace)
            self.on_group(group, "add_image", pool, image)

    # These go past librbd, to the objects.

    def on_objects(self, method, *args):
        return getattr(self.pool, method)(*args)

    def get_key(self, name, key):
        with rados.ReadOpCtx() as op:
            pairs, _ = self.pool.get_omap_vals_by_keys(op, (key,))
            self.pool.operate_read_op(op, name)
            return dict(pairs)[key]

    def set_key(self, name, key, value):
        with rados.WriteOpCtx() as op:
            self.pool.set_omap(op, (key,), (value,))
            self.pool.operate_write_op(op, name)

    def stored_letter(self, image_id, snap_id=rados.LIBRADOS_SNAP_HEAD):
        """The first byte of an image's first object. None without that object."""
        with self.cluster.open_ioctx(self.pool.name) as pool:
            pool.set_read(snap_id)
            try:
                return pool.read(first_object(image_id), 1).decode()
            except rados.ObjectNotFound:
                return None

    def watch_slowly(self, image_id, kind):
        return SlowWatcher(self.pool, image_id, kind)

    def overhear(self, image_id, kind):
        watcher = self.watch_slowly(image_id, kind)
        watcher.answer()
        return watcher

    def kill_at_first_snapshot(self, image_id, pid):
        # No pause: the victim is only a few requests from its end.
        while not any(self.get_key(header_object(image_id), "snap_seq")):
            pass
        os.kill(pid, signal.SIGKILL)


def main():
    objects = [Session()]
    while sys.stdin.buffer.peek(1):
        handle, method, args, options = pickle.load(sys.stdin.buffer)
        try:
            value = getattr(objects[handle], method)(*args, **options)
        except (rbd.OSError, rados.OSError) as error:
            reply = ("errno", abs(error.errno))
        else:
            reply = ("value", value)
            if isinstance(value, Image | SlowWatcher):
                reply = ("handle", len(objects))
                objects.append(value)

        pickle.dump(reply, sys.stdout.buffer)
        sys.stdout.flush()


if __name__ == "__main__":
    main()
