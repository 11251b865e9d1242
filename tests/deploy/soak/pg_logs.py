"""Fills the PGs' logs before growth is measured.

A PG remembers its last 3,000 requests. The loads would take many hours to send each PG so many, and OSDs would grow until then.
"""

from collections import deque

from lab import until

REMEMBERED = 3000
# Names do not spread quite evenly.
REQUESTS_PER_PG = REMEMBERED + 200
IN_FLIGHT = 128


def fill_pool(pool, requests):
    """The removal of an absent object is logged, and leaves nothing else."""
    pending = deque()
    for number in range(requests):
        pending.append(pool.aio_remove(f"absent{number}"))
        if len(pending) == IN_FLIGHT:
            pending.popleft().wait_for_complete_and_cb()

    for request in pending:
        request.wait_for_complete_and_cb()


def fill(site):
    cluster = site.connect()
    for listed in site.admin.ceph("osd pool ls detail"):
        with cluster.open_ioctx(listed["pool_name"]) as pool:
            fill_pool(pool, REQUESTS_PER_PG * listed["pg_num"])

    def shortest():
        return min(int(pg["version"].split("'")[1]) for pg in site.admin.ceph("pg ls")["pg_stats"])

    until("each PG's log is full", lambda: shortest() >= REMEMBERED)
