"""A round: an operator of one side acts on an image that the other side writes, and one of them may fail."""

import asyncio
import contextlib
import enum
import time

from .client import CallFailed
from .family import LOCK
from .model import BLOCK_BYTES, OBJECT_BLOCKS, new_tag, now

IO_WEIGHTS = {"write": 8, "discard": 2, "write_zeroes": 1, "read": 2, "flush": 5}
# An OSD keeps a silent watch for 30 s, and a notify waits 5 s for its answers.
BEYOND_WATCH_SECONDS = 42
BEYOND_NOTIFY_SECONDS = 8
ATTEMPTS = 5


class Fault(enum.Enum):
    KILL = "kill"
    # As a cloud does it, so that nobody waits for the watch's end.
    KILL_AND_FENCE = "kill and fence"
    SHORT_FREEZE = "short freeze"
    LONG_FREEZE = "long freeze"


FAULT_WEIGHTS = {None: 80, Fault.KILL: 1, Fault.KILL_AND_FENCE: 13, Fault.SHORT_FREEZE: 5, Fault.LONG_FREEZE: 1}


def draw(random, weights):
    return random.choices(list(weights), weights.values())[0]


class Round:
    def __init__(self, family, image, operation, side):
        self.family = family
        self.run = family.run
        self.random = family.random
        self.image = image
        self.operation = operation

        self.busy = []
        self.operator = self.enlist(side)
        self.writers = [self.enlist(self.run.other_side(side))]
        if self.random.random() < 0.4:
            # A stock operator would hand its work to a stock writer, which tests nothing of ours.
            self.writers.append(self.enlist(self.writers[0].side if self.operator.is_stock else None))

        self.touched = {image, image.parent_image, *family.members()} - {None}
        self.fault = draw(self.random, FAULT_WEIGHTS)
        self.is_writing = False
        self.was_repeated = False

    def enlist(self, side=None):
        self.busy.append(self.family.pick_client(side, self.busy))
        return self.busy[-1]

    def stock_writers(self):
        return [writer for writer in self.writers if writer.is_stock]

    def stock_proxies(self):
        """Stock's writers that may have to do the operation, since a stock operator hands it to the lock's owner."""
        return self.stock_writers() if self.operator.is_stock else []

    def has_casualty(self):
        return any(client.is_lost for client in self.busy)

    @contextlib.asynccontextmanager
    async def beside_writers(self, blocks=None, paused=()):
        """The writers change the image's first `blocks` before, during and after the body."""
        for writer in self.writers:
            await writer.call("open", self.image.name)
            # Stock's I/O checks against a stale size, and deadlocks if it finds the lock disabled. This call refreshes.
            if writer.is_stock:
                await writer.call("on_image", self.image.name, "size")

        self.is_writing = True
        async with asyncio.TaskGroup() as tasks:
            for writer in self.writers:
                if writer not in paused:
                    tasks.create_task(self.keep_writing(writer, blocks or self.image.blocks))

            await asyncio.sleep(self.random.uniform(0.02, 0.15))
            async with self.under_fault():
                yield
            await asyncio.sleep(self.random.uniform(0.02, 0.15))
            self.is_writing = False

    @contextlib.asynccontextmanager
    async def under_fault(self):
        """The round's fault strikes within the time that the body took when it last ran undisturbed."""
        key = (self.operation, self.operator.side)
        start = time.monotonic()
        async with asyncio.TaskGroup() as tasks:
            if self.fault:
                tasks.create_task(self.strike(self.random.uniform(0, self.run.durations.get(key, 0.05))))
            yield

        if not self.fault:
            self.run.durations[key] = time.monotonic() - start

    async def strike(self, delay):
        victim = self.random.choice([self.operator, self.writers[0]])
        role = "operator" if victim is self.operator else "writer"
        has_lock = self.image.features & LOCK and self.operation != "disable_lock"
        fault = self.fault
        # Without the lock nobody fences a client. Stock's wakes up, and writes into the snapshots that it has missed.
        if fault is Fault.LONG_FREEZE and not has_lock and victim.is_stock:
            fault = Fault.SHORT_FREEZE

        await asyncio.sleep(delay)
        if fault is Fault.SHORT_FREEZE:
            await victim.freeze(self.random.uniform(0, BEYOND_NOTIFY_SECONDS if has_lock else 2))
        elif fault is Fault.LONG_FREEZE:
            victim.is_lost = True
            await victim.freeze(BEYOND_WATCH_SECONDS)
            # Stock may never return from a call during which it was fenced. Ours has to.
            if victim.is_stock:
                await asyncio.sleep(BEYOND_NOTIFY_SECONDS)
                await victim.kill()
        else:
            await victim.kill()

        if fault is Fault.KILL_AND_FENCE:
            await self.enlist(self.writers[0].side).call("blocklist", victim.address)

        kind = "killed" if fault in (Fault.KILL, Fault.KILL_AND_FENCE) else "frozen"
        self.run.coverage[f"{role} {kind}", victim.side] += 1
        self.run.totals[fault.value] += 1

    async def keep_writing(self, writer, blocks):
        unflushed = []
        start = time.monotonic()
        try:
            while self.is_writing:
                await self.do_io(writer, draw(self.random, IO_WEIGHTS), blocks, unflushed)
                # A round that waits for a timeout slows down.
                await asyncio.sleep(self.random.uniform(0, 0.01 + (time.monotonic() - start) / 20))

            await self.do_io(writer, "write", blocks, unflushed)
            await self.do_io(writer, "flush", blocks, unflushed)
        except CallFailed:
            if not writer.is_lost:
                raise

    async def do_io(self, writer, kind, blocks, unflushed):
        name = self.image.name
        history = self.image.history
        first = self.random.randrange(blocks)
        longest = OBJECT_BLOCKS // 2 if kind == "write" else 3 * OBJECT_BLOCKS
        count = min(self.random.randint(1, longest), blocks - first)
        extent = range(first, first + count)

        if kind == "flush":
            await writer.call("on_image", name, "flush")
            while unflushed:
                unflushed.pop().end = now()
        elif kind == "read":
            start = now()
            tags = await writer.call("read", name, first, count)
            # A client that has lost its lock unawares still reads by its old object map.
            if not writer.is_lost:
                history.check(f"{name}, read by {writer.name}", tags, start, now(), first)
        elif kind == "write":
            tags = {block: new_tag() for block in extent}
            unflushed.append(history.begin(writer.name, tags))
            await writer.call("write", name, first, list(tags.values()))
        else:
            unflushed.append(history.begin(writer.name, dict.fromkeys(extent, 0)))
            await writer.call("on_image", name, kind, first * BLOCK_BYTES, count * BLOCK_BYTES)
        self.run.coverage[kind, writer.side] += 1

    async def operate(self, *request, done=(), undo=None):
        """Has the operator make a call. If a fault interrupts it, it is repeated, after the request `undo`.

        `done` has the errors of a call whose work is already done. Stock can return one without a fault, since it repeats
        a request whenever the lock moves. The checks after the round show whether the work is done indeed.
        """
        for attempt in range(1, ATTEMPTS + 1):
            try:
                if undo and attempt > 1:
                    await succeeds(self.operator.call(*undo), "ENOENT")
                await self.operator.call(*request)
                return
            except CallFailed as error:
                self.was_repeated = True
                if error.code in done and (self.operator.is_stock or self.has_casualty()):
                    return
                # Stock also gives up with EROFS if the lock moves while it looks at the owner.
                has_lost_race = self.operator.is_stock and error.code == "EROFS"
                if not (self.has_casualty() or has_lost_race) or attempt == ATTEMPTS:
                    raise

            if self.operator.is_lost:
                self.operator = self.enlist(self.operator.side)

    async def on_image(self, *request, done=()):
        await self.operate("on_image", self.image.name, *request, done=done)

    async def finish(self):
        family = self.family
        if self.has_casualty():
            await family.replace_lost_clients()
            for image in self.touched:
                image.has_lost_client = True

            # A change may have gone unannounced. Stock does not even read the header when it takes the lock.
            for client in family.clients:
                if client.is_stock or self.was_repeated:
                    for image in self.touched:
                        await client.call("close", image.name)

        for image in family.images:
            has_new_snapshot = any(snapshot.checksum is None for snapshot in image.snapshots.values())
            if image is self.image or has_new_snapshot or len(image.history.changes) > 1:
                await family.check_image(image)

        await family.pick_client().call("close", self.image.name)


async def succeeds(call, *refusals):
    """False if the call fails with one of these errors."""
    try:
        await call
    except CallFailed as error:
        if error.code not in refusals:
            raise
        return False
    return True
