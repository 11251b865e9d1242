"""What an operator does in a round, and what that means for the model."""

import asyncio
import math

from .family import FEATURE_SETS, LOCK, MAPS, SIZES, new_name
from .model import BLOCK_BYTES, GROUP_SNAPSHOT, History, Image, now, require
from .round import succeeds

MAX_IMAGES = 4
MAX_SNAPSHOTS = 4


def possible(family, image, side):
    """Yields each operation that must succeed on the image now, with its arguments."""
    yield (sparsify,)
    if image.blocks < SIZES[-1]:
        yield (grow,)
    if image.blocks > SIZES[0]:
        yield (shrink,)
    # Stock's flatten skips an object that a killed writer has entered in the object map, and so loses its bytes.
    if image.parent and not (side.library == "stock" and image.features & MAPS and image.has_lost_client):
        yield (flatten,)
    if image.parent and not image.features & MAPS:
        yield (flatten_by_new_map,)
    if len(image.snapshots) < MAX_SNAPSHOTS:
        yield from [(snap_create,), (snap_create_twice,)]

    if image.features & MAPS:
        yield from [(disable_object_map,), (rebuild_object_map,)]
    elif image.features & LOCK:
        yield from [(enable_object_map,), (disable_lock,)]
    else:
        yield (enable_lock,)

    for snapshot in image.user_snapshots():
        for operation in possible_on_snapshot(family, snapshot):
            yield operation, snapshot

    if GROUP_SNAPSHOT in image.snapshots:
        yield from [(group_rollback,), (group_snap_remove,)]
    elif image.is_in_group:
        yield from [(group_snap_create,), (group_leave,)]
    elif not any(GROUP_SNAPSHOT in member.snapshots for member in family.members()):
        yield (group_join,)

    if not image.is_in_group:
        yield (trash_and_restore,)
        has_clones = any(other.parent_image is image for other in family.images)
        if len(family.images) > 1 and not image.snapshots and not has_clones:
            yield (remove,)


def possible_on_snapshot(family, snapshot):
    has_clones = bool(family.clones_of(snapshot))
    yield from [rollback, snap_rename]
    if not snapshot.is_protected:
        yield from [protect, snap_remove]
    elif not has_clones:
        yield unprotect

    if len(family.images) < MAX_IMAGES:
        yield clone_v1 if snapshot.is_protected else clone_v2
        if not has_clones:
            yield clone_v1_beside_removal if snapshot.is_protected else clone_v2_beside_removal


OPERATIONS = []


def operation(function):
    """Each side must succeed in it during a run."""
    OPERATIONS.append(function.__name__)
    return function


# The image as a whole


@operation
async def grow(round):
    image = round.image
    blocks = round.random.randint(image.blocks + 1, SIZES[-1])
    async with round.beside_writers():
        await round.on_image("resize", blocks * BLOCK_BYTES)

    image.history.begin("resize", dict.fromkeys(range(image.blocks, blocks), 0)).end = now()
    image.blocks = blocks


@operation
async def shrink(round):
    image = round.image
    blocks = round.random.randrange(SIZES[0], image.blocks)
    async with round.beside_writers(blocks):
        await round.on_image("resize", blocks * BLOCK_BYTES)

    image.blocks = blocks
    # No object map shows that the overlap with the parent has shrunk.
    if image.parent:
        image.diff_epoch += 1


@operation
async def sparsify(round):
    # Stock's fails whenever the lock moves, as it does all the time between two writers.
    async with round.beside_writers(paused=round.writers[1:] if round.operator.is_stock else ()):
        await round.on_image("sparsify", BLOCK_BYTES)


@operation
async def trash_and_restore(round):
    name = round.image.name
    image_id = await round.operator.call("on_image", name, "id")
    await round.operator.call("close", name)
    async with round.beside_writers():
        await round.operate("on_pool", "trash_move", name, done=["ENOENT"])
        await round.operate("on_pool", "trash_restore", image_id, name, done=["ENOENT"])


@operation
async def remove(round):
    name = round.image.name
    await round.family.check_image(round.image)
    await round.family.call_all("close", name)
    async with round.under_fault():
        await round.operate("on_pool", "remove", name, done=["ENOENT"])

    require(name not in await round.family.pick_client().call("on_pool", "list"), f"{name} has outlived its removal")
    round.family.images.remove(round.image)


# Features


async def toggle(round, features, paused=()):
    async with round.beside_writers(paused=paused):
        await round.on_image("update_features", features, not round.image.features & features, done=["EINVAL"])
    round.image.features ^= features


@operation
async def enable_lock(round):
    await toggle(round, LOCK)


@operation
async def disable_lock(round):
    # Stock deadlocks if the feature goes while it waits for the lock, or if it is asked for the lock that it disables.
    await toggle(round, LOCK, paused=round.writers if round.operator.is_stock else round.stock_writers())

    # Stock keeps the lock until its next call. If it hears of a snapshot before that, it never lets go.
    if round.operator.is_stock and not round.operator.is_lost:
        await round.operator.call("on_image", round.image.name, "size")


@operation
async def enable_object_map(round):
    await toggle(round, MAPS)
    round.image.got_map_later = True


@operation
async def disable_object_map(round):
    await toggle(round, MAPS)


@operation
async def rebuild_object_map(round):
    # Stock's new map misses what the same process writes meanwhile.
    async with round.beside_writers(paused=round.stock_proxies()):
        await round.on_image("rebuild_object_map")


# Snapshots


def snapshot_end(round, image):
    """Nobody announces a snapshot whose maker has died. Only our writers find it, and only when they take the lock."""
    if image.features & LOCK:
        may_be_unknown = round.has_casualty() and any(not writer.is_lost for writer in round.stock_writers())
    else:
        may_be_unknown = round.was_repeated
    return math.inf if may_be_unknown else now()


@operation
async def snap_create(round):
    name = new_name("snap")
    async with round.beside_writers():
        start = now()
        await round.on_image("create_snap", name, done=["EEXIST"])
        round.image.add_snapshot(name, start, snapshot_end(round, round.image))


@operation
async def snap_create_twice(round):
    """Both sides take a snapshot at once."""

    async def take(client):
        name = new_name("snap")
        start = now()
        await succeeds(client.call("on_image", round.image.name, "create_snap", name), "EEXIST")
        round.image.add_snapshot(name, start, now())

    round.fault = None
    rival = round.enlist(round.writers[0].side)
    async with round.beside_writers():
        await asyncio.gather(take(round.operator), take(rival))


@operation
async def snap_remove(round, snapshot):
    await round.family.check_snapshot(round.image, snapshot)
    async with round.beside_writers():
        await round.on_image("remove_snap", snapshot.name, done=["ENOENT"])
    del round.image.snapshots[snapshot.name]


@operation
async def snap_rename(round, snapshot):
    name = new_name("snap")
    async with round.beside_writers():
        await round.on_image("rename_snap", snapshot.name, name, done=["ENOENT", "EEXIST"])
    round.image.snapshots[name] = round.image.snapshots.pop(snapshot.name)
    snapshot.name = name


@operation
async def protect(round, snapshot):
    async with round.beside_writers():
        await round.on_image("protect_snap", snapshot.name, done=["EBUSY"])
    snapshot.is_protected = True


@operation
async def unprotect(round, snapshot):
    async with round.beside_writers():
        await round.on_image("unprotect_snap", snapshot.name, done=["EINVAL"])
    snapshot.is_protected = False


async def prepare_rollback(round, image, snapshot):
    await round.family.check_snapshot(image, snapshot)
    # The writer pauses, but keeps the image open.
    await round.writers[0].call("open", image.name)
    # Stock rolls the object map back first. Repeated after a kill, it skips the objects that it had yet to remove.
    if round.operator.is_stock and image.features & MAPS:
        round.fault = None


async def finish_rollback(round, image, snapshot):
    image.history.begin("rollback", dict(enumerate(snapshot.tags))).end = now()
    image.blocks = snapshot.blocks
    # Stock's rollback copies the snapshot's object map, which calls objects clean that differ from later snapshots.
    if round.operator.is_stock or round.was_repeated or image.parent:
        image.diff_epoch += 1

    # It also copies an invalid map, and does not flag the copy.
    if round.operator.is_stock and image.features & MAPS:
        client = round.family.pick_client()
        content = await client.call("export", image.name, snapshot.name, None)
        if content["flags"]:
            await client.call("on_image", image.name, "rebuild_object_map")


@operation
async def rollback(round, snapshot):
    await prepare_rollback(round, round.image, snapshot)
    async with round.under_fault():
        await round.operate("rollback", round.image.name, snapshot.name)
    await finish_rollback(round, round.image, snapshot)


# Clones


def plan_clone(round, snapshot, clone_format):
    """The model of a new clone, and the request that makes it."""
    image = Image(new_name("clone"), snapshot.blocks, round.random.choice(FEATURE_SETS), History([]))
    image.history.begin("clone", dict(enumerate(snapshot.tags))).end = now()
    image.parent = snapshot
    image.parent_image = round.image
    image.clone_format = clone_format
    return image, ("clone", round.image.name, snapshot.name, image.name, image.features, clone_format)


async def clone(round, snapshot, clone_format):
    image, request = plan_clone(round, snapshot, clone_format)
    async with round.beside_writers():
        await round.operate(*request, undo=("on_pool", "remove", image.name))
    round.family.images.append(image)


async def clone_beside_removal(round, snapshot, clone_format):
    """The other side removes the snapshot meanwhile. Either may lose, but a clone that was made has its bytes."""
    parent = round.image
    image, request = plan_clone(round, snapshot, clone_format)
    rival = round.enlist(round.writers[0].side)
    clone_seconds = round.run.durations.get((f"clone_v{clone_format}", round.operator.side), 0.05)

    async def make_clone():
        if await succeeds(round.operator.call(*request), "ENOENT", "EINVAL"):
            round.family.images.append(image)

    async def remove_snapshot():
        await asyncio.sleep(round.random.uniform(0, clone_seconds))
        if snapshot.is_protected:
            if not await succeeds(rival.call("on_image", parent.name, "unprotect_snap", snapshot.name), "EBUSY"):
                return
        await succeeds(rival.call("on_image", parent.name, "remove_snap", snapshot.name), "ENOENT")
        del parent.snapshots[snapshot.name]

    round.fault = None
    await round.family.check_snapshot(parent, snapshot)
    await rival.call("open", parent.name)
    async with round.beside_writers():
        await asyncio.gather(make_clone(), remove_snapshot())


@operation
async def clone_v1(round, snapshot):
    await clone(round, snapshot, 1)


@operation
async def clone_v2(round, snapshot):
    await clone(round, snapshot, 2)


@operation
async def clone_v1_beside_removal(round, snapshot):
    await clone_beside_removal(round, snapshot, 1)


@operation
async def clone_v2_beside_removal(round, snapshot):
    await clone_beside_removal(round, snapshot, 2)


@operation
async def flatten(round):
    # See `possible` for what a kill does to stock's flatten. It can also hang beside the same process's discards.
    if round.operator.is_stock and round.image.features & MAPS:
        round.fault = None
    async with round.beside_writers(paused=round.stock_proxies()):
        await round.on_image("flatten", done=["EINVAL"])
    round.image.detach()


@operation
async def flatten_by_new_map(round):
    """One side makes the object map, and the other rebuilds it and relies on it."""
    image = round.image
    await round.family.call_all("close", image.name)
    await round.on_image("update_features", (LOCK | MAPS) & ~image.features, True)
    await round.operator.call("close", image.name)
    image.features |= LOCK | MAPS
    image.got_map_later = True

    await round.writers[0].call("on_image", image.name, "rebuild_object_map")
    await round.writers[0].call("on_image", image.name, "flatten")
    image.detach()


# Groups


@operation
async def group_join(round):
    async with round.beside_writers():
        await round.operate("on_member", round.family.group, "add_image", round.image.name, done=["EEXIST"])
    round.image.is_in_group = True


@operation
async def group_leave(round):
    async with round.beside_writers():
        await round.operate("on_member", round.family.group, "remove_image", round.image.name, done=["ENOENT"])
    round.image.is_in_group = False


def group_request(round, method):
    return "on_group", round.family.group, method, GROUP_SNAPSHOT


@operation
async def group_snap_create(round):
    async with round.beside_writers():
        start = now()
        await round.operate(*group_request(round, "create_snap"), undo=group_request(round, "remove_snap"))
        for image in round.family.members():
            image.add_snapshot(GROUP_SNAPSHOT, start, now())


@operation
async def group_snap_remove(round):
    for image in round.family.members():
        await round.family.check_snapshot(image, image.snapshots.pop(GROUP_SNAPSHOT))
    async with round.beside_writers():
        await round.operate(*group_request(round, "remove_snap"), done=["ENOENT"])


@operation
async def group_rollback(round):
    for image in round.family.members():
        await prepare_rollback(round, image, image.snapshots[GROUP_SNAPSHOT])
    async with round.under_fault():
        await round.operate(*group_request(round, "rollback_to_snap"))
    for image in round.family.members():
        await finish_rollback(round, image, image.snapshots[GROUP_SNAPSHOT])
