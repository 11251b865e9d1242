"""A removal spares what is in use, and gets rid of what is broken."""

import struct

import rbd

from .harness import case, daemon_pid, frozen, refused, same, wait_until
from .session import DEFAULT, header_object

TRASHED_BY_USER = 0
TRASH_MOVING = 1
UNKNOWN_OP_FEATURE = 1 << 20


@case
def removal_sees_late_guest(ours, stock, scene):
    """An image stays if a guest opens it while its removal waits for the lock."""
    stock.create("disk")
    owner = scene.client("stock")
    owner.open("disk").put("A")
    owner.process.kill()
    observer = stock.open("disk", read_only=True)
    wait_until(lambda: not observer.watchers())

    remover = ours.entity()
    for client in ours, stock:
        client.on_cluster("wait_for_latest_osdmap")
        client.on_pool("list")

    # The removal needs the monitor to fence the dead owner.
    with frozen(daemon_pid("mon.a")):
        removal = scene.in_background(ours.on_pool, "remove", "disk")
        wait_until(lambda: remover in observer.watchers())
        guest = stock.open("disk")

    with refused("EBUSY"):
        removal.result()
    same(guest.letters(), "AAAA")


@case
def removal_sees_snapshots_reader(ours, stock, _scene):
    """A handle that was opened at a snapshot keeps its image from being removed."""
    stock.create("disk", snapshot="snap")
    ours.open("disk", snapshot="snap").set_snap(None)
    stock.on_image("disk", "remove_snap", "snap")

    with refused("EBUSY"):
        stock.on_pool("remove", "disk")


@case
def trash_respects_kept_lock(ours, stock, _scene):
    """An image does not move to the trash while a client insists on its lock."""
    stock.create("disk")
    stock.open("disk").keep_lock()

    with refused("EBUSY"):
        ours.on_pool("trash_move", "disk")


@case
def purge_spares_listed_image(ours, stock, _scene):
    """A purge spares an image whose move to the trash ended at its first step."""
    image_id = stock.create("disk")
    long_ago = struct.pack("<II", 1, 0)
    entry = struct.pack("<BI4s8s8sB", TRASHED_BY_USER, len("disk"), b"disk", long_ago, long_ago, TRASH_MOVING)
    stock.set_key("rbd_trash", f"id_{image_id}", struct.pack("<BBI", 2, 1, len(entry)) + entry)

    with refused("EBUSY"):
        ours.on_pool("trash_purge")
    same(stock.inspect("disk", "letters"), "AAAA")


def check_spare_name_is_refused(ours, stock, method):
    stock.create("old")
    id_object = stock.on_objects("read", "rbd_id.old")
    stock.on_pool("rename", "old", "new")
    stock.on_objects("write_full", "rbd_id.old", id_object)

    with refused("EBUSY"):
        ours.on_pool(method, "old")
    ours.on_pool("trash_purge")
    same(stock.inspect("new", "letters"), "AAAA")


@case
def removal_spares_renamed_image(ours, stock, _scene):
    """The name that an interrupted rename has left behind does not remove the image."""
    check_spare_name_is_refused(ours, stock, "remove")


@case
def trash_spares_renamed_image(ours, stock, _scene):
    """The name that an interrupted rename has left behind does not move the image to the trash."""
    check_spare_name_is_refused(ours, stock, "trash_move")


@case
def unknown_op_feature_stops_removal(ours, stock, _scene):
    """An image with an operation feature of a newer release is not removed."""
    header = header_object(stock.create("disk"))
    stock.set_key(header, "features", struct.pack("<Q", DEFAULT | rbd.RBD_FEATURE_OPERATIONS))
    stock.set_key(header, "op_features", struct.pack("<Q", UNKNOWN_OP_FEATURE))

    with refused("EROFS"):
        ours.on_pool("remove", "disk")
    same(stock.inspect("disk", "letters"), "AAAA")


@case
def image_without_data_pool_can_go(ours, stock, scene):
    """An image whose data pool was deleted gives an error instead of zeros, and can be removed."""
    stock.create_pool(scene.other_pool)
    stock.create("disk", snapshot="snap", data_pool=scene.other_pool)
    stock.on_cluster("delete_pool", scene.other_pool)
    ours.on_cluster("wait_for_latest_osdmap")

    with refused("ENODEV"):
        ours.on_image("disk", "letters")
    ours.on_image("disk", "remove_snap", "snap")
    ours.on_pool("remove", "disk")
    same(stock.on_pool("list"), [])


@case
def deleted_pool_pins_no_parent(ours, stock, scene):
    """A parent can be removed after its clone's pool was deleted."""
    stock.create_pool(scene.other_pool)
    stock.create("parent", snapshot="snap")
    stock.clone("parent", "snap", "clone", pool=scene.other_pool)
    stock.on_cluster("delete_pool", scene.other_pool)

    ours.on_image("parent", "remove_snap", "snap")
    ours.on_pool("remove", "parent")
    same(stock.on_pool("list"), [])


@case
def last_clone_goes_beside_kept_lock(ours, stock, _scene):
    """The last clone of a removed snapshot can go while a client insists on the parent's lock."""
    stock.create("parent", snapshot="snap")
    stock.clone("parent", "snap", "clone")
    parent = stock.open("parent")
    parent.keep_lock()
    parent.remove_snap("snap")

    ours.on_pool("remove", "clone")
    same(stock.on_pool("list"), ["parent"])
