"""Kills the leader of three members, and reads the operator's pages at the others. usage: member_down.py CLOUD_DIR"""

import html
import json
import os
import pathlib
import re
import signal
import subprocess
import sys

from o_http import openrc, same, wait

from harness.dashboard import Client

FOLDER = pathlib.Path(sys.argv[1])
os.environ["CEPH_CONF"] = str(FOLDER / "ceph.conf")
DAEMONS = {"a": "cloud", "b": "cloud.b", "c": "cloud.c"}


def loligo(*words):
    return subprocess.run([os.environ["LOLIGO"], *words], check=True, text=True, stdout=subprocess.PIPE).stdout


def members():
    """Name, role and both addresses of each member, as the command lists them."""
    return [line.split() for line in loligo("cloud", "member", "list", "--dir", FOLDER / "cloud").splitlines()[1:4]]


def health_with_storage_muted(client):
    """One OSD has no replicas, and this machine's disk may be nearly full."""
    for code, check in json.loads(loligo("ceph", "health", "--format=json"))["checks"].items():
        if not check.get("muted"):
            loligo("ceph", "health", "mute", code, "--sticky")
    return health(client)


def words(page):
    return html.unescape(re.sub(r"<[^>]*>", " ", page)).split()


def health(client):
    """The badge beside the title, and the warning about members."""
    text = " ".join(words(client.ask("/dashboard/storage/")[1].partition("<h1>")[2]))
    warning = re.search(r"CLOUD_MEMBER_DOWN (.*?) The API", text)
    return text.split()[1], warning and warning[1]


def rows(client):
    page = client.ask("/dashboard/admin/members")[1]
    return [[word.lower() for word in words(row)] for row in re.findall(r"<tr data-key.*?</tr>", page, re.S)]


wait("the roles", lambda: sorted(role for _, role, *_ in members()), ["follower", "follower", "leader"])
before = members()
leader = next(name for name, role, *_ in before if role == "leader")
survivors = [Client(api, "admin", openrc(FOLDER)["OS_PASSWORD"]) for name, _, api, _ in before if name != leader]
wait("Health", lambda: health_with_storage_muted(survivors[0]), ("Healthy", None))

print("-- the leader is killed")
os.kill(int((FOLDER / f"run/{DAEMONS[leader]}.pid").read_text()), signal.SIGKILL)
for client in survivors:
    wait("Health", lambda c=client: health(c), ("Warning", f"1 of the cloud's 3 members is down: {leader}"))
    wait("the roles", lambda c=client: sorted(row[1] for row in rows(c)), ["down", "follower", "leader"])
    same([name for name, role, *_ in rows(client) if role == "down"], [leader])

print("-- it returns")
loligo("up", "--dir", FOLDER)
for client in survivors:
    wait("Health", lambda c=client: health_with_storage_muted(c), ("Healthy", None))
    wait("the page agrees with the command", lambda c=client: rows(c) == members(), True)
