"""Search, order and pages of a long list of servers, and their times beside Horizon's. usage: lists.py CLOUD_DIR SERVERS"""

import html
import re
import statistics
import sys
import threading
import time
from collections.abc import Callable

import requests
from horizon_server import horizon
from o_http import IMAGES, Cloud, openrc, same, wait

from harness.dashboard import Client

BATCH, PAGE = 100, 100
admin, login, count = Cloud(sys.argv[1]), openrc(sys.argv[1]), int(sys.argv[2])


def boot(name: str, flavor: str, networks: object) -> None:
    server = {"name": name, "imageRef": image, "flavorRef": flavor, "networks": networks, "min_count": BATCH}
    status, body = admin.ask("POST", "/compute/v2.1/servers", {"server": server}, {"openstack-api-version": "compute 2.79"})
    assert status == 202, body


def pages(query: str, direction: str) -> tuple[list[list[str]], str]:
    """The names on each page in one direction, and the last page's query."""
    found = []
    while True:
        page = client.ask(f"/dashboard/servers{query}")[1]
        found.append(re.findall(r'aria-label="Select ((?:App|Web)[^"]*)"', page))
        if not (link := re.search(f'rel="{direction}" href="([^"]*)"', page)):
            return found, query
        query = html.unescape(link[1])


def measure(label: str, rows: int, get: Callable[[], str]) -> None:
    """Each page must have so many of the active servers, with their addresses. The first one warms up."""
    times = []
    for _ in range(10):
        began = time.perf_counter()
        page = get()
        times.append(1000 * (time.perf_counter() - began))
        same((label, len(set(re.findall(r"App-\d+", page))), len(set(re.findall(r"\b10\.9\.0\.\d+", page)))), (label, rows, rows))
    print(f"-- {count} servers, {label}: median {statistics.median(times[1:]):.1f} ms, most {max(times[1:]):.1f} ms")


admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{admin.project}", {"quota_set": {"instances": -1, "cores": -1, "ram": -1}})
image = admin.ok("POST", IMAGES, {"name": "none", "disk_format": "raw", "container_format": "bare"})["id"]
admin.ok("PUT", f"{IMAGES}/{image}/file", b"no guest" * 512)
network = admin.ok("POST", "/network/v2.0/networks", {"network": {"name": "apps"}})["network"]["id"]
admin.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.9.0.0/24", "ip_version": 4}})
# No host has room for the huge flavor, so its servers cost no disks. The newest page is of active ones.
for flavor, ram in [("huge", 1 << 24), ("small", 64)]:
    admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"id": flavor, "name": flavor, "ram": ram, "disk": 1, "vcpus": 1}})
for batch in range(count // BATCH - 1):
    boot(f"Web.{batch:02}", "huge", "none")
boot("App", "small", [{"uuid": network}])
newest = f"/compute/v2.1/servers/detail?limit={PAGE}"
wait("the servers", lambda: {server["status"] for server in admin.ok("GET", newest)["servers"]}, {"ACTIVE"})

client = Client(admin.address, login["OS_USERNAME"], login["OS_PASSWORD"])
expected = [f"Web.{batch:02}-{n + 1}" for batch in range(min(10, count // BATCH - 1)) for n in range(BATCH)]
forwards, last = pages("?q=web.0&sort=display_name&dir=desc", "next")
same([name for page in forwards for name in page], sorted(expected, reverse=True))
same(pages(last, "prev")[0][::-1], forwards)
same(pages("?q=web..1", "next")[0], [[]])
for query, rows in [("", PAGE), ("?sort=display_name", PAGE), ("?sort=vm_state", PAGE), ("?q=app", PAGE), ("?q=absent", 0)]:
    path = f"/dashboard/servers{query}"
    measure(path, rows, lambda path=path: client.ask(path)[1])

server = horizon(sys.argv[1])
threading.Thread(target=server.serve_forever, daemon=True).start()
root, session = f"http://127.0.0.1:{server.server_port}", requests.Session()
session.trust_env = False
session.get(f"{root}/auth/login/")
form = {"username": login["OS_USERNAME"], "password": login["OS_PASSWORD"], "region": "default"}
session.post(f"{root}/auth/login/", form | {"csrfmiddlewaretoken": session.cookies["csrftoken"]}, allow_redirects=False)
session.cookies["API_RESULT_PAGE_SIZE"] = str(PAGE)
measure("Horizon's /project/instances/", PAGE, lambda: session.get(f"{root}/project/instances/").text)
