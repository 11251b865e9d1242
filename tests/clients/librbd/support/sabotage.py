"""Damages images behind librbd's back, to show that each check can fail."""

from .family import LOCK, MAPS, PLAIN
from .model import Violation, new_tag, now, require


class Victim:
    """An image that one client changes, in step with the model."""

    def __init__(self, family, image):
        self.family = family
        self.image = image
        self.client = family.pick_client()

    async def write(self):
        change = self.image.history.begin(self.client.name, {0: new_tag()})
        await self.client.call("write", self.image.name, 0, [change.tags[0]])
        await self.client.call("close", self.image.name)
        change.end = now()
        return change.tags[0]

    async def snapshot(self, name):
        await self.client.call("on_image", self.image.name, "create_snap", name)
        self.image.add_snapshot(name, now(), now())
        return await self.client.call("on_image", self.image.name, "snap_get_id", name)

    async def damage(self, method, argument):
        await self.client.call(method, await self.client.call("on_image", self.image.name, "id"), argument)


async def lose_flushed_write(victim):
    old = await victim.write()
    await victim.write()
    await victim.damage("overwrite_first_block", old)


async def write_into_new_snapshot(victim):
    await victim.write()
    await victim.snapshot("first")
    late = victim.image.history.begin("late", {0: new_tag()})
    await victim.damage("overwrite_first_block", late.tags[0])


async def change_old_snapshot(victim):
    await victim.write()
    await victim.snapshot("first")
    await victim.family.check_all()
    late = victim.image.history.begin("late", {0: new_tag()})
    await victim.damage("overwrite_first_block", late.tags[0])


async def write_past_object_map(victim):
    await victim.damage("overwrite_first_block", new_tag())


async def hide_change_from_fast_diff(victim):
    await victim.write()
    await victim.snapshot("first")
    all_clean = await victim.snapshot("second")
    await victim.write()
    await victim.damage("copy_map", all_clean)


CASES = [
    (lose_flushed_write, PLAIN, "block 0 holds"),
    (write_into_new_snapshot, PLAIN, "@first: block 0 holds"),
    (change_old_snapshot, PLAIN, "has lost its checksum"),
    (write_past_object_map, PLAIN | LOCK | MAPS, "the object map lacks"),
    (hide_change_from_fast_diff, PLAIN | LOCK | MAPS, "misses the blocks [0]"),
]


async def check_oracle(family):
    for sabotage, features, complaint in CASES:
        await sabotage(Victim(family, await family.create_image(features)))
        try:
            await family.check_all()
        except Violation as violation:
            require(complaint in str(violation), f"{sabotage.__name__} is taken for something else: {violation}")
        else:
            raise Violation(f"no check notices {sabotage.__name__}")
        family.images.clear()
