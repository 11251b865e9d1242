"""Writers with our librbd outlast their lease of 20 s, while stock's librbd takes snapshots and reads."""

import asyncio
import signal
import subprocess
import sys
from pathlib import Path

from support.client import Client, Side
from support.family import LOCK, MAPS, PLAIN, new_name
from support.model import new_tag, require
from support.round import BEYOND_WATCH_SECONDS, succeeds

BEYOND_LEASE_SECONDS = 22


class Disk:
    """An image of one block, with a client of each library."""

    def __init__(self, features, has_cache):
        self.name = f"features-{features}-cache-{has_cache}"
        self.features = features
        self.has_cache = has_cache
        self.ours = Client(Side("ours", "ours"), trace=lambda _: None)
        self.stock = Client(Side("stock", "stock"), trace=lambda _: None)

    async def create(self, pool, logs):
        await self.ours.start(pool, logs, self.has_cache)
        await self.stock.start(pool, logs, has_cache=False)
        await self.stock.call("create", self.name, 1, self.features)
        await self.write(self.ours)

    async def expect(self, tag, snapshot=None):
        content = await self.stock.call("export", self.name, snapshot, None)
        require(content["tags"] == [tag], f"{self.name}@{snapshot or 'head'} holds {content['tags']}, not {tag}")

    async def write(self, client):
        tag = new_tag()
        await client.call("write", self.name, 0, [tag])
        await client.call("on_image", self.name, "flush")
        await self.expect(tag)
        self.tag = tag

    async def snapshot(self):
        name = new_name("snap")
        await self.stock.call("on_image", self.name, "create_snap", name)
        return self.tag, name

    async def write_after_pause(self, seconds):
        snapshot = await self.snapshot()
        await asyncio.sleep(seconds)
        await self.write(self.ours)
        await self.expect(*snapshot)

    async def write_after_lost_watch(self):
        await self.ours.freeze(BEYOND_WATCH_SECONDS)
        await self.write(self.ours)

    async def write_after_successor(self):
        self.ours.send_signal(signal.SIGSTOP)
        try:
            await asyncio.sleep(BEYOND_WATCH_SECONDS)
            await self.write(self.stock)
            snapshot = await self.snapshot()
            # The fence ends before its client has noticed it.
            await asyncio.to_thread(ceph, "osd", "blocklist", "rm", self.ours.address)
        finally:
            self.ours.send_signal(signal.SIGCONT)

        has_written = await succeeds(self.write(self.ours), "ESHUTDOWN")
        require(has_written != bool(self.features & LOCK), f"{self.name}: only a client that had the lock is fenced")
        await self.expect(self.tag)
        await self.expect(*snapshot)


def ceph(*args):
    subprocess.run(["ceph", *args], check=True)


async def main(pool, logs):
    disks = [Disk(features, cache) for features in (PLAIN, PLAIN | LOCK, PLAIN | LOCK | MAPS) for cache in (False, True)]

    async def step(title, action, *args):
        print(f"-- {title}")
        await asyncio.gather(*(action(disk, *args) for disk in disks))

    await step("first writes", Disk.create, pool, logs)
    await step("idle for longer than a lease", Disk.write_after_pause, BEYOND_LEASE_SECONDS)
    await step("idle for longer than a watch's timeout", Disk.write_after_pause, BEYOND_WATCH_SECONDS)

    await asyncio.sleep(BEYOND_LEASE_SECONDS)
    ceph("osd", "down", "0")
    await step("a renewal while the watch reconnects", lambda disk: disk.write(disk.ours))

    await step("frozen until the watch has expired", Disk.write_after_lost_watch)
    await step("frozen while a successor writes", Disk.write_after_successor)

    for disk in disks:
        await disk.ours.kill()
        await disk.stock.kill()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], Path(sys.argv[2])))
