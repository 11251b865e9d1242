"""Exactly the objects that exist are notified, while gateways are killed, the index splits, and webhooks fail."""

import contextlib
import itertools
import os
import random
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import BotoCoreError

from harness.process import free_port
from harness.s3 import Gateway, admin, client
from harness.s3_webhooks import Topic, Webhook
from harness.wait import wait_for, wait_until

ROUNDS = 6
WRITES_BETWEEN = 400
WRITERS = 6
PATIENCE = int(os.environ.get("PATIENCE", 1))
# It lies in the index, so that this splits meanwhile.
BODY = bytes(16_000)
s3 = client()
stop = threading.Event()
acknowledged = []


def write(number, clients):
    rng = random.Random(number)
    for count in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
        key = f"{rng.randrange(2000):04}-{number}-{count}"
        with contextlib.suppress(BotoCoreError):
            rng.choice(clients).put_object(Bucket="kills", Key=key, Body=BODY)
            acknowledged.append(key)


def let_write(writers):
    goal = len(acknowledged) + WRITES_BETWEEN
    wait_until("further writes", lambda: len(acknowledged) >= goal or any(writer.done() for writer in writers))


hook = Webhook()
silent = Webhook(None)
hook.rule("allow")
silent.rule("allow")
topic = Topic("kills", hook.url)
stuck = Topic("stuck", silent.url)
s3.put_object(Bucket="stuck", Key="key")

with contextlib.ExitStack() as stack, ThreadPoolExecutor(WRITERS) as pool:
    metrics = f"127.0.0.1:{free_port()}"
    gateways = [stack.enter_context(Gateway("--metrics", metrics)), stack.enter_context(Gateway())]
    clients = [client(gateway.url) for gateway in gateways]
    clients[0].put_object(Bucket="kills", Key="first")
    wait_until("a counted delivery", lambda: b'result="delivered"} 1' in urllib.request.urlopen(f"http://{metrics}/metrics").read())

    writers = [pool.submit(write, number, clients) for number in range(WRITERS)]
    try:
        for turn in range(ROUNDS):
            hook.status = 500 if turn % 3 == 1 else 200
            let_write(writers)
            gateways[turn % 2].kill()
            gateways[turn % 2].start()
    finally:
        stop.set()
    for writer in writers:
        writer.result()

# Only the gateway of `up` is left, which has taken none of these writes.
began = time.monotonic()
wait_until("the events of all acknowledged writes", lambda: hook.notified() >= set(acknowledged))
assert time.monotonic() - began < 120 * PATIENCE, "they may have needed a sweep"
admin("gc", "process", "--include-all")
wait_for("an empty queue", lambda: topic.attribute("QueuedEvents"), "0")

listed = {entry["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket="kills") for entry in page["Contents"]}
assert hook.notified() == listed, hook.notified() ^ listed
assert len({record["eventId"] for record in hook.records}) == len(listed)
shards = admin("bucket", "stats", "--bucket=kills")["num_shards"]
assert shards > 1
stuck.wait_for_error("has not answered")

print(f"-- {len(acknowledged)} acknowledged writes, {len(listed)} objects in {shards} shards")
print(f"-- {len(hook.records)} messages on {hook.connections} connections")
