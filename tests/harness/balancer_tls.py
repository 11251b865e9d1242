"""Certificates, secrets and clients of TLS for `balancer_lab`."""

import base64
import contextlib
import datetime
import http.client
import socket
import ssl
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from harness.balancer_lab import connect, serve_tcp
from harness.network_lab import Lab
from harness.process import run_bytes
from harness.wait import wait_until

SECRETS = "/key-manager/v1/secrets"
NOW = datetime.datetime.now(datetime.UTC)
DAY = datetime.timedelta(days=1)


class Certificate:
    """One with its key, valid from `age` days ago for `days` from today. Without an issuer it is a root."""

    def __init__(
        self, name: str, issuer: "Certificate | None" = None, key: Any = None, days: int = 90, is_ca: bool = False, age: int = 9
    ) -> None:
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
        self.serial = x509.random_serial_number()

        signer = issuer or self
        new = x509.CertificateBuilder(
            signer.subject, self.subject, self.key.public_key(), self.serial, NOW - age * DAY, NOW + days * DAY
        )
        is_ca = is_ca or not issuer
        purpose = x509.BasicConstraints(True, None) if is_ca else x509.SubjectAlternativeName([x509.DNSName(name)])

        self.pem = new.add_extension(purpose, is_ca).sign(signer.key, hashes.SHA256()).public_bytes(Encoding.PEM)
        self.key_pem = self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        self.issuers = issuer.pem + issuer.issuers if issuer else b""

    @contextlib.contextmanager
    def file(self) -> Iterator[str]:
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(self.pem + self.issuers + self.key_pem)
            yield file.name

    def pkcs12(self, *flags: str) -> bytes:
        """As OpenSSL writes it."""
        with self.file() as path:
            return run_bytes("openssl pkcs12 -export -passout pass: -in", path, *flags)

    def revoke(self, other: "Certificate") -> bytes:
        entry = x509.RevokedCertificateBuilder(other.serial, NOW - DAY).build()
        crl = x509.CertificateRevocationListBuilder(self.subject, NOW - DAY, NOW + 90 * DAY).add_revoked_certificate(entry)
        return crl.sign(self.key, hashes.SHA256()).public_bytes(Encoding.PEM)

    def is_in(self, data: bytes) -> bool:
        """True if the data has its key, as PEM or as the base64 of that."""
        return self.key_pem.splitlines()[2] in data or base64.b64encode(self.key_pem)[100:160] in data


def store(lab: Lab, payload: bytes) -> str:
    encoded = {"payload": base64.b64encode(payload).decode(), "payload_content_encoding": "base64"}
    return lab.cloud.ok("POST", SECRETS, encoded | {"payload_content_type": "application/octet-stream"})["secret_ref"]


def store_container(lab: Lab, **parts: bytes) -> str:
    named = [{"name": name, "secret_ref": store(lab, pem)} for name, pem in parts.items()]
    return lab.cloud.ok("POST", "/key-manager/v1/containers", {"type": "certificate", "secret_refs": named})["container_ref"]


def trusting(root: Certificate, own: Certificate | None = None) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=root.pem.decode())
    if own:
        with own.file() as path:
            context.load_cert_chain(path)
    return context


class Client(http.client.HTTPConnection):
    """It connects from a namespace to an address, and verifies that the server has the name."""

    def __init__(self, space: str, address: str, port: int, name: str, context: ssl.SSLContext) -> None:
        super().__init__(name, port)
        self.space = space
        self.address = address
        self.context = context

    def connect(self) -> None:
        self.sock = self.context.wrap_socket(connect(self.space, self.address, self.port), server_hostname=self.host)
        self.serial = int(self.sock.getpeercert()["serialNumber"], 16)

    def get(self) -> tuple[http.client.HTTPResponse, str]:
        self.request("GET", "/")
        response = self.getresponse()
        return response, response.read().decode()


class Load:
    """Clients that ask without a pause. Half of them keep their connections. None repeats a failed request."""

    def __init__(self, *target: Any) -> None:
        """It takes the arguments of `Client`."""
        self.target = target
        self.serials: Counter[int] = Counter()
        self.failures: list[str] = []
        self.is_over = False
        self.threads = [threading.Thread(target=self._ask, args=(n % 2 == 0,), daemon=True) for n in range(4)]

    def _ask(self, keeps_connection: bool) -> None:
        client = Client(*self.target)
        while not self.is_over:
            try:
                response, _ = client.get()
                assert response.status == 200
                self.serials[client.serial] += 1
            except (OSError, http.client.HTTPException, AssertionError) as error:
                self.failures.append(repr(error))
                client.close()

            if not keeps_connection:
                client.close()

        client.close()

    def await_serving(self, certificate: Certificate) -> None:
        wait_until("the certificate to serve", lambda: self.failures or self.serials[certificate.serial] >= 20)

    def __enter__(self) -> "Load":
        for thread in self.threads:
            thread.start()

        return self

    def __exit__(self, *_: object) -> None:
        self.is_over = True
        for thread in self.threads:
            thread.join()

        assert self.failures[:5] == []


def serving(pem_file: str | Path, client_ca: bytes | None = None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem_file)
    if client_ca:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(cadata=client_ca.decode())
    return context


def serve(space: str, port: int, text: str, context: ssl.SSLContext | None = None) -> None:
    """A member that answers each request with a text."""

    def answer(connection: socket.socket) -> None:
        with context.wrap_socket(connection, True) if context else connection as stream:
            lines = stream.makefile("rb")
            while lines.readline().strip():
                while lines.readline().strip():
                    pass
                stream.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

    serve_tcp(space, port, answer)
