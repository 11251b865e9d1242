"""The contents of a saved cluster and its cloud, by stock's bindings and plain HTTP.

contents.py fill DIR      makes them
contents.py append DIR    adds an object, for the journal
contents.py show DIR      prints them as JSON
contents.py check DIR     compares them with DIR/contents.json, and writes once more
"""

import json
import sys
import time
from pathlib import Path
from typing import Any

import rados
import rbd
from o_http import LIMIT, Cloud, same

from harness import releases
from harness.releases import digest, pattern

POOL = "data"
# Fields that change when a cloud starts.
VOLATILE = {"updated", "updated_at", "revision_number"}


def command(cluster: rados.Rados, prefix: str, **args: Any) -> bytes:
    code, out, text = cluster.mon_command(json.dumps({"prefix": prefix, **args}), b"")
    assert code == 0, f"FAILED: {prefix}: {text}"
    return out


def fill_storage(cluster: rados.Rados) -> None:
    command(cluster, "osd pool create", pool=POOL, pg_num=4)
    command(cluster, "osd pool application enable", pool=POOL, app="rbd")
    command(cluster, "auth get-or-create", entity="client.saved", caps=["mon", "allow r", "osd", "allow r pool=data"])
    command(cluster, "config set", who="osd", name="osd_max_backfills", value="3")
    command(cluster, "config-key set", key="saved/key", val="value")
    with cluster.open_ioctx(POOL) as pool:
        for name, size in [("empty", 0), ("small", 100), ("large", 300_007)]:
            pool.write_full(name, pattern(name, size))
            pool.set_xattr(name, "color", name.encode())
        pool.write("large", b"overwritten", 70_001)
        with rados.WriteOpCtx() as op:
            pool.set_omap(op, tuple(f"key{n:03}" for n in range(300)), tuple(b"value%d" % n for n in range(300)))
            pool.operate_write_op(op, "small")
        rbd.RBD().create(pool, "base", 2 << 20, order=18)
        with rbd.Image(pool, "base") as base:
            base.write(pattern("base", 600_000), 4096)
            base.create_snap("first")
            base.protect_snap("first")
            base.write(pattern("later", 9000), 260_000)
        rbd.RBD().clone(pool, "base", "first", pool, "child")
        with rbd.Image(pool, "child") as child:
            child.write(pattern("child", 70_000), 250_000)


def show_object(pool: rados.Ioctx, name: str) -> dict[str, Any]:
    with rados.ReadOpCtx() as op:
        pairs, _ = pool.get_omap_vals(op, "", "", 1000)
        pool.operate_read_op(op, name)
        omap = digest(repr(list(pairs)).encode())
    xattrs = {key: value.decode() for key, value in pool.get_xattrs(name)}
    return {"data": digest(pool.read(name, 1 << 20)), "omap": omap, "xattrs": xattrs}


def show_storage(cluster: rados.Rados) -> dict[str, Any]:
    with cluster.open_ioctx(POOL) as pool:
        names = sorted(o.key for o in pool.list_objects() if not o.key.startswith("rbd_"))
        objects = [{"name": name, **show_object(pool, name)} for name in names]
        images = {}
        for name, snapshot in [("base", None), ("base", "first"), ("child", None)]:
            with rbd.Image(pool, name, snapshot, read_only=True) as image:
                images[f"{name}@{snapshot or ''}"] = digest(image.read(0, image.size()))
    return {
        "objects": objects,
        "images": images,
        "user": json.loads(command(cluster, "auth get", entity="client.saved", format="json")),
        "config": command(cluster, "config get", who="osd.0", key="osd_max_backfills").decode().strip(),
        "key": command(cluster, "config-key get", key="saved/key").decode(),
    }


def fill_cloud(cloud: Cloud) -> None:
    cloud.ok("POST", "/identity/v3/users", {"user": {"name": "saved", "password": "saved"}})
    image = cloud.ok("POST", cloud.paths["image"], {"name": "saved", "disk_format": "raw", "container_format": "bare"})
    cloud.ok("PUT", f"{cloud.paths['image']}/{image['id']}/file", pattern("image", 1 << 17))
    cloud.until("image", "saved", "active")
    cloud.ok("POST", cloud.paths["volume"], {"volume": {"name": "saved", "size": 1, "imageRef": image["id"]}})
    volume = cloud.until("volume", "saved", "available")
    cloud.ok("POST", cloud.paths["snapshot"], {"snapshot": {"name": "saved", "volume_id": volume["id"]}})
    cloud.until("snapshot", "saved", "available")
    network = cloud.ok("POST", "/network/v2.0/networks", {"network": {"name": "saved"}})["network"]["id"]
    cloud.ok("POST", "/network/v2.0/subnets", {"subnet": {"network_id": network, "ip_version": 4, "cidr": "10.9.0.0/24"}})
    server = {"name": "saved", "flavorRef": "1", "imageRef": image["id"], "networks": [{"uuid": network}]}
    cloud.ok("POST", cloud.paths["server"], {"server": server})
    server = cloud.until("server", "saved", "ACTIVE")
    attachment = {"volumeAttachment": {"volumeId": volume["id"]}}
    cloud.ok("POST", f"{cloud.paths['server']}/{server['id']}/os-volume_attachments", attachment)
    cloud.until("volume", "saved", "in-use")


def show_cloud(cloud: Cloud) -> dict[str, Any]:
    shown = {kind: cloud.all(kind) for kind in ["image", "volume", "snapshot", "server"]}
    for path in [
        "/identity/v3/users",
        "/identity/v3/projects",
        "/identity/v3/roles",
        "/network/v2.0/networks",
        "/network/v2.0/subnets",
        "/network/v2.0/ports",
        "/network/v2.0/routers",
        "/network/v2.0/security-groups",
        "/compute/v2.1/flavors/detail",
    ]:
        shown[path] = cloud.ok("GET", path)

    # An upgrade from 0.5 gives the steward a user of its own.
    users = shown["/identity/v3/users"]
    users["users"] = [user for user in users["users"] if user["name"] != "loligo-steward"]
    return {**shown, "file": digest(cloud.ok("GET", f"{cloud.paths['image']}/{shown['image'][0]['id']}/file"))}


def has_default_names(saved: dict[str, Any], found: dict[str, Any]) -> bool:
    """Release 0.4 showed no DNS names for a port without a name. Later ones derive them from its addresses, as Neutron does."""
    if saved.get("dns_assignment") != []:
        return False
    addresses = [ip["ip_address"] for ip in saved.get("fixed_ips", [])]
    expected = [(address, "host-" + address.replace(".", "-").replace(":", "-")) for address in addresses]
    return [(name["ip_address"], name["hostname"]) for name in found.get("dns_assignment", [])] == expected


def differences(saved: Any, found: Any) -> list[str]:
    def ignored(saved: dict[str, Any], found: dict[str, Any]) -> set[str]:
        return VOLATILE | {"dns_assignment"} if has_default_names(saved, found) else VOLATILE

    return releases.differences(saved, found, ignored)


def check(cluster: rados.Rados, cloud: Cloud | None, saved: dict[str, Any]) -> None:
    same(differences(saved["storage"], show_storage(cluster)), [])
    with cluster.open_ioctx(POOL) as pool:
        pool.set_namespace("later")
        pool.write_full("new", b"new")
        same(pool.read("new"), b"new")
    same(cloud is not None, "cloud" in saved)
    # The agent has to start the server again.
    end = time.monotonic() + LIMIT
    while cloud and (wrong := differences(saved["cloud"], show_cloud(cloud))):
        assert time.monotonic() < end, f"FAILED: {wrong}"
        time.sleep(0.5)


def main(action: str, folder: Path) -> None:
    cloud = Cloud(folder) if (folder / "cloud.json").exists() else None
    with rados.Rados(conffile=str(folder / "ceph.conf"), conf={"rados_osd_op_timeout": str(LIMIT)}) as cluster:
        match action:
            case "fill":
                fill_storage(cluster)
                if cloud:
                    fill_cloud(cloud)
            case "append":
                with cluster.open_ioctx(POOL) as pool:
                    pool.write_full("in-the-journal", pattern("journal", 70_000))
            case "show":
                shown = {"storage": show_storage(cluster)} | ({"cloud": show_cloud(cloud)} if cloud else {})
                print(json.dumps(shown, indent=1))
            case "check":
                check(cluster, cloud, json.loads((folder / "contents.json").read_text()))
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
