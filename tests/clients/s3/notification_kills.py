"""Exactly the objects that exist are notified, while gateways are killed, the index splits, and webhooks fail."""

import contextlib
import itertools
import random
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import BotoCoreError
from gateways import Gateway, admin, client, free_port, until
from webhooks import Webhook, attributes, s3, subscribe

ROUNDS = 6
WRITES_BETWEEN = 400
WRITERS = 6
# It lies in the index, so that this splits meanwhile.
BODY = bytes(16_000)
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
    until("writes go on", lambda: len(acknowledged) >= goal or any(writer.done() for writer in writers), 120)


hook = Webhook()
silent = Webhook(None)
hook.rule("allow")
silent.rule("allow")
topic = subscribe("kills", hook.url)
stuck = subscribe("stuck", silent.url)
s3.put_object(Bucket="stuck", Key="key")

with contextlib.ExitStack() as stack, ThreadPoolExecutor(WRITERS) as pool:
    metrics = f"127.0.0.1:{free_port()}"
    gateways = [stack.enter_context(Gateway("--metrics", metrics)), stack.enter_context(Gateway())]
    clients = [client(gateway.url) for gateway in gateways]
    clients[0].put_object(Bucket="kills", Key="first")
    until("a delivery is counted", lambda: b'result="delivered"} 1' in urllib.request.urlopen(f"http://{metrics}/metrics").read())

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
until("acknowledged writes are notified without a sweep", lambda: hook.notified() >= set(acknowledged), 120)
admin("gc", "process", "--include-all")
until("the queue is empty", lambda: attributes(topic)["QueuedEvents"] == "0", 120)

listed = {entry["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket="kills") for entry in page["Contents"]}
assert hook.notified() == listed, hook.notified() ^ listed
assert len({record["eventId"] for record in hook.records}) == len(listed)
shards = admin("bucket", "stats", "--bucket=kills")["num_shards"]
assert shards > 1
until("the silent webhook times out", lambda: "has not answered" in attributes(stuck)["LastError"])

print(f"-- {len(acknowledged)} acknowledged writes, {len(listed)} objects in {shards} shards")
print(f"-- {len(hook.records)} messages on {hook.connections} connections")
