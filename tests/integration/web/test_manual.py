"""The manual's site: the package carries it, the web page serves it, and its search answers everyday questions."""

import re
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest

from harness.browser import chromium
from harness.built import ROOT, TARGET
from harness.cluster import loligo
from harness.dashboard import Client, add_member
from harness.member_day import log_in
from harness.process import run

pytestmark = pytest.mark.long

SITE = Path("/usr/share/loligo/manual")

# If a question fails, change the page's words, and not the question.
QUESTIONS = {
    "how do I replace a failed disk": "operate/disks-and-hosts",
    "add a new host to the cluster": "operate/disks-and-hosts",
    "upgrade to a new version": "operate/upgrades",
    "restore a single file from a backup": "operate/restore-files",
    "shut down the whole cluster": "operate/shutdown",
    "put a VM on the office LAN": "cloud/networks",
    "assign a floating IP": "cloud/networks",
    "what happens when a host fails": "cloud/host-failure operate/failed-hosts",
    "send alerts by email": "operate/notifications",
    "where are the logs": "operate/troubleshooting",
    "install Windows from an ISO": "cloud/iso-and-windows",
    "import VMs from Proxmox": "operate/coming-from-proxmox",
    "create an S3 bucket": "storage/s3",
    "mount CephFS": "storage/cephfs",
    "use my own TLS certificate": "operate/tls",
    "log in with Active Directory": "cloud/directory",
    "make a volume bigger": "cloud/volumes",
    "cluster is full": "operate/troubleshooting",
    "how much RAM do I need": "operate/sizing operate/planning",
    "reset the admin password": "cloud/identity operate/troubleshooting",
}


@pytest.fixture(scope="module", autouse=True)
def installed(tmp_path_factory):
    """The package's files lie over /usr/share, in this run's own mounts."""
    folder = tmp_path_factory.mktemp("package")
    run(TARGET / "debug/xtask", "manual")
    package = loligo("package --uncompressed --manual", ROOT / "target/manual/manual.tar.gz", "--out", folder).strip()
    run("dpkg-deb --extract", package, folder)

    run("mount -t overlay overlay -o", f"lowerdir={folder}/usr/share:/usr/share", "/usr/share")
    yield
    run("umount --lazy /usr/share")


def test_each_link_of_the_site_leads_somewhere():
    pages = {page: page.read_text() for page in SITE.rglob("*.html")}
    assert len(pages) > 100

    broken = []
    for page, text in pages.items():
        for link in re.findall(r'<(?:a|link|script|img) [^>]*(?:href|src)="([^":]+)"', text):
            path, _, anchor = unquote(link).partition("#")
            target = (page.parent / path).resolve() if path else page
            if not target.exists() or (anchor and f'id="{anchor}"' not in pages[target]):
                broken.append(f"{page}: {link}")

    assert broken == []


def test_the_web_page_serves_nothing_beside_the_site(cloud, name):
    add_member(cloud, name)
    client = Client(cloud.address, name)
    assert client.ask("/dashboard/manual/about.html")[0] == 200
    assert "script-src 'self';" in client.headers["content-security-policy"]

    for path in ["../manual/about.html", "%2e%2e/manual/about.html", f"{SITE}/about.html", "operate", "gone.html"]:
        assert client.ask(f"/dashboard/manual/{path}")[0] == 404, path


def first_three(tab, question):
    tab.locator("#mdbook-searchbar").fill(question)
    tab.locator("#mdbook-searchbar").press("End")
    tab.locator("#mdbook-searchresults-header", has_text=question).wait_for()

    links = tab.locator("#mdbook-searchresults a").evaluate_all("links => links.map(link => link.href)")
    return [urlsplit(link).path.removeprefix("/dashboard/manual/").removesuffix(".html") for link in links[:3]]


def test_the_search_has_the_right_page_among_its_first_three(cloud, name):
    add_member(cloud, name)
    with chromium() as browser:
        log_in(browser, cloud.address, name)
        browser.shot("manual-link")
        tab = browser.page
        tab.goto(tab.get_by_role("link", name="Manual").evaluate("link => link.href"))
        browser.shot("manual-index")

        tab.locator("#mdbook-search-toggle").click()
        # The index is loaded only now.
        tab.locator("#mdbook-search-wrapper:not(.hidden) #mdbook-searchbar-outer:not(.searching)").wait_for()
        found = {question: first_three(tab, question) for question in QUESTIONS}
        browser.shot("manual-search")

        browser.click("", tab.locator("#mdbook-searchresults"))
        browser.shot("manual-page")

    missed = {question: pages for question, pages in found.items() if not set(pages) & set(QUESTIONS[question].split())}
    assert missed == {}
    assert not any(page.startswith(("design/", "develop/")) for pages in found.values() for page in pages)
