"""See operator_tab.sh. The browser makes each change. The commands only prepare scenes and check results."""

import http.server
import json
import os
import re
import subprocess
import threading

from cluster import FOLDER, LOLIGO, ODD, SCRATCH, ceph, loligo
from o_http import Cloud, openrc, same, wait
from playwright.sync_api import expect

from harness.browser import DESK, TIMEOUT_MS, chromium
from harness.dashboard import Client, add_member

expect.set_options(timeout=TIMEOUT_MS)
admin = Cloud(FOLDER)
PASSWORD = openrc(FOLDER)["OS_PASSWORD"]
URL = f"http://{admin.address}/dashboard/"
KEYRING = FOLDER / "cloud/ceph.client.cloud-operator.keyring"
IQN = "iqn.2025-01.org.example:one"
secrets = ["hidden-path", "mail-password", "bearer-token"]
posted = []
beats = []


class Webhook(http.server.BaseHTTPRequestHandler):
    """It takes messages at one path only."""

    def do_POST(self):
        posted.append(self.rfile.read(int(self.headers["content-length"])).decode())
        self.send_response(200 if self.path == "/hidden-path" else 404)
        self.send_header("content-length", "0")
        self.end_headers()

    def do_GET(self):
        beats.append(self.path)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def entry(key):
    return json.loads(loligo("ceph", "config-key", "get", f"steward/{key}"))


def keys(prefix):
    return [key for key in ceph("config-key", "ls") if key.startswith(prefix)]


def look(name):
    """The page has no name as markup, is accessible, and fits a phone."""
    assert page.locator("#page img").count() == 0, f"FAILED: {page.url} has a name as markup"
    for size in {"width": 390, "height": 800}, DESK:
        page.set_viewport_size(size)
        if folder := os.environ.get("SCREENSHOTS"):
            page.evaluate("scrollTo(0, 0)")
            page.screenshot(path=f"{folder}/{name}-{size['width']}.png", full_page=True)
        if size != DESK:
            browser.audit()


def tick(group, label):
    page.get_by_role("group", name=group, exact=True).get_by_label(label).check()


def fact(name):
    return main.locator(".facts div").filter(has_text=name).locator("dd").inner_text()


def make_scene():
    """A server with a volume, and another project."""
    flavor = admin.ok("GET", "/compute/v2.1/flavors")["flavors"][0]["id"]
    volume = admin.ok("POST", admin.paths["volume"], {"volume": {"size": 1}})["volume"]["id"]
    admin.until("volume", volume, "available")
    admin.ok("POST", f"{admin.paths['volume']}/{volume}/action", {"os-set_bootable": {"bootable": True}})
    root = {"source_type": "volume", "destination_type": "volume", "uuid": volume, "boot_index": 0}
    body = {"name": "web", "flavorRef": flavor, "networks": "none", "tags": ["prod"], "block_device_mapping_v2": [root]}
    admin.ask("POST", "/compute/v2.1/servers", {"server": body}, {"openstack-api-version": "compute 2.60"})
    add_member(admin, "bob", ODD)
    return admin.until("server", "web", "ACTIVE")["id"], f"volumes/volume-{volume}"


def s3_users():
    """Gives a new user's key. The user has two buckets."""
    browser.go("S3 users")
    browser.click("Create user")
    browser.submit({"Name": "carol"})
    access, secret = fact("Access key"), fact("Secret key")
    secrets.append(secret)
    look("s3-user")
    browser.click("Buckets")
    browser.click("Create bucket")
    browser.submit({"Name": "backups"})
    page.goto(f"{URL}s3/users/carol/buckets/-")
    browser.submit({"Name": "photos"})

    # A project becomes a user of S3 with its first request.
    page.goto(f"{URL}buckets")
    browser.go("Operator")
    browser.go("S3 users")
    project = main.locator(f'tr[data-key="{admin.project}"]')
    expect(project).to_contain_text(re.compile(r"admin\s*Project"))
    look("s3-users")
    browser.click("carol")
    expect(main).to_contain_text(access)
    assert secret not in page.content()
    return access, secret


def stores(access, secret):
    browser.go("Schedules")
    browser.click("Schedule a backup")
    browser.click("To the stores")
    browser.click("Add a folder")
    browser.submit({"Name": "nas", "Folder": f"{SCRATCH}/up/backups"})
    expect(main).to_contain_text("The store is not added")
    look("store-refused")
    same(keys("steward/stores/nas"), [])

    browser.submit({"Folder": f"{SCRATCH}/nas"})
    expect(main).to_contain_text("shown only this once")
    look("store-added")
    key = main.locator("pre").inner_text()
    secrets.append(key)
    (SCRATCH / "key").write_text(key)

    browser.go("Stores")
    browser.click("Add an S3 bucket")
    look("store-s3")
    server = re.search(r"http://[\d.:]+", (FOLDER / "s3rc").read_text())[0]
    bucket = {"Name": "offsite", "Server": server, "Bucket": "backups", "Access key": access}
    browser.submit(bucket | {"Secret key": "wrong"})
    expect(main).to_contain_text("The store is not added")
    browser.submit({"Secret key": secret, "Upload limit (Mbit/s)": "100"})
    secrets.append(main.locator("pre").inner_text())

    before = entry("stores/offsite")
    same(before["upload_limit"], "100Mbit/s")
    before["download_limit"] = "20MiB/s"
    loligo("ceph", "config-key", "set", "steward/stores/offsite", json.dumps(before))
    browser.go("Stores")
    browser.click("Edit", browser.row("offsite"))
    look("store-edit")
    assert not any(secret in page.content() for secret in secrets)
    browser.submit({"Secret key": "wrong"})
    expect(main).to_contain_text("The store is not changed")
    browser.submit({"Connections": "4"})
    same(entry("stores/offsite"), before | {"connections": 4})

    # A removed store comes back with its key, and with no other.
    browser.go("Stores")
    browser.click("Remove", browser.row("nas"))
    browser.submit()
    browser.click("Add a folder")
    browser.submit({"Name": "nas", "Folder": f"{SCRATCH}/nas"})
    expect(main).to_contain_text("the key does not open")
    browser.submit({"Key of its backups": key})
    expect(main).to_contain_text("with your key")


def backups(server, image):
    browser.click("Schedule a backup")
    expect(page.get_by_label("Store", exact=True)).to_have_value("nas")
    expect(page.get_by_label("Day of the week")).to_be_hidden()
    expect(page.get_by_role("group", name="Volumes")).to_contain_text("vda of web (admin)")
    page.get_by_label("The whole cloud").uncheck()
    browser.submit({"Name": "nightly"})
    expect(main).to_contain_text("Tick at least one box")
    tick("Servers", "web (admin)")
    tick("Servers with a tag", "prod")
    tick("Buckets", "photos")
    browser.fill({"Repeat": "Weekly", "Day of the week": "Saturday", "Time": "03:15", "Time zone": "Europe/Berlin"})
    look("schedule-form")
    browser.submit({"Keep monthly": "6"})

    schedule = entry("schedules/nightly")
    same(schedule["select"], ["bucket:photos", f"server:{server}", "tag:prod"])
    same((schedule["when"], schedule["timezone"]), ("weekly sat 03:15", "Europe/Berlin"))
    same({rule: count for rule, count in schedule["keep"].items() if count}, {"daily": 7, "weekly": 4, "monthly": 6})
    row = browser.row("nightly")
    expect(row).to_contain_text("Server web")
    assert server not in row.inner_text()

    browser.click("Run now", row)
    expect(row).to_contain_text(re.compile("OK|Failed"))
    expect(row.locator(".badge")).to_have_text("OK")
    # The key that the page has shown is all that a new cluster would need.
    saved = loligo("backup", "list", "--json", "--url", f"{SCRATCH}/nas", "--key-file", f"{SCRATCH}/key")
    same(sorted(backup["item"] for backup in json.loads(saved)), ["bucket:photos", f"server:{server}"])

    browser.click("Remove", browser.row("verify:offsite"))
    browser.submit()
    browser.click("Replace", browser.row("verify:nas"))
    browser.submit({"Name": "check"})
    expect(main).not_to_contain_text("verify:nas")
    expect(main).not_to_contain_text("verify:offsite")
    browser.click("Run now", browser.row("check"))
    expect(browser.row("check").locator(".badge")).to_have_text("OK")
    look("schedules")
    browser.go("Stores")
    expect(browser.row("nas").locator(".badge")).to_have_text(["OK", "OK"])
    look("stores")
    browser.click("Remove", browser.row("nas"))
    browser.submit()
    expect(main).to_contain_text("uses this store")

    print("-- a drill is for servers")
    browser.go("Schedules")
    browser.more("Schedule a drill")
    expect(page.get_by_role("group", name="Volumes")).to_be_hidden()
    tick("Servers with a tag", "prod")
    browser.submit({"Name": "trial"})
    browser.click("Edit", browser.row("trial"))
    tick("Servers", "web (admin)")
    browser.submit()
    drill = entry("schedules/trial")
    same((drill["job"], drill["store"], drill["select"]), ("drill", "nas", ["tag:prod", f"server:{server}"]))
    browser.click("Remove", browser.row("trial"))
    browser.submit()

    print("-- a removed schedule leaves no snapshot")
    assert "loligo-backup." in loligo("rbd", "snap", "ls", image)
    browser.go("Schedules")
    browser.click("Remove", browser.row("nightly"))
    browser.submit()
    wait("the disk's snapshots", lambda: "loligo-backup." in loligo("rbd", "snap", "ls", image), False)


def edit_keeps_the_rest():
    when = "every 90m from 2036-01-01T00:10:00Z"
    select = ["pool:disks/space", "fs:files:/a b", "rbd:disks/gone"]
    loligo("schedule", "add", "odd", "snapshot", *select, "--when", when, "--keep", "minutely=5,last=2")
    before = entry("schedules/odd")
    browser.go("Schedules")
    browser.click("Edit", browser.row("odd"))
    look("schedule-edit")
    browser.submit({"Keep the last": "3"})
    same(entry("schedules/odd"), before | {"keep": before["keep"] | {"last": 3}})

    (SCRATCH / "password").write_text("mail-password")
    login = ["--user", "ops", "--password-file", str(SCRATCH / "password")]
    loligo("notify", "add", "mail", "--mail", "a@example.org", "--smtp", f"smtps://127.0.0.1:{port}/hello.example", *login)
    before = entry("notify/mail")
    browser.go("Alerts")
    browser.click("Edit", browser.row("mail"))
    look("alert-mail")
    assert "mail-password" not in page.content()
    browser.submit({"Encryption": "STARTTLS"})
    expect(main).to_contain_text("Enter the password again")
    browser.submit({"Encryption": "TLS (port 465)", "Recipients": "a@example.org, b@example.org"})
    same(entry("notify/mail"), before | {"mail": ["a@example.org", "b@example.org"]})
    look("alerts")
    browser.click("Remove", browser.row("mail"))
    browser.submit()


def alerts():
    browser.go("Alerts")
    browser.click("Add a webhook")
    look("alert-webhook")
    browser.submit({"Name": "chat", "URL": f"http://127.0.0.1:{port}/wrong-hidden-path"})
    browser.click("Send a test")
    expect(main.locator(".notice.bad")).to_contain_text("404")
    assert "hidden-path" not in page.content()

    browser.click("Edit")
    assert "hidden-path" not in page.content()
    browser.submit({"URL": f"http://127.0.0.1:{port}/hidden-path"})
    browser.click("Send a test")
    expect(main.locator(".notice.ok")).to_contain_text("has sent a test message to chat")
    same(sum("this is a test" in message for message in posted), 2)
    look("alert-tested")

    browser.more("Name the cluster")
    browser.submit({"Name": "berlin"})
    browser.click("Edit")
    browser.submit({"Service": "Microsoft Teams"})
    browser.click("Send a test")
    assert "AdaptiveCard" in posted[-1] and "berlin" in posted[-1], posted[-1]

    browser.click("Add a heartbeat")
    look("alert-heartbeat")
    browser.submit({"Name": "pulse", "URL": f"http://127.0.0.1:{port}/pulse"})
    wait("a heartbeat", lambda: "/pulse" in beats, True)

    browser.click("Add a webhook")
    browser.submit({"Name": "pager", "URL": f"https://127.0.0.1:{port}/", "Bearer token": "bearer-token"})
    before = entry("notify/pager")
    browser.click("Edit", browser.row("pager"))
    assert "bearer-token" not in page.content()
    browser.submit({"Service": "ntfy"})
    same(entry("notify/pager"), before | {"format": "ntfy", "token": "bearer-token"})
    browser.click("Remove", browser.row("pager"))
    browser.submit()


def storage():
    for name in "disks", "iscsi":
        browser.go("Pools")
        browser.click("Create pool")
        browser.submit({"Name": name})
        browser.sees("tbody", name)
    look("pools")
    browser.go("File systems")
    browser.click("Create file system")
    browser.submit({"Name": "files"})
    browser.sees("tbody", "files")

    loligo("rbd", "create", "-s", "8M", "disks/one")
    browser.go("iSCSI exports")
    browser.click("Export an image")
    look("export-form")
    browser.submit({"IQN": IQN, "Image": "disks/one", "CHAP user": "host1"})
    secrets.append(fact("Secret"))
    assert IQN in loligo("iscsi", "export", "ls")
    browser.go("iSCSI exports")
    browser.click("Remove")
    browser.submit()
    assert IQN not in loligo("iscsi", "export", "ls")

    # No service of a host takes this job: tests/deploy has that.
    report = {"disks": [{"path": "/dev/example", "bytes": 1 << 40, "content": None}]}
    loligo("ceph", "config-key", "set", "disks/node-1.a/report", json.dumps(report))
    loligo("ceph", "auth", "get-or-create", "client.bootstrap-osd", "mon", "allow profile bootstrap-osd")
    browser.go("Disks")
    browser.click("Add a disk")
    browser.submit()
    expect(main).to_contain_text("waiting for the host")
    look("disks")
    browser.click("Cancel the job")
    same(keys("disks/"), ["disks/node-1.a/report"])


def flavors_and_servers():
    browser.go("Flavors")
    browser.click("Create flavor")
    look("flavor-form")
    browser.submit({"Name": ODD, "vCPUs": "3", "Memory (MiB)": "1536"})
    expect(browser.row(ODD)).to_contain_text("1.5 GiB")
    look("flavors")
    browser.click("Delete", browser.row(ODD))
    browser.submit()
    assert ODD not in [flavor["name"] for flavor in admin.ok("GET", "/compute/v2.1/flavors")["flavors"]]

    browser.go("All servers")
    expect(browser.row("web")).to_contain_text("admin")
    look("servers")
    for text, count in ("admin", 1), ("no such text", 0):
        page.goto(f"{URL}admin/servers?q={text}")
        expect(main.locator("tbody tr")).to_have_count(count)


def others_are_refused():
    project = add_member(admin, "dave")
    user = admin.ok("GET", "/identity/v3/users?name=dave")["users"][0]["id"]
    role = admin.ok("GET", "/identity/v3/roles?name=admin")["roles"][0]["id"]
    admin.ok("PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{role}")

    pages = ["manage/pool", "manage/filesystem", "manage/disks", "manage/disks/node-1.a/add", "manage/exports/new"]
    pages += [f"manage/stores/{page}" for page in ("", "new-folder", "new-s3", "offsite/edit", "offsite/remove")]
    pages += [f"manage/schedules/{page}" for page in ("", "new", "check/edit", "check/run", "check/remove")]
    pages += [f"manage/notifications/{page}" for page in ("", "mail", "name", "chat/edit", "chat/test", "chat/remove")]
    pages += ["s3", "s3/new", "s3/users/carol", "s3/users/carol/buckets", "admin/flavors", "admin/flavors/new", "admin/servers"]
    form = {"name": "theirs", "uid": "theirs", "use": "rbd", "folder": f"{SCRATCH}/theirs"}
    for name in "bob", "dave":
        client = Client(admin.address, name)
        # A refusal for its CSRF token would prove nothing.
        same(client.ask("/dashboard/groups/new", {"name": "own"})[0], 303)
        for path in pages:
            for body in None, form:
                same((name, path, client.ask(f"/dashboard/{path}", body)[0]), (name, path, 403))
    assert "This page is for administrators" in client.ask("/dashboard/manage/pool", form)[1]
    assert "theirs" not in loligo("ceph", "osd", "pool", "ls")


def caps_are_narrow():
    same(KEYRING.stat().st_mode & 0o777, 0o600)
    as_cloud = [LOLIGO, "ceph", "-c", FOLDER / "ceph.conf", "-n", "client.cloud-operator", "-k", KEYRING]
    subprocess.run([*as_cloud, "config-key", "dump", "disks/"], check=True, capture_output=True)
    for words in (
        ["auth", "get", "client.admin"],
        ["auth", "get-or-create", "client.disk-order.h", "mon", "allow *", "mgr", "allow *"],
        ["config-key", "dump"],
        ["config-key", "set", "steward/cloud/link", "{}"],
        ["osd", "pool", "set", "disks", "nodelete", "false"],
    ):
        refused = subprocess.run([*as_cloud, *words], check=False, capture_output=True, text=True)
        assert refused.returncode == 13, f"FAILED: {words}: {refused.returncode} {refused.stderr}"


def logs():
    browser.go("Changes")
    for sentence in "added store nas", "tried to add store", "ran schedule nightly", "tried to change the cluster":
        expect(main).to_contain_text(sentence)
    look("changes")

    lines = [json.loads(line) for line in (FOLDER / "log/cloud.audit.log").read_text().splitlines()]
    changes = {(line["user"]["name"], line.get("action"), line.get("name"), line["status"]) for line in lines}
    cluster_log = loligo("ceph", "log", "last", "10000", "debug", "*")
    for verb, noun, name in (
        ("add", "store", "offsite"),
        ("remove", "schedule", "nightly"),
        ("test", "alert target", "chat"),
        ("create", "pool", "disks"),
        ("create", "S3 user", "carol"),
    ):
        assert ("admin", f"{verb} {noun}", name, 200) in changes, f"FAILED: {verb} {noun}: {changes}"
        assert f'"admin" {verb}s the {noun} "{name}"' in cluster_log, f"FAILED: {verb} {noun}: {cluster_log}"

    files = "".join(file.read_text(errors="replace") for file in (FOLDER / "log").iterdir())
    same([secret for secret in secrets if secret in files + cluster_log], [])
    same(keys("steward/request/"), [])


def without_the_key():
    KEYRING.write_text("")
    browser.go("Pools")
    browser.sees("tbody", "disks")
    browser.click("Create pool")
    expect(main).to_contain_text("manage_from_cloud")
    look("read-only")

    # So an older cloud gets its key, too.
    KEYRING.unlink()
    loligo("ceph", "auth", "rm", "client.cloud-operator")
    loligo("up", "--dir", str(FOLDER), "--no-wait")
    browser.go("Stores")
    browser.sees("tbody", "offsite")


webhook = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
port = webhook.server_port
threading.Thread(target=webhook.serve_forever, daemon=True).start()
scene = make_scene()

with chromium() as browser:
    page, main = browser.page, browser.page.locator("main")
    page.goto(URL)
    browser.submit({"User": "admin", "Password": PASSWORD})
    browser.go("Operator")

    print("-- an S3 user, and stores")
    stores(*s3_users())
    print("-- a backup")
    backups(*scene)
    changes = alerts, edit_keeps_the_rest, storage, flavors_and_servers
    for step in *changes, others_are_refused, caps_are_narrow, logs, without_the_key:
        print("--", step.__name__.replace("_", " "))
        step()
