"""What the scripts about backends and their settings share."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from lockstep import kill, pid_of
from o_http import IMAGES, Cloud, wait

LOLIGO = os.environ["LOLIGO"]


def run(*words: str, code: int = 0) -> str:
    """All that a command prints. It must end with this code."""
    done = subprocess.run(words, capture_output=True, text=True, check=False, timeout=120)
    assert done.returncode == code, f"FAILED: {' '.join(words)}: {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def has(text: str, part: str) -> None:
    assert part in text, f"FAILED: {part!r} is not in {text!r}"


def decrypt(stored: bytes, passphrase: str, work: Path) -> bytes:
    """What QEMU reads in the beginning of an encrypted image."""
    (work / "stored").write_bytes(stored)
    (work / "key").write_text(passphrase)
    source = f"driver=luks,key-secret=key,file.filename={work}/stored"
    run("qemu-img", "convert", "--object", f"secret,id=key,file={work}/key", "--image-opts", source, f"{work}/plain")
    return (work / "plain").read_bytes()


@contextmanager
def cloud_past_its_timeouts(folder: Path) -> Iterator[None]:
    """Starts a cloud whose clock is so far ahead that the next failure of a job is its last."""
    [library] = [file for file in run("dpkg", "-L", "libfaketime").split() if file.endswith("libfaketimeMT.so.1")]
    run("env", f"LD_PRELOAD={library}", "FAKETIME=+11m", "FAKETIME_DONT_FAKE_MONOTONIC=1", LOLIGO, "up", "--dir", str(folder))
    yield
    kill(pid_of(folder, "cloud"))
    run(LOLIGO, "up", "--dir", str(folder))


@contextmanager
def full_pool(folder: Path, name: str) -> Iterator[None]:
    def ceph(*words):
        return run(LOLIGO, "ceph", "-c", str(folder / "ceph.conf"), "osd", "pool", *words)

    def is_full():
        [pool] = [pool for pool in json.loads(ceph("ls", "detail", "-f", "json")) if pool["pool_name"] == name]
        return "full_quota" in pool["flags_names"]

    ceph("set-quota", name, "max_bytes", "1")
    wait("the pool's being full", is_full, True)
    yield
    ceph("set-quota", name, "max_bytes", "0")
    wait("the pool's being full", is_full, False)


class Cluster:
    """A Ceph cluster, as its administrator sees it by stock's rbd."""

    def __init__(self, conf: str) -> None:
        self.conf = conf

    def ceph(self, *words: str) -> str:
        return run(LOLIGO, "ceph", "-c", self.conf, *words)

    def rbd(self, *words: str) -> Any:
        return json.loads(subprocess.check_output(["rbd", "-c", self.conf, "--format", "json", *words]))

    def head(self, image: str, length: int) -> bytes:
        with subprocess.Popen(
            ["rbd", "-c", self.conf, "export", "--no-progress", image, "-"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
        ) as rbd:
            data = rbd.stdout.read(length)
            rbd.kill()
        return data


class Volumes:
    """The administrator's volumes, each known by its name."""

    def __init__(self, cloud: Cloud) -> None:
        self.cloud, self.root = cloud, f"/volume/v3/{cloud.project}"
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

    def passphrase(self, volume: str, server: dict, folder: Path) -> str:
        """Attaches the volume, and reads its key as the host's agent does. `folder` is that of `loligo up`."""
        attachments = f"/compute/v2.1/servers/{server['id']}/os-volume_attachments"
        self.cloud.ok("POST", attachments, {"volumeAttachment": {"volumeId": volume}})
        self.cloud.until("volume", volume, "in-use")

        def ask_as(agent: Path) -> tuple:
            headers = {"x-auth-token": agent.read_text().strip(), "x-loligo-format-level": "65535"}
            return self.cloud.ask("GET", f"/compute/agents/{server['OS-EXT-SRV-ATTR:host']}/state", headers=headers)

        # Of several hosts, only the server's own gets an answer.
        state = next(answer for status, answer in map(ask_as, folder.glob("agent*/secret")) if status == 200)

        self.cloud.ok("DELETE", f"{attachments}/{volume}")
        self.cloud.until("volume", volume, "available")
        return re.search(r'"passphrase": "(\w+)"', json.dumps(state))[1]

    def await_message(self, thing: str, part: str) -> None:
        def look() -> str:
            said = str(self.cloud.ask("GET", f"{self.root}/messages/{thing}", headers={"openstack-api-version": "volume 3.3"})[1])
            return part if part in said else said

        wait(f"the message of {thing}", look, part)
