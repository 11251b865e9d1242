"""Writers at three gateways, while gateways and OSDs are killed. usage: kills.py CLUSTER_DIR"""

import contextlib
import json
import os
import pathlib
import random
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import BotoCoreError, ClientError

from harness.cluster import loligo
from harness.s3 import Gateway, admin, client
from harness.wait import wait_until

ROUNDS, WRITES_BETWEEN, WRITERS = 8, 500, 6
PATIENCE = int(os.environ.get("PATIENCE", 1))
# Mostly objects that lie in the index, so that it splits meanwhile.
SIZES = [0, 100, 100_000] + [16_000] * 20
s3, stop, acknowledged = client(os.environ["AWS_ENDPOINT_URL"]), threading.Event(), []


def body(seed):
    return None if seed is None else random.Random(seed).randbytes(9 << 20 if seed % 200 == 0 else SIZES[seed % len(SIZES)])


def write(number, clients):
    """Gives the seeds that each of its keys may have; None is absent."""
    rng, possible = random.Random(number), {}
    while not stop.is_set():
        key = f"{rng.randrange(2000):04}-{number}"
        seed, at = None if rng.random() < 0.1 else rng.getrandbits(40), rng.choice(clients)
        try:
            if seed is None:
                at.delete_object(Bucket="kills", Key=key)
            else:
                at.put_object(Bucket="kills", Key=key, Body=body(seed))
            possible[key] = {seed} | {old for old in possible.get(key, ()) if isinstance(old, tuple)}
            acknowledged.append(key)
        except BotoCoreError:
            # It may still land, also behind a later write.
            possible.setdefault(key, {None}).add((seed,))
    return possible


def read(key):
    try:
        return s3.get_object(Bucket="kills", Key=key)["Body"].read()
    except ClientError as error:
        assert error.response["Error"]["Code"] == "NoSuchKey", error
        return None


def let_write():
    goal = len(acknowledged) + WRITES_BETWEEN
    wait_until("further writes", lambda: len(acknowledged) >= goal or any(writer.done() for writer in writers))


s3.create_bucket(Bucket="kills")
with contextlib.ExitStack() as stack, ThreadPoolExecutor(WRITERS) as pool:
    gateways = [stack.enter_context(Gateway()) for _ in range(3)]
    clients = [client(gateway.url) for gateway in gateways]
    writers = [pool.submit(write, number, clients) for number in range(WRITERS)]
    try:
        for turn in range(ROUNDS):
            let_write()
            gateways[turn % 3].kill()
            for osd in {1: [turn % 3], 3: [0, 1, 2]}.get(turn % 4, []):
                os.kill(int(pathlib.Path(sys.argv[1], f"run/osd.{osd}.pid").read_text()), signal.SIGKILL)
            gateways[turn % 3].start()
            loligo("up", "--dir", sys.argv[1], "--no-wait")
        let_write()
    finally:
        stop.set()
    possible = {key: seeds for writer in writers for key, seeds in writer.result().items()}
    found = dict(zip(possible, pool.map(read, possible), strict=True))

for key, seeds in possible.items():
    assert found[key] in [body(seed[0] if isinstance(seed, tuple) else seed) for seed in seeds], f"{key} has other bytes"
listed = [entry["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket="kills") for entry in page["Contents"]]
assert listed == sorted(key for key in found if found[key] is not None)
shards = admin("bucket", "stats", "--bucket=kills")["num_shards"]
print(f"-- {len(acknowledged)} acknowledged changes, {len(listed)} objects in {shards} shards")
assert shards > 1

# What the killed gateways have left is garbage, or has a lease that will run out.
admin("gc", "process", "--include-all")
leases = json.loads(loligo("s3", "check", "--json"))["pending"]
for at in range(0, len(listed), 1000):
    assert "Errors" not in s3.delete_objects(Bucket="kills", Delete={"Objects": [{"Key": key} for key in listed[at : at + 1000]]})
assert json.loads(loligo("s3", "check", "--json"))["pending"] > leases
began = time.monotonic()
wait_until("the space to return", lambda: json.loads(loligo("s3", "check", "--json"))["pending"] <= leases)
assert time.monotonic() - began < 60 * PATIENCE, "the space has returned late"
print("--", loligo("s3", "check"))
