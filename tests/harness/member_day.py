"""What a member of a project does on the web page. Each thing that is made has a name that ends in ODD."""

import re
from pathlib import Path

from harness.browser import Browser
from harness.dashboard import PASSWORD, Client, links
from harness.wait import wait_for

# Markup, quotes, a template's braces and right-to-left text.
ODD = "<img src=x onerror=alert(1)>\"'&amp;{{7}}{project} \u202eשלום"
ID = r"[0-9a-f]{8}-[0-9a-f-]{27}"


def log_in(b: Browser, host: str, user: str) -> None:
    b.page.goto(f"http://{host}/dashboard/")
    b.submit({"User": user, "Password": PASSWORD})


def upload_image(b: Browser, raw_disk: Path) -> None:
    """The first attempt names the wrong format."""
    b.go("Images")
    b.click("Upload image")
    b.fill({"Name": f"image {ODD}"})
    b.page.get_by_label("File").set_input_files(raw_disk)
    wait_for("the detected format", b.page.get_by_label("Format").input_value, "raw")

    b.fill({"Format": "qcow2"})
    b.page.locator(".form button").click()
    b.sees(".form .error", "refused")

    b.submit({"Format": "raw"})
    b.sees(".title .badge", "Active")


def create_network(b: Browser) -> None:
    """The first attempt has a wrong range. The form then points at it, and keeps the other fields."""
    b.go("Networks")
    b.click("Create network")
    b.submit({"Name": f"network {ODD}", "Address range": "10.0.0.0/33"})
    assert b.page.locator("[aria-invalid]:focus").input_value() == "10.0.0.0/33"
    assert b.page.get_by_label("Name", exact=True).input_value() == f"network {ODD}"
    b.shot("wrong")

    b.submit({"Address range": "10.9.0.0/24"})


def create_server(b: Browser) -> None:
    b.go("Overview")
    b.click("Create server")
    b.audit()

    b.submit({"Name": f"server {ODD}", "Image": "image <", "Flavor": "m1.tiny"})
    b.sees(".title .badge", "Active")
    assert b.page.locator("h1").text_content() == f"server {ODD}"


def add_volume(b: Browser) -> None:
    """Attaches a new volume, and takes a snapshot of it."""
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


def delete(b: Browser, title: str, name: str) -> None:
    """Deletes a row of the list with this title."""
    b.go(title)
    b.page.locator("tbody tr", has_text=name).get_by_role("checkbox").check()
    b.click("Delete")
    assert name in b.page.locator(".subjects").text_content()

    b.submit()
    assert b.page.locator("h1").text_content() == title
    b.page.locator("tbody tr", has_text=name).wait_for(state="detached")


def delete_server_and_its_parts(b: Browser) -> None:
    for kind in ["server", "snapshot", "volume", "network", "image"]:
        delete(b, f"{kind.title()}s", f"{kind} <")


def crawl(client: Client) -> dict[str, str]:
    """Every page that links lead to, by its URL. Each must show names as text."""
    pages: dict[str, str] = {}
    todo = {"/dashboard/"}
    while todo:
        url = todo.pop()
        status, page = client.ask(url)
        assert status == 200, url
        assert "<img src=x" not in page, url
        assert "\"'&" not in page, url
        assert "default-src 'none'" in client.headers["content-security-policy"], url

        pages[url] = page
        todo |= links(page) - pages.keys()

    return pages


def assert_hidden(stranger: Client, pages: dict[str, str], public: set[str]) -> None:
    """The stranger finds no page or form of a resource, except for those with a `public` id."""
    private = [url for url in pages if (ids := re.findall(ID, url)) and ids[0] not in public and "/new?" not in url]
    assert len(private) > 20, private

    for url in private:
        for form in [None, {"name": "taken", "size": "9"}]:
            status, page = stranger.ask(url, form)
            assert status == 404, url
            assert "onerror" not in page, url
