"""Snapshots of images and of groups."""

import rbd

from .harness import case, refused, same, wait_until
from .session import HEADER_UPDATE, LOCKLESS, MAPLESS, QUIESCE

LINK_INCOMPLETE = b"\1"


def only_snapshot(client, name):
    (snap_id,) = client.inspect(name, "snapshots").values()
    return snap_id


@case
def snapshot_outlives_its_taker(ours, stock, scene):
    """Stock's guest does not write into a snapshot whose taker has died before it could announce it."""
    image_id = stock.create("disk")
    guest = stock.open("disk")
    guest.put("A")

    scene.in_background(ours.open("disk").create_snap, "snap")
    stock.kill_at_first_snapshot(image_id, ours.process.pid)

    guest.put("B")
    same(stock.stored_letter(image_id, only_snapshot(stock, "disk")), "A")


@case
def snapshot_is_taken_beside_kept_lock(ours, stock, _scene):
    """An owner that insists on its lock takes the snapshot for us."""
    stock.create("disk")
    stock.open("disk").keep_lock()

    ours.on_image("disk", "create_snap", "snap")
    same(stock.on_image("disk", "letters", snapshot="snap"), "AAAA")


@case
def quiesce_can_be_skipped(ours, stock, _scene):
    """A snapshot with SKIP_QUIESCE asks nobody to come to rest, and one without it does."""
    watcher = stock.overhear(stock.create("disk"), QUIESCE)

    ours.on_image("disk", "create_snap", "skipped", rbd.RBD_SNAP_CREATE_SKIP_QUIESCE)
    assert not watcher.has_heard()
    ours.on_image("disk", "create_snap", "quiesced")
    assert watcher.has_heard()


@case
def removed_snapshot_gives_no_zeros(ours, stock, _scene):
    """The reader of a snapshot gets an error once that is removed."""
    image_id = stock.create("disk", snapshot="snap")
    snap_id = only_snapshot(stock, "disk")
    stock.on_image("disk", "put", "BB")
    reader = ours.open("disk", snapshot="snap")
    same(reader.letters(), "AAAA")

    stock.on_image("disk", "remove_snap", "snap")
    wait_until(lambda: stock.stored_letter(image_id, snap_id) is None)
    with refused("ENOENT"):
        reader.read(0, 1)


@case
def copy_of_removed_snapshot_fails(ours, stock, _scene):
    """A copy fails if its snapshot has gone, although a read-only handle hears nothing of that."""
    stock.create("disk", snapshot="snap")

    with refused("ENOENT"):
        ours.copy_removed_snapshot("disk", "snap", "copy")
    same(stock.on_pool("list"), ["disk"])


@case
def unheard_snapshot_is_removed(ours, stock, scene):
    """A snapshot of which a writer without the lock has not heard does not stay."""
    watcher = stock.watch_slowly(stock.create("disk", features=LOCKLESS), HEADER_UPDATE)
    taker = scene.in_background(ours.on_image, "disk", "create_snap", "snap")
    wait_until(watcher.has_heard)

    inspector = scene.client("stock")
    wait_until(lambda: "snap" not in inspector.inspect("disk", "snapshots"))
    watcher.answer()
    with refused("ETIMEDOUT"):
        taker.result()


def create_group(client):
    """Makes "group". Gives the id and name of its two members, in the order in which they are worked on."""
    client.on_pool("group_create", "group")
    members = sorted((client.create(name, features=MAPLESS), name) for name in ("one", "two"))
    for _, name in members:
        client.add_to_group("group", name)
    return members


@case
def group_snapshot_is_known_before_lock_returns(ours, stock, scene):
    """Stock's guest does not write into a group's snapshot while another member's watcher delays the news."""
    (first_id, _), (last_id, last) = create_group(stock)
    guest = stock.open(last)
    guest.put("A")
    watcher = scene.client("stock").watch_slowly(first_id, HEADER_UPDATE)

    snapshot = scene.in_background(ours.on_group, "group", "create_snap", "snap")
    wait_until(watcher.has_heard)
    snap_id = only_snapshot(stock, last)
    guest.put("B")
    watcher.answer()
    snapshot.result()

    same(stock.stored_letter(last_id, snap_id), "A")


@case
def group_snapshot_has_every_member(ours, stock, _scene):
    """A group's snapshot includes a member whose addition was interrupted at its last step."""
    (first_id, first), (_, last) = create_group(stock)
    group_id = stock.get_key("rbd_group_directory", "name_group")[4:].decode()
    link = (f"rbd_group_header.{group_id}", f"image_{stock.on_objects('get_pool_id'):016x}_{first_id}")
    assert stock.get_key(*link) != LINK_INCOMPLETE
    stock.set_key(*link, LINK_INCOMPLETE)

    ours.on_group("group", "create_snap", "snap")
    same([len(stock.inspect(name, "snapshots")) for name in (first, last)], [1, 1])


@case
def group_rolls_back_all_or_none(ours, stock, _scene):
    """A group's rollback changes no member if one has lost its part of the snapshot."""
    names = [name for _, name in create_group(stock)]
    stock.on_group("group", "create_snap", "snap")
    for name in names:
        stock.on_image(name, "put", "B")
    stock.on_image(names[-1], "remove_snap_by_id", only_snapshot(stock, names[-1]))

    with refused("ENOENT"):
        ours.on_group("group", "rollback_to_snap", "snap")
    same([stock.inspect(name, "letters") for name in names], ["BAAA", "BAAA"])


@case
def group_stays_in_its_namespace(ours, stock, _scene):
    """A group takes no image of another namespace, where it would not find it again."""
    stock.on_pool("group_create", "group")
    stock.on_pool("namespace_create", "other")
    stock.on_objects("set_namespace", "other")
    stock.create("disk")

    with refused("EINVAL"):
        ours.add_to_group("group", "disk", "other")
