"""Scenarios of the commands that prepare S3."""

import json
import socket
import urllib.error
import urllib.request
from contextlib import closing
from pathlib import Path

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.process import Background, free_port, run_bytes, succeeds
from harness.wait import LIMIT_SECONDS, wait_until
from partial_work.interruption import Work
from partial_work.scenarios import Site, of


def remove_pool_later(site: Site, pool: str) -> None:
    site.undo_by("ceph osd pool rm", pool, pool, "--yes-i-really-really-mean-it")


def remove_keys() -> None:
    for key in json.loads(loligo("ceph config-key dump s3/")):
        loligo("ceph config-key rm", key)


def begin_without_s3(site: Site) -> None:
    site.clean_up()
    site.cleanups.callback(remove_keys)
    site.undo_by("ceph auth rm client.s3")
    remove_pool_later(site, "s3")
    remove_pool_later(site, "s3.data")


@of("s3 init")
def s3_init(site: Site) -> Work:
    begin_without_s3(site)

    def opens_for_a_gateway() -> bool:
        keyring = site.name()
        if not succeeds(LOLIGO, "ceph", "auth", "get", "client.s3", "-o", keyring):
            return False

        # This needs the index, the master key and the sealed CA.
        assert "CERTIFICATE" in loligo("s3 ca -n client.s3 -k", keyring)
        return True

    return Work(["s3 init"], opens_for_a_gateway, True, most_points=15)


@of("s3 add-class")
def s3_add_class(site: Site) -> Work:
    if "s3" not in loligo("ceph osd pool ls").split():
        begin_without_s3(site)
        loligo("s3 init")

    pool = f"{site.pool}-{site.name()}"
    name = site.name().upper()
    loligo("ceph osd pool create", pool, 1, 1, "--autoscale-mode", "off")
    remove_pool_later(site, pool)

    def state() -> str | None:
        if name.encode() not in run_bytes(LOLIGO, "rados", "-p", "s3", "getomapval", "registry", "config", "/dev/stdout"):
            return None
        is_usable = json.loads(loligo("ceph osd pool application get", pool, "--format", "json"))
        return "usable" if is_usable else "closed to the gateways"

    return Work(["s3 add-class", name, pool], state, "usable", most_points=15)


def listens(port: int) -> bool:
    with closing(socket.socket()) as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def swift_status(site: Site, port: int, login: Login) -> int:
    """The answer of a new gateway to a user of the cloud."""
    processes = Background(Path())
    processes.start(site.name(), LOLIGO, "s3", "serve", "--listen", f"127.0.0.1:{port}")
    request = urllib.request.Request(f"http://127.0.0.1:{port}/swift/v1/AUTH_{login.project}")
    request.add_header("x-auth-token", login.token)
    try:
        wait_until("the gateway to listen", lambda: listens(port))
        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=LIMIT_SECONDS).status
    except urllib.error.HTTPError as error:
        return error.code
    finally:
        processes.stop_all()


@of("s3 join-cloud")
def s3_join_cloud(site: Site) -> Work:
    begin_without_s3(site)
    loligo("s3 init")
    admin = Login.administrator(site.folder)
    port = free_port()
    url = f"http://127.0.0.1:{port}"

    def leave_catalog() -> None:
        for service in admin.ok("GET", "/identity/v3/services")["services"]:
            if service["type"] in ("s3", "object-store"):
                admin.ok("DELETE", f"/identity/v3/services/{service['id']}")

    def state() -> str | None:
        """Clients must find no gateway in the catalog that refuses them."""
        endpoints = [found for found in admin.ok("GET", "/identity/v3/endpoints")["endpoints"] if found["url"].startswith(url)]
        if endpoints and swift_status(site, port, admin) >= 300:
            return "refuses the cloud's users"
        return "joined" if len(endpoints) == 4 else None

    site.cleanups.callback(leave_catalog)
    return Work(["s3 join-cloud --dir", site.folder, "--endpoint", url], state, "joined", most_points=15)
