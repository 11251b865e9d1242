"""What each block of an image may hold.

A block is filled with one number, its tag. Each write has new tags, and zeros have the tag 0. A change takes effect
at some moment between its call and the end of the next flush, so changes that overlap in time may land in any order.
"""

import itertools
import math
from dataclasses import dataclass, field

BLOCK_BYTES = 8192
OBJECT_ORDER = 16
OBJECT_BLOCKS = (1 << OBJECT_ORDER) // BLOCK_BYTES
# An image has at most one snapshot of its group, which goes by this name.
GROUP_SNAPSHOT = "group"

now = itertools.count(1).__next__
new_tag = itertools.count(1).__next__


class Violation(Exception):
    """A library has broken a promise."""


def require(condition, message):
    if not condition:
        raise Violation(message)


@dataclass
class Change:
    author: str
    tags: dict[int, int]
    start: int = field(default_factory=now)
    # A change that failed, or was never flushed, has no end: it may land at any time, or not at all.
    end: float = math.inf

    def follows(self, other):
        return self.start > (other.start if self.author == other.author else other.end)


class History:
    """The tags that an image had when it was last read at rest, and the changes since."""

    def __init__(self, tags):
        self.changes = [Change("", dict(enumerate(tags)), start=0, end=0)]

    def begin(self, author, tags):
        self.changes.append(Change(author, tags))
        return self.changes[-1]

    def allowed(self, block, start, end):
        """The tags that a read or a snapshot between `start` and `end` may find."""
        begun = [change for change in self.changes if block in change.tags and change.start < end]
        durable = [change for change in begun if change.end < start]
        return {change.tags[block] for change in begun if not any(later.follows(change) for later in durable)}

    def check(self, title, tags, start, end, first=0):
        for block, tag in enumerate(tags, first):
            allowed = self.allowed(block, start, end)
            require(tag in allowed, f"{title}: block {block} holds {tag}, not one of {sorted(allowed)}")


@dataclass
class Snapshot:
    name: str
    blocks: int
    diff_epoch: int
    start: int
    end: float
    is_protected: bool = False
    # The first reading sets these for good.
    tags: list[int] | None = None
    checksum: str | None = None


@dataclass(eq=False)
class Image:
    name: str
    blocks: int
    features: int
    history: History
    snapshots: dict[str, Snapshot] = field(default_factory=dict)
    parent: Snapshot | None = None
    parent_image: "Image | None" = None
    clone_format: int | None = None
    is_in_group: bool = False
    # Only these two excuse an object map that is flagged as invalid.
    has_lost_client: bool = False
    got_map_later: bool = False
    # Counts the changes that fast-diff cannot show. It is checked only between states of one epoch.
    diff_epoch: int = 0

    def user_snapshots(self):
        return [snapshot for snapshot in self.snapshots.values() if snapshot.name != GROUP_SNAPSHOT]

    def detach(self):
        self.parent = None
        self.parent_image = None
        self.clone_format = None

    def add_snapshot(self, name, start, end):
        self.snapshots[name] = Snapshot(name, self.blocks, self.diff_epoch, start, end)
