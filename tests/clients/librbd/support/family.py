"""An image with its clones and their group, the clients that share them, and the checks of them at rest."""

import itertools
import time

import rbd

from .client import Client
from .model import OBJECT_BLOCKS, History, Image, now, require

LOCK = rbd.RBD_FEATURE_EXCLUSIVE_LOCK
MAPS = rbd.RBD_FEATURE_OBJECT_MAP | rbd.RBD_FEATURE_FAST_DIFF
PLAIN = rbd.RBD_FEATURE_LAYERING | rbd.RBD_FEATURE_DEEP_FLATTEN
FEATURE_SETS = [PLAIN, PLAIN | LOCK, PLAIN | LOCK | MAPS, PLAIN | LOCK | MAPS]
SIZES = range(4 * OBJECT_BLOCKS, 12 * OBJECT_BLOCKS)
CLIENTS_PER_SIDE = 3

serial = itertools.count(1)


def new_name(kind):
    return f"{kind}{next(serial)}"


class Family:
    def __init__(self, run, random):
        self.run = run
        self.random = random
        self.group = new_name("group")
        self.images = []
        self.clients = []
        self.log = run.logs / f"{self.group}.log"

    async def __aenter__(self):
        self.log_file = self.log.open("w", buffering=1)
        for side in self.run.sides * CLIENTS_PER_SIDE:
            await self.start_client(side)
        await self.pick_client().call("on_pool", "group_create", self.group)
        return self

    async def __aexit__(self, *_):
        for client in self.clients:
            await client.kill()
        self.log_file.close()

    def trace(self, text):
        print(f"{time.monotonic() - self.run.start:.3f} {text}", file=self.log_file)

    async def start_client(self, side):
        client = Client(side, self.trace)
        await client.start(self.run.pool, self.run.logs, has_cache=self.random.random() < 0.5)
        self.clients.append(client)

    def pick_client(self, side=None, busy=()):
        free = [client for client in self.clients if not client.is_lost and client not in busy]
        return self.random.choice([client for client in free if side in (None, client.side)])

    async def replace_lost_clients(self):
        """Fences them first, so that none of their requests lands later."""
        for lost in [client for client in self.clients if client.is_lost]:
            await lost.kill()
            await self.pick_client().call("blocklist", lost.address)
            await self.call_all("await_osdmap")
            self.clients.remove(lost)
            await self.start_client(lost.side)

    async def call_all(self, *args):
        for client in self.clients:
            if not client.is_lost:
                await client.call(*args)

    async def create_image(self, features):
        blocks = self.random.choice(SIZES)
        image = Image(new_name("image"), blocks, features, History([0] * blocks))
        await self.pick_client().call("create", image.name, blocks, features)
        self.images.append(image)
        return image

    def members(self):
        return [image for image in self.images if image.is_in_group]

    def clones_of(self, snapshot):
        return [image for image in self.images if image.parent is snapshot]

    async def check_all(self):
        for image in self.images:
            await self.check_image(image)
            for snapshot in image.snapshots.values():
                await self.check_snapshot(image, snapshot)

    async def check_image(self, image):
        """Checks the header, the new snapshots and the head. The image's history begins anew with what was read."""
        expected = {
            "features": image.features,
            "snapshots": sorted(image.snapshots),
            "protected": sorted(name for name, snapshot in image.snapshots.items() if snapshot.is_protected),
            "parent": image.parent_image and image.parent_image.name,
            "is_v2_clone": image.clone_format == 2,
            "is_in_group": image.is_in_group,
        }
        found = await self.pick_client().call("describe", image.name)
        require(found == expected, f"{image.name} is {found}, not {expected}")

        for snapshot in image.snapshots.values():
            if snapshot.checksum is None:
                await self.check_snapshot(image, snapshot)

        content = await self.export(image, None)
        image.history.check(image.name, content["tags"], now(), now())
        image.history = History(content["tags"])
        self.run.totals["clones read" if image.parent else "images read"] += 1

    async def check_snapshot(self, image, snapshot):
        title = f"{image.name}@{snapshot.name}"
        content = await self.export(image, snapshot)
        if snapshot.checksum is None:
            image.history.check(title, content["tags"], snapshot.start, snapshot.end)
            snapshot.tags = content["tags"]
            snapshot.checksum = content["checksum"]

        changed = differences(snapshot.tags, content["tags"])
        require(content["checksum"] == snapshot.checksum, f"{title} has lost its checksum: {changed}")
        self.run.totals["snapshots read"] += 1

    async def export(self, image, snapshot):
        """Reads a snapshot, or else the head, with both libraries, and checks its object map and fast-diff."""
        name = snapshot and snapshot.name
        title = f"{image.name}@{name or 'head'}"
        base = self.pick_diff_base(image, snapshot)

        contents = []
        for side in self.run.sides:
            contents.append(await self.pick_client(side).call("export", image.name, name, base and base.name))

        first, second = contents
        blocks = (snapshot or image).blocks
        disputed = differences(first["tags"], second["tags"])
        require(first["checksum"] == second["checksum"], f"{title}: the libraries read different bytes: {disputed}")
        require(len(first["tags"]) == blocks, f"{title} has {len(first['tags'])} blocks, not {blocks}")

        if image.features & MAPS:
            await self.check_object_map(title, image, second)

        if base and not second["flags"]:
            for side, content in zip(self.run.sides, contents, strict=True):
                missed = sorted(differences(base.tags, content["tags"]).keys() - content["changed"])
                require(not missed, f"{title}: fast-diff of {side.name} since {base.name} misses the blocks {missed}")
            self.run.totals["fast-diffs checked"] += 1
        return first

    def pick_diff_base(self, image, snapshot):
        bases = []
        for base in image.user_snapshots():
            is_older = snapshot is None or base.end < snapshot.start
            if is_older and base.tags and base.diff_epoch == (snapshot or image).diff_epoch:
                bases.append(base)
        return self.random.choice(bases) if bases and image.features & MAPS else None

    async def check_object_map(self, title, image, content):
        unmapped = await self.pick_client().call("unmapped_objects", content["id"], content["snap_id"])
        if content["flags"] or unmapped is None:
            require(image.has_lost_client or image.got_map_later, f"{title}: the object map is invalid without a reason")
            return

        require(not unmapped, f"{title}: the object map lacks the objects {unmapped}")
        self.run.totals["object maps checked"] += 1


def differences(old, new):
    """Both tags of each block of `new` that differs. Behind its end, `old` counts as zeros."""
    pairs = zip(itertools.chain(old, itertools.repeat(0)), new, strict=False)
    return {block: pair for block, pair in enumerate(pairs) if pair[0] != pair[1]}
