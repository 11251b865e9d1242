"""The storage's pages alone."""

import signal
import ssl
import subprocess
import urllib.error
import urllib.request

from cluster import FOLDER, LOLIGO, ODD, SCRATCH, STORAGE_PAGES, ceph, check, loligo, printed_url, send
from o_http import wait
from playwright.sync_api import expect

from harness.browser import TIMEOUT_MS, chromium

expect.set_options(timeout=TIMEOUT_MS)
URL = printed_url()


def key_of(user, caps):
    return loligo("ceph", "auth", "get-or-create-key", user, "mon", caps).strip()


ceph("osd", "pool", "create", ODD, "4")
# The command takes only ASCII. The pool's name reaches the log of commands.
MARKUP = ODD.rsplit(" ", 1)[0]
ceph("log", MARKUP)

with chromium() as browser:
    page, main = browser.page, browser.page.locator("main")

    print("-- nothing shows without the right key")
    for path in STORAGE_PAGES:
        with urllib.request.urlopen(f"{URL}storage/{path}") as response:
            assert "/login" in response.url, response.url
    viewer = key_of("client.viewer", "allow r")
    page.goto(URL)
    check(browser, "storage-login")
    for user, key in [("client.admin", viewer), ("nobody", viewer), (ODD, "AAAA")]:
        page.goto(URL)
        browser.submit({"Ceph user": user, "Key": key})
        expect(page.get_by_role("alert")).to_have_text("The name or the key is wrong.")

    print("-- a user's caps count, and its sessions end with it")
    page.goto(URL)
    browser.submit({"Ceph user": "narrow", "Key": key_of("client.narrow", "allow service osd r")})
    expect(main).to_contain_text('no right to run "ceph health"')
    page.get_by_role("link", name="OSDs").click()
    expect(main).to_contain_text("osd.2")
    ceph("auth", "rm", "client.narrow")
    expect(page.get_by_label("Ceph user")).to_be_visible(timeout=60_000)

    print("-- an OSD is killed")
    page.goto(URL)
    browser.submit({"Ceph user": "client.viewer", "Key": viewer})
    expect(main).to_contain_text("3 of 3 up")
    page.evaluate("window.notReloaded = true")
    send("osd.1", signal.SIGKILL)
    expect(main).to_contain_text("2 of 3 up")
    expect(main.get_by_role("listitem").filter(has_text="OSD_DOWN")).to_contain_text("start it again")
    assert page.evaluate("window.notReloaded")

    print("-- names stay text, and all pages are accessible")
    for path in STORAGE_PAGES:
        page.goto(f"{URL}storage/{path}")
        if text := {"": ODD, "pools": ODD, "pgs": ODD, "log": MARKUP, "log/commands": "<img src=x"}.get(path):
            expect(main).to_contain_text(text)
        expect(main.locator(".notice.bad, .notice.busy")).to_have_count(0)
        check(browser, f"storage-{path.replace('/', '-')}")

    print("-- monitors that do not answer show as such")
    page.goto(URL)
    send("mon.a", signal.SIGSTOP)
    expect(main).to_contain_text("The cluster does not answer.")
    send("mon.a", signal.SIGCONT)
    expect(main).to_contain_text("2 of 3 up")

    print("-- a logout ends the session at the server")
    cookies = page.context.cookies()
    page.get_by_role("button", name="Log out").click()
    expect(page.get_by_label("Ceph user")).to_be_visible()
    page.context.add_cookies(cookies)
    page.goto(URL)
    expect(page.get_by_label("Ceph user")).to_be_visible()

print("-- the page keeps its port")
loligo("down", "--dir", str(FOLDER))
assert URL in loligo("up", "--dir", str(FOLDER), "--no-wait")

print("-- beyond loopback it speaks only TLS")
home = SCRATCH / "public"
flags = ["--dir", home, "--conf", FOLDER / "ceph.conf", "--listen", "192.0.2.1:8443"]
with subprocess.Popen([LOLIGO, "dashboard", *flags]) as daemon:
    try:
        wait("its URL", (home / "url").exists, True)
        trust = ssl.create_default_context(cafile=home / "ca.pem")
        with urllib.request.urlopen("https://192.0.2.1:8443/dashboard/login", context=trust) as response:
            assert "Secure" in response.headers["set-cookie"]
        assert (home / "ca-key.pem").stat().st_mode & 0o077 == 0
        try:
            urllib.request.urlopen("http://192.0.2.1:8443/dashboard/login")
            raise AssertionError("plain HTTP is served")
        except urllib.error.HTTPError as refusal:
            assert refusal.code == 400
    finally:
        daemon.kill()
