"""The metrics and the audit log of the cloud in a folder of `loligo up`, whose openrc is in the environment."""

import base64
import http.client
import json
import os
import re
import signal
import ssl
import sys
import time
import urllib.parse
from pathlib import Path

FOLDER = Path(sys.argv[1])
LOG = FOLDER / "log/cloud.audit.log"
NAME = 'a "b" \\ \u00e9\u202e'
PASSWORD = "a password of the test"
TLS = ssl.create_default_context(cafile=os.environ["OS_CACERT"])
# The default of Python 3.13.
TLS.verify_flags |= ssl.VERIFY_X509_STRICT
CLOUD = urllib.parse.urlsplit(os.environ["OS_AUTH_URL"]).netloc


def connect():
    return http.client.HTTPSConnection(CLOUD, context=TLS, timeout=60)


def ask(method, path, body, headers):
    connection = connect()
    data = body if body is None or isinstance(body, bytes) else json.dumps(body)
    connection.request(method, path, data, {"content-type": "application/json", **headers})
    response = connection.getresponse()
    return response, response.read().decode()


def log_in(name, password):
    domain = {"name": "Default"}
    identity = {"methods": ["password"], "password": {"user": {"name": name, "domain": domain, "password": password}}}
    auth = {"identity": identity, "scope": {"project": {"name": "admin", "domain": domain}}}
    response, text = ask("POST", "/identity/v3/auth/tokens", {"auth": auth}, {})
    return {"x-auth-token": response.getheader("x-subject-token")}, json.loads(text)["token"]


ADMIN, TOKEN = log_in("admin", os.environ["OS_PASSWORD"])
PROJECT = TOKEN["project"]["id"]


def api(method, path, body=None, headers=None):
    response, text = ask(method, path, body, {**ADMIN, "openstack-api-version": "compute 2.60", **(headers or {})})
    assert response.status < 300, f"{method} {path}: {text}"
    return json.loads(text or "null")


def until(what, holds):
    deadline = time.monotonic() + 30 * int(os.environ.get("PATIENCE", "1"))
    while not holds():
        assert time.monotonic() < deadline, what
        time.sleep(0.05)


def basic(user, password):
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def samples(name):
    """The labels and the value of each sample."""
    response, page = ask("GET", "/compute/metrics", None, SCRAPER)
    assert response.getheader("content-type").startswith("text/plain; version=0.0.4"), page
    found = re.findall(rf"^openstack_{name}(?:{{(.*)}})? (\S+)$", page, re.MULTILINE)
    label = r'(\w+)=("(?:[^"\\]|\\.)*")'
    return [({k: json.loads(v) for k, v in re.findall(label, labels)}, float(value)) for labels, value in found]


def lines():
    return [json.loads(line) for line in LOG.read_text("ascii").splitlines()]


image = api("POST", "/image/v2/images", {"name": NAME, "disk_format": "raw", "container_format": "bare"})["id"]
api("PUT", f"/image/v2/images/{image}/file", bytes(4096), {"content-type": "application/octet-stream"})
wanted = {"name": NAME, "flavorRef": "1", "imageRef": image, "networks": "none", "adminPass": PASSWORD}
server, gone = (api("POST", "/compute/v2.1/servers", {"server": wanted})["server"]["id"] for _ in range(2))
volume = api("POST", f"/volume/v3/{PROJECT}/volumes", {"volume": {"size": 2, "name": NAME}})["volume"]["id"]
user = api("POST", "/identity/v3/users", {"user": {"name": NAME, "password": PASSWORD}})["user"]["id"]
role = api("GET", "/identity/v3/roles?name=member")["roles"][0]["id"]
api("PUT", f"/identity/v3/projects/{PROJECT}/users/{user}/roles/{role}")
MEMBER, _ = log_in(NAME, PASSWORD)

print("-- metrics")
wanted = {"name": "prometheus", "access_rules": [{"service": "compute", "method": "GET", "path": "/metrics"}]}
path = f"/identity/v3/users/{TOKEN['user']['id']}/application_credentials"
credential = api("POST", path, {"application_credential": wanted})["application_credential"]
SCRAPER = basic(credential["id"], credential["secret"])
for headers, status in [({}, 401), (basic(credential["id"], "wrong"), 401), (MEMBER, 403), (ADMIN, 200)]:
    response, page = ask("GET", "/compute/metrics", None, headers)
    assert (response.status, "openstack_nova_up 1" in page) == (status, status == 200), page
until("both servers are active", lambda: [value for _, value in samples("nova_running_vms")] == [2])
api("DELETE", f"/compute/v2.1/servers/{gone}")
api("POST", f"/compute/v2.1/servers/{server}/action", {"os-stop": None})
until("one server is left, and is off", lambda: [value for _, value in samples("nova_server_status")] == [11])
(labels, _), shown = samples("nova_server_status")[0], api("GET", f"/compute/v2.1/servers/{server}")["server"]
fields = {"uuid": "id", "name": "name", "status": "status", "host_id": "hostId", "tenant_id": "tenant_id"}
assert {k: labels[k] for k in fields} == {k: shown[v] for k, v in fields.items()}, labels
host = api("GET", "/compute/v2.1/os-hypervisors/detail")["hypervisors"][0]
for name, value in {
    "nova_total_vms": 1,
    "nova_agent_state": 1,
    "nova_vcpus_used": host["vcpus_used"],
    "nova_memory_available_bytes": host["memory_mb"] << 20,
    "cinder_volume_gb": 2,
    "glance_image_bytes": 4096,
    "identity_projects": len(api("GET", "/identity/v3/projects")["projects"]),
    "neutron_ports": len(api("GET", "/network/v2.0/ports")["ports"]),
}.items():
    assert [found for _, found in samples(name)] == [value], name
until("the volume is there", lambda: ({"status": "available"}, 1) in samples("cinder_volume_status_counter"))

print("-- the audit log")
assert ask("DELETE", "/compute/v2.1/flavors/1?secret=" + credential["secret"], None, MEMBER)[0].status == 403
assert ask("DELETE", "/compute/v2.1/flavors/1", None, {})[0].status == 401
change = {"user": {"original_password": PASSWORD, "password": PASSWORD + "2"}}
assert ask("POST", f"/identity/v3/users/{user}/password", change, {})[0].status == 204
stopped, refused, changed = lines()[-3:]
assert (stopped["user"]["name"], stopped["action"], stopped["status"]) == ("admin", "os-stop", 202), stopped
assert (refused["user"], refused["status"]) == ({"id": user, "name": NAME}, 403), refused
assert (refused["project"]["id"], refused["client"]) == (PROJECT, "127.0.0.1"), refused
assert (changed["user"], changed["status"]) == (None, 204), changed
assert {image, server, volume, user} <= {line.get("id") for line in lines()}
for secret in [PASSWORD, os.environ["OS_PASSWORD"], credential["secret"], *ADMIN.values(), *MEMBER.values()]:
    assert secret not in LOG.read_text()
assert LOG.stat().st_mode & 0o777 == 0o600

print("-- after a rotation, a client that leaves at once is recorded, too")
LOG.rename(FOLDER / "log/rotated")
os.kill(int((FOLDER / "run/cloud.pid").read_text()), signal.SIGHUP)
until("the log is opened anew", LOG.exists)
hasty = connect()
body = json.dumps({"user": {"name": "hasty", "password": PASSWORD}})
hasty.request("POST", "/identity/v3/users", body, {"content-type": "application/json", **ADMIN})
# The password's hash takes far longer than another request.
api("GET", "/identity/v3")
hasty.sock.shutdown(1)
until("the request is recorded", lambda: [line["path"] for line in lines()] == ["/identity/v3/users"])
