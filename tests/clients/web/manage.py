"""See manage.sh."""

from cluster import ceph, check, loligo, printed_url
from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium

expect.set_options(timeout=TIMEOUT_MS)
URL, IQN = printed_url(), "iqn.2025-01.org.example:one"

with chromium() as browser:
    page, main = browser.page, browser.page.locator("main")

    def log_in(user, key):
        page.goto(f"{URL}login")
        browser.submit({"Ceph user": user, "Key": key.strip()})

    print("-- a viewer changes nothing")
    log_in("viewer", loligo("ceph", "auth", "get-or-create-key", "client.viewer", "mon", "allow r"))
    browser.go("Pools")
    browser.click("Create pool")
    browser.submit({"Name": "disks"})
    expect(main).to_contain_text("has no right")
    for name in "Disks", "Stores", "Schedules", "Alerts":
        browser.go(name)
        expect(main).to_contain_text("has no right")
    browser.errors[:] = [error for error in browser.errors if "403" not in error]

    print("-- pools, a file system and an export")
    log_in("admin", loligo("ceph", "auth", "get-key", "client.admin"))
    for name in "disks", "iscsi", "disks":
        browser.go("Pools")
        browser.click("Create pool")
        browser.submit({"Name": name, "Copies": "2"})
    expect(main).to_contain_text("A pool has this name")
    check(browser, "new-pool")
    assert ceph("osd", "pool", "get", "disks", "size")["size"] == 2
    assert list(ceph("osd", "pool", "application", "get", "disks")) == ["rbd"]
    browser.go("File systems")
    browser.click("Create file system")
    browser.submit({"Name": "cephfs"})
    browser.sees(".form .error", "has this name")
    browser.submit({"Name": "files"})
    browser.sees("tbody", "files")
    loligo("rbd", "create", "-s", "8M", "disks/one")
    browser.go("iSCSI exports")
    browser.click("Export an image")
    browser.submit({"IQN": IQN, "Image": "disks/one", "CHAP user": "host1"})
    expect(main).to_contain_text("shown only this once")
    assert "host1" in loligo("iscsi", "export", "ls")
    browser.go("iSCSI exports")
    check(browser, "exports")
    browser.click("Remove")
    browser.submit()
    assert IQN not in loligo("iscsi", "export", "ls")

    print("-- an NFS export")
    loligo("ceph", "nfs", "cluster", "create", "shares", "--ingress", "--virtual-ip", "192.0.2.9")
    browser.go("NFS exports")
    expect(browser.row("192.0.2.9")).to_contain_text("nobody")
    browser.click("Export a folder")
    browser.submit({"File system": "cephfs", "Folder": "/none", "Mounted as": "/<b>", "Clients": "192.0.2.0/24, a.test"})
    expect(main).to_contain_text("/none does not exist")
    browser.submit({"Folder": "/"})
    expect(browser.row("/<b>")).to_contain_text("192.0.2.0/24, a.test: rw")
    check(browser, "nfs")
    assert ceph("nfs", "export", "info", "shares", "/<b>")["clients"][0]["squash"] == "root"
    browser.click("Export a folder")
    browser.submit({"Folder": "/", "Mounted as": "/<b>", "Clients": "a.test"})
    browser.sees("#about-pseudo", "An export is mounted by this path")

    print("-- an open form does not remove the export that has got its export's id meanwhile")
    browser.go("NFS exports")
    browser.click("Remove")
    loligo("ceph", "nfs", "export", "rm", "shares", "/<b>")
    loligo("ceph", "fs", "subvolume", "create", "cephfs", "projects")
    folder = loligo("ceph", "fs", "subvolume", "getpath", "cephfs", "projects").strip()
    clients = "192.0.2.0/24,198.51.100.0/24,203.0.113.0/24"
    loligo("ceph", "nfs", "export", "create", "cephfs", "shares", "/next", "cephfs", folder, "--client_addr", clients)
    browser.submit()
    assert ceph("nfs", "export", "ls", "shares") == ["/next"]
    browser.errors[:] = [error for error in browser.errors if "404" not in error]
    browser.go("NFS exports")
    expect(main.get_by_role("link", name="Remove")).to_be_in_viewport(ratio=1)
    browser.click("Remove")
    browser.submit()
    assert ceph("nfs", "export", "ls", "shares") == []

    print("-- a schedule and a target")
    browser.go("Schedules")
    browser.click("Schedule snapshots")
    page.get_by_label("disks/one").check()
    browser.submit({"Name": "nightly", "Another selector": "disks"})
    expect(main).to_contain_text("selects nothing")
    browser.submit({"Another selector": ""})
    browser.click("Run now")
    browser.sees("tbody", "1 snapshot made")
    check(browser, "schedules")
    assert "scheduled-nightly" in loligo("rbd", "snap", "ls", "disks/one")
    browser.go("Alerts")
    browser.click("Add a webhook")
    browser.submit({"Name": "chat", "URL": "http://127.0.0.1:1/hidden-path"})
    assert "chat" in loligo("notify", "list") and "hidden-path" not in page.content()
    browser.click("Remove")
    browser.submit()
    assert "chat" not in loligo("notify", "list")

audit = loligo("ceph", "log", "last", "1000", "debug", "*")
changes = '"client.admin" adds the alert target "chat"', f'removes the iSCSI export "{IQN}"'
for words in "osd pool create", "fs volume create", *changes:
    assert words in audit, words
assert "hidden-path" not in audit
