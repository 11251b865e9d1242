"""The exclusive lock, and the work that its owner does for others."""

import contextlib
import signal

import rbd

from .harness import case, daemon_pid, frozen, happens, refused, same, wait_until
from .session import LOCKLESS, MAPLESS, MAPS, OBJECT, QUIESCE, REQUEST_LOCK, RESIZE

# A client needs less to act on what it was sent. Nothing shows that step while the OSD is frozen.
STEP_SECONDS = 0.5
# A new handle's first lease has ended after this.
FIRST_LEASE_SECONDS = 2.5


@case
def acquired_lock_is_held(ours, stock, scene):
    """A client that acquires the lock in the middle of its handover has it at the OSD, too."""
    image_id = stock.create("disk")
    rival = scene.client("stock").open("disk")
    request = stock.overhear(image_id, REQUEST_LOCK)
    image = ours.open("disk")
    image.put("A")

    ours.process.send_signal(signal.SIGSTOP)
    rivals_write = scene.in_background(rival.put, "B")
    wait_until(request.has_heard)

    # The handover stops at its first request, and the acquisition begins beside it.
    with frozen(daemon_pid("osd.0")):
        ours.process.send_signal(signal.SIGCONT)
        assert not happens(rivals_write.done, STEP_SECONDS)
        acquisition = scene.in_background(image.keep_lock)
        happens(acquisition.done, STEP_SECONDS)

    acquisition.result()
    # The rival has written, or was refused.
    wait_until(rivals_write.done)
    same(stock.inspect("disk", "lockers"), [ours.entity()])


@case
def owner_takes_restarted_request(ours, stock, scene):
    """An owner that has dropped a request for a handover does it when it has the lock again."""
    image_id = stock.create("disk")
    owner = ours.open("disk")
    owner.put("A")
    taker, resizer, rival = (scene.client(library).open("disk") for library in ("stock", "stock", "ours"))
    watcher = scene.client("stock").watch_slowly(image_id, QUIESCE)
    lock_request = stock.overhear(image_id, REQUEST_LOCK)
    resize_request = stock.overhear(image_id, RESIZE)

    # A snapshot holds up the handover, and the resize waits behind both.
    scene.in_background(taker.create_snap, "snap")
    wait_until(watcher.has_heard)
    rivals_write = scene.in_background(rival.put, "B")
    wait_until(lock_request.has_heard)
    resize = scene.in_background(resizer.resize, 5 * OBJECT)
    wait_until(resize_request.has_heard)

    with frozen(resizer.process.pid):
        watcher.answer()
        rivals_write.result()
        owner.put("C")

    resize.result()
    same(stock.inspect("disk", "letters"), "CAAA0")


@case
def released_lock_stays_released(ours, stock, _scene):
    """After a program has released the lock itself, its write does not take it from the next writer."""
    stock.create("disk")
    image = ours.open("disk")
    image.keep_lock()
    image.lock_release()
    stock.open("disk").put("B")

    with refused("EROFS"):
        image.put("C")
    same(stock.inspect("disk", "letters"), "BAAA")


@case
def client_does_not_fence_itself(ours, stock, _scene):
    """A client cannot break the lock of its own other handle, which would blocklist both."""
    stock.create("disk")
    ours.open("disk").keep_lock()

    with refused("EINVAL"):
        ours.open("disk").break_owners_lock()
    ours.check_not_blocklisted()


@case
def closed_handle_takes_no_lock(ours, stock, scene):
    """A peer's request does not outlive the owner's handle, and so does not get its client blocklisted."""
    image_id = stock.create("disk")
    owner = ours.open("disk")
    owner.put("A")
    peer = stock.open("disk")
    watcher = scene.client("stock").watch_slowly(image_id, QUIESCE)

    snapshot = scene.in_background(peer.create_snap, "snap")
    wait_until(watcher.has_heard)
    closing = scene.in_background(owner.close)
    # It may end at once, or wait for the request.
    happens(closing.done)
    watcher.answer()
    closing.result()
    snapshot.result()

    assert not happens(lambda: ours.entity() in stock.inspect("disk", "lockers")), "the closed handle has the lock"
    peer.put("B")
    ours.check_not_blocklisted()


@case
def advisory_lock_is_announced(ours, stock, _scene):
    """Open handles of other clients list a new advisory lock."""
    stock.create("disk", features=LOCKLESS)
    image = stock.open("disk")
    same(image.lockers(), [])

    ours.open("disk").lock_exclusive("cookie")
    same(image.lockers(), [ours.entity()])


@case
def owner_removes_snapshot_by_present_name(ours, stock, _scene):
    """An idle owner removes the snapshot that has the name now, and not the one that had it."""
    stock.create("disk", snapshot="old")
    owner = ours.open("disk")
    owner.create_snap("new")
    owner.put("B")

    peer = stock.open("disk")
    peer.rename_snap("old", "kept")
    peer.rename_snap("new", "old")
    peer.remove_snap("old")
    same(list(stock.inspect("disk", "snapshots")), ["kept"])


@case
def owner_finds_renamed_snapshot(ours, stock, _scene):
    """An idle owner removes a snapshot whose name it has never seen."""
    stock.create("disk", snapshot="old")
    ours.open("disk").put("B")

    peer = stock.open("disk")
    peer.rename_snap("old", "new")
    peer.remove_snap("new")
    same(stock.inspect("disk", "snapshots"), {})


@case
def owner_renames_its_own_image(ours, stock, _scene):
    """An owner renames its image, and not the one that has taken over the name that it was opened by."""
    stock.create("first")
    owner = ours.open("first")
    ours.on_pool("rename", "first", "second")
    stock.create("first", "BBBB")
    owner.put("A")

    stock.on_pool("rename", "second", "third")
    same({name: stock.inspect(name, "letters") for name in stock.on_pool("list")}, {"first": "BBBB", "third": "AAAA"})


def check_journal_stops(writer, stock):
    image_id = stock.create("disk")
    image = writer.open("disk")
    # The cache writes back only after a first flush.
    image.put("B")
    image.put("C")

    # Our owner would refuse the feature, so stock takes the lock first.
    with contextlib.closing(stock.open("disk")) as operator:
        operator.keep_lock()
        operator.update_features(rbd.RBD_FEATURE_JOURNALING, True)

    # The second write finds a current header, and may take the fast path.
    for letter in "DE":
        with refused("ENOSYS"):
            image.put(letter)
    same(stock.stored_letter(image_id), "C")
    same(image.letters(), "CAAA")


@case
def new_journal_stops_writer(_ours, stock, scene):
    """Once stock has enabled the journal, an open writer does not write past it."""
    check_journal_stops(scene.client("ours", rbd_cache="false"), stock)


@case
def new_journal_stops_cached_writer(_ours, stock, scene):
    """Once stock has enabled the journal, an open writer's cache does not write past it."""
    check_journal_stops(scene.client("ours", rbd_cache="true", rbd_cache_policy="writeback"), stock)


def open_with_stuck_write(stock, scene, features, objects=4):
    """Gives an image's id, and a handle whose cached write of "C" waits for space in `scene.other_pool`."""
    stock.create_pool(scene.other_pool)
    image_id = stock.create("disk", features=features, data_pool=scene.other_pool)
    stock.on_image("disk", "resize", objects * OBJECT)
    writer = scene.client("ours", rbd_cache="true", rbd_cache_policy="writeback")
    image = writer.open("disk")
    image.put("B")

    stock.limit_objects(scene.other_pool, 1)
    wait_until(lambda: stock.is_full(scene.other_pool))
    writer.on_cluster("wait_for_latest_osdmap")
    image.write(b"C", 0)
    return image_id, image


@case
def acquired_lock_outlasts_waiting_handover(_ours, stock, scene):
    """A program that acquires the lock keeps it, although a handover was waiting for its writes."""
    image_id, image = open_with_stuck_write(stock, scene, MAPLESS)
    rival = scene.client("stock").open("disk")
    request = stock.overhear(image_id, REQUEST_LOCK)
    rivals_write = scene.in_background(rival.put, "R")
    wait_until(request.has_heard)
    assert not happens(rivals_write.done, STEP_SECONDS)

    image.keep_lock()
    stock.limit_objects(scene.other_pool, 0)
    image.flush()

    image.put("D")
    same(stock.inspect("disk", "letters"), "DAAA")


@case
def new_journal_stops_waiting_cached_write(_ours, stock, scene):
    """A cached write that has not left when stock enables the journal does not pass it."""
    _, image = open_with_stuck_write(stock, scene, LOCKLESS)
    image.write(b"D", 0)
    # A renewal of the lease would read the header, too. This one lasts for the rest of the case.
    assert not happens(lambda: image.letters() != "DAAA", FIRST_LEASE_SECONDS)

    # The writer cannot answer the notify, but the features are on by then.
    with contextlib.suppress(TimeoutError):
        stock.on_image("disk", "update_features", rbd.RBD_FEATURE_EXCLUSIVE_LOCK | rbd.RBD_FEATURE_JOURNALING, True)
    stock.limit_objects(scene.other_pool, 0)

    with refused("ENOSYS"):
        image.flush()
    same(stock.inspect("disk", "letters"), "CAAA")


@case
def new_map_shows_late_write(_ours, stock, scene):
    """A write that lands after the object map was enabled and rebuilt does not read as zeros."""
    _, image = open_with_stuck_write(stock, scene, LOCKLESS, objects=6)
    image.write(b"D", 5 * OBJECT)

    with contextlib.suppress(TimeoutError):
        stock.on_image("disk", "update_features", rbd.RBD_FEATURE_EXCLUSIVE_LOCK | MAPS, True)
    stock.on_image("disk", "rebuild_object_map")
    stock.limit_objects(scene.other_pool, 0)
    image.flush()

    # Only the lock's owner reads by the map.
    image.put("E")
    same(image.letters(), "EAAA0D")
