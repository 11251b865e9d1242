"""Downloads that resume, and uploads beside stalled ones; for o_disks.sh: CLOUD-FOLDER."""

import contextlib
import copy
import os
import pathlib
import socket
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parent.parent))
from o_http import IMAGES, Cloud, same, wait  # noqa: E402

admin = Cloud(sys.argv[1])
user = admin.ok("GET", "/identity/v3/users?name=admin")["users"][0]["id"]
role = admin.ok("GET", "/identity/v3/roles?name=member")["roles"][0]["id"]


def tenant(name):
    """A client with a token for a new project."""
    project = admin.ok("POST", "/identity/v3/projects", {"project": {"name": name}})["project"]["id"]
    admin.ok("PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{role}")
    client = copy.copy(admin)
    client.project = project
    identity = {"methods": ["token"], "token": {"id": admin.token}}
    client.ok("POST", "/identity/v3/auth/tokens", {"auth": {"identity": identity, "scope": {"project": {"id": project}}}})
    return client


def new_image(client):
    return f"{IMAGES}/" + client.ok("POST", IMAGES, {"disk_format": "raw", "container_format": "bare"})["id"]


def stall(client):
    """Begins an upload that never ends, and gives its socket."""
    image, (host, port) = new_image(client), client.address.rsplit(":", 1)
    link = socket.create_connection((host, int(port)))
    head = f"PUT {image}/file HTTP/1.1\r\nhost: {host}\r\nx-auth-token: {client.token}\r\n"
    link.sendall(f"{head}content-type: application/octet-stream\r\ncontent-length: 9999\r\n\r\nx".encode())
    wait(image, lambda: client.ok("GET", image)["status"], "saving")
    return link


print("two projects stall their uploads, and a third uploads")
first, second, third = tenant("stalls-1"), tenant("stalls-2"), tenant("uploads")
stalled = [stall(client) for client in [first, second] for _ in range(9)]
file = bytes(1024) + os.urandom(2 << 20)
image = new_image(third)
third.ok("PUT", f"{image}/file", file)
for link in stalled:
    # The cloud has not answered it, so the third did not just wait for its time-out.
    link.setblocking(False)
    with contextlib.suppress(BlockingIOError):
        sys.exit(f"FAILED: a stalled upload ended first: {link.recv(100)}")
    link.close()

print("a download resumes")
for wanted, part in [("2000-2000", file[2000:2001]), ("1000003-", file[1000003:]), ("-700000", file[-700000:])]:
    status, got = third.ask("GET", f"{image}/file", headers={"range": f"bytes={wanted}"})
    same((status, got == part), (206, True))
same(third.ask("GET", f"{image}/file", headers={"range": f"bytes={len(file)}-"})[0], 416)
same(third.ask("DELETE", image, headers={"if-match": "\xfc"})[0], 412)

wait("the number of uploads", lambda: len(admin.ok("GET", f"{IMAGES}?status=saving")["images"]), 0)
for thing in admin.all("image"):
    admin.ok("DELETE", f"{IMAGES}/{thing['id']}")
for client in [first, second, third]:
    admin.ok("DELETE", f"/identity/v3/projects/{client.project}")
