"""The operator's pages of a cloud with four OSDs and two hosts. The long form adds a drain, axe-core and an outage."""

import json
import os
import signal

from cluster import FOLDER, ODD, STORAGE_PAGES, ceph, check, loligo, printed_url, send
from o_http import Cloud, openrc, wait
from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium
from harness.dashboard import PASSWORD

expect.set_options(timeout=TIMEOUT_MS)
IS_LONG = bool(os.environ.get("LOLIGO_LONG"))
URL = printed_url()
admin = Cloud(FOLDER)


def server(id):
    return admin.ok("GET", f"/compute/v2.1/servers/{id}")["server"]


def boot(name, **source):
    body = {"name": name, "flavorRef": flavor, "networks": "none", **source}
    _, made = admin.ask("POST", "/compute/v2.1/servers", {"server": body}, {"openstack-api-version": "compute 2.60"})
    return admin.until("server", made["server"]["id"], "ACTIVE")["id"]


def placement(pool, image):
    """The number of an image's data objects, and the acting sets of those and its metadata by PG."""
    id = json.loads(loligo("rbd", "info", f"{pool}/{image}", "--format=json"))["id"]
    names = loligo("rados", "-p", pool, "ls").split()
    data = [name for name in names if name.startswith(f"rbd_data.{id}.")]
    # A parent is read at its snapshot, whose object map has a longer name.
    object_map = max((name for name in names if name.startswith(f"rbd_object_map.{id}")), key=len)
    found = [ceph("osd", "map", pool, name) for name in [*data, f"rbd_header.{id}", object_map]]
    return len(data), {one["pgid"]: one["acting"] for one in found}


def log_in(user, password):
    page.goto(URL)
    browser.submit({"User": user, "Password": password})


def click(*names):
    for name in names:
        with page.expect_navigation():
            page.get_by_role("link", name=name, exact=True).first.click()


def row(text):
    return main.get_by_role("row").filter(has_text=text)


# Only the pool of images is on osd.3. So a server can be there only by its disk's parent.
ceph("osd", "crush", "rm-device-class", "osd.0", "osd.1", "osd.2")
ceph("osd", "crush", "set-device-class", "three", "osd.0", "osd.1", "osd.2")
ceph("osd", "crush", "rule", "create-replicated", "three", "default", "osd", "three")
for pool in ("vms", "volumes"):
    ceph("osd", "pool", "set", pool, "crush_rule", "three")
ceph("osd", "pool", "set", "images", "size", "4")
wait("PGs", lambda: [s["state_name"] for s in ceph("status")["pgmap"]["pgs_by_state"]], ["active+clean"])

flavor = admin.ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": ODD, "ram": 64, "vcpus": 1, "disk": 1}})["flavor"]["id"]
image = admin.ok("POST", "/image/v2/images", {"name": "i", "disk_format": "raw", "container_format": "bare"})["id"]
admin.ok("PUT", f"/image/v2/images/{image}/file", b"data" * (5 << 20))
clone = boot(ODD, imageRef=image)
volume = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 1, "name": "data"}})["volume"]["id"]
admin.until("volume", volume, "available")
admin.ok("POST", f"{admin.paths['volume']}/{volume}/action", {"os-set_bootable": {"bootable": True}})
root = {"source_type": "volume", "destination_type": "volume", "uuid": volume, "boot_index": 0}
apart = boot("apart", block_device_mapping_v2=[root])

with chromium() as browser:
    page, main = browser.page, browser.page.locator("main")
    log_in("admin", openrc(FOLDER)["OS_PASSWORD"])

    print("-- a project, its quota, and a user with a role")
    click("Operator", "Projects", "Create project")
    browser.submit({"Name": ODD})
    project = page.url.rsplit("/", 1)[1]
    click("Set quotas")
    if IS_LONG:
        check(browser, "operator-quotas")
    browser.submit({"Servers": "3", "Backups' space (GiB)": "7", "Routers": "-1"})
    for label, limit in [("Servers", "of 3"), ("Backups' space", "of 7"), ("Routers", "no limit")]:
        expect(main.locator(".meter", has_text=label)).to_contain_text(limit)
    click("Users", "Create user")
    browser.submit({"Name": ODD, "Password": PASSWORD})
    user = page.url.rsplit("/", 1)[1]
    click("Add role")
    main.get_by_label("Project").select_option(project)
    browser.submit()
    expect(row(ODD)).to_contain_text("member")

    host = server(clone)["OS-EXT-SRV-ATTR:host"]
    if IS_LONG:
        print("-- a host is drained, and a server migrates back")
        click("Hosts", host, "Drain")
        browser.submit()
        expect(main).to_contain_text("No servers.")
        browser.click("Enable")
        expect(main.locator("header")).to_contain_text("Up")
        admin.until("server", clone, "ACTIVE")
        page.goto(f"{URL}admin/servers/{clone}")
        click("Migrate")
        main.get_by_label("Target host").select_option(host)
        browser.submit()
        expect(main.locator(".facts")).to_contain_text(host)

    print("-- a server's page agrees with the objects in RADOS")
    page.goto(f"{URL}admin/servers/{clone}")
    acting = {}
    for pool, name in [("vms", f"{clone}_disk"), ("images", image)]:
        objects, pgs = placement(pool, name)
        expect(row(name).get_by_role("cell").nth(3)).to_have_text(str(objects))
        expect(row(name).get_by_role("cell").nth(4)).to_have_text(str(len(pgs)))
        acting.update(pgs)
    for osd in range(4):
        expect(row(f"osd.{osd}").get_by_role("cell").last).to_have_text(str(sum(osd in a for a in acting.values())))

    print("-- an OSD is killed")
    click("Health")
    expect(main).to_contain_text("4 of 4 up")
    page.evaluate("window.notReloaded = true")
    send("osd.3", signal.SIGKILL)
    expect(main).to_contain_text("Servers on osd.3, which is down")
    expect(row(ODD)).to_contain_text("Fewer copies")
    expect(main.get_by_role("link", name="All 1")).to_be_visible()
    assert page.evaluate("window.notReloaded")
    ceph("osd", "out", "3")
    page.goto(f"{URL}storage/osds/3")
    expect(main.locator("header")).to_contain_text("Down and out")
    expect(row(ODD)).to_contain_text("Fewer copies")
    expect(row("apart")).to_have_count(0)
    page.goto(f"{URL}storage/osds/0")
    expect(row("apart")).to_contain_text("All copies")

    print("-- names stay text, and all pages are accessible")
    named = ["storage/", "storage/servers", "storage/osds/3", f"admin/hosts/{host}", f"admin/servers/{clone}"]
    named += ["admin/users", "admin/projects", f"admin/users/{user}", f"admin/projects/{project}"]
    named += [f"admin/users/{user}/delete", f"admin/users/{user}/roles", f"admin/servers/{clone}/migrate"]
    paths = [*named, "admin/hosts", "admin/changes", "admin/members", f"admin/servers/{apart}", f"admin/hosts/{host}/drain"]
    for number, path in enumerate(paths):
        page.goto(URL + path)
        if path in named:
            expect(main).to_contain_text(ODD)
        if IS_LONG:
            check(browser, f"operator-{number}")
    # The cloud's Ceph user may read all that the pages show.
    for path in STORAGE_PAGES:
        page.goto(f"{URL}storage/{path}")
        expect(main.locator(".notice.bad, .notice.busy")).to_have_count(0)

    print("-- changes read as sentences, and their table fits the window")
    long_name = "w" * 200
    network = admin.ok("POST", "/network/v2.0/networks", {"network": {"name": long_name}})["network"]["id"]
    admin.ok("DELETE", f"/network/v2.0/networks/{network}")
    admin.ask("POST", f"/compute/v2.1/servers/{apart}/action", {"os-start": None})
    click("Changes")
    assert main.locator(".scroll").evaluate("e => e.scrollWidth <= e.clientWidth"), "FAILED: a column is cut off"
    sentences = [f"created network {long_name}", f"deleted network {long_name}", "tried to start server apart"]
    for sentence in [*sentences, "created server apart", f"created user {ODD}", f"changed the roles of project {ODD}"]:
        expect(row(sentence)).to_contain_text("admin")
    browser.shot("changes")
    expect(row(f"/compute/hosts/{host}/drain" if IS_LONG else "v2.1/os-quota-sets/")).to_contain_text("admin")

    if IS_LONG:
        print("-- a cluster that does not answer shows as such, and holds up no other page")
        click("Health")
        send("mon.a", signal.SIGSTOP)
        expect(main).to_contain_text("The cluster does not answer.")
        page.goto(f"{URL}admin/servers/{clone}")
        expect(main.locator("header")).to_contain_text("Active")
        send("mon.a", signal.SIGCONT)

    print("-- a member reaches nothing of the operator's")
    browser.go("Log out")
    log_in(ODD, PASSWORD)
    expect(page.get_by_role("button", name="Log out")).to_be_visible()
    expect(page.get_by_role("link", name="OSDs")).to_have_count(0)
    csrf = {"csrf": page.locator("[name=csrf]").first.input_value()}
    for path in [*paths, *(f"storage/{path}" for path in STORAGE_PAGES)]:
        for response in (page.request.get(URL + path), page.request.post(URL + path, form=csrf)):
            assert response.status in (403, 404), (path, response.status)
            assert "osd." not in response.text() and host not in response.text(), path
