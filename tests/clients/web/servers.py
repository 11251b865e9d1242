"""A new member's servers, with one login and by clicks alone. usage: servers.py CLOUD_DIR SCRATCH_DIR

The hypervisor is a fake, so `loligo rbd` writes to the disks in the guests' place.
"""

import os
import pathlib
import subprocess
import sys

from o_http import Cloud, same
from playwright.sync_api import Locator, expect

from harness.browser import DESK, TIMEOUT_MS, Browser, chromium
from harness.dashboard import PASSWORD, add_member

FOLDER, SCRATCH = sys.argv[1:]
PHONE = {"width": 390, "height": 844}
BALANCERS = "/load-balancer/v2/lbaas"
# Markup and quotes.
ODD = "before <b>\"it\"</b>"

admin = Cloud(FOLDER)


def loligo(program: str, *words: str, stdin: bytes = b"") -> bytes:
    command = [os.environ["LOLIGO"], program, "-c", f"{FOLDER}/ceph.conf", *words]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout


class Disk:
    def __init__(self, pool: str, image: str) -> None:
        self.spec = f"{pool}/{image}"

    def write(self, text: str) -> None:
        """As one record of `rbd export-diff`."""
        data = f"{text} {self.spec}".encode().ljust(4096)
        numbers = b"".join(number.to_bytes(8, "little") for number in (0, len(data)))
        loligo("rbd", "import-diff", "--no-progress", "-", self.spec, stdin=b"rbd diff v1\nw" + numbers + data + b"e")

    def read(self) -> str:
        command = [os.environ["LOLIGO"], "rbd", "-c", f"{FOLDER}/ceph.conf", "export", "--no-progress", self.spec, "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as export:
            head = export.stdout.read(4096)
            export.kill()
        return head.decode().strip().removesuffix(f" {self.spec}")


def look(b: Browser, name: str) -> None:
    """The page passes axe-core, and fits a desk's window and a phone's."""
    for size, suffix in [(PHONE, "-390"), (DESK, "")]:
        b.page.set_viewport_size(size)
        b.page.evaluate("scrollTo(0, 0)")
        b.audit()
        if folder := os.environ.get("SCREENSHOTS"):
            b.page.screenshot(path=f"{folder}/{name}{suffix}.png", full_page=True)


def section(b: Browser, title: str) -> Locator:
    return b.page.locator("section").filter(has=b.page.get_by_role("heading", name=title))


def rows(b: Browser, title: str, count: int) -> None:
    expect(section(b, title).locator("tbody tr")).to_have_count(count, timeout=TIMEOUT_MS)


def fact(b: Browser, name: str) -> Locator:
    return b.page.locator(".facts dt").get_by_text(name, exact=True).locator("xpath=following-sibling::dd[1]")


def page_id(b: Browser) -> str:
    return b.page.url.rsplit("/", 1)[1]


def open_server(b: Browser, name: str) -> None:
    b.go("Servers")
    b.click(name, b.page.locator("tbody"))


def first_servers(b: Browser) -> None:
    disk = pathlib.Path(SCRATCH, "disk.raw")
    disk.write_bytes(b"no guest".ljust(1 << 20, b"\0"))
    b.go("Images")
    b.click("Upload image")
    b.fill({"Name": "debian"})
    b.page.get_by_label("File").set_input_files(disk)
    b.submit({"Format": "raw"})
    b.sees(".title .badge", "Active")

    b.go("Servers")
    b.click("Create server")
    b.sees(".notice", "no network yet")
    look(b, "first-server")
    b.submit({"Name": "web1", "Image": "debian", "Flavor": "m1.tiny", "Network": "None"})
    b.sees(".title .badge", "Active")
    b.sees(".empty", "This server has no network")
    look(b, "server-without-network")

    # The network outlasts a refusal of its server, and the next attempt makes no second one.
    b.go("Servers")
    b.click("Create server")
    b.submit({"Name": "web2", "Image": "debian", "Flavor": "m1.tiny", "Root volume in GiB": "1", "Number of servers": "99"})
    b.sees(".form", "uota")
    b.submit({"Number of servers": "1"})
    b.sees(".title .badge", "Active")
    expect(fact(b, "Image")).to_have_text("debian")
    expect(fact(b, "Addresses")).to_contain_text("10.0.0.")
    b.sees("td a", "web2 root")
    b.go("Routers")
    same(b.page.locator("tbody tr").count(), 1)
    b.click("private", b.page.locator("tbody"))
    expect(fact(b, "Gateway to")).to_have_text("public")
    rows(b, "Subnets", 1)


def network_cards(b: Browser) -> None:
    open_server(b, "web1")
    for count in [1, 2]:
        b.click("Add network card")
        if count == 1:
            look(b, "add-card")
        b.submit({"Network": "private"})
        rows(b, "Network cards", count)

    b.click("Remove", section(b, "Network cards"))
    look(b, "remove-card")
    b.submit()
    rows(b, "Network cards", 1)


def attach_volume(b: Browser) -> None:
    open_server(b, "web1")
    b.click("Attach volume")
    b.submit({"Volume": "data"})
    b.sees("td .badge", "In use")


def take_snapshot(b: Browser, name: str, disks: list[Disk]) -> None:
    for disk in disks:
        disk.write(name)
    b.click("Take snapshot")
    look(b, "take-snapshot")
    b.submit({"Name": name, "Description": "Known to work"})
    expect(b.row(name).locator(".badge")).to_have_text("Available", timeout=TIMEOUT_MS)


def await_rollback(b: Browser, status: str) -> None:
    b.sees(".title .badge", status)
    expect(section(b, "Snapshots").get_by_text("Rolling back")).to_have_count(0, timeout=TIMEOUT_MS)


def rolls_back(b: Browser) -> Disk:
    b.go("Volumes")
    b.click("Create volume")
    b.submit({"Name": "data"})
    b.sees(".title .badge", "Available")
    data = Disk("volumes", f"volume-{page_id(b)}")
    attach_volume(b)
    disks = [Disk("vms", f"{page_id(b)}_disk"), data]

    take_snapshot(b, ODD, disks)
    take_snapshot(b, "upgraded", disks)
    for disk in disks:
        disk.write("broken")
    look(b, "server")

    b.click("Roll back", b.row(ODD))
    look(b, "rollback")
    b.page.get_by_label("Stop the server first").uncheck()
    b.submit()
    b.sees(".form .error", "Stop it first")
    same([disk.read() for disk in disks], ["broken", "broken"])
    b.page.get_by_label("Stop the server first").check()
    b.submit()
    await_rollback(b, "Active")
    same([disk.read() for disk in disks], [ODD, ODD])

    b.go("Volumes")
    expect(b.row("data")).to_contain_text("web1")
    expect(b.row("web2 root")).to_contain_text("/dev/vda")
    look(b, "volumes")
    b.click("data", b.row("data"))
    b.click("Revert to snapshot")
    b.sees(".notice", "Detach it first")
    look(b, "revert-attached")

    # Stop is a button of its own. The newer snapshot is still there, but its volume has left.
    open_server(b, "web1")
    b.click("Stop")
    b.submit()
    b.sees(".title .badge", "Shutoff")
    b.click("Detach")
    b.submit()
    rows(b, "Disks", 1)
    b.click("Roll back", b.row("upgraded"))
    b.sees(".notice", "vdb (volume data) cannot be rolled back: it is no longer attached")
    look(b, "rollback-without-volume")
    b.submit()
    await_rollback(b, "Shutoff")
    same([disk.read() for disk in disks], ["upgraded", ODD])

    b.click("Delete", b.row(ODD))
    look(b, "delete-snapshot")
    b.submit()
    rows(b, "Snapshots", 1)
    return data


def reverts_volume(b: Browser, data: Disk) -> None:
    b.go("Volumes")
    b.click("data", b.row("data"))
    look(b, "volume")
    b.click("Revert to snapshot")
    b.sees(".subjects", "upgraded of web1")
    look(b, "revert")
    b.submit()
    b.sees(".title .badge", "Available")
    same(data.read(), "upgraded")


def builds_balancer(b: Browser, project: str) -> None:
    def limit_floating(limit: int) -> None:
        admin.ok("PUT", f"/network/v2.0/quotas/{project}", {"quota": {"floatingip": limit}})

    b.go("Load balancers")
    b.click("Create load balancer")
    b.page.get_by_label("web1 (10.0.0.").check()
    b.fill({"Name": "shop", "Members' port": "8080", "Health monitor": "Request", "Path to request": "/health"})
    b.fill({"Floating IP": "A new one from public"})
    look(b, "create-balancer")

    limit_floating(0)
    b.submit()
    b.sees(".form .error", "No load balancer was made")
    same(admin.ok("GET", f"{BALANCERS}/loadbalancers")["loadbalancers"], [])
    limit_floating(1)
    b.submit()
    b.sees(".title .badge", "Online")
    expect(fact(b, "Floating IP").locator("code")).to_have_count(1)
    b.sees("td", "HTTP 80")
    [monitor] = admin.ok("GET", f"{BALANCERS}/healthmonitors")["healthmonitors"]
    same((monitor["type"], monitor["url_path"]), ("HTTP", "/health"))

    b.click("Add member")
    look(b, "add-member")
    b.submit()
    expect(b.row("web2")).to_contain_text("8080")
    rows(b, "Pool shop", 2)
    look(b, "balancer")
    b.click("Remove", b.row("web1"))
    look(b, "remove-member")
    b.submit()
    rows(b, "Pool shop", 1)

    b.more("Delete")
    b.submit()
    b.sees(".empty", "No load balancers yet")
    same(admin.ok("GET", f"{BALANCERS}/pools")["pools"], [])


def names_a_root_volume_of_the_api(b: Browser) -> None:
    b.go("Volumes")
    b.click("web2 root")
    volume = page_id(b)
    admin.ok("PUT", f"{admin.paths['volume']}/{volume}", {"volume": {"name": ""}})
    b.sees("h1", f"debian root disk {volume[:8]}")


def main() -> None:
    project = add_member(admin, "alice")
    with chromium() as b:
        b.page.goto(f"http://{admin.address}/dashboard/")
        b.submit({"User": "alice", "Password": PASSWORD})
        first_servers(b)
        network_cards(b)
        reverts_volume(b, rolls_back(b))
        builds_balancer(b, project)
        names_a_root_volume_of_the_api(b)
        b.go("Second factor")
        b.sees("h1", "Set up an authenticator")


main()
