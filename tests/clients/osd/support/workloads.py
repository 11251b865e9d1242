"""What stock's librados and librbd do in the histories of faults.

usage: workloads.py NAME POOL [NUMBER...]
NAME is a function of WORKLOADS, with dashes. It gets the pool and the numbers.
"""

import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import rados
import rbd

LIMIT = 60 * int(os.environ.get("PATIENCE", "1"))
MIB = 1 << 20


def finish(requests):
    deadline = time.monotonic() + LIMIT
    while hanging := sum(not request.is_complete() for request in requests):
        assert time.monotonic() < deadline, f"{hanging} of {len(requests)} requests hang"
        time.sleep(0.05)

    errors = {request.get_return_value() for request in requests} - {0}
    assert not errors, f"requests have failed with {errors}"


def small_writes(pool, count):
    """Writes to a hundred objects in turn."""
    for first in range(0, count, 100):
        finish([pool.aio_write_full(f"small{n}", b"x") for n in range(min(100, count - first))])


def epochs(pool, count):
    """Each new snapshot makes a map."""
    for _ in range(count):
        pool.create_self_managed_snap()


def removed_snapshots(pool, count):
    def create_and_remove(_):
        pool.remove_self_managed_snap(pool.create_self_managed_snap())

    with ThreadPoolExecutor(50) as threads:
        list(threads.map(create_and_remove, range(count)))


def clones(pool, count):
    """So many objects change after the pool's snapshot `old`."""

    def write_all():
        for first in range(0, count, 500):
            finish([pool.aio_write_full(f"cloned{n}", b"x") for n in range(first, min(first + 500, count))])

    write_all()
    pool.create_snap("old")
    write_all()


def deletions_past_a_frozen_replica(pool, count, replica_pid):
    names = [f"deleted{n}" for n in range(count)]
    for first in range(0, count, 500):
        finish([pool.aio_write_full(name, b"x") for name in names[first : first + 500]])

    # The replica misses a map, and so must hold back all that the primary sends in that epoch.
    os.kill(replica_pid, signal.SIGSTOP)
    pool.create_self_managed_snap()
    requests = [pool.aio_remove(name) for name in names]

    # This is the length of the fault. It is too short for the replica to be marked down.
    time.sleep(2)
    os.kill(replica_pid, signal.SIGCONT)
    finish(requests)


def ordered_appends(pool, count):
    """Sends all at once. Each must run once, and in its turn."""
    records = [b"%08d" % number for number in range(count)]
    finish([pool.aio_append("object", record) for record in records])

    expected = b"".join(records)
    is_in_order = pool.read("object", len(expected) + 1) == expected
    assert is_in_order, "appends are lost, repeated or out of order"


def large_value(number):
    return bytes([number]) * 1_100_000


def write_large_values(pool, count):
    for number in range(count):
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, (f"key{number}",), (large_value(number),))
            pool.operate_write_op(op, "object")


def check_large_values(pool, count):
    for number in range(count):
        with rados.ReadOpCtx() as op:
            values, _ = pool.get_omap_vals_by_keys(op, (f"key{number}",))
            pool.operate_read_op(op, "object")
            is_intact = dict(values) == {f"key{number}": large_value(number)}
            assert is_intact, f"value {number} differs"


def compressible_images(pool):
    """Two images of 100 MiB, each written three times, with snapshots between. One has its data in the pool `coded`."""
    for name, data_pool in [("replicated", None), ("coded", "coded")]:
        rbd.RBD().create(pool, name, 100 * MIB, data_pool=data_pool)
        with rbd.Image(pool, name) as image:
            for snapshot in ["first", "second", None]:
                for offset in range(0, 100 * MIB, 4 * MIB):
                    image.write(os.urandom(64).hex().encode() * (4 * MIB // 128), offset)
                    image.flush()
                if snapshot:
                    image.create_snap(snapshot)


def image_with_similar_snapshots(pool):
    """An image of 64 MiB, whose ten snapshots differ by one block in each object."""
    rbd.RBD().create(pool, "disk", 64 * MIB)
    with rbd.Image(pool, "disk") as image:
        image.write(os.urandom(64 * MIB), 0)
        for day in range(10):
            image.create_snap(f"day{day}")
            for offset in range(0, 64 * MIB, 4 * MIB):
                image.write(os.urandom(4096), offset + day * 4096)


WORKLOADS = [
    small_writes,
    epochs,
    removed_snapshots,
    clones,
    deletions_past_a_frozen_replica,
    ordered_appends,
    write_large_values,
    check_large_values,
    compressible_images,
    image_with_similar_snapshots,
]


def main(name, pool_name, *numbers):
    workload = {function.__name__: function for function in WORKLOADS}[name.replace("-", "_")]

    # With a limit for requests, those that hang end before librados shuts down.
    options = {"objecter_inflight_ops": "20000", "rados_osd_op_timeout": str(LIMIT + 5)}
    with rados.Rados(conffile=os.environ["CEPH_CONF"], conf=options) as cluster, cluster.open_ioctx(pool_name) as pool:
        workload(pool, *map(int, numbers))


main(*sys.argv[1:])
