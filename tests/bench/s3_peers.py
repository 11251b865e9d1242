"""Our S3 beside MinIO, Garage and a release. Each survives the loss of two drives, and syncs before it answers.

usage: LOLIGO=PROGRAM RELEASED=PROGRAM S3_LOAD=PROGRAM PEERS=FOLDER s3_peers.py FOLDER

A figure is the median of the rounds. The caller has network and process namespaces of its own.
"""

import os
import secrets
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path
from statistics import median

HOME = Path(sys.argv[1])
PEERS = Path(os.environ["PEERS"])
# Garage takes only keys of this form.
ACCESS_KEY = "GK" + secrets.token_hex(12)
SECRET_KEY = secrets.token_hex(32)
ROUNDS = 3
SMALL_OBJECTS = 2200
LARGE_OBJECTS = 4
# A job's method, bucket, bytes, clients and objects.
JOBS = {
    "put-4k": ("put", "small", 4096, 32, SMALL_OBJECTS),
    "get-4k": ("get", "small", 4096, 32, SMALL_OBJECTS),
    "list": ("list", "small", 0, 1, SMALL_OBJECTS),
    "put-64m": ("put", "large", 64 << 20, 4, LARGE_OBJECTS),
    "get-64m": ("get", "large", 64 << 20, 4, LARGE_OBJECTS),
}
READ_SECONDS = 2


def run(*command):
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True).stdout


def retried(attempt):
    for _ in range(120):
        try:
            return attempt()
        except subprocess.CalledProcessError:
            time.sleep(0.5)
    return attempt()


def spawn(name, *command, **variables):
    with open(HOME / f"{name}.log", "w") as log:
        subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | variables)


def start_loligo(name, program, address):
    conf = HOME / name / "ceph.conf"
    run(program, "up", "--dir", conf.parent, "--osd-size", "4G")
    run(program, "s3", "init", "--conf", conf)

    user = ["--uid", "bench", "--display-name", "bench", "--access-key", ACCESS_KEY, "--secret", SECRET_KEY]
    run(program, "radosgw-admin", "--conf", conf, "user", "create", *user)
    spawn(name, program, "s3", "serve", "--conf", conf, "--listen", address)
    return address


def start_minio():
    """Four servers of one drive, with the erasure code 2+2. MinIO has no copies."""
    # It may refuse to find its peers at 127.0.0.1.
    run("ip", "address", "add", "192.0.2.1/32", "dev", "lo")
    addresses = [f"192.0.2.1:{9000 + node}" for node in range(4)]
    drives = [f"http://{address}{HOME}/minio-{node}" for node, address in enumerate(addresses)]
    variables = {
        "MINIO_ROOT_USER": ACCESS_KEY,
        "MINIO_ROOT_PASSWORD": SECRET_KEY,
        "MINIO_DRIVE_SYNC": "on",
        "MINIO_STORAGE_CLASS_STANDARD": "EC:2",
        "MINIO_BROWSER": "off",
        "MINIO_UPDATE": "off",
        # It would refuse drives on the root file system.
        "MINIO_CI_CD": "1",
    }
    for node, address in enumerate(addresses):
        spawn(f"minio-{node}", PEERS / "minio", "server", "--address", address, *drives, **variables)
    return addresses[0]


def start_garage():
    """Three servers with a copy each. Garage answers when two of them have it."""
    nodes = []
    for node in range(3):
        conf = HOME / f"garage-{node}.toml"
        conf.write_text(f"""
            metadata_dir = "{HOME}/garage-{node}/meta"
            data_dir = "{HOME}/garage-{node}/data"
            replication_factor = 3
            metadata_fsync = true
            data_fsync = true
            compression_level = "none"
            rpc_bind_addr = "127.0.0.1:{3910 + node}"
            rpc_public_addr = "127.0.0.1:{3910 + node}"
            rpc_secret = "{SECRET_KEY}"
            [s3_api]
            s3_region = "us-east-1"
            api_bind_addr = "127.0.0.1:{3900 + node}"
        """)
        spawn(f"garage-{node}", PEERS / "garage", "--config", conf, "server")
        nodes.append(retried(lambda conf=conf: run(PEERS / "garage", "--config", conf, "node", "id", "-q")).strip())

    def garage(*words):
        return retried(lambda: run(PEERS / "garage", "--config", HOME / "garage-0.toml", *words))

    for node in nodes[1:]:
        garage("node", "connect", node)
    for zone, node in enumerate(nodes):
        garage("layout", "assign", "--zone", f"zone-{zone}", "--capacity", "4G", node.partition("@")[0])
    garage("layout", "apply", "--version", 1)

    garage("key", "import", "--yes", ACCESS_KEY, SECRET_KEY)
    garage("key", "allow", "--create-bucket", ACCESS_KEY)
    return "127.0.0.1:3900"


def load(*words):
    return float(run(os.environ["S3_LOAD"], *words))


def measure(address, job, round_number):
    method, bucket, size, clients, objects = JOBS[job]
    words = [address, method, bucket, size, clients, f"{round_number * objects}..{(round_number + 1) * objects}"]
    os.sync()
    if method == "put":
        return load(*words, objects)

    # A short run tells how many reads fill the time.
    estimate = load(*words, clients if size > 4096 else clients * 5)
    return load(*words, max(clients * 2, round(estimate * READ_SECONDS)))


os.environ.update(AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY, LOLIGO_NO_STEWARD="1", RUST_LOG="warn")
run("ip", "link", "set", "lo", "up")
servers = {
    "loligo": start_loligo("loligo", os.environ["LOLIGO"], "127.0.0.1:7480"),
    "0.4": start_loligo("released", os.environ["RELEASED"], "127.0.0.1:7481"),
    "MinIO": start_minio(),
    "Garage": start_garage(),
}
for address in servers.values():
    for bucket in "small", "large":
        retried(lambda address=address, bucket=bucket: load(address, "put", bucket, 0, 1, "0..0", 1))

rates = defaultdict(list)
for round_number in range(ROUNDS):
    for job in JOBS:
        for name in reversed(servers) if round_number % 2 else servers:
            rates[job, name].append(measure(servers[name], job, round_number))
            print(job, name, rates[job, name][-1], file=sys.stderr)

for job in JOBS:
    print(f"{job}, requests a second\t{median(rates[job, 'loligo'])}")
    for peer in "0.4", "MinIO", "Garage":
        pairs = zip(rates[job, "loligo"], rates[job, peer], strict=True)
        print(f"{job}, times {peer}\t{median(ours / theirs for ours, theirs in pairs)}")
