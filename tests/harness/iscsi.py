"""iSCSI gateways and exports on the cluster of CEPH_CONF. A gateway has only the documented rights."""

import json
import re
import uuid

from harness.built import LOLIGO
from harness.cluster import loligo
from harness.process import Background
from harness.wait import wait_until

# Gateways look for their exports in the first, and `export` puts images into the second.
POOLS = ["iscsi", "disks"]
SECRET = "twelve.bytes"


def make_pools() -> None:
    for pool in POOLS:
        loligo("ceph osd pool create", pool, 4, "--autoscale-mode", "off")
        loligo("rbd pool init", pool)

    rights = ["mon", "profile rbd", "osd", "profile rbd pool=iscsi, profile rbd pool=disks"]
    loligo("ceph auth get-or-create client.iscsi", *rights)


def add_login(iqn: str, user: str, *flags: str) -> None:
    """With SECRET."""
    loligo("iscsi login add --secret-file -", iqn, user, *flags, stdin=SECRET)


def export(image: str, *users: str) -> str:
    """Exports a new image of 64 MiB with logins for these users, and returns its IQN."""
    iqn = f"iqn.2025-01.test:{image}"
    loligo("rbd create --size 64M", f"disks/{image}")
    loligo("iscsi export add", iqn, f"disks/{image}")
    for user in users:
        add_login(iqn, user)

    return iqn


def owner(iqn: str) -> str | None:
    """The portal of the gateway that serves an export."""
    return next(entry["owner"] for entry in json.loads(loligo("iscsi export ls --json")) if entry["iqn"] == iqn)


class Gateway:
    """It takes a free port, and keeps that when it is started again."""

    def __init__(self, background: Background) -> None:
        self.background = background
        self.name = f"gateway-{uuid.uuid4().hex[:8]}"
        self.keyring = background.folder / f"{self.name}.keyring"
        self.portal = "127.0.0.1:0"
        self.starts = 0

        loligo("ceph auth get client.iscsi -o", self.keyring)
        self.start()

    @property
    def port(self) -> int:
        return int(self.portal.split(":")[1])

    def start(self) -> None:
        flags = ["--listen", self.portal, "-n", "client.iscsi", "-k", self.keyring]
        self.process = self.background.start(self.name, LOLIGO, "iscsi", "serve", *flags)
        self.wait_for_start()

    def wait_for_start(self) -> None:
        """Until the gateway has joined the cluster once more."""

        def new_portals() -> list[str]:
            assert self.process.poll() is None, self.log()
            return re.findall(r"the gateway serves at (\S+)\n", self.log())[self.starts :]

        self.portal = wait_until("the gateway's start", new_portals)[0]
        self.starts += 1

    def log(self) -> str:
        return self.background.log(self.name)
