"""Search, order and pages of a long list of servers, and the time that they take. usage: lists.py CLOUD_DIR SERVERS"""

import html
import re
import statistics
import sys
import time

from members import Client, address
from o_http import IMAGES, Cloud, openrc, same

BATCH = 250
admin, login, count = Cloud(sys.argv[1]), openrc(sys.argv[1]), int(sys.argv[2])
unlimited = {"instances": -1, "cores": -1, "ram": -1}
admin.ok("PUT", f"/compute/v2.1/os-quota-sets/{admin.project}", {"quota_set": unlimited})
image = admin.ok("POST", IMAGES, {"name": "none", "disk_format": "raw", "container_format": "bare"})["id"]
admin.ok("PUT", f"{IMAGES}/{image}/file", b"no guest" * 512)
# No host has room for this flavor, so the servers cost no disks.
admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"id": "huge", "name": "huge", "ram": 1 << 24, "disk": 1, "vcpus": 1}})
for batch in range(count // BATCH):
    server = {"name": f"Web.{batch:02}", "imageRef": image, "flavorRef": "huge", "networks": "none", "min_count": BATCH}
    status, body = admin.ask("POST", "/compute/v2.1/servers", {"server": server}, {"openstack-api-version": "compute 2.79"})
    assert status == 202, body
client = Client(address(admin), login["OS_USERNAME"], login["OS_PASSWORD"])


def names(query: str) -> list[str]:
    """Those of all pages."""
    found = []
    while query:
        page = client.ask(f"/dashboard/servers{query}")[1]
        found += re.findall(r'aria-label="Select (Web[^"]*)"', page)
        query = html.unescape("".join(re.findall(r'rel="next" href="([^"]*)"', page)))
    return found


same(names("?q=web.01&sort=display_name&dir=desc"), sorted((f"Web.01-{n + 1}" for n in range(BATCH)), reverse=True))
same(names("?q=web..1"), [])
for query in ["", "?sort=display_name", "?sort=vm_state&dir=desc", "?q=web.00", "?q=absent"]:
    times = []
    for _ in range(9):
        began = time.perf_counter()
        same(client.ask(f"/dashboard/servers{query}")[0], 200)
        times.append(1000 * (time.perf_counter() - began))
    print(f"-- {count} servers, /dashboard/servers{query}: median {statistics.median(times):.1f} ms, least {min(times):.1f} ms")
