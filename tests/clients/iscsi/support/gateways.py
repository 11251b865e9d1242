"""Gateways and exports for a test, on the cluster of CEPH_CONF. A gateway has only the documented rights."""

import atexit
import json
import os
import socket
import subprocess
import tempfile
import time

from .initiator import Refused

LOLIGO = os.environ["LOLIGO"]
PATIENCE = int(os.environ.get("PATIENCE", "1"))
FOLDER = tempfile.mkdtemp()
SECRET = "twelve.bytes"
START = time.monotonic()


def say(text):
    print(f"-- {time.monotonic() - START:.1f} s: {text}", flush=True)


def run(*words, stdin=None):
    done = subprocess.run(words, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def loligo(line, stdin=None):
    return run(LOLIGO, *line.split(), stdin=stdin)


def fails(line, message, stdin=""):
    done = subprocess.run([LOLIGO, *line.split()], input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and message in done.stderr, f"{line}: {done.stdout}{done.stderr}"


def refusal(login):
    try:
        login()
    except Refused as refused:
        return refused
    raise AssertionError("the login succeeded")


def wait_until(what, condition, seconds=20):
    end = time.monotonic() + seconds * PATIENCE
    while not condition():
        assert time.monotonic() < end, f"timeout: {what}"
        time.sleep(0.1)


def make_pools():
    for pool in ("iscsi", "disks"):
        loligo(f"ceph osd pool create {pool} 4 --autoscale-mode off")
        loligo(f"rbd pool init {pool}")
    rights = ["mon", "profile rbd", "osd", "profile rbd pool=iscsi, profile rbd pool=disks"]
    run(LOLIGO, "ceph", "auth", "get-or-create", "client.iscsi", *rights, "-o", f"{FOLDER}/keyring")


def export(image, *users):
    """A new image of 64 MiB, exported with logins that have SECRET."""
    iqn = f"iqn.2025-01.test:{image}"
    loligo(f"rbd create disks/{image} --size 64M")
    loligo(f"iscsi export add {iqn} disks/{image}")
    for user in users:
        loligo(f"iscsi login add {iqn} {user} --secret-file -", stdin=SECRET)
    return iqn


def owner(iqn):
    return next(e["owner"] for e in json.loads(loligo("iscsi export ls --json")) if e["iqn"] == iqn)


class Gateway:
    def __init__(self):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            self.port = probe.getsockname()[1]
        self.portal = f"127.0.0.1:{self.port}"
        self.path = f"{FOLDER}/gateway.{self.port}.log"
        self.starts = 0
        self.start()
        atexit.register(self.end)

    def start(self):
        line = f"iscsi serve --listen {self.portal} -n client.iscsi -k {FOLDER}/keyring"
        with open(self.path, "a") as log:
            self.process = subprocess.Popen([LOLIGO, *line.split()], stderr=log)
        self.wait_for_start()

    def wait_for_start(self):
        """Until the gateway has joined the cluster once more."""
        self.starts += 1

        def serves():
            assert self.process.poll() is None, self.log()
            return self.log().count("the gateway serves") >= self.starts

        wait_until("the gateway starts", serves)

    def log(self):
        with open(self.path) as log:
            return log.read()

    def end(self):
        self.process.kill()
        self.process.wait()
        print(f"The end of the log of {self.portal}:", *self.log().splitlines()[-12:], sep="\n")
