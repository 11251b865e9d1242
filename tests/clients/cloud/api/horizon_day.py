"""A member's day in Horizon: image, volume, network, server, snapshot, console, clean-up. Then the administrator's pages.

It sends the forms that Horizon shows, and the calls that its scripts make. Horizon runs in this process, so each
message that would become a banner is seen, however it is delivered. An error or a warning fails the test.
"""

import contextlib
import html.parser
import json
import re
import sys
import threading
import urllib.parse

import requests
from horizon_server import horizon
from o_http import Cloud, openrc, same, wait

problems = []


def check(holds, problem):
    if not holds:
        problems.append(problem)
        print(problem, flush=True)


class Forms(html.parser.HTMLParser):
    """The forms of a page: each one's action, and what a browser would send untouched."""

    def __init__(self, page):
        super().__init__()
        self.forms, self.fields, self.select = [], {}, None
        self.feed(page)

    def handle_starttag(self, tag, attributes):
        a = dict(attributes)
        if tag == "form":
            self.fields = {}
            self.forms.append((a.get("action") or "", self.fields))
        elif tag == "select":
            self.select = a.get("name")
        elif tag == "option" and self.select and ("selected" in a or self.select not in self.fields):
            self.fields[self.select] = a.get("value") or ""
        elif tag == "input" and "name" in a and a.get("type") != "submit":
            if a.get("type") not in ("checkbox", "radio") or "checked" in a:
                self.fields[a["name"]] = a.get("value") or ("on" if "checked" in a else "")


class Browser:
    def __init__(self, root, user, password):
        self.root, self.session, self.count = root, requests.Session(), 0
        self.session.trust_env = False
        self.form("/auth/login/", username=user, password=password)

    def send(self, method, path, **arguments):
        known, self.count = len(problems), self.count + 1
        headers = {"X-CSRFToken": self.session.cookies.get("csrftoken", ""), **arguments.pop("headers", {})}
        answer = self.session.request(method, urllib.parse.urljoin(self.root, path), headers=headers, timeout=120, **arguments)
        if answer.status_code >= 400:
            problems.append(f"{answer.status_code} {answer.text:.300}")
        elif "/auth/login" in answer.url and "/auth/login" not in path:
            problems.append("the user was logged out")
        for problem in problems[known:]:
            print(f"{method} {path}: {problem}", flush=True)
        return answer

    def page(self, path, *parts):
        text = self.send("GET", path).text
        for part in parts:
            check(part in text, f"{path} does not show {part}")
        return text

    def form(self, path, **values):
        """Fills in the form that has these fields. Horizon redirects when it has taken one."""
        action, fields = next(form for form in Forms(self.page(path)).forms if values.keys() & form[1].keys())
        answer = self.send("POST", action or path, data={**fields, **values})
        complaints = re.findall(r"(?:alert-danger|help-block alert)[^>]*>(.*?)</", answer.text, re.S)
        check(answer.history, f"{path} did not take its form: {complaints}")

    def act(self, path, table, action, thing):
        """Presses a button in a table's row."""
        self.send("POST", path, data={"action": f"{table}__{action}__{thing}"})

    def api(self, method, path, body=None, **arguments):
        answer = self.send(method, f"/api/{path}", json=body, headers={"X-Requested-With": "XMLHttpRequest"}, **arguments)
        return answer.json() if answer.ok and answer.content else {}

    def item(self, path, name):
        return next((item for item in self.api("GET", path)["items"] if item["name"] == name), {"status": "gone"})

    def until(self, path, name, status):
        def look():
            item = self.item(path, name)
            return item.get("OS-EXT-STS:task_state") or item["status"]

        wait(name, look, status, limit=240)
        return self.item(path, name).get("id")


def watch_banners():
    from django.contrib.messages import constants
    from horizon import messages

    add = messages.add_message

    def record(request, level, message, *arguments, **more):
        if level >= constants.WARNING:
            problems.append(f"banner: {message}")
        add(request, level, message, *arguments, **more)

    messages.add_message = record


def panels(browser, dashboard):
    """Opens each page of a dashboard's menu."""
    menu = browser.page("/project/").partition("id='sidebar")[2]
    paths = sorted(set(re.findall(rf'href="(/{dashboard}/\w*/?)"', menu)))
    assert len(paths) > 1, f"FAILED: the menu of {dashboard} has only {paths}"
    for path in paths:
        browser.page(path)


IMAGES, VOLUMES, SNAPSHOTS = "glance/images/", "cinder/volumes/", "cinder/volumesnapshots/"
NETWORKS, SERVERS = "neutron/networks/", "nova/servers/"
# What the dialogs "Create Image" and "Launch Instance" load.
DIALOGS = """settings/ keystone/user-session/ keystone/svc-catalog/ glance/version/ glance/metadefs/resourcetypes/
    glance/metadefs/namespaces/?resource_type=OS::Glance::Image&properties_target=
    glance/metadefs/namespaces/?resource_type=OS::Nova::Server&properties_target=metadata
    glance/images/?status=active nova/availzones/ nova/limits/?reserved=true nova/flavors/?get_extras=true&is_public=true
    nova/keypairs/ nova/servergroups/ network/securitygroups/ neutron/extensions/ cinder/extensions/ cinder/availzones/
    cinder/tenantabsolutelimits/ cinder/volumetypes/ cinder/volumetypes/default/ cinder/volumes/?status=available&bootable=1
    cinder/volumesnapshots/?status=available network/floatingippools/ network/floatingips/""".split()


def launch(b, name, network, **source):
    flavor = b.item("nova/flavors/", "m1.tiny")["id"]
    groups = [b.item("network/securitygroups/", "web")["id"]]
    body = {"name": name, "flavor_id": flavor, "key_name": "key", "user_data": "", "security_groups": groups}
    more = {"availability_zone": "nova", "config_drive": False, "disk_config": "AUTO", "instance_count": 1, "scheduler_hints": {}}
    b.api("POST", SERVERS, {**body, **more, "nics": [{"net-id": network, "v4-fixed-ip": ""}], **source})
    return b.until(SERVERS, name, "ACTIVE")


def day(b, public):
    panels(b, "project")
    panels(b, "identity")
    for path in DIALOGS:
        b.api("GET", path)

    fields = {
        "name": "disk",
        "disk_format": "raw",
        "source_type": "file-legacy",
        "visibility": "private",
        "min_disk": 0,
        "min_ram": 0,
    }
    b.api("POST", IMAGES, data={"$$originalJSON": json.dumps(fields)}, files={"data": ("disk.raw", b"no guest" * 131072)})
    image = b.until(IMAGES, "disk", "active")
    b.api("GET", f"{IMAGES}{image}/properties/")

    b.form("/project/volumes/create/", name="data", size=1)
    volume = b.until(VOLUMES, "data", "available")
    b.form("/project/volumes/create/", name="system", size=1, volume_source_type="image_source", image_source=image)
    system = b.until(VOLUMES, "system", "available")
    b.form(f"/project/volumes/{volume}/extend/", new_size=2)
    b.until(VOLUMES, "data", "available")
    b.form(f"/project/volumes/{volume}/update/", name="data", description="<b>mine</b>")
    b.page(f"/project/volumes/{volume}/", "2 GiB")

    b.form("/project/networks/create", net_name="net", subnet_name="sub", cidr="10.9.0.0/24")
    network = b.until(NETWORKS, "net", "ACTIVE")
    subnet = b.api("GET", f"neutron/subnets/?network_id={network}")["items"][0]["id"]
    b.form("/project/routers/create/", name="router", external_network=public)
    router = re.search(r'data-object-id="([\w-]+)"', b.page("/project/routers/", "router"))[1]
    b.form(f"/project/routers/{router}/addinterface", subnet_id=subnet)
    b.form("/project/security_groups/create/", name="web")
    group = b.item("network/securitygroups/", "web")["id"]
    b.form(f"/project/security_groups/{group}/add_rule/", rule_menu="ssh", cidr="0.0.0.0/0")
    b.api("POST", "nova/keypairs/", {"name": "key", "key_type": "ssh"})

    server = launch(b, "one", network, source_id=image)
    # The dialog's default: a new volume of the image.
    disk = {
        "source_type": "image",
        "destination_type": "volume",
        "delete_on_termination": True,
        "uuid": image,
        "boot_index": "0",
        "volume_size": 1,
    }
    second = launch(b, "two", network, source_id=None, block_device_mapping_v2=[disk])
    b.form(f"/project/instances/{server}/attach_volume/", volume=volume)
    b.until(VOLUMES, "data", "in-use")
    b.form("/project/floating_ips/allocate/", pool=public)
    address = b.api("GET", "network/floatingips/")["items"][0]
    port = b.api("GET", f"neutron/ports/?device_id={server}")["items"][0]
    target = f"{port['id']}_{port['fixed_ips'][0]['ip_address']}"
    b.form(f"/project/floating_ips/associate/?instance_id={server}", ip_id=address["id"], port_id=target)
    b.page("/project/instances/", "one", "two", address["ip"])
    for tab in ["overview", "interfaces", "log", "audit"]:
        b.page(f"/project/instances/{server}/?tab=instance_details__{tab}")
    b.page(f"/project/instances/{server}/?tab=instance_details__console", "console_embed")
    b.page(f"/project/instances/{server}/console?length=35")
    for form in ["update", "resize", "rebuild", "rescue", "attach_interface", "detach_interface"]:
        b.page(f"/project/instances/{server}/{form}")
    for action, status in [("stop", "SHUTOFF"), ("start", "ACTIVE"), ("reboot", "ACTIVE")]:
        b.act("/project/instances/", "instances", action, server)
        b.until(SERVERS, "one", status)

    b.form(f"/project/images/{server}/create/", name="of-one")
    of_one = b.until(IMAGES, "of-one", "active")
    b.form(f"/project/volumes/{volume}/create_snapshot/", name="monday")
    snapshot = b.until(SNAPSHOTS, "monday", "available")
    for path in [
        f"snapshots/{snapshot}",
        f"snapshots/{snapshot}?tab=snapshot_details__messages_tab",
        f"volumes/{volume}/?tab=volume_details__snapshots_tab",
        f"volumes/{volume}/?tab=volume_details__messages_tab",
        f"networks/{network}/detail",
        f"networks/{network}/detail?tab=network_tabs__ports_tab",
        f"networks/ports/{port['id']}/detail",
        f"networks/subnets/{subnet}/detail",
        f"routers/{router}/",
        "network_topology/json",
    ]:
        b.page(f"/project/{path}")
    panels(b, "project")
    yield

    b.form(f"/project/instances/{server}/detach_volume/", volume=volume)
    b.until(VOLUMES, "data", "available")
    b.act("/project/floating_ips/", "floating_ips", "release", address["id"])
    for name, thing in [("one", server), ("two", second)]:
        b.act("/project/instances/", "instances", "delete", thing)
        b.until(SERVERS, name, "gone")
    b.act("/project/snapshots/", "volume_snapshots", "delete", snapshot)
    b.until(SNAPSHOTS, "monday", "gone")
    for thing in [volume, system]:
        b.act("/project/volumes/", "volumes", "delete", thing)
    wait("the volumes", lambda: b.api("GET", VOLUMES)["items"], [], limit=240)
    for thing in [of_one, image]:
        b.api("DELETE", f"{IMAGES}{thing}/")
    b.act("/project/routers/", "routers", "delete", router)
    b.act("/project/networks/", "networks", "delete", network)
    b.act("/project/security_groups/", "security_groups", "delete", group)
    b.api("DELETE", "nova/keypairs/key")
    left = [(IMAGES, "disk"), (IMAGES, "of-one"), (NETWORKS, "net"), ("network/securitygroups/", "web")]
    same([b.item(path, name) for path, name in left], [{"status": "gone"}] * len(left))
    same(b.api("GET", "network/floatingips/")["items"] + b.api("GET", "nova/keypairs/")["items"], [])
    b.page("/project/")


def containers(b):
    """The panel Containers: a folder, an upload, a copy, public access, and their deletion."""
    container = "swift/containers/My Files/"
    b.page("/project/containers/")
    same(b.api("GET", "swift/policies/")["policies"][0]["name"], "default")
    b.api("POST", f"{container}metadata/", {"is_public": False, "storage_policy": "default"})
    b.api("POST", f"{container}object/folder/", {})
    b.api("POST", f"{container}object/folder/note", files={"file": ("note.txt", b"hello")})
    b.api("POST", f"{container}copy/folder/note", {"dest_container": "My Files", "dest_name": "copy"})
    same([item["name"] for item in b.api("GET", f"{container}objects/")["items"]], ["copy", "folder"])
    same(b.send("GET", f"/api/{container}object/copy").content, b"hello")

    b.api("PUT", f"{container}metadata/", {"is_public": True})
    public_url = b.api("GET", f"{container}metadata/")["public_url"]
    same(b.session.get(f"{public_url}/copy").content, b"hello")
    b.api("PUT", f"{container}metadata/", {"is_public": False})
    same(b.session.get(f"{public_url}/copy").status_code, 401)

    for path in ["object/copy", "object/folder/note", "object/folder/", "metadata/"]:
        b.api("DELETE", container + path)
    same(b.api("GET", "swift/containers/")["items"], [])


def main(folder):
    cloud, rc = Cloud(folder), openrc(folder)
    project = cloud.ok("POST", "/identity/v3/projects", {"project": {"name": "shop"}})["project"]["id"]
    user = cloud.ok("POST", "/identity/v3/users", {"user": {"name": "alice", "password": "secret"}})["user"]["id"]
    role = cloud.ok("GET", "/identity/v3/roles?name=member")["roles"][0]["id"]
    cloud.ok("PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{role}")
    public = cloud.ok("GET", "/network/v2.0/networks?router:external=True")["networks"][0]["id"]

    server = horizon(folder)
    watch_banners()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    root = f"http://127.0.0.1:{server.server_port}"
    member, admin = Browser(root, "alice", "secret"), Browser(root, rc["OS_USERNAME"], rc["OS_PASSWORD"])
    containers(member)
    with contextlib.contextmanager(day)(member, public):
        panels(admin, "admin")
        panels(admin, "identity")
    assert not problems, f"FAILED: {len(problems)} errors and warnings"
    print(f"horizon: {member.count} requests of a member, {admin.count} of an administrator, no banner")


main(sys.argv[1])
