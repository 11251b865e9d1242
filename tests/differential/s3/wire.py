"""Signs and sends requests. botocore would mend or refuse the odd ones, and take more CPU time than the servers."""

import base64
import hashlib
import hmac
import json
import re
import socket
import ssl
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from email.utils import formatdate
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree

from harness.wait import LIMIT_SECONDS

# An access key, its secret, and a session's token if it has one.
Keys = tuple[str, ...]

ALGORITHM = "AWS4-HMAC-SHA256"
UNSIGNED = "UNSIGNED-PAYLOAD"
# The parameters that a signature of version 2 covers.
SUBRESOURCES = re.compile(
    "acl|cors|delete|lifecycle|location|partNumber|policy|response-.*|tagging|uploadId|uploads|versionId|versioning|versions"
)


@dataclass
class Request:
    method: str
    # Not yet encoded.
    path: str
    query: dict[str, str] = field(default_factory=dict)
    # With names in lower case.
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""


@dataclass
class Response:
    status: int
    headers: dict[str, str]
    body: bytes


def encode_query(query: Mapping[str, str]) -> str:
    pairs = sorted((quote(name, safe=""), quote(value, safe="")) for name, value in query.items())
    return "&".join(f"{name}={value}" for name, value in pairs)


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def content_md5(data: bytes) -> str:
    return base64.b64encode(hashlib.md5(data).digest()).decode()


class Signer:
    """Signs as of `age` seconds ago."""

    def __init__(self, keys: Keys, service: str = "s3", age: int = 0) -> None:
        self.access, self.secret, *self.token = keys
        self.time = int(time.time()) - age
        self.stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(self.time))
        self.scope = f"{self.stamp[:8]}/us-east-1/{service}/aws4_request"

        self.key = f"AWS4{self.secret}".encode()
        for part in self.scope.split("/"):
            self.key = hmac.digest(self.key, part.encode(), "sha256")

    def _sign(self, *lines: str) -> str:
        return hmac.digest(self.key, "\n".join(lines).encode(), "sha256").hex()

    def _sign_request(self, request: Request, payload: str) -> str:
        names = sorted(request.headers)
        headers = "".join(f"{name}:{' '.join(request.headers[name].split())}\n" for name in names)
        lines = [request.method, quote(request.path), encode_query(request.query), headers, ";".join(names), payload]
        return self._sign(ALGORITHM, self.stamp, self.scope, sha256("\n".join(lines).encode()))

    def _token_as(self, name: str) -> dict[str, str]:
        return {name: self.token[0]} if self.token else {}

    def in_header(self, request: Request, payload: str = "") -> str:
        payload = payload or sha256(request.body)
        request.headers |= {"x-amz-date": self.stamp, "x-amz-content-sha256": payload} | self._token_as("x-amz-security-token")

        signature = self._sign_request(request, payload)
        credential = f"Credential={self.access}/{self.scope}, SignedHeaders={';'.join(sorted(request.headers))}"
        request.headers["authorization"] = f"{ALGORITHM} {credential}, Signature={signature}"
        return signature

    def in_chunks(self, request: Request) -> None:
        """As the SDKs for Java and Go send a body without TLS."""
        request.headers["x-amz-decoded-content-length"] = str(len(request.body))
        signature = self.in_header(request, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD")

        chunks = [request.body[start : start + 65536] for start in range(0, len(request.body), 65536)]
        request.body = b""
        for chunk in [*chunks, b""]:
            signature = self._sign(f"{ALGORITHM}-PAYLOAD", self.stamp, self.scope, signature, sha256(b""), sha256(chunk))
            request.body += f"{len(chunk):x};chunk-signature={signature}\r\n".encode() + chunk + b"\r\n"

    def in_query(self, request: Request) -> None:
        request.query |= {
            "X-Amz-Algorithm": ALGORITHM,
            "X-Amz-Credential": f"{self.access}/{self.scope}",
            "X-Amz-Date": self.stamp,
            "X-Amz-Expires": "300",
            "X-Amz-SignedHeaders": ";".join(sorted(request.headers)),
        } | self._token_as("X-Amz-Security-Token")
        request.query["X-Amz-Signature"] = self._sign_request(request, UNSIGNED)

    def in_version_2(self, request: Request) -> None:
        headers = request.headers
        headers |= {"date": formatdate(self.time, usegmt=True)} | self._token_as("x-amz-security-token")

        named = sorted(pair for pair in request.query.items() if SUBRESOURCES.fullmatch(pair[0]))
        query = "&".join(f"{name}={value}" if value else name for name, value in named)
        lines = [request.method, headers.get("content-md5", ""), headers.get("content-type", ""), headers["date"]]
        lines += [f"{name}:{headers[name]}" for name in sorted(headers) if name.startswith("x-amz-")]
        lines.append(quote(request.path) + (f"?{query}" if query else ""))

        signature = hmac.digest(self.secret.encode(), "\n".join(lines).encode(), "sha1")
        headers["authorization"] = f"AWS {self.access}:{base64.b64encode(signature).decode()}"

    def form_fields(self, fields: Mapping[str, str], conditions: list[object]) -> dict[str, str]:
        """The fields of a browser's form, with a policy that lasts for five minutes."""
        own = {"x-amz-algorithm": ALGORITHM, "x-amz-credential": f"{self.access}/{self.scope}", "x-amz-date": self.stamp}
        own |= self._token_as("x-amz-security-token")
        policy = {
            "expiration": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.time + 300)),
            "conditions": conditions + [{name: value} for name, value in own.items()],
        }
        encoded = base64.b64encode(json.dumps(policy).encode()).decode()
        return {**fields, **own, "policy": encoded, "x-amz-signature": self._sign(encoded)}


def fill_form(request: Request, fields: Mapping[str, str]) -> None:
    """Makes the request's body the file of a form."""
    start = "--boundary\r\nContent-Disposition: form-data; name="
    head = "".join(f'{start}"{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
    head += f'{start}"file"; filename="photo.jpg"\r\n\r\n'
    request.body = head.encode() + request.body + b"\r\n--boundary--\r\n"
    request.headers["content-type"] = "multipart/form-data; boundary=boundary"


class Connection:
    """HTTP/1.1 to one server. It is kept open while the server agrees."""

    def __init__(self, url: str, tls: ssl.SSLContext | None = None) -> None:
        self.host = urlsplit(url).netloc
        self.tls = tls
        self.socket: socket.socket | None = None

    def close(self) -> None:
        if self.socket:
            self.reader.close()
            self.socket.close()
            self.socket = None

    def send(self, request: Request) -> Response:
        if not self.socket:
            address, port = self.host.split(":")
            self.socket = socket.create_connection((address, int(port)), LIMIT_SECONDS)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self.tls:
                self.socket = self.tls.wrap_socket(self.socket, server_hostname=address)
            self.reader = self.socket.makefile("rb")

        headers = {"host": self.host} | request.headers
        if request.body or request.method in ("PUT", "POST"):
            headers["content-length"] = str(len(request.body))
        target = quote(request.path) + (f"?{encode_query(request.query)}" if request.query else "")
        lines = [f"{request.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
        try:
            self.socket.sendall("\r\n".join(lines).encode() + request.body)
        except ConnectionError:
            # The server has refused a long body, and its response is still there to read.
            pass

        response = self._read(request.method)
        # A server need not read the body of a request that it refuses. radosgw sends bodies where none belongs, and
        # a byte too many for a range of a dynamic large object.
        is_refused = response.status >= 300 and (request.body or request.method == "HEAD" or response.status == 304)
        is_chunked_head = request.method == "HEAD" and "transfer-encoding" in response.headers
        may_have_rest = is_refused or is_chunked_head or "x-object-manifest" in response.headers
        if may_have_rest or response.headers.get("connection", "").lower() == "close":
            self.close()
        return response

    def _read(self, method: str) -> Response:
        start = self.reader.readline()
        if not start.startswith(b"HTTP/"):
            raise ConnectionError(f"{self.host} began its response with {start!r}")
        status = int(start.split()[1])

        headers: dict[str, str] = {}
        while line := self.reader.readline().rstrip(b"\r\n"):
            name, _, value = line.decode(errors="replace").partition(":")
            name = name.lower()
            headers[name] = f"{headers[name]}, {value.strip()}" if name in headers else value.strip()

        if method == "HEAD" or status in (204, 304):
            return Response(status, headers, b"")
        if headers.get("transfer-encoding") != "chunked":
            return Response(status, headers, self.reader.read(int(headers["content-length"])))

        body = b""
        while length := int(self.reader.readline(), 16):
            body += self.reader.read(length + 2)[:-2]
        self.reader.readline()
        return Response(status, headers, body)


def xml_facts(body: bytes) -> dict[str, str]:
    """The texts of a document by their paths below the root. Those of one path are joined in their order."""
    facts: dict[str, str] = {}
    for path, text in _leaves(ElementTree.fromstring(body.strip()), ""):
        facts[path] = f"{facts[path]}, {text}" if path in facts else text
    return facts


def _leaves(parent: ElementTree.Element, path: str) -> Iterator[tuple[str, str]]:
    for element in parent:
        own = f"{path}/{element.tag.rpartition('}')[2]}"
        if len(element):
            yield from _leaves(element, own)
        elif element.text:
            yield own, element.text
