"""usage: console.py CLOUD_DIR GUEST_DISK. See console.sh."""

import sys
from pathlib import Path

from harness import member_day
from harness.browser import chromium
from harness.cloud import Login
from harness.dashboard import Client, add_member
from harness.wait import wait_until

IS_LIT = "c => c.width > 0 && c.getContext('2d').getImageData(0, 0, c.width, c.height).data.some((v, i) => i % 4 < 3 && v)"


def watch_guest(b):
    b.click("Log")
    b.sees(".log", "is ready")
    b.audit()
    b.shot("log")

    b.click("server <")
    b.click("Console")
    screen = b.page.frame_locator("iframe").locator("html.noVNC_connected canvas")
    wait_until("the guest's screen", lambda: screen.evaluate(IS_LIT))
    b.audit()
    b.shot("console")


admin = Login.administrator(Path(sys.argv[1]))
add_member(admin, "alice", f"p {member_day.ODD}")
add_member(admin, "bob")
public = {resource["id"] for resource in admin.all("image") + admin.ok("GET", "/network/v2.0/networks")["networks"]}

with chromium() as b:
    member_day.log_in(b, admin.address, "alice")
    member_day.upload_image(b, Path(sys.argv[2]))
    member_day.create_network(b)
    member_day.create_server(b)
    watch_guest(b)
    member_day.add_volume(b)

    pages = member_day.crawl(Client(admin.address, "alice"))
    member_day.assert_hidden(Client(admin.address, "bob"), pages, public)
    member_day.delete_server_and_its_parts(b)
