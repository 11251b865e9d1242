"""Fills a cluster by Ceph's own libraries, changes it, and shows all that a client can see of it."""

import hashlib
import itertools
import os
import stat
import sys
import time
from pathlib import Path

import cephfs
import rados
import rbd

MIB = 1 << 20
IMAGE_POOLS = ("vms", "base")

cluster = rados.Rados(conffile=os.environ["CEPH_CONF"])
cluster.connect()
api = rbd.RBD()


def pool(name, namespace=""):
    ioctx = cluster.open_ioctx(name)
    ioctx.set_namespace(namespace)
    return ioctx


def mount():
    fs = cephfs.LibCephFS(rados_inst=cluster)
    fs.mount()
    return fs


def digest(data):
    return hashlib.sha256(data).hexdigest()[:16]


def scribble(ioctx, name, offset, snapshot=None):
    with rbd.Image(ioctx, name) as image:
        image.write(os.urandom(100_000), offset)
        if snapshot:
            image.create_snap(snapshot)


def create(ioctx, name, **options):
    api.create(ioctx, name, 4 * MIB, order=20, **options)
    scribble(ioctx, name, MIB - 50_000)


def clone(parent_pool, parent, snapshot, ioctx, name, clone_format):
    cluster.conf_set("rbd_default_clone_format", str(clone_format))
    api.clone(parent_pool, parent, snapshot, ioctx, name)
    scribble(ioctx, name, 2 * MIB)


def put_file(fs, path, size):
    fd = fs.open(path, "w", 0o640)
    fs.write(fd, os.urandom(size), 0)
    fs.fsync(fd, 0)
    fs.close(fd)


def fill_images():
    vms = pool("vms")
    base = pool("base")
    api.pool_metadata_set(vms, "conf_rbd_qos_iops_limit", "5000")

    # Clones of both formats, across pools, and a clone of a clone.
    create(base, "golden")
    scribble(base, "golden", 0, "first")
    scribble(base, "golden", 3 * MIB, "second")
    with rbd.Image(base, "golden") as image:
        image.protect_snap("first")
    clone(base, "golden", "first", vms, "kid", 1)
    clone(base, "golden", "second", vms, "guest", 2)
    scribble(vms, "kid", 3 * MIB, "young")
    clone(vms, "kid", "young", vms, "grandchild", 2)

    create(vms, "disk")
    scribble(vms, "disk", 0, "monday")
    create(vms, "coded", data_pool="shards", stripe_unit=65536, stripe_count=2)
    scribble(vms, "coded", 0, "monday")
    with rbd.Image(vms, "coded") as image:
        image.metadata_set("owner", "lab")
        image.set_snap_limit(7)

    # A parent in the trash, whose snapshot was removed under its clone.
    create(base, "outdated")
    scribble(base, "outdated", 0, "removed")
    clone(base, "outdated", "removed", vms, "orphan", 2)
    with rbd.Image(base, "outdated") as image:
        image.remove_snap("removed")
    api.trash_move(base, "outdated", 86400)

    api.namespace_create(vms, "tenant")
    create(pool("vms", "tenant"), "disk")
    api.group_create(vms, "pair")
    rbd.Group(vms, "pair").add_image(vms, "coded")
    rbd.Group(vms, "pair").add_image(base, "golden")


def fill():
    fill_images()
    pool("vms").write_full("catalogue", b"no image")

    objects = pool("objects")
    for number in range(5):
        objects.write_full(f"o{number}", os.urandom(number * 70_000))
        objects.set_xattr(f"o{number}", "number", b"%d" % number)
    with rados.WriteOpCtx() as op:
        objects.set_omap(op, ("key",), (b"value",))
        objects.operate_write_op(op, "o1")
    objects.create_snap("before")
    objects.write_full("o2", b"after")
    pool("objects", "inner").write_full("o1", b"inside")

    fs = mount()
    fs.mkdirs("/home/a", 0o755)
    put_file(fs, "/home/a/large", 5 * MIB)
    put_file(fs, "/home/notes", 1000)
    fs.setxattr("/home/notes", "user.tag", b"kept", 0)
    fs.mkdir("/home/.snap/before", 0o755)
    put_file(fs, "/home/notes", 2000)
    fs.shutdown()


def change(number):
    """Does what clients do between two commands of the takeover."""
    objects = pool("objects")
    objects.write_full(f"new{number}", os.urandom(1000))
    objects.remove_object(f"o{number}")

    vms = pool("vms")
    create(vms, f"new{number}")
    scribble(vms, "grandchild", 0)
    scribble(vms, "kid", 0, f"change{number}")
    with rbd.Image(vms, "coded") as image:
        image.metadata_set("change", number)
    api.pool_metadata_set(vms, "change", number)

    fs = mount()
    put_file(fs, f"/home/new{number}", 3000)
    put_file(fs, "/home/notes", 500)
    fs.shutdown()


def show_image(ioctx, label, image_id):
    with rbd.Image(ioctx, image_id=image_id, read_only=True) as image:
        print(label, "bytes", digest(image.read(0, image.size())))
        features = image.features() & ~rbd.RBD_FEATURE_OPERATIONS
        print(label, features, image.stripe_unit(), image.stripe_count(), image.create_timestamp(), image.get_snap_limit())
        print(label, "data in", cluster.pool_reverse_lookup(image.data_pool_id()), sorted(image.metadata_list()))
        print(label, "group", image.group()["name"])
        try:
            parent = image.get_parent_image_spec()
            print(label, "parent", parent["pool_name"], parent["image_name"])
        except rbd.ImageNotFound:
            print(label, "no parent")

        for snap in list(image.list_snaps()):
            if snap["namespace"] != rbd.RBD_SNAP_NAMESPACE_TYPE_USER:
                print(label, "snapshot of the kind", snap["namespace"])
                continue
            name = snap["name"]
            image.set_snap(name)
            data = digest(image.read(0, snap["size"]))
            print(f"{label}@{name}", data, image.is_protected_snap(name), image.get_snap_timestamp(snap["id"]))


def show_images(ioctx, prefix):
    for entry in sorted(api.list2(ioctx), key=lambda entry: entry["name"]):
        show_image(ioctx, f"image {prefix}/{entry['name']}", entry["id"])
    for entry in api.trash_list(ioctx):
        label = f"trash {prefix}/{entry['name']}"
        print(label, entry["source"], entry["deletion_time"], entry["deferment_end_time"])
        show_image(ioctx, label, entry["id"])
    for name in api.group_list(ioctx):
        print("group", prefix, name, sorted(member["name"] for member in rbd.Group(ioctx, name).list_images()))


def show_objects():
    for namespace, name in sorted((o.nspace, o.key) for o in pool("objects", rados.LIBRADOS_ALL_NSPACES).list_objects()):
        ioctx = pool("objects", namespace)
        try:
            ioctx.stat(name)
        except rados.ObjectNotFound:
            # Ceph also lists an object that only a snapshot has.
            continue
        with rados.ReadOpCtx() as op:
            pairs, _ = ioctx.get_omap_vals(op, "", "", 100)
            ioctx.operate_read_op(op, name)
            print("object", namespace, name, digest(ioctx.read(name, MIB)), sorted(ioctx.get_xattrs(name)), list(pairs))

    objects = pool("objects")
    objects.set_read(objects.lookup_snap("before").snap_id)
    print("objects before", [digest(objects.read(f"o{number}", MIB)) for number in range(5)])


def show_tree(fs, path):
    with fs.opendir(path) as handle:
        names = sorted(entry.d_name.decode() for entry in iter(handle.readdir, None))
    for name in names:
        if name in (".", ".."):
            continue
        child = f"{path.rstrip('/')}/{name}"
        found = fs.stat(child)
        if stat.S_ISDIR(found.st_mode):
            show_tree(fs, child)
            continue
        fd = fs.open(child, "r")
        print("file", child, "bytes", digest(fs.read(fd, 0, 8 * MIB)), found.st_ino, oct(found.st_mode))
        fs.close(fd)


def show():
    for name in IMAGE_POOLS:
        print("pool", name, sorted(api.pool_metadata_list(pool(name))))
        show_images(pool(name), name)
        for namespace in api.namespace_list(pool(name)):
            show_images(pool(name, namespace), f"{name}/{namespace}")
    print("catalogue", pool("vms").read("catalogue"))
    show_objects()

    fs = mount()
    show_tree(fs, "/")
    show_tree(fs, "/home/.snap")
    print("tag", fs.getxattr("/home/notes", "user.tag"))
    fs.shutdown()


def churn(folder):
    """Replaces a file and reads it back, until the folder has the file `stop`. The file `mounted` counts the rounds."""
    fs = mount()
    longest = 0
    for count in itertools.count():
        if Path(folder, "stop").exists():
            break
        start = time.monotonic()
        data = os.urandom(20_000)
        fd = fs.open("/busy.new", "w+", 0o644)
        fs.write(fd, data, 0)
        fs.fsync(fd, 0)
        assert fs.read(fd, 0, len(data)) == data
        fs.close(fd)
        fs.rename("/busy.new", "/busy")
        longest = max(longest, time.monotonic() - start)
        Path(folder, "mounted").write_text(str(count))
        time.sleep(0.5)
    fs.shutdown()
    print(f"the file system's client wrote {count} files; its longest wait was {longest:.1f} s")


def wait_for_churn(folder):
    """Returns when that client has ended another round."""
    since = time.time()
    while Path(folder, "mounted").stat().st_mtime <= since:
        time.sleep(0.2)


COMMANDS = {"fill": fill, "change": change, "show": show, "churn": churn, "wait-for-churn": wait_for_churn}
COMMANDS[sys.argv[1]](*sys.argv[2:])
