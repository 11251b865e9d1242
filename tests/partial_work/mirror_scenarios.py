"""Scenarios of the commands that set up mirroring."""

import json
from pathlib import Path

import rbd

from harness.built import LOLIGO
from harness.cluster import Cluster, loligo
from harness.process import attempt, succeeds
from partial_work.interruption import Work
from partial_work.scenarios import DATA, PIECE, POINTS_WITH_LOCK, Site, of

PEER_USER = "client.rbd-mirror-peer"


def enable_pool(site: Site) -> None:
    """A pool takes mirror snapshots only if it has a peer."""
    loligo("rbd mirror pool enable", site.pool, "image")
    if not list(rbd.RBD().mirror_peer_list(site.ioctx)):
        loligo("rbd mirror pool peer add", site.pool, "client.peer@remote")


def mirror_snapshots(site: Site, image: str) -> int:
    """The number of those that a peer would copy."""
    snapshots = json.loads(loligo("rbd snap ls --all --format json", site.spec(image)))
    kinds = [snapshot["namespace"] for snapshot in snapshots]
    return sum(kind["type"] == "mirror" and kind["complete"] and bool(kind["mirror_peer_uuids"]) for kind in kinds)


@of("rbd mirror image enable")
def rbd_mirror_image_enable(site: Site) -> Work:
    enable_pool(site)
    image = site.image(DATA[:PIECE])

    def state() -> str | None:
        with rbd.Image(site.ioctx, image, read_only=True) as opened:
            info = opened.mirror_image_get_info()
        if info["state"] != rbd.RBD_MIRROR_IMAGE_ENABLED:
            return None
        return "primary" if info["primary"] and mirror_snapshots(site, image) else "nothing to copy"

    return Work(["rbd mirror image enable", site.spec(image), "snapshot"], state, "primary", most_points=POINTS_WITH_LOCK)


@of("rbd mirror image snapshot")
def rbd_mirror_image_snapshot(site: Site) -> Work:
    enable_pool(site)
    image = site.image(DATA[:PIECE])
    loligo("rbd mirror image enable", site.spec(image), "snapshot")
    command = ["rbd mirror image snapshot", site.spec(image)]
    return Work(command, lambda: mirror_snapshots(site, image), 2, most_points=POINTS_WITH_LOCK)


def remove_peer_user() -> None:
    attempt(LOLIGO, "ceph", "auth", "rm", PEER_USER)
    attempt(LOLIGO, "ceph", "config-key", "rm", "rbd/mirror/peer_client_id")


@of("rbd mirror pool peer bootstrap create")
def rbd_mirror_token(site: Site) -> Work:
    """The token only goes to the standard output. The result is the user that it names."""
    loligo("rbd mirror pool enable", site.pool, "image")
    remove_peer_user()

    def rights() -> object:
        done = attempt(LOLIGO, "ceph", "auth", "get", PEER_USER, "--format", "json")
        return json.loads(done.stdout)[0]["caps"] if done.returncode == 0 else None

    whole = {"mon": "profile rbd-mirror-peer", "osd": "profile rbd"}
    return Work(["rbd mirror pool peer bootstrap create", site.pool], rights, whole)


def reaches_its_peer(conf: Path, pool: str) -> bool:
    """Whether a mirror daemon could log in with what the pool knows of its one peer."""
    info = json.loads(loligo("rbd mirror pool info --all --format json -c", conf, pool))
    peers = info.get("peers", [])
    assert len(peers) < 2, "the peer is there twice"
    if not peers or not peers[0].get("key"):
        return False

    [peer] = peers
    login = ["-c", "/dev/null", "-m", peer["mon_host"], "-n", peer["client_name"], "--key", peer["key"]]
    return succeeds(LOLIGO, "rbd", "ls", pool, *login)


@of("rbd mirror pool peer bootstrap import")
def rbd_mirror_token_import(site: Site) -> Work:
    """Each site's record of its peer is a result of its own."""
    remote = Cluster(Path("remote").absolute())
    if not remote.dir.exists():
        site.undo_by("down --dir", remote.dir)
        remote.up("--osds 1 --osd-size 256M --no-steward")
        remote.create_pool(site.pool, pgs=1)
        loligo("rbd mirror pool enable --site-name remote -c", remote.conf, site.pool, "image")

    confs = [site.folder / "ceph.conf", remote.conf]
    for conf in confs:
        for peer in json.loads(loligo("rbd mirror pool info --format json -c", conf, site.pool)).get("peers", []):
            loligo("rbd mirror pool peer remove -c", conf, site.pool, peer["uuid"])
    loligo("rbd mirror pool disable", site.pool)
    remove_peer_user()

    token = site.file(loligo("rbd mirror pool peer bootstrap create -c", remote.conf, site.pool).encode())
    command = ["rbd mirror pool peer bootstrap import --direction rx-tx", site.pool, token]
    return Work(command, lambda: all(reaches_its_peer(conf, site.pool) for conf in confs), True)
