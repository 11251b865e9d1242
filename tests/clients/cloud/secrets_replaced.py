"""See secrets.sh."""

import http.client
import json
import os
import signal
import ssl
import subprocess
import sys
import threading
import uuid
from pathlib import Path

from o_http import openrc
from stewards import LOLIGO, T, loligo, say, until

D = Path(sys.argv[1])
os.environ["CEPH_CONF"] = str(D / "ceph.conf")
MEMBERS = [line.split()[2] for line in loligo("cloud", "member", "list", "--dir", D).splitlines()[1:4]]
CA = D / "cloud/ca.pem"
ADMIN = {"name": "admin", "domain": {"name": "Default"}}
PASSWORD = {"methods": ["password"], "password": {"user": ADMIN | {"password": openrc(D)["OS_PASSWORD"]}}}


def ask(at, method, path, body=None, token="", ca=CA):
    """On a new connection, which trusts what the file has now."""
    connection = http.client.HTTPSConnection(at, context=ssl.create_default_context(cafile=ca), timeout=60)
    connection.request(method, path, body and json.dumps(body), {"x-auth-token": token, "content-type": "application/json"})
    response = connection.getresponse()
    return response.status, response.getheader("x-subject-token") or json.loads(response.read() or "null")


def log_in(at=MEMBERS[0]):
    status, token = ask(at, "POST", "/identity/v3/auth/tokens", {"auth": {"identity": PASSWORD, "scope": {"project": ADMIN}}})
    assert status == 201, token
    return token


def load(at):
    try:
        while not done.is_set():
            name = uuid.uuid4().hex
            status, said = ask(at, "POST", "/identity/v3/projects", {"project": {"name": name}}, TOKEN)
            assert status == 201, said
            assert ask(at, "GET", f"/identity/v3/projects/{said['project']['id']}", token=log_in(at))[0] == 200
            made.append(name)
    except Exception as failure:
        failures.append(failure)


def more_load(count):
    goal = len(made) + count
    until("requests pass", lambda: failures or len(made) > goal)
    assert not failures, failures


def projects(at, **options):
    return {project["name"] for project in ask(at, "GET", "/identity/v3/projects", token=log_in(at), **options)[1]["projects"]}


def kill(daemon):
    pid = int((D / f"run/{daemon}.pid").read_text())
    os.kill(pid, signal.SIGKILL)
    until("it has ended", lambda: not Path(f"/proc/{pid}/fd/0").exists())


def secrets():
    [text] = {(folder / "secret").read_text() for folder in D.glob("cloud*") if folder.is_dir()}
    return text.split()


def tls(*words, **options):
    return loligo("tls", "--openrc", D / "openrc", *words, **options)


TOKEN, done, made, failures = log_in(), threading.Event(), [], []
clients = [threading.Thread(target=load, args=[at], daemon=True) for at in MEMBERS]
for client in clients:
    client.start()
# More records than one commit seals anew.
more_load(120)

say("the secret")
[old], old_key = secrets(), loligo("cloud", "records-key", "--dir", D)
loligo("cloud", "replace-secret", "--dir", D)
first, new = secrets()
assert first == old != new and loligo("cloud", "records-key", "--dir", D) != old_key
more_load(6)

say("the CAs")
Path(T, "old.pem").write_text(CA.read_text())
assert "without --finish first" in tls("replace-cas", "--finish", code=1)
assert "also trusted" in tls("replace-cas") and CA.read_text().count("BEGIN") == 2
loligo("up", "--dir", D)
assert "also trusted" not in tls("replace-cas", "--finish")
more_load(6)
done.set()
for client in clients:
    client.join()
assert not failures, failures
say(f"{3 * len(made)} requests, and none has failed")
assert CA.read_text().count("BEGIN") == 1
for at in MEMBERS:
    try:
        ask(at, "GET", "/identity/v3", ca=Path(T, "old.pem"))
        raise AssertionError(f"{at} has the old CA")
    except ssl.SSLCertVerificationError:
        pass
pin = openrc(D)["OS_LOLIGO_CA_SHA256"]
until("the agent knows only the new CA", lambda: (D / "agent/ca-sha256").read_text().split()[0] == pin)
loligo("backup", "store", "add", "s", "--url", f"{T}/store", "--key-file", f"{T}/key")
loligo("schedule", "add", "r", "backup", "records", "--when", "monthly 1", "--store", "s")
assert "1 backup made" in loligo("schedule", "run", "r")

say("no secret is replaced without a member")
kill("cloud.c")
until("it is down", lambda: " down " in subprocess.getoutput(f"{LOLIGO} cloud member list --dir {D}"))
assert "c is not up" in loligo("cloud", "replace-secret", "--dir", D, code=1)

say("all start again, and the records open with the new secret alone")
for daemon in "cloud", "cloud.b", "agent":
    kill(daemon)
loligo("up", "--dir", D)
assert all(projects(at) >= set(made) for at in MEMBERS)
loligo("cloud", "replace-secret", "--end-sessions", "--dir", D)
assert len(secrets()) == 3 and ask(MEMBERS[1], "GET", "/identity/v3/projects", token=TOKEN)[0] == 401
loligo("cloud", "backup", f"{T}/backup", "--dir", D)
newest = secrets()[-1]
loligo("down", "--dir", D)
loligo("cloud", "restore", f"{T}/backup", "--dir", f"{T}/restored")
Path(T, "restored/secret").write_text(newest)
with subprocess.Popen([LOLIGO, "cloud", "-f", "--dir", f"{T}/restored", "--listen", MEMBERS[0]]) as restored:
    try:
        until("it serves", lambda: restored.poll() or Path(T, "restored/ca.pem").exists())
        assert projects(MEMBERS[0]) >= set(made)
    finally:
        restored.kill()
