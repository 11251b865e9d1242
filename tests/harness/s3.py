"""S3 on the cluster of CEPH_CONF: clients, further gateways, and the operator's commands.

Scripts import it under other Pythons too, so it needs nothing but boto3.
"""

import json
import os
import socket
import subprocess
from collections.abc import Callable
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo
from harness.process import Word, arguments, free_port
from harness.wait import LIMIT_SECONDS, wait_until

# An access key, its secret, and a session's token if it has one.
Keys = tuple[str, ...]

# No client tries again, so each answer is seen.
ONE_ATTEMPT = Config(retries={"total_max_attempts": 1}, connect_timeout=LIMIT_SECONDS, read_timeout=LIMIT_SECONDS)


def default_url() -> str:
    return os.environ["AWS_ENDPOINT_URL"]


def default_keys() -> Keys:
    return os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]


def service_client(service: str, url: str | None = None, keys: Keys | None = None, **options: Any) -> Any:
    """A client of boto3. Without a URL or keys it has those of the environment."""
    names = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"]
    login = dict(zip(names, keys or default_keys(), strict=False))
    defaults = {"region_name": "us-east-1", "config": ONE_ATTEMPT}
    return boto3.client(service, endpoint_url=url or default_url(), **login, **(defaults | options))


def client(
    url: str | None = None, keys: Keys | None = None, verify: str | None = None, style: str = "path", signature: str = "s3v4"
) -> Any:
    config = ONE_ATTEMPT.merge(Config(s3={"addressing_style": style}, signature_version=signature))
    return service_client("s3", url, keys, verify=verify, config=config)


def session_keys(answer: dict[str, Any]) -> Keys:
    """Those in an answer of STS."""
    credentials = answer["Credentials"]
    return credentials["AccessKeyId"], credentials["SecretAccessKey"], credentials["SessionToken"]


def new_ec2_user(cloud: Login, project: str, name: str, role: str = "member") -> tuple[str, Keys]:
    """The id and the EC2 keys of a new user with a role in a project."""
    user = cloud.ok("POST", "/identity/v3/users", {"user": {"name": name}})["user"]["id"]
    [granted] = cloud.ok("GET", f"/identity/v3/roles?name={role}")["roles"]
    cloud.ok("PUT", f"/identity/v3/projects/{project}/users/{user}/roles/{granted['id']}")

    credential = cloud.ok("POST", f"/identity/v3/users/{user}/credentials/OS-EC2", {"tenant_id": project})["credential"]
    return user, (credential["access"], credential["secret"])


def refused(code: str, call: Callable[..., object], **parameters: object) -> None:
    try:
        call(**parameters)
    except ClientError as error:
        assert error.response["Error"]["Code"] == code, error.response
    else:
        raise AssertionError(f"not refused with {code}: {parameters}")


def admin(*words: Word) -> Any:
    """The answer of our `radosgw-admin`."""
    return json.loads(loligo("radosgw-admin", *arguments(*words)) or "null")


def assert_clean() -> None:
    """Once the garbage is collected, nothing is damaged, left over or pending."""
    admin("gc process --include-all")
    assert " 0 pending; 0 damaged, 0 orphans" in loligo("s3 check")


def remove_master_keys() -> None:
    """As if the monitors had been rebuilt."""
    for key in json.loads(loligo("ceph config-key ls")):
        if key.startswith("s3/"):
            loligo("ceph config-key rm", key)


class Gateway:
    """A process of `loligo s3 serve`."""

    def __init__(self, *flags: str) -> None:
        self.flags = flags
        self.port = free_port()
        self.url = f"http{'s' if '--tls' in flags else ''}://127.0.0.1:{self.port}"
        self.start()

    def start(self) -> None:
        self.process = subprocess.Popen([LOLIGO, "s3", "serve", "--listen", f"127.0.0.1:{self.port}", *self.flags])
        wait_until("the gateway to listen", self.listens)

    def listens(self) -> bool:
        assert self.process.poll() is None, "the gateway has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def begin_upload(self, signed_url: str) -> tuple[socket.socket, int]:
        """Sends a PUT without its body. Gives the connection, and the first status."""
        head = [
            f"PUT {signed_url.removeprefix(self.url)} HTTP/1.1",
            f"Host: 127.0.0.1:{self.port}",
            "Content-Length: 9",
            "Expect: 100-continue",
        ]
        connection = socket.create_connection(("127.0.0.1", self.port), LIMIT_SECONDS)
        connection.sendall("\r\n".join([*head, "", ""]).encode())
        return connection, int(connection.recv(1000).split()[1])

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> "Gateway":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
