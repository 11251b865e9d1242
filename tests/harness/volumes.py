"""A cloud's volumes, and the failures that their jobs meet. A `folder` is that of `loligo up`."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.cloud import IMAGES, Json, Login
from harness.cluster import loligo
from harness.lockstep import pid_of
from harness.process import Word, kill, run
from harness.wait import wait_for


def decrypt(stored: bytes, passphrase: str, work: Path) -> bytes:
    """What QEMU reads in the beginning of an encrypted image."""
    (work / "stored").write_bytes(stored)
    (work / "key").write_text(passphrase)
    source = f"driver=luks,key-secret=key,file.filename={work}/stored"
    run("qemu-img convert --object", f"secret,id=key,file={work}/key", "--image-opts", source, work / "plain")
    return (work / "plain").read_bytes()


@contextmanager
def cloud_past_its_timeouts(folder: Path) -> Iterator[None]:
    """Starts a cloud whose clock is so far ahead that the next failure of a job is its last."""
    [library] = [file for file in run("dpkg -L libfaketime").split() if file.endswith("libfaketimeMT.so.1")]
    loligo("up --dir", folder, env={"LD_PRELOAD": library, "FAKETIME": "+11m", "FAKETIME_DONT_FAKE_MONOTONIC": 1})
    try:
        yield
    finally:
        kill(pid_of(folder, "cloud"))
        loligo("up --dir", folder)


@contextmanager
def full_pool(folder: Path, name: str) -> Iterator[None]:
    def ceph(*words: Word) -> str:
        return loligo("ceph -c", folder / "ceph.conf", "osd", "pool", *words)

    def is_full() -> bool:
        [pool] = [pool for pool in json.loads(ceph("ls", "detail", "-f", "json")) if pool["pool_name"] == name]
        return "full_quota" in pool["flags_names"]

    ceph("set-quota", name, "max_bytes", 1)
    wait_for("the pool to be full", is_full, True)
    try:
        yield
    finally:
        ceph("set-quota", name, "max_bytes", 0)
        wait_for("the pool to have room", is_full, False)


class Volumes:
    """An administrator's volumes. It lifts the project's limit on their number."""

    def __init__(self, cloud: Login) -> None:
        self.cloud = cloud
        self.root = f"/volume/v3/{cloud.project}"
        cloud.ok("PUT", f"{self.root}/os-quota-sets/{cloud.project}", {"quota_set": {"volumes": -1}})

    def upload(self, name: str, data: bytes) -> str:
        image = self.cloud.ok("POST", IMAGES, {"name": name, "disk_format": "raw", "container_format": "bare"})["id"]
        self.cloud.ok("PUT", f"{IMAGES}/{image}/file", data)
        return image

    def begin(self, name: str, **fields: Any) -> str:
        return self.cloud.ok("POST", f"{self.root}/volumes", {"volume": {"name": name, "size": 1, **fields}})["volume"]["id"]

    def create(self, name: str, **fields: Any) -> str:
        return self.cloud.until("volume", self.begin(name, **fields), "available")["id"]

    def copy(self, kind: str, volume: str, **fields: Any) -> str:
        """Makes a snapshot or a backup."""
        made = self.cloud.ok("POST", self.cloud.paths[kind], {kind: {"volume_id": volume, **fields}})[kind]["id"]
        return self.cloud.until(kind, made, "available")["id"]

    def encrypted_type(self, name: str) -> str:
        made = self.cloud.ok("POST", f"{self.root}/types", {"volume_type": {"name": name}})["volume_type"]["id"]
        encryption = {"provider": "luks", "control_location": "front-end"}
        self.cloud.ok("POST", f"{self.root}/types/{made}/encryption", {"encryption": encryption})
        return made

    def passphrase(self, volume: str, server: Json, folder: Path) -> str:
        """Attaches the volume, and reads its key as the host's agent does."""
        attachments = f"/compute/v2.1/servers/{server['id']}/os-volume_attachments"
        self.cloud.ok("POST", attachments, {"volumeAttachment": {"volumeId": volume}})
        self.cloud.until("volume", volume, "in-use")

        def ask_as(agent: Path) -> tuple[int, Any]:
            headers = {"x-auth-token": agent.read_text().strip(), "x-loligo-format-level": "65535"}
            return self.cloud.ask("GET", f"/compute/agents/{server['OS-EXT-SRV-ATTR:host']}/state", headers=headers)

        # Of several hosts, only the server's own gets an answer.
        state = next(answer for status, answer in map(ask_as, folder.glob("agent*/secret")) if status == 200)

        self.cloud.ok("DELETE", f"{attachments}/{volume}")
        self.cloud.until("volume", volume, "available")
        return re.findall(r'"passphrase": "(\w+)"', json.dumps(state))[0]

    def await_message(self, resource: str, part: str) -> None:
        def look() -> str:
            _, body = self.cloud.ask("GET", f"{self.root}/messages/{resource}", headers={"openstack-api-version": "volume 3.3"})
            return part if part in str(body) else str(body)

        wait_for(f"the message of {resource}", look, part)
