"""The cloud's metrics agree with its API, and its audit log tells who changed what."""

import base64
import contextlib
import json
import os
import re
import signal
import socket

import pytest

from harness.cloud import IMAGES, Login
from harness.wait import wait_for, wait_until

ODD = 'a "b" \\ \u00e9\u202e'
PASSWORD = "a password of the test"
COMPUTE = "/compute/v2.1"
METRICS = "/compute/metrics"
USERS = "/identity/v3/users"


@pytest.fixture(scope="module")
def admin(module_cluster):
    """Metrics count a whole cloud, so these tests have their own."""
    module_cluster.up("--osds 1 --osd-size 256M --cloud --fake-hypervisor --tls")
    return Login.administrator(module_cluster.dir)


@pytest.fixture(scope="module")
def credential(admin):
    """An application credential that can only read the metrics."""
    new = {"name": "prometheus", "access_rules": [{"service": "compute", "method": "GET", "path": "/metrics"}]}
    made = admin.ok("POST", f"{USERS}/{admin.user}/application_credentials", {"application_credential": new})
    return made["application_credential"]


@pytest.fixture(scope="module")
def samples(admin, credential):
    """Scrapes a metric, and gives the labels and the value of each sample."""

    def scrape(metric):
        response, page = send(admin, "GET", METRICS, basic(credential["id"], credential["secret"]))
        assert response.getheader("content-type").startswith("text/plain; version=0.0.4"), page

        found = []
        for labels, value in re.findall(rf"^openstack_{metric}(?:{{(.*)}})? (\S+)$", page, re.MULTILINE):
            pairs = re.findall(r'(\w+)=("(?:[^"\\]|\\.)*")', labels)
            found.append(({label: json.loads(text) for label, text in pairs}, float(value)))

        return found

    return scrape


@pytest.fixture(scope="module")
def made(admin, samples):
    """The ids of an image, a volume, and a stopped server whose twin was deleted."""
    image = admin.ok("POST", IMAGES, {"name": ODD, "disk_format": "raw", "container_format": "bare"})["id"]
    admin.ok("PUT", f"{IMAGES}/{image}/file", bytes(4096))
    volume = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 2, "name": ODD}})["volume"]["id"]

    new = {"server": {"name": ODD, "flavorRef": "1", "imageRef": image, "networks": "none", "adminPass": PASSWORD}}
    version = {"openstack-api-version": "compute 2.60"}
    server = admin.ok("POST", f"{COMPUTE}/servers", new, version)["server"]["id"]
    twin = admin.ok("POST", f"{COMPUTE}/servers", new, version)["server"]["id"]
    wait_for("two running servers", lambda: values(samples("nova_running_vms")), [2])

    admin.ok("DELETE", f"{COMPUTE}/servers/{twin}")
    admin.ok("POST", f"{COMPUTE}/servers/{server}/action", {"os-stop": None})
    wait_for("one server, which is off", lambda: values(samples("nova_server_status")), [11])
    return {"image": image, "volume": volume, "server": server}


def send(login, method, path, headers, body=None):
    """A request without the login's token."""
    with contextlib.closing(login.connect()) as connection:
        connection.request(method, path, body and json.dumps(body), {"content-type": "application/json"} | headers)
        response = connection.getresponse()
        return response, response.read().decode()


def basic(user, password):
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def values(samples):
    return [value for _, value in samples]


def audit_text(cluster):
    """The rotated log, if there is one, and then the present one."""
    return "".join(log.read_text("ascii") for log in sorted(cluster.dir.glob("log/cloud.audit.log*"), reverse=True))


def audit_lines(cluster):
    return [json.loads(line) for line in audit_text(cluster).splitlines()]


def test_only_an_administrator_reads_the_metrics(admin, credential, name):
    for headers, status in [
        ({}, 401),
        (basic(credential["id"], "wrong"), 401),
        ({"x-auth-token": admin.new_member(name).token}, 403),
        ({"x-auth-token": admin.token}, 200),
    ]:
        response, page = send(admin, "GET", METRICS, headers)
        assert response.status == status
        assert ("openstack_nova_up 1" in page) == (status == 200)


def test_the_labels_of_a_server_are_its_fields(admin, made, samples):
    [(labels, _)] = samples("nova_server_status")
    server = admin.ok("GET", f"{COMPUTE}/servers/{made['server']}")["server"]
    for label, field in {"uuid": "id", "name": "name", "status": "status", "host_id": "hostId", "tenant_id": "tenant_id"}.items():
        assert labels[label] == server[field]


def test_the_counts_agree_with_the_api(admin, made, samples):
    [host] = admin.ok("GET", f"{COMPUTE}/os-hypervisors/detail")["hypervisors"]
    for metric, value in {
        "nova_total_vms": 1,
        "nova_agent_state": 1,
        "nova_vcpus_used": host["vcpus_used"],
        "nova_memory_available_bytes": host["memory_mb"] << 20,
        "cinder_volume_gb": 2,
        "glance_image_bytes": 4096,
        "identity_projects": len(admin.ok("GET", "/identity/v3/projects")["projects"]),
        "neutron_ports": len(admin.ok("GET", "/network/v2.0/ports")["ports"]),
    }.items():
        assert values(samples(metric)) == [value], metric

    wait_until("an available volume", lambda: ({"status": "available"}, 1) in samples("cinder_volume_status_counter"))


def test_the_audit_log_names_actions_and_what_was_made(module_cluster, admin, made, name):
    user = admin.new_member(name).user
    lines = audit_lines(module_cluster)
    assert {*made.values(), user} <= {line.get("id") for line in lines}

    [stop] = [line for line in lines if line.get("action") == "os-stop"]
    assert stop["user"]["name"] == "admin"
    assert stop["status"] == 202


def test_logins_have_a_log_that_names_no_unknown_user(module_cluster, admin, name):
    member = admin.new_member(name)
    for user in name, PASSWORD:
        password = {"user": {"name": user, "domain": {"id": "default"}, "password": "wrong"}}
        login = {"auth": {"identity": {"methods": ["password"], "password": password}}}
        assert send(admin, "POST", "/identity/v3/auth/tokens", {}, login)[0].status == 401

    text = (module_cluster.dir / "log/cloud.logins.log").read_text("ascii")
    admitted, refused, unknown = (json.loads(line) for line in text.splitlines()[-3:])
    assert (admitted["status"], admitted["user"]["id"], admitted["project"]["id"]) == (201, member.user, member.project)
    assert (refused["status"], refused["user"]["id"], refused["methods"]) == (401, member.user, ["password"])
    assert (unknown["user"], unknown["client"]) == (None, "127.0.0.1")
    assert PASSWORD not in text
    assert member.token not in text


def test_the_audit_log_has_refusals_but_no_reads_strangers_or_secrets(module_cluster, admin, credential, made):
    member = admin.new_member(ODD)
    before = len(audit_lines(module_cluster))

    member.all("server")
    assert member.ask("DELETE", f"{COMPUTE}/flavors/1?secret={credential['secret']}")[0] == 403
    assert send(admin, "DELETE", f"{COMPUTE}/flavors/1", {})[0].status == 401
    change = {"user": {"original_password": member.openrc["OS_PASSWORD"], "password": PASSWORD}}
    assert send(admin, "POST", f"{USERS}/{member.user}/password", {}, change)[0].status == 204

    refused, changed = audit_lines(module_cluster)[before:]
    assert refused["status"] == 403
    assert refused["user"] == {"id": member.user, "name": ODD}
    assert refused["project"]["id"] == member.project
    assert refused["client"] == "127.0.0.1"
    assert changed["status"] == 204
    assert changed["user"] is None

    # The end of the member's password would be escaped in the log.
    first_password = member.openrc["OS_PASSWORD"].removesuffix(ODD)
    for secret in [PASSWORD, first_password, admin.openrc["OS_PASSWORD"], credential["secret"], admin.token, member.token]:
        assert secret not in audit_text(module_cluster)
    assert (module_cluster.dir / "log/cloud.audit.log").stat().st_mode & 0o777 == 0o600


def test_after_a_rotation_a_client_that_leaves_at_once_is_recorded(module_cluster, admin):
    log = module_cluster.dir / "log/cloud.audit.log"
    log.rename(f"{log}.1")
    os.kill(module_cluster.pid("cloud"), signal.SIGHUP)
    wait_until("a new log", log.exists)

    with contextlib.closing(admin.connect()) as hasty:
        body = json.dumps({"user": {"name": "hasty", "password": PASSWORD}})
        hasty.request("POST", USERS, body, {"content-type": "application/json", "x-auth-token": admin.token})
        # The password's hash takes far longer than another request.
        admin.ok("GET", "/identity/v3")
        hasty.sock.shutdown(socket.SHUT_WR)
        wait_until("a line in the log", lambda: log.read_text().endswith("\n"))

    assert json.loads(log.read_text())["path"] == USERS


def test_a_request_is_answered_after_its_audit_line_is_synced(admin, module_cluster, background, name, tmp_path):
    calls = tmp_path / "calls"
    tracer = background.start("strace", "strace -f -y -e trace=fdatasync -o", calls, "-p", module_cluster.pid("cloud"))
    wait_until("strace to attach", lambda: "attached" in background.log("strace"))

    admin.ok("POST", "/identity/v3/projects", {"project": {"name": name}})
    assert "cloud.audit.log" in calls.read_text()

    tracer.terminate()
    tracer.wait()
