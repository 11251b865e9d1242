"""The ways of restoring, each with its share of the seeds."""

from collections.abc import Callable

from round_trip import storage_ways, whole_ways
from round_trip.site import Site
from round_trip.trip import Trip, after_deletion, as_copy, in_place, one_disk

# It gives what is wrong with the restore of a seed.
Way = Callable[[Site, int], list[str]]


def in_the_cloud(steps: Callable[[Trip], list[str]]) -> Way:
    def way(site: Site, seed: int) -> list[str]:
        trip = Trip(site, seed)
        try:
            return steps(trip)
        finally:
            print("\n".join(trip.log))
            site.end()

    return way


WAYS: list[tuple[str, Way, int]] = [
    ("a deleted server", in_the_cloud(after_deletion("server")), 5),
    ("a server in place", in_the_cloud(in_place("server")), 2),
    ("a deleted volume", in_the_cloud(after_deletion("volume")), 2),
    ("a copy of a server", in_the_cloud(as_copy), 2),
    ("one disk", in_the_cloud(one_disk), 2),
    ("a volume in place", in_the_cloud(in_place("volume")), 1),
    ("one bucket", storage_ways.one_bucket, 3),
    ("one folder", storage_ways.one_folder, 1),
    ("everything, into an empty cluster", whole_ways.into_an_empty_cluster, 1),
    ("everything, into a used cluster", whole_ways.into_a_used_cluster, 1),
]
# Each way comes once before any comes again.
ROTATION = [(title, way) for turn in range(5) for title, way, share in WAYS if turn < share]


def run(site: Site, seed: int) -> list[str]:
    """What is wrong with the trip of this seed. It prints the steps."""
    title, way = ROTATION[seed % len(ROTATION)]
    return [f"{title}: {text}" for text in way(site, seed)]
