"""The default sources of web-download. Only download_defaults.sh may run this, in its namespace."""

import http.server
import socket
import sys
import threading

from o_http import IMAGES, Cloud, same, wait

OWN = "203.0.113.1"
STRANGER = "198.51.100.7"
reached = set()


class Source(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def do_GET(self):
        reached.add(self.connection.getsockname()[0])
        _, _, target = self.path.partition("?")
        self.send_response(302 if target else 200)
        self.send_header("Location", target)
        self.send_header("Content-Length", "4")
        self.end_headers()
        self.wfile.write(b"disk")


def download(uri):
    """The message of the import's task, which is empty after a success."""
    image = cloud.ok("POST", IMAGES, {"disk_format": "raw", "container_format": "bare"})["id"]
    cloud.ok("POST", f"{IMAGES}/{image}/import", {"method": {"name": "web-download", "uri": uri}})
    wait("the import", lambda: cloud.ok("GET", f"{IMAGES}/{image}")["status"] == "importing", False)
    return cloud.ok("GET", f"{IMAGES}/{image}/tasks")["tasks"][0]["message"]


same({name for _, name in socket.if_nameindex() if name.startswith(("eth", "en"))}, set())
for address in [OWN, STRANGER, "127.0.0.1"]:
    threading.Thread(target=http.server.ThreadingHTTPServer((address, 80), Source).serve_forever, daemon=True).start()

cloud = Cloud(sys.argv[1])
same(download(f"http://{STRANGER}/file"), "")
for uri, reason in [
    (f"http://{OWN}/file", "one of the cluster's own"),
    (f"http://{STRANGER}/file?http://{OWN}/file", "one of the cluster's own"),
    (f"http://{STRANGER}/file?http://127.0.0.1/file", "is not allowed"),
    (f"http://{STRANGER}/file?http://localhost/file", "neither public nor allowed"),
]:
    message = download(uri)
    assert reason in message, f"FAILED: {uri}: {message}"
same(reached, {STRANGER})
