"""What the scripts for OpenStack's services share: stock's clients in one process, logged in as the first argument's openrc says."""

import contextlib
import io
import json
import os
import re
import subprocess
import sys
import time

from o_http import Cloud, openrc, same
from openstackclient import shell

began = time.time()
os.environ.update(openrc(sys.argv[1]))
cloud = Cloud(sys.argv[1])
until = cloud.until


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


def rbd(*words):
    return json.loads(subprocess.run(["rbd", "--format", "json", *words], check=True, capture_output=True).stdout)
