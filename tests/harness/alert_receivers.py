"""The services that alerts go to: a real Alertmanager, and one mock for all others."""

import http.server
import json
import os
import ssl
import subprocess
import threading
import urllib.request
from collections import defaultdict
from collections.abc import Iterable
from email.message import Message
from pathlib import Path
from typing import Any, NamedTuple

from harness.built import LOLIGO
from harness.cloud import Json
from harness.cluster import loligo
from harness.process import Background, Word, free_port, run
from harness.wait import wait_until


def make_certificate(folder: str | Path, address: str) -> None:
    """Writes ca.pem, and public.crt and private.key for the address."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 20"
    lines = f"""{new} -subj /CN=ca -keyout ca.key -out ca.pem
        {new} -subj /CN=server -CA ca.pem -CAkey ca.key -keyout private.key -out public.crt \
            -addext subjectAltName=IP:{address} -addext basicConstraints=CA:FALSE"""
    subprocess.run(["sh", "-ec", lines], cwd=folder, check=True, capture_output=True)


def paste(commands: Iterable[str]) -> None:
    """Runs an alert's commands as an operator would: in a new shell, which knows nothing of the cluster."""
    for command in commands:
        run("env -u CEPH_CONF sh -c", command, env={"PATH": f"{LOLIGO.parent}:{os.environ['PATH']}"})


class Request(NamedTuple):
    method: str
    headers: Message
    body: str


class Mock:
    """Keeps the requests to each path. It speaks TLS, since a token is sent in no other way."""

    def __init__(self, folder: Path) -> None:
        self.requests: dict[str, list[Request]] = defaultdict(list)
        self.statuses: dict[str, int] = {}
        self.taken: set[tuple[str, str]] = set()
        mock = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                name = self.path[1:]
                body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
                mock.requests[name].append(Request(self.command, self.headers, body))
                self.send_response(mock.statuses.get(name, 200))
                self.send_header("content-length", "0")
                self.end_headers()

            do_GET = do_POST

            def log_message(self, *_: Any) -> None:
                pass

        make_certificate(folder, "127.0.0.1")
        self.ca_file = folder / "ca.pem"
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(folder / "public.crt", folder / "private.key")

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        threading.Thread(target=self.server.serve_forever, args=[0.05], daemon=True).start()
        self.url = f"https://127.0.0.1:{self.server.server_port}"

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()

    def add_target(self, name: str, *flags: Word) -> None:
        loligo("notify add", name, "--webhook", f"{self.url}/{name}", "--ca-file", self.ca_file, *flags)

    def await_request(self, name: str, text: str) -> Request:
        """The first request to a target that has this text."""
        return wait_until(f"{text!r} at {name}", lambda: [sent for sent in self.requests[name] if text in sent.body])[0]

    def await_entry(self, kind: str, code: str) -> Json:
        """Waits until the target `generic` is sent a check among its `problems` or `resolved`. Each is taken once."""

        def find() -> Json:
            for request in list(self.requests["generic"]):
                message = json.loads(request.body)
                for entry in message[kind]:
                    if entry["code"] == code and (message["id"], code) not in self.taken:
                        self.taken.add((message["id"], code))
                        return entry | {"title": message["text"].splitlines()[0]}
            return {}

        return wait_until(f"{code} among the {kind}", find)


class Alertmanager:
    """It passes its notifications on to the mock's path `receiver`, with the resolved ones."""

    def __init__(self, background: Background, mock: Mock) -> None:
        self.background = background
        self.mock = mock

        tls = {"tls_config": {"ca_file": str(mock.ca_file)}}
        webhook = {"url": f"{mock.url}/receiver", "send_resolved": True, "http_config": tls}
        route = {"receiver": "mock", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s"}
        config = {"route": route, "receivers": [{"name": "mock", "webhook_configs": [webhook]}]}
        (background.folder / "alertmanager.yml").write_text(json.dumps(config))

        self.address = f"127.0.0.1:{free_port()}"
        self.url = f"http://{self.address}/api/v2/alerts"
        self.start()

    def start(self) -> None:
        folder = self.background.folder
        flags = [f"--config.file={folder}/alertmanager.yml", f"--storage.path={folder}/alertmanager", "--log.level=warn"]
        flags += [f"--web.listen-address={self.address}", "--cluster.listen-address="]
        self.process = self.background.start("alertmanager", "prometheus-alertmanager", *flags)
        wait_until("Alertmanager to answer", self.answers)

    def answers(self) -> bool:
        assert self.process.poll() is None, "Alertmanager has ended"
        try:
            return self.active("any") == []
        except OSError:
            return False

    def active(self, name: str) -> list[Json]:
        with urllib.request.urlopen(self.url) as response:
            return [alert for alert in json.load(response) if alert["labels"]["alertname"] == name]

    def passed_on(self, status: str) -> set[str]:
        """The checks of which it has told its own receiver."""
        groups = [json.loads(request.body) for request in self.mock.requests["receiver"]]
        return {alert["labels"]["alertname"] for group in groups for alert in group["alerts"] if alert["status"] == status}
