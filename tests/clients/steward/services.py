"""The services that alerts go to: a real Alertmanager, and one mock for all others."""

import atexit
import http.server
import json
import socket
import ssl
import subprocess
import threading
import urllib.request
from collections import defaultdict, namedtuple
from pathlib import Path

from inbox import make_certificate
from stewards import T, loligo, run, until

Request = namedtuple("Request", "method headers body")


class Mock:
    """Keeps the requests to each path. It speaks TLS, since a token is sent in no other way."""

    def __init__(self):
        self.requests = defaultdict(list)
        self.statuses = {}
        self.taken = set()
        mock = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                name = self.path[1:]
                body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
                mock.requests[name].append(Request(self.command, self.headers, body))
                self.send_response(mock.statuses.get(name, 200))
                self.send_header("content-length", "0")
                self.end_headers()

            do_GET = do_POST

            def log_message(self, *_):
                pass

        make_certificate(T, "127.0.0.1")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(f"{T}/public.crt", f"{T}/private.key")
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.url = f"https://127.0.0.1:{server.server_port}"

    def add_target(self, name, *flags):
        loligo("notify", "add", name, "--webhook", f"{self.url}/{name}", "--ca-file", f"{T}/ca.pem", *flags)

    def await_entry(self, kind, code):
        """Waits until the target `generic` is sent a check among its `problems` or `resolved`. Each is taken once."""

        def find():
            for request in list(self.requests["generic"]):
                message = json.loads(request.body)
                for entry in message[kind]:
                    if entry["code"] == code and (message["id"], code) not in self.taken:
                        self.taken.add((message["id"], code))
                        return entry | {"title": message["text"].splitlines()[0]}
            return None

        return until(f"{code} is among the {kind}", find)


def paste(commands):
    """As an operator would: in a new shell, which knows nothing of the cluster."""
    for command in commands:
        run("env", "-u", "CEPH_CONF", "sh", "-c", command)


class Alertmanager:
    """It passes its notifications on to a URL, with the resolved ones."""

    def __init__(self, receiver):
        webhook = {"url": receiver, "send_resolved": True, "http_config": {"tls_config": {"ca_file": f"{T}/ca.pem"}}}
        route = {"receiver": "mock", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s"}
        config = {"route": route, "receivers": [{"name": "mock", "webhook_configs": [webhook]}]}
        Path(f"{T}/alertmanager.yml").write_text(json.dumps(config))

        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = f"127.0.0.1:{free.getsockname()[1]}"
        self.url = f"http://{self.address}/api/v2/alerts"
        self.start()

    def start(self):
        flags = [f"--config.file={T}/alertmanager.yml", f"--storage.path={T}/alertmanager", "--log.level=warn"]
        flags += [f"--web.listen-address={self.address}", "--cluster.listen-address="]
        self.process = subprocess.Popen(["prometheus-alertmanager", *flags])
        atexit.register(self.process.kill)
        until("Alertmanager answers", self.answers)

    def answers(self):
        assert self.process.poll() is None, "Alertmanager has ended"
        try:
            return self.active("any") == []
        except OSError:
            return False

    def active(self, name):
        with urllib.request.urlopen(self.url) as response:
            return [alert for alert in json.load(response) if alert["labels"]["alertname"] == name]
