"""A member's day on the web page, by clicks alone. usage: member.py CLOUD_DIR SCRATCH_DIR [GUEST_DISK]

With a disk that boots, the day includes the guest's console and log.
"""

import html
import os
import pathlib
import re
import sys

from o_http import IMAGES, Cloud, same, wait
from playwright.sync_api import expect

from harness.browser import DESK, PHONE, TIMEOUT_MS, Browser, chromium
from harness.dashboard import PASSWORD, Client, add_member, links

IS_LONG = bool(os.environ.get("LOLIGO_LONG"))
# Markup, quotes, a template's braces and right-to-left text.
ODD = "<img src=x onerror=alert(1)>\"'&amp;{{7}}{project} \u202eשלום"
ID = r"[0-9a-f]{8}-[0-9a-f-]{27}"
LISTS = ["servers", "images", "keys", "volumes", "snapshots", "backups", "networks", "routers", "groups", "floating"]
LISTS += ["balancers"]


def log_in(b: Browser, host: str) -> None:
    b.page.goto(f"http://{host}/dashboard/")
    b.submit({"User": "alice", "Password": "wrong"})
    b.sees("[role=alert]", "is wrong")
    b.shot("login")
    b.submit({"Password": PASSWORD})
    b.sees(".empty", "Upload an image")
    sizes = b.page.evaluate("performance.getEntries().map(entry => entry.encodedBodySize ?? 0)")
    print(f"-- the first page has {sum(sizes)} bytes")
    assert 10_000 < sum(sizes) < 100_000


def boot(b: Browser, disk: pathlib.Path) -> None:
    b.go("Images")
    b.click("Upload image")
    b.fill({"Name": f"image {ODD}"})
    b.page.get_by_label("File").set_input_files(disk)
    expect(b.page.get_by_label("Format")).to_have_value("raw", timeout=TIMEOUT_MS)
    b.fill({"Format": "qcow2"})
    b.page.locator(".form button").click()
    b.sees(".form .error", "refused")
    b.submit({"Format": "raw"})
    b.sees(".title .badge", "Active")

    b.go("Networks")
    b.click("Create network")
    b.submit({"Name": f"network {ODD}", "Address range": "10.0.0.0/33"})
    same(b.page.locator("[aria-invalid]:focus").input_value(), "10.0.0.0/33")
    same(b.page.get_by_label("Name", exact=True).input_value(), f"network {ODD}")
    b.shot("wrong")
    b.submit({"Address range": "10.9.0.0/24"})

    b.go("Overview")
    b.click("Create server")
    b.audit()
    b.submit({"Name": f"server {ODD}", "Image": "image", "Flavor": "m1.tiny"})
    b.sees(".title .badge", "Active")
    same(b.page.locator("h1").text_content(), f"server {ODD}")


def watch_guest(b: Browser) -> None:
    b.click("Log")
    b.sees(".log", "is ready")
    b.audit()
    b.shot("log")
    b.click("server <")
    b.click("Console")
    screen = b.page.frame_locator("iframe").locator("html.noVNC_connected canvas")
    is_lit = "c => c.width > 0 && c.getContext('2d').getImageData(0, 0, c.width, c.height).data.some((v, i) => i % 4 < 3 && v)"
    wait("the guest's screen", lambda: screen.evaluate(is_lit), True)
    b.audit()
    b.shot("console")


def add_volume(b: Browser) -> None:
    b.go("Volumes")
    b.click("Create volume")
    b.submit({"Name": f"volume {ODD}"})
    b.sees(".title .badge", "Available")
    b.go("Servers")
    b.click("server <")
    b.click("Attach volume")
    b.submit()
    b.sees("td .badge", "In use")
    b.shot("server")
    b.click("volume <")
    b.click("Take snapshot")
    b.submit({"Name": f"snapshot {ODD}"})
    b.sees("td .badge", "Available")


def tells_namesakes_apart(b: Browser) -> None:
    """A rule does not guess which of two groups with one name it admits."""
    urls = []
    for _ in range(2):
        b.go("Security groups")
        b.click("Create security group")
        b.submit({"Name": "twin"})
        urls.append(b.page.url)
    ids = [url.rsplit("/", 1)[1] for url in urls]

    b.click("Add rule")
    b.submit({"Other side": "twin"})
    b.sees(".form", "Several security groups have this name")
    b.submit({"Other side": ids[1]})
    b.sees(f"td a[href$='{ids[1]}']", "twin")

    for url in reversed(urls):
        b.page.goto(url)
        b.more("Delete")
        b.submit()


def build_more(b: Browser) -> None:
    b.click("Back up")
    b.submit({"Name": f"backup {ODD}"})
    b.sees("tr:has-text('backup') .badge", "Available")
    b.go("Routers")
    b.click("Create router")
    b.submit({"Name": f"router {ODD}"})
    b.click("Connect subnet")
    b.submit()
    b.go("Security groups")
    b.click("Create security group")
    b.submit({"Name": f"group {ODD}", "Description": ODD})
    b.click("Add rule")
    b.submit({"Ports": "8000-8080"})
    b.sees("td", "8000-8080")
    tells_namesakes_apart(b)
    b.go("Keys")
    b.click("Add key")
    b.submit({"Name": "new"})
    b.sees(".log", "PRIVATE KEY")
    b.go("Servers")
    b.click("server <")
    b.more("Add floating IP")
    b.submit()
    same(b.page.locator(".facts dd").first.locator("code").count(), 2)
    b.more("Set security groups")
    b.page.get_by_label("group <").check()
    b.submit()
    b.sees(".facts", "group <")
    for action, state in [("Stop", "Shutoff"), ("Start", "Active")]:
        b.click(action)
        b.submit()
        b.sees(".title .badge", state)


def follows_changes(b: Browser, admin: Cloud) -> None:
    """A change by another client shows without a reload, and the selection stays."""
    b.go("Servers")
    b.page.get_by_label("Select server").check()
    server = admin.ok("GET", "/compute/v2.1/servers?all_tenants=1")["servers"][0]["id"]
    admin.ok("POST", f"/compute/v2.1/servers/{server}/action", {"os-resetState": {"state": "error"}})
    b.sees("td .badge", "Error")
    b.sees(".strip", f"server {ODD}")
    assert b.page.get_by_label("Select server").is_checked()
    b.audit()
    b.shot("failed")
    admin.ok("POST", f"/compute/v2.1/servers/{server}/action", {"os-resetState": {"state": "active"}})
    b.sees("td .badge", "Active")


def uses_keyboard(b: Browser) -> None:
    """Searches, ticks a row, and asks for its deletion."""
    keys = b.page.keyboard
    b.go("Volumes")
    keys.press("/")
    keys.type("VOLUME <")
    with b.page.expect_navigation():
        keys.press("Enter")
    for key, target, press in [("Tab", "Skip to", "Enter"), ("Tab", "Select volume", "Space"), ("Shift+Tab", "Delete", "Enter")]:
        for _ in range(20):
            keys.press(key)
            if b.page.evaluate("document.activeElement.ariaLabel ?? document.activeElement.textContent").startswith(target):
                break
        else:
            raise AssertionError(f"FAILED: the keyboard does not reach {target}")
        keys.press(press)
    b.sees(".subjects", f"volume {ODD}")


def crawl(alice: Client) -> dict[str, str]:
    """Every page that links lead to. Names are text on each."""
    pages, todo = {}, {"/dashboard/"}
    while todo:
        url = todo.pop()
        status, pages[url] = alice.ask(url)
        same((url, status), (url, 200))
        assert "<img src=x" not in pages[url] and "\"'&" not in pages[url], url
        assert "default-src 'none'" in alice.headers["content-security-policy"]
        todo |= links(pages[url]) - pages.keys()
    return pages


def shows_what_is_not_its_own(alice: Client, admin: Cloud) -> None:
    """Another project's network and image have no buttons that would be refused."""
    public = admin.ok("GET", "/network/v2.0/networks?router:external=true")["networks"][0]["id"]
    page = alice.ask(f"/dashboard/networks/{public}")[1]
    assert "subnets are hidden" in page and "No subnets" not in page, "FAILED: hidden subnets show as none"
    same({url for url in links(page) if public in url}, set())
    image = admin.ok("POST", IMAGES, {"name": "for all", "visibility": "public"})["id"]
    status, page = alice.ask(f"/dashboard/images/{image}")
    same((status, "images/delete" in page), (200, False))
    admin.ok("DELETE", f"{IMAGES}/{image}")


def shows_port_forwardings(bob: Client, admin: Cloud, project: str) -> None:
    def make(kind: str, **fields: object) -> dict:
        return admin.ok("POST", f"/network/v2.0/{kind}s", {kind: {"project_id": project, **fields}})[kind]

    public = admin.ok("GET", "/network/v2.0/networks?router:external=true")["networks"][0]["id"]
    network = make("network")["id"]
    subnet = make("subnet", network_id=network, ip_version=4, cidr="10.7.0.0/24")["id"]
    router = make("router", external_gateway_info={"network_id": public})["id"]
    admin.ok("PUT", f"/network/v2.0/routers/{router}/add_router_interface", {"subnet_id": subnet})
    port = make("port", network_id=network, fixed_ips=[{"ip_address": "10.7.0.9"}])["id"]
    address = make("floatingip", floating_network_id=public)["id"]
    rule = {"protocol": "tcp", "external_port": 2222, "internal_port": 22}
    rule |= {"internal_port_id": port, "internal_ip_address": "10.7.0.9"}
    admin.ok("POST", f"/network/v2.0/floatingips/{address}/port_forwardings", {"port_forwarding": rule})
    assert "TCP 2222 → 10.7.0.9:22" in bob.ask("/dashboard/floating")[1], "FAILED: a port forwarding does not show"


def shows_a_balancer(b: Browser, bob: Client, admin: Cloud, project: str) -> None:
    network = admin.ok("POST", "/network/v2.0/networks", {"network": {"project_id": project}})["network"]["id"]
    admin.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "ip_version": 4, "cidr": "10.6.0.0/24"}})
    members = [{"name": f"member {ODD}", "address": "10.6.0.9", "protocol_port": 80, "weight": 0}]
    pool = {"name": ODD, "protocol": "TCP", "lb_algorithm": "ROUND_ROBIN", "members": members}
    listeners = [{"name": ODD, "protocol": "TCP", "protocol_port": 80, "default_pool": pool}]
    new = {"name": f"balancer {ODD}", "project_id": project, "vip_network_id": network, "listeners": listeners}
    api = "/load-balancer/v2/lbaas/loadbalancers"
    made = admin.ok("POST", api, {"loadbalancer": new})["loadbalancer"]["id"]
    b.go("Load balancers")
    b.click("balancer <")
    b.sees(".title .badge", "Online")
    b.sees("tr:has-text('member <img') .badge", "Draining")
    b.shot("balancer")
    same(bob.ask(f"/dashboard/balancers/{made}")[0], 404)
    admin.ok("DELETE", f"{api}/{made}?cascade=true")
    admin.ok("DELETE", f"/network/v2.0/networks/{network}")


def keeps_strangers_out(bob: Client, pages: dict[str, str], public: set[str]) -> None:
    own = [url for url in pages if (ids := re.findall(ID, url)) and ids[0] not in public and "/new?" not in url]
    assert len(own) > 20, own
    for url in own:
        for form in [None, {"name": "taken", "size": "9"}]:
            status, text = bob.ask(url, form)
            same((url, status, "onerror" in text), (url, 404, False))
    for url in ["", *LISTS, "servers/new", "volumes/new"]:
        status, text = bob.ask(f"/dashboard/{url}?all_tenants=1&q=o%26all_tenants=1")
        same((url, status, "onerror" in text, "/admin/" in text), (url, 200, False, False))
        assert "onerror" not in bob.ask(f"/dashboard/{url}")[1], url
    for url in ["admin/", "admin/hosts", "storage/", "%61dmin/"]:
        same(bob.ask(f"/dashboard/{url}")[0], 403)


def guards_the_session(alice: Client, bob: Client, projects: list[str]) -> None:
    form = {"name": "forged"}
    for token in ["", bob.csrf]:
        same(alice.ask("/dashboard/groups/new", form | {"csrf": token})[0], 403)
    same(alice.ask("/dashboard/groups/new", form, {"sec-fetch-site": "same-site"})[0], 403)
    assert "forged" not in alice.ask("/dashboard/groups")[1]
    bob.ask("/dashboard/projects", {"project": projects[0]})
    assert "set-cookie" not in bob.headers
    former = bob.cookie
    same(bob.ask("/dashboard/projects", {"project": projects[2]})[0], 303)
    assert "HttpOnly" in bob.headers["set-cookie"]
    same(bob.ask("/dashboard/", headers={"cookie": former})[0], 303)
    assert "<bdi>second</bdi>" in bob.ask("/dashboard/")[1]
    cookie = bob.cookie
    same(bob.ask("/dashboard/logout", {})[0], 303)
    bob.cookie = cookie
    same((bob.ask("/dashboard/keys")[0], bob.headers["location"]), (303, "/dashboard/login?next=%2Fdashboard%2Fkeys"))
    bob.ask("/dashboard/login")
    bob.ask("/dashboard/login?next=//example.org/", {"user": "bob", "password": PASSWORD, "domain": "Default"})
    same(bob.headers["location"], "/dashboard/")
    bob.ask("/dashboard/password")
    assert "present password is wrong" in bob.ask("/dashboard/password", {"original": "wrong", "password": ODD})[1]
    # The link that led to the form must not choose the password.
    same(bob.ask("/dashboard/password?password=planted", {"original": PASSWORD, "password": ODD})[0], 303)
    Client(bob.host, "bob", ODD)


def tour(b: Browser, host: str, pages: dict[str, str]) -> None:
    """axe-core on one page of each form: light at a desk, and dark on a phone."""
    for shape, url in sorted({re.sub(ID, "ID", url): url for url in pages}.items()):
        b.page.goto(f"http://{host}{url}")
        for size, colors in [(PHONE, "dark"), (DESK, "light")]:
            b.page.set_viewport_size(size)
            b.page.emulate_media(color_scheme=colors)
            b.audit()
            b.shot(colors + re.sub(r"\W+", "-", shape))


def delete_all(b: Browser, title: str, name: str) -> None:
    b.go(title)
    b.page.locator("tbody tr", has_text=name).get_by_role("checkbox").check()
    b.click("Delete")
    assert name in b.page.locator(".subjects").text_content()
    b.submit()
    same(b.page.locator("h1").text_content(), title)
    b.page.locator("tbody tr", has_text=name).wait_for(state="detached")


def main(folder: str, scratch: str, guest: str = "") -> None:
    admin = Cloud(folder)
    host = admin.address
    projects = [add_member(admin, "alice", f"p {ODD}"), add_member(admin, "bob"), add_member(admin, "bob", "second")]
    public = {network["id"] for network in admin.ok("GET", "/network/v2.0/networks")["networks"]}
    public |= {image["id"] for image in admin.all("image")}
    disk = pathlib.Path(guest or f"{scratch}/disk.raw")
    if not guest:
        # More than the server reads of a stranger's file that it refuses.
        disk.write_bytes(b"no guest".ljust(80 << 20, b"\0"))
    with chromium() as b:
        log_in(b, host)
        boot(b, disk)
        if guest:
            watch_guest(b)
        add_volume(b)
        if IS_LONG:
            build_more(b)
            uses_keyboard(b)
        follows_changes(b, admin)
        alice, bob = Client(host, "alice"), Client(host, "bob")
        pages = crawl(alice)
        assert f"snapshot {ODD}" in html.unescape(pages["/dashboard/snapshots"])
        print(f"-- {len(pages)} pages")
        keeps_strangers_out(bob, pages, public)
        shows_what_is_not_its_own(alice, admin)
        shows_port_forwardings(bob, admin, projects[1])
        shows_a_balancer(b, bob, admin, projects[0])
        guards_the_session(alice, bob, projects)
        if IS_LONG:
            tour(b, host, pages)
            for title, name in [("Floating IPs", "."), ("Keys", "new"), ("Backups", "backup <")]:
                delete_all(b, title, name)
            b.go("Routers")
            b.click("router <")
            b.click("Disconnect")
            b.submit()
            delete_all(b, "Routers", "router <")
        for name in ["server", "snapshot", "volume", "network", "image"]:
            delete_all(b, f"{name.title()}s", f"{name} <")
        b.click("Log out", b.page.locator("nav"))
        b.audit()


main(*sys.argv[1:])
