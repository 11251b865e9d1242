"""The exit code of `deploy shutdown`, with a stand-in for ssh. `tests/deploy` shuts real hosts down."""

import json
import os
import sys
from pathlib import Path

from harness.built import LOLIGO
from harness.process import refused, run

CONF = "[global]\nfsid = 0e5a1c52-7be4-4a61-8c0e-3d1f6a9b2c47\nmon_initial_members = a\n"
FACTS = {
    "hostname": "a",
    "memory_mib": 4096,
    "cpus": 2,
    "package": "Same",
    "conf": CONF,
    "daemons": [[{"Mon": "a"}, "Running"]],
    "cloud_has_tls": False,
} | {key: [] for key in ("addresses", "resolved", "pushed", "stock_mds", "osds", "lost", "places")}

# The first host answers, and notes its steps. The other one is silent.
SSH = f"""#!{sys.executable} -S
import json, sys
if "127.0.0.1" not in sys.argv:
    sys.exit("ssh: connect to host: No route to host")

print('"Hello"', flush=True)
for request in map(json.loads, sys.stdin):
    if "Look" in request:
        print({json.dumps({"Seen": FACTS})!r}, flush=True)
    else:
        with open("steps", "a") as steps:
            print(request["Take"][0], file=steps)
        print('{{"Done": {{}}}}', flush=True)
"""


def test_a_silent_host_fails_the_shutdown_but_not_its_plan(tmp_path):
    Path("ceph.conf").write_text(CONF)
    Path("ceph-deploy-hosts").write_text("a:127.0.0.1\nb:127.0.0.2\n")
    Path("ssh").write_text(SSH)
    Path("ssh").chmod(0o755)
    path = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    assert "[a] power off" in run(LOLIGO, "deploy", "shutdown", "--dry-run", env=path)
    assert not Path("steps").exists()

    refused(1, r"\[b\].*it cannot be shut down", LOLIGO, "deploy", "shutdown", "--yes", env=path)
    assert Path("steps").read_text().split()[-1] == "PowerOff"
