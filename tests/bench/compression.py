"""What compression saves on a Debian system's files, beside stock, and what it costs on data that does not compress.

usage: LOLIGO=PROGRAM compression.py FOLDER   starts its clusters there. The caller has a network namespace of its own
       compression.py --writes                only the cost, on the running cluster of CEPH_CONF

The second form creates the pool `bench-compression`, and removes it if the monitors allow that.
"""

import contextlib
import hashlib
import io
import json
import os
import statistics
import subprocess
import sys
import tarfile
import time
from pathlib import Path

import rados

MIB = 1 << 20
ARCHIVE_BYTES = 256 * MIB
OBJECT_BYTES = 4 * MIB
ALGORITHMS = ["snappy", "lz4", "zstd", "zlib"]
ROUNDS = 5
WRITE_SECONDS = 4


def run(line):
    return subprocess.run(["sh", "-ec", line], check=True, stdout=subprocess.PIPE, text=True).stdout


def report(name, value):
    print(f"{name}\t{value:.3f}", flush=True)


def command(cluster, prefix, **arguments):
    code, output, text = cluster.mon_command(json.dumps({"prefix": prefix, "format": "json", **arguments}), b"")
    assert code == 0, f"{prefix}: {text}"
    return output


def set_pool(cluster, pool, **settings):
    for name, value in settings.items():
        command(cluster, "osd pool set", pool=pool, var=name, val=str(value), yes_i_really_mean_it=True)
    cluster.wait_for_latest_osdmap()


def debian_files():
    """A tar archive of an even sample of the installed packages' files. A few huge ones would outweigh the rest."""
    names = {name for listing in Path("/var/lib/dpkg/info").glob("*.list") for name in listing.read_bytes().splitlines()}
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for name in sorted(names, key=lambda name: hashlib.sha256(name).digest()):
            path = Path(os.fsdecode(name))
            if path.is_file() and path.lstat().st_size <= ARCHIVE_BYTES // 16:
                archive.add(path)
            if buffer.tell() >= ARCHIVE_BYTES:
                return buffer.getvalue()[:ARCHIVE_BYTES]
    sys.exit("the installed packages have too few bytes")


def saving(cluster, data, algorithm, min_blob_bytes):
    """The share of the data's size that `df detail` shows as saved."""
    pool = f"{algorithm}-{min_blob_bytes}"
    command(cluster, "osd pool create", pool=pool, pg_num=4, autoscale_mode="off")
    set_pool(cluster, pool, size=1, compression_mode="force", compression_algorithm=algorithm)
    set_pool(cluster, pool, compression_min_blob_size=min_blob_bytes)
    with cluster.open_ioctx(pool) as objects:
        for offset in range(0, len(data), OBJECT_BYTES):
            objects.write_full(str(offset), data[offset : offset + OBJECT_BYTES])

    for _ in range(120):
        pools = json.loads(command(cluster, "df", detail="detail"))["pools"]
        for stats in (each["stats"] for each in pools if each["name"] == pool):
            saved = stats["compress_under_bytes"] - stats["compress_bytes_used"]
            if saved > 0 and stats["stored_data"] == stats["data_bytes_used"] + saved == len(data):
                return saved / len(data)
        time.sleep(0.5)
    sys.exit(f"df does not show the data of {pool}: {pools}")


def compare_writes(cluster):
    pool = "bench-compression"
    fio = f"""fio --thread --name=write --ioengine=rbd --pool={pool} --rbdname=image --rw=write --bs=4m --iodepth=4 \
        --time_based --runtime={WRITE_SECONDS} --output-format=json"""

    def speed(mode):
        set_pool(cluster, pool, compression_mode=mode)
        output = run(f"CEPH_ARGS=--rbd_cache=false {fio}")
        return json.loads(output[output.index("{") :])["jobs"][0]["write"]["bw_bytes"] / MIB

    assert not cluster.pool_exists(pool), f"the cluster has a pool {pool} already"
    command(cluster, "osd pool create", pool=pool, pg_num=16, autoscale_mode="off")
    try:
        set_pool(cluster, pool, compression_algorithm="zstd")
        run(f"rbd pool init {pool}; rbd create --size 512M {pool}/image")
        speed("none")

        # Each goes first in turn. A figure is the median of the pairs.
        orders = [["none", "force"], ["force", "none"]]
        pairs = [{mode: speed(mode) for mode in orders[number % 2]} for number in range(ROUNDS)]
    finally:
        with contextlib.suppress(rados.PermissionError):
            cluster.delete_pool(pool)

    report("random data: MiB/s without compression", statistics.median(pair["none"] for pair in pairs))
    ratio = statistics.median(pair["force"] / pair["none"] for pair in pairs)
    report("random data: speed with compression, times without", ratio)


@contextlib.contextmanager
def running(folder, up, down):
    os.environ["CEPH_CONF"] = f"{folder}/ceph.conf"
    try:
        run(f"{up} >&2")
        with rados.Rados(conffile="") as cluster:
            command(cluster, "config set", who="global", name="mon_allow_pool_size_one", value="true")
            yield cluster
    finally:
        run(f"{down} >&2; rm -r {folder}/osd")


def compare_all(folder):
    run("ip link set lo up")
    data = debian_files()

    # Without a client's hint, stock cuts its blobs at their minimum size. It saves more with a larger one.
    script = Path(__file__).with_name("stock.sh")
    home = f"{folder}/stock"
    with running(home, f"{script} up {home} 6789 1", f"{script} down {home}") as cluster:
        stock = {name: [saving(cluster, data, name, size) for size in (8192, 65536)] for name in ALGORITHMS}

    home = f"{folder}/loligo"
    with running(home, f"$LOLIGO up --dir {home} --osds 3", f"$LOLIGO down --dir {home}") as cluster:
        for name, (by_default, with_large_blobs) in stock.items():
            ours = saving(cluster, data, name, 8192)
            report(f"{name}: % saved by stock", 100 * by_default)
            report(f"{name}: % saved by stock with blobs of 64 KiB", 100 * with_large_blobs)
            report(f"{name}: % saved by loligo", 100 * ours)
            report(f"{name}: saving, times stock's best", ours / max(by_default, with_large_blobs))
        compare_writes(cluster)


if sys.argv[1:] == ["--writes"]:
    with rados.Rados(conffile="") as given:
        compare_writes(given)
else:
    compare_all(*sys.argv[1:])
