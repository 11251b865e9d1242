"""Object maps, diffs and clones. Stock's flatten skips each object that a valid map shows."""

import contextlib

import rbd

from .harness import case, refused, same, wait_until
from .session import LOCKLESS, MAPLESS, MAPS, OBJECT, first_object

MAP_OBJECTS_MAX = 256_000_000


@case
def new_map_keeps_parents_bytes(ours, stock, _scene):
    """A clone whose object map we have enabled keeps its bytes through stock's rebuild and flatten."""
    stock.create("parent", snapshot="snap")
    stock.clone("parent", "snap", "clone", MAPLESS)
    ours.on_image("clone", "update_features", MAPS, True)

    stock.on_image("clone", "rebuild_object_map")
    stock.on_image("clone", "flatten")
    same(stock.inspect("clone", "letters"), "AAAA")


@case
def failed_copy_up_keeps_parents_bytes(_ours, stock, scene):
    """A write that cannot read the parent leaves no mark that makes stock's flatten skip the object."""
    stock.create_pool(scene.other_pool)
    stock.create("parent", snapshot="snap", data_pool=scene.other_pool)
    stock.clone("parent", "snap", "clone")

    writer = scene.client("ours", **stock.create_user(f"profile rbd pool={scene.pool}"))
    image = writer.open("clone")
    with refused("EPERM"):
        image.write(b"B", 100)
    image.close()

    stock.on_image("clone", "flatten")
    same(stock.inspect("clone", "letters"), "AAAA")


@case
def interrupted_rollback_hides_no_object(_ours, stock, scene):
    """After half a rollback, no valid map denies the objects that have come back."""
    image_id = stock.create("disk", snapshot="snap")
    stock.on_image("disk", "discard", 0, 4 * OBJECT)

    # These rights end the rollback after one object.
    writable = ["rbd_header", "rbd_object_map", first_object(image_id)]
    caps = ", ".join(["allow rx", *(f"allow rwx object_prefix {prefix}" for prefix in writable)])
    with refused("EPERM"):
        scene.client("ours", **stock.create_user(caps)).on_image("disk", "rollback_to_snap", "snap")
    wait_until(lambda: stock.stored_letter(image_id) == "A")

    same(letters_by_map(stock, "disk"), "A000")


def letters_by_map(client, name):
    """Only the owner of the lock reads by the object map."""
    with contextlib.closing(client.open(name)) as image:
        image.keep_lock()
        return image.letters()


@case
def rollback_distrusts_invalid_map(ours, stock, _scene):
    """A rollback to a snapshot with an invalid, empty object map brings back all its bytes."""
    stock.create("disk", features=MAPLESS, snapshot="snap")
    stock.on_image("disk", "update_features", MAPS, True)
    stock.on_image("disk", "rebuild_object_map")
    same(stock.inspect("disk", "flags"), 0)
    assert stock.on_image("disk", "flags", snapshot="snap") & rbd.RBD_FLAG_OBJECT_MAP_INVALID

    image = ours.open("disk")
    image.put("BB")
    image.rollback_to_snap("snap")
    same(image.letters(), "AAAA")
    same(letters_by_map(stock, "disk"), "AAAA")
    same(letters_by_map(ours, "disk"), "AAAA")


@case
def diff_survives_removal_of_invalid_map(ours, stock, _scene):
    """A diff still has the changes of a removed snapshot whose object map was invalid."""
    stock.create("disk", features=MAPLESS, snapshot="base")
    stock.on_image("disk", "put", "B")
    stock.on_image("disk", "create_snap", "invalid")
    stock.on_image("disk", "update_features", MAPS, True)
    stock.on_image("disk", "rebuild_object_map")
    stock.on_image("disk", "rebuild_object_map", snapshot="base")

    ours.on_image("disk", "remove_snap", "invalid")
    same(ours.inspect("disk", "changed_objects", "base"), [(0, OBJECT, True)])


@case
def diff_calls_no_data_a_hole(_ours, stock, scene):
    """A whole-object diff reports an object that has only lost its tail as data."""
    stock.create("disk", features=LOCKLESS, snapshot="base")
    image = scene.client("ours", rbd_skip_partial_discard="false").open("disk")

    image.discard(OBJECT // 2, OBJECT // 2)
    same(image.changed_objects("base"), [(0, OBJECT, True)])


@case
def image_does_not_outgrow_its_map(ours, stock, _scene):
    """An image does not grow beyond the largest object map that stock loads."""
    stock.create("disk")
    with refused("EINVAL"):
        ours.on_image("disk", "resize", (MAP_OBJECTS_MAX + 1) * OBJECT)


@case
def clone_inherits_metadata(ours, stock, _scene):
    """A clone has its parent's metadata, and so its options."""
    stock.create("parent", snapshot="snap")
    stock.on_image("parent", "metadata_set", "conf_rbd_cache", "false")

    ours.clone("parent", "snap", "clone")
    same(stock.inspect("clone", "metadata"), {"conf_rbd_cache": "false"})


@case
def clone_without_overlap_is_flattened(ours, stock, _scene):
    """A clone that shares nothing with its parent any more can part from it."""
    stock.create("parent", snapshot="snap")
    stock.clone("parent", "snap", "clone")
    ours.on_image("clone", "resize", 0)

    ours.on_image("clone", "flatten")
    same(stock.on_image("parent", "list_children", snapshot="snap"), [])
