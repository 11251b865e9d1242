"""Orders work on the disks of the host ceph2, for the lab's story `page_disks`. The administrator's key is on stdin.

usage: disks.py URL BUTTON OUTCOME [DISK]
"""

import sys

from playwright.sync_api import expect

from harness.browser import chromium

url, button, outcome, *disk = sys.argv[1:]
with chromium(ignore_https_errors=True) as browser:
    browser.page.goto(url)
    browser.submit({"Ceph user": "admin", "Key": sys.stdin.read()})
    browser.go("Disks")
    host = browser.page.locator("section").filter(has=browser.page.get_by_role("heading", name="ceph2"))
    for name in disk:
        expect(host.locator("tr").filter(has_text=name).filter(has_text="Free")).to_be_visible(timeout=30_000)
    browser.audit()
    browser.click(button, host)
    browser.submit({"New disk": disk[0]} if disk else {})
    expect(host.locator(".notice:not(.busy)")).to_contain_text(outcome, timeout=180_000)
