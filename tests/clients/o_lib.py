"""What the scripts for OpenStack's services share: stock's clients in one process, logged in as the first argument's openrc says."""

import contextlib
import io
import json
import os
import re
import subprocess
import sys
import time

from openstackclient import shell

began = time.time()
with open(f"{sys.argv[1]}/openrc") as f:
    os.environ.update(re.findall(r"^export (\w+)=(.*)$", f.read(), re.M))


def say(what):
    print(f"-- {time.time() - began:.1f} s: {what}", flush=True)


def run(command):
    """Exit code, and all that was printed."""
    out = io.StringIO()
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(out):
        try:
            code = shell.main(command.split())
        except SystemExit as e:
            code = e.code
    return code, out.getvalue()


def ok(command):
    code, said = run(command)
    if code:
        sys.exit(f"FAILED: openstack {command}: {said}")
    return said


def get(command):
    return json.loads(ok(command + " -f json"))


def refused(command, pattern):
    code, said = run(command)
    if not code or not re.search(pattern, said):
        sys.exit(f"FAILED: openstack {command} exited with {code} and said: {said}; wanted {pattern}")


def same(a, b):
    if a != b:
        sys.exit(f"FAILED: {a!r} is not {b!r}")


def until(what, name, status):
    """Waits for a status, and gives the thing."""
    for _ in range(240):
        code, said = run(f"{what} show {name} -f json")
        thing = json.loads(said) if not code else {"status": "gone"}
        if thing["status"] == status:
            return thing
        if thing["status"].lower().startswith("error"):
            break
        time.sleep(0.25)
    sys.exit(f"FAILED: {what} {name} is {thing['status']}, not {status}")


def rbd(*words):
    return json.loads(subprocess.run(["rbd", "--format", "json", *words], check=True, capture_output=True).stdout)
