"""What the steward's scripts share: our commands, and stewards as processes."""

import atexit
import json
import os
import subprocess
import time

LOLIGO, T = os.environ["LOLIGO"], os.environ["T"]
BEGAN = time.monotonic()


def say(what):
    print(f"-- {time.monotonic() - BEGAN:.0f} s: {what}", flush=True)


def run(*words, code=0, env=None):
    done = subprocess.run(words, capture_output=True, text=True, env=env and os.environ | env)
    assert done.returncode == code, f"{words} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr * (code != 0)


def loligo(*words, **options):
    return run(LOLIGO, *words, **options)


def ceph(*words):
    return json.loads(loligo("ceph", *words, "-f", "json"))


def until(what, holds, seconds=60):
    end = time.monotonic() + seconds * int(os.environ.get("PATIENCE", "1"))
    while not (value := holds()):
        assert time.monotonic() < end, f"still not: {what}"
        time.sleep(0.1)
    return value


def checks():
    """Each health check's lines."""
    return {code: [line["message"] for line in check["detail"]] for code, check in ceph("health", "detail")["checks"].items()}


def runs(name):
    return json.loads(loligo("schedule", "list", "--json"))["runs"].get(name)


def make_due(name: str) -> int:
    """Moves a schedule's only run to a moment from now, and gives that instant."""
    until("the steward knows the schedule", lambda: runs(name))
    key = f"steward/schedules/{name}"
    instant = int(time.time()) + 2
    when = time.strftime("every 5000w from %Y-%m-%dT%H:%M:%SZ", time.gmtime(instant))
    schedule = json.loads(ceph("config-key", "dump", key)[key])
    loligo("ceph", "config-key", "set", key, json.dumps(schedule | {"when": when}))
    return instant


def run_on_schedule(name: str) -> dict:
    """Gives the outcome of a scheduled run. Unlike a run by hand, that applies the whole retention."""
    instant = make_due(name)
    return until("the scheduled run", lambda: (last := runs(name)["last"]) and last[0] == instant and last[1])


def leader():
    lease = ceph("config-key", "dump", "steward/lease")
    return lease and json.loads(lease["steward/lease"])["holder"]


def start_steward(name, **env):
    with open(f"{os.environ['OWN']}/log/steward.{name}", "a") as log:
        line = [LOLIGO, "steward", "run", "--id", name, "--dir", f"{T}/steward.{name}", "--interval", "1s"]
        process = subprocess.Popen(line, stdout=log, stderr=log, env=os.environ | env)
    atexit.register(process.kill)
    return process
