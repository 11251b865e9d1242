"""web-download. The cloud may reach 127.0.0.2 and the name localhost, but not that name's address."""

import hashlib
import http.server
import os
import pathlib
import signal
import ssl
import subprocess
import sys
import threading

from o_http import IMAGES, Cloud, same, wait

D, T = map(pathlib.Path, sys.argv[1:])
FILE = os.urandom(3 << 20)
resumed = threading.Event()


class Source(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        self.server.paths.append(self.path)
        path, _, query = self.path.partition("?")
        if path in ("/redirect", "/loop", "/missing"):
            self.send_response(404 if path == "/missing" else 302)
            self.send_header("Location", query or "/loop")
            self.send_header("Content-Length", "0")
            self.end_headers()
            return
        self.send_response(200)
        if path != "/unframed":
            self.send_header("Content-Length", str(len(FILE)))
        self.end_headers()
        try:
            self.wfile.write(FILE[: 2 << 20])
            if path == "/stall":
                resumed.wait()
            if path != "/cut":
                self.wfile.write(FILE[2 << 20 :])
        except ConnectionError:
            pass


def serve(address, certificate=None):
    server = http.server.ThreadingHTTPServer((address, 0), Source)
    server.paths, server.url = [], f"{'https' if certificate else 'http'}://{address}:{server.server_port}"
    if certificate:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(T / f"{certificate}.pem", T / f"{certificate}.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def begin(uri, disk_format="raw"):
    image = cloud.ok("POST", IMAGES, {"disk_format": disk_format, "container_format": "bare"})["id"]
    status, _ = cloud.ask("POST", f"{IMAGES}/{image}/import", {"method": {"name": "web-download", "uri": uri}})
    return image, status


def end(image):
    """The message of the import's task, which is empty after a success."""
    wait("the import", lambda: cloud.ok("GET", f"{IMAGES}/{image}")["status"] == "importing", False)
    return cloud.ok("GET", f"{IMAGES}/{image}/tasks")["tasks"][0]["message"]


def check_stored(image):
    same(end(image), "")
    same(cloud.ok("GET", f"{IMAGES}/{image}")["os_hash_value"], hashlib.sha512(FILE).hexdigest())
    assert cloud.ok("GET", f"{IMAGES}/{image}/file") == FILE


cloud = Cloud(D)
plain, forbidden = serve("127.0.0.2"), serve("127.0.0.1")
trusted, untrusted = serve("127.0.0.2", "trusted"), serve("127.0.0.2", "untrusted")
by_name = f"http://localhost:{forbidden.server_port}/file"

for uri in [f"{plain.url}/file", f"{plain.url}/redirect?/file", f"{plain.url}/redirect?{trusted.url}/file"]:
    check_stored(begin(uri)[0])

for uri in [forbidden.url, forbidden.url.replace("//", "//127.0.0.2@"), plain.url.replace("//", "//user@"), f"file://{T}/ca.pem"]:
    same(begin(uri)[1], 400)

for uri, disk_format, reason in [
    (f"{plain.url}/redirect?{forbidden.url}/file", "raw", "is not allowed"),
    (f"{plain.url}/redirect?{by_name}", "raw", "neither public nor allowed"),
    (by_name, "raw", "neither public nor allowed"),
    (f"{trusted.url}/redirect?{plain.url}/file", "raw", "leaves HTTPS"),
    (f"{untrusted.url}/file", "raw", "certificate"),
    (f"{plain.url}/loop", "raw", "redirects more"),
    (f"{plain.url}/missing", "raw", "404"),
    (f"{plain.url}/unframed", "raw", "where the file ends"),
    (f"{plain.url}/file", "qcow2", "does not match"),
    (f"{plain.url}/cut", "raw", "broke off"),
]:
    image, _ = begin(uri, disk_format)
    assert reason in end(image), f"FAILED: {uri}: {end(image)}"
    shown = cloud.ok("GET", f"{IMAGES}/{image}")
    same((shown["status"], bool(shown["os_glance_failed_import"])), ("queued", True))
same(forbidden.paths, [])
# The image whose download broke off takes an upload.
cloud.ok("PUT", f"{IMAGES}/{image}/file", FILE)

# Two downloads of a project run at a time. All three go on after a kill.
images = [begin(f"{plain.url}/stall")[0] for _ in range(3)]
wait("the downloads", lambda: plain.paths.count("/stall"), 2)
pid = int((D / "run/cloud.pid").read_text())
os.kill(pid, signal.SIGKILL)
command = pathlib.Path(f"/proc/{pid}/cmdline")
wait("the cloud", lambda: command.exists() and command.read_bytes() != b"", False)
resumed.set()
subprocess.run([os.environ["LOLIGO"], "up", "--dir", D], check=True, stdout=subprocess.DEVNULL)
for image in images:
    check_stored(image)
