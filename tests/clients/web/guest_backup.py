"""See guest_backup.sh."""

import os
from pathlib import Path

from o_http import Cloud, openrc, same
from playwright.sync_api import expect
from stewards import T, say, until

from harness.browser import DESK, PHONE, TIMEOUT_MS, Browser, chromium

OWN = os.environ["OWN"]
# Only the guest knows the file's content, and it tells its log.
USER_DATA = """#!/bin/sh
cat /proc/sys/kernel/random/uuid >/root/accounts; sync
echo "accounts has $(cat /root/accounts)"
(trap '' HUP; while [ -e /root/accounts ]; do sleep 1; done; sync; echo "accounts is deleted" >/dev/ttyS0) &
"""


def look(b: Browser, name: str) -> None:
    for size in PHONE, DESK:
        b.page.set_viewport_size(size)
        b.audit()
        if folder := os.environ.get("SCREENSHOTS"):
            b.page.screenshot(path=f"{folder}/{name}-{size['width']}.png", full_page=True)


def boot(b: Browser) -> None:
    say("a guest writes a file")
    b.go("Servers")
    b.click("Create server")
    b.submit({"Name": "ledger", "Image": "tiny", "Flavor": "m1.tiny", "User data": USER_DATA})
    b.sees(".title .badge", "Active")


def back_up(b: Browser) -> None:
    say("a store and a schedule")
    b.go("Operator")
    b.go("Stores")
    b.click("Add a folder")
    b.submit({"Name": "nas", "Folder": f"{T}/nas"})
    b.click("Schedule a backup")
    b.submit({"Name": "nightly"})
    for schedule in "nightly", "verify:nas":
        b.click("Run now", b.row(schedule))
        expect(b.row(schedule).locator(".badge")).to_have_text("OK", timeout=TIMEOUT_MS)

    b.go("Health")
    expect(b.row("nas").locator(".badge")).to_have_text("OK", timeout=TIMEOUT_MS)
    expect(b.row("nas").locator("time")).to_be_visible()
    look(b, "health")


def delete_file(b: Browser, log_url: str) -> None:
    say("the file is deleted at the console")
    b.click("Console")
    b.page.frame_locator("iframe").locator("html.noVNC_connected canvas").click()

    # The first line only opens the shell, which drops what is typed while it starts.
    def is_deleted() -> bool:
        b.page.keyboard.type("rm -f /root/accounts\n", delay=100)
        return "accounts is deleted" in b.page.request.get(log_url).text()

    until("the guest has deleted it", is_deleted, seconds=15)
    b.shot("guest-console")


def download_file(b: Browser) -> str:
    say("it comes out of the backup")
    b.click("Files")
    b.sees("td", "ext4")
    b.click("vda2")
    b.sees("td a", "root")
    b.click("root", b.page.locator("tbody"))
    b.sees("td", "accounts")
    look(b, "guest-files")

    with b.page.expect_download() as begun:
        b.row("accounts").get_by_role("link", name="Download").click()
    return Path(begun.value.path()).read_text()


with chromium() as browser:
    page = browser.page
    page.goto(f"http://{Cloud(OWN).address}/dashboard/")
    browser.submit({"User": "admin", "Password": openrc(OWN)["OS_PASSWORD"]})
    boot(browser)
    server_url = page.url

    browser.click("Log")
    browser.sees(".log", "is ready")
    log_url = page.url
    content = page.locator(".log").inner_text().split("accounts has ")[1].split()[0]

    back_up(browser)
    page.goto(server_url)
    delete_file(browser, log_url)
    page.goto(server_url)
    same(download_file(browser), f"{content}\n")
