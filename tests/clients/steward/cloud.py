"""See cloud.sh. The servers belong to another project than the steward's."""

import json
import os
import subprocess
import urllib.request
from pathlib import Path

from o_http import openrc
from stewards import LOLIGO, T, loligo, run, say, until

OWN = os.environ["OWN"]
RC = openrc(OWN)
ROOT = RC["OS_AUTH_URL"].split("/identity")[0]


class Session:
    def __init__(self, user, password, project):
        self.token, domain = "", {"name": "Default"}
        identity = {"methods": ["password"], "password": {"user": {"name": user, "password": password, "domain": domain}}}
        login = {"auth": {"identity": identity, "scope": {"project": {"name": project, "domain": domain}}}}
        self.project = self("POST", "/identity/v3/auth/tokens", login)["token"]["project"]["id"]
        self.volume = f"/volume/v3/{self.project}"

    def __call__(self, method, path, body=None):
        is_file = isinstance(body, bytes)
        headers = {"x-auth-token": self.token, "openstack-api-version": "compute 2.67"}
        headers["content-type"] = "application/octet-stream" if is_file else "application/json"
        data = body if is_file or body is None else json.dumps(body).encode()
        with urllib.request.urlopen(urllib.request.Request(ROOT + path, data, headers, method=method)) as response:
            self.token, content = response.headers.get("x-subject-token", self.token), response.read()
            return json.loads(content) if content and "json" in response.headers["content-type"] else content

    def settled(self, path, status):
        def shown():
            [resource] = self("GET", path).values()
            return resource["status"] == status and not resource.get("OS-EXT-STS:task_state") and resource

        return until(f"{path} is {status}", shown)

    def new_volume(self, name):
        made = self("POST", f"{self.volume}/volumes", {"volume": {"size": 1, "name": name}})["volume"]["id"]
        return self.settled(f"{self.volume}/volumes/{made}", "available")["id"]


def fill(image, byte):
    run("qemu-io", "-f", "raw", f"rbd:{image}", "-c", f"write -P {byte} 5M 64k")


def assert_filled(image, byte):
    run("qemu-io", "-f", "raw", "-r", f"rbd:{image}", "-c", f"read -P {byte} 5M 64k")


def backups(text):
    return json.loads(loligo("backup", "list", "--json", text))


admin = Session("admin", RC["OS_PASSWORD"], "admin")
project = admin("POST", "/identity/v3/projects", {"project": {"name": "shop"}})["project"]["id"]
user = admin("POST", "/identity/v3/users", {"user": {"name": "ann", "password": "pw"}})["user"]["id"]
[role] = admin("GET", "/identity/v3/roles?name=member")["roles"]
admin("PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{role['id']}")
ann = Session("ann", "pw", "shop")
login = RC | {"OS_USERNAME": "ann", "OS_PASSWORD": "pw", "OS_PROJECT_NAME": "shop"}
Path(T, "annrc").write_text("".join(f"export {name}={value}\n" for name, value in login.items()))
network = ann("POST", "/network/v2.0/networks", {"network": {"name": "shop"}})["network"]["id"]
ann("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "cidr": "10.9.0.0/24", "ip_version": 4}})
new = {"name": "base", "disk_format": "raw", "container_format": "bare", "hw_qemu_guest_agent": "yes"}
image = ann("POST", "/image/v2/images", new)["id"]
ann("PUT", f"/image/v2/images/{image}/file", b"x" * 4096)
admin("POST", "/compute/v2.1/flavors", {"flavor": {"name": "small", "id": "small", "ram": 64, "vcpus": 1, "disk": 1}})
data, spare = ann.new_volume("data"), ann.new_volume("spare")
disks = [{"uuid": data, "source_type": "volume", "destination_type": "volume", "boot_index": -1}]
new = {"name": "web", "flavorRef": "small", "imageRef": image, "networks": [{"uuid": network}], "tags": ["daily"]}
server = ann("POST", "/compute/v2.1/servers", {"server": new | {"block_device_mapping_v2": disks}})["server"]["id"]
addresses = ann.settled(f"/compute/v2.1/servers/{server}", "ACTIVE")["addresses"]
for byte, name in enumerate([f"vms/{server}_disk", f"volumes/volume-{data}", f"volumes/volume-{spare}"], 1):
    fill(name, byte)

say("snapshots")
loligo("schedule", "add", "snaps", "snapshot", "tag:daily", f"volume:{spare}", "--when", "every 5000w", "--keep", "last=1")
assert "2 snapshots made, 0 removed" in loligo("schedule", "run", "snaps")
assert "2 snapshots made, 2 removed" in loligo("schedule", "run", "snaps")
until("the owner has one snapshot", lambda: len(ann("GET", f"{ann.volume}/snapshots")["snapshots"]) == 1)
[copy] = ann("GET", f"/image/v2/images?instance_uuid={server}")["images"]
assert copy["name"].startswith("web scheduled-snaps-")

say("backups")
loligo("backup", "store", "add", "here", "--url", f"{T}/store", "--key-file", f"{T}/key")
loligo("schedule", "add", "all", "backup", "cloud", "--store", "here", "--when", "every 5000w", "--keep", "last=1")
loligo("schedule", "run", "all")
said = loligo("schedule", "run", "all")
assert " 0 B read" in said and len(backups("")) == int(said.split()[0]) == int(said.split()[3]), said
assert not backups(data), "an attached volume is saved with its server"
assert b"loligo cloud backup" not in admin("GET", "/compute/operator/records"), "an administrator gets the secret"
with open(f"{T}/records", "wb") as file:
    subprocess.run([LOLIGO, "backup", "dump", "cloud", "cloud.backup"], stdout=file, check=True)
loligo("cloud", "restore", f"{T}/records", "--new-password", "--dir", f"{T}/restored")
assert openrc(f"{T}/restored")["OS_PASSWORD"] != RC["OS_PASSWORD"]

say("a deleted server and a volume come back")
[of_server], [of_spare] = backups(f"server:{server}"), backups(spare)
ann("DELETE", f"/compute/v2.1/servers/{server}")
ann.settled(f"{ann.volume}/volumes/{data}", "available")
again = loligo("backup", "restore", of_server["id"], "--new", f"{T}/annrc").splitlines()[-1].split()[1]
shown = ann("GET", f"/compute/v2.1/servers/{again}")["server"]
assert (shown["name"], shown["addresses"], shown["tags"]) == ("web", addresses, ["daily"]), shown
for byte, volume in enumerate(shown["os-extended-volumes:volumes_attached"], 1):
    assert_filled(f"volumes/volume-{volume['id']}", byte)
assert byte == 2
assert "would get" in loligo("backup", "restore", of_spare["id"], "--new", f"{T}/annrc", "--dry-run")
twin = loligo("backup", "restore", of_spare["id"], "--new", f"{T}/annrc").split()[1]
assert ann.settled(f"{ann.volume}/volumes/{twin}", "available")["name"] == "spare-restored"
assert_filled(f"volumes/volume-{twin}", 3)
fill(f"volumes/volume-{spare}", 9)
loligo("backup", "restore", of_spare["id"], "--in-place")
assert_filled(f"volumes/volume-{spare}", 3)

say("records and pools")
assert "agree" in loligo("backup", "check")
lost, stray = ann.new_volume("lost"), "volumes/volume-00000000-0000-4000-8000-000000000000"
[snapshot] = ann("GET", f"{ann.volume}/snapshots")["snapshots"]
for line in [
    f"rm volumes/volume-{lost}",
    f"create -s 1M {stray}",
    "create -s 1M volumes/foreign",
    f"snap unprotect volumes/volume-{spare}@snapshot-{snapshot['id']}",
    f"snap rm volumes/volume-{spare}@snapshot-{snapshot['id']}",
]:
    loligo("rbd", *line.split())
found = loligo("backup", "check", code=1)
assert all(word in found for word in [lost, stray, snapshot["id"], "on 3 things"]), found
loligo("backup", "check", "--mend")
assert "agree" in loligo("backup", "check") and stray.split("/")[1] in loligo("rbd", "trash", "ls", "volumes")
assert ann("GET", f"{ann.volume}/volumes/{lost}")["volume"]["status"] == "error"

say("a volume in error keeps its backups, and a backup's snapshot is the cloud's own")
admin("POST", f"{admin.volume}/volumes/{spare}/action", {"os-reset_status": {"status": "error"}})
assert f"{spare} is left out" in loligo("schedule", "run", "all") and backups(spare)
admin("POST", f"{admin.volume}/volumes/{spare}/action", {"os-reset_status": {"status": "available"}})
loligo("schedule", "run", "all")
backend = admin("GET", f"{admin.volume}/volumes/{spare}")["volume"]["os-vol-host-attr:host"].split("#")[0]
offered = admin("GET", f"{admin.volume}/os-snapshot-manage?host={backend}")
ours = [found for found in offered["manageable-snapshots"] if "loligo-backup" in found["reference"]["source-name"]]
assert ours and not any(found["safe_to_manage"] for found in ours), offered
loligo("schedule", "remove", "all")
assert "loligo-backup" not in loligo("rbd", "snap", "ls", f"volumes/volume-{spare}")
