"""Pebble, the small ACME server of Let's Encrypt, with a name server that leads every name to 127.0.0.1."""

import json
import socket
import ssl
from pathlib import Path
from typing import Any

from harness.process import Background, free_port, run, succeeds
from harness.wait import wait_until

EAB_KID = "office"
EAB_KEY = "c2hhcmVkLXdpdGgtdGhlLWNh"
# Pebble otherwise sleeps, refuses nonces, and skips validations at random.
PREDICTABLE = {"PEBBLE_VA_NOSLEEP": 1, "PEBBLE_WFE_NONCEREJECT": 0, "PEBBLE_AUTHZREUSE": 0}


def served(root: Path | str, port: int, name: str, ip: str = "127.0.0.1") -> str | None:
    """The serial number of the certificate at a port, if a client that trusts only this root accepts it for the name."""
    context = ssl.create_default_context(cafile=root)
    try:
        with socket.create_connection((ip, port), 10) as tcp, context.wrap_socket(tcp, server_hostname=name) as tls:
            return str(tls.getpeercert()["serialNumber"])
    except OSError:
        return None


def await_new(root: Path, port: int, name: str, old: str | None = None, ip: str = "127.0.0.1") -> str:
    def look() -> str:
        serial = served(root, port, name, ip)
        return serial if serial and serial != old else ""

    return wait_until(f"a new certificate for {name}", look)


class Pebble:
    def __init__(self, background: Background, ip: str = "127.0.0.1") -> None:
        self.background = background
        self.address = f"{ip}:{free_port()}"
        self.directory = f"https://{self.address}/dir"
        # Where it looks for the responses to HTTP challenges.
        self.http_port = free_port()
        self.management = f"{ip}:{free_port()}"
        self.dns_address = f"127.0.0.1:{free_port()}"
        self.dns_control = f"{ip}:{free_port()}"
        # The certificate of its own port, and the root of those that it issues.
        self.ca_file = background.folder / "pebble.pem"
        self.root_file = background.folder / "pebble-root.pem"
        self.key_file = background.folder / "pebble.key"

        run(
            "openssl req -x509 -nodes -subj /CN=pebble -newkey ec -pkeyopt ec_paramgen_curve:P-256",
            *["-addext", f"subjectAltName=IP:{ip}", "-keyout", self.key_file, "-out", self.ca_file],
        )
        unused = ["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv6="]
        background.start("dns", "pebble-challtestsrv", *unused, "-dns01", self.dns_address, "-management", self.dns_control)
        wait_until("the name server", lambda: succeeds("curl -s", self.dns_control))

    def start(self, **options: Any) -> None:
        """Each start has a new root, and knows no account."""
        config = {
            "listenAddress": self.address,
            "managementListenAddress": self.management,
            "certificate": str(self.ca_file),
            "privateKey": str(self.key_file),
            "httpPort": self.http_port,
            "externalAccountMACKeys": {EAB_KID: EAB_KEY},
            "certificateValidityPeriod": 90 * 86400,
        }
        file = self.background.folder / "pebble.json"
        file.write_text(json.dumps({"pebble": config | options}))

        command = ["pebble -strict -config", file, "-dnsserver", self.dns_address]
        self.process = self.background.start("pebble", *command, env=PREDICTABLE)
        fetch = ["curl -sf --cacert", self.ca_file]
        wait_until("Pebble's root", lambda: succeeds(*fetch, "-o", self.root_file, f"https://{self.management}/roots/0"))
        wait_until("Pebble's directory", lambda: succeeds(*fetch, self.directory))

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def flags(self) -> list[str | Path]:
        """For `loligo acme set`."""
        return ["--directory", self.directory, "--ca-file", self.ca_file, "--agree-tos"]

    def orders(self) -> int:
        return self.background.log("pebble").count("POST /order-plz")

    def status(self, serial: str) -> str:
        """`Valid` or `Revoked`."""
        url = f"https://{self.management}/cert-status-by-serial/{serial}"
        return json.loads(run("curl -sSf --cacert", self.ca_file, url))["Status"]

    def lead_name(self, name: str, address: str) -> None:
        run("curl -sSf -d", json.dumps({"host": name}), f"{self.dns_control}/clear-a")
        run("curl -sSf -d", json.dumps({"host": name, "addresses": [address]}), f"{self.dns_control}/add-a")
