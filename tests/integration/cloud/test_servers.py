"""The cloud's main job, as a member of a project does it with stock's client."""

import json
import os
from pathlib import Path

from harness.cluster import loligo
from harness.wait import wait_until

SECRETS = "/key-manager/v1/secrets"


def is_stored(pool, resource):
    return resource["id"] in loligo("rbd ls", pool)


def test_a_server_boots_from_a_volume_which_gets_a_snapshot_and_a_backup(member):
    Path("disk").write_bytes(os.urandom(1 << 20))
    member.openstack("image create --file disk system")
    image = member.until("image", "system", "active")
    assert member.ok("GET", f"/image{image['file']}") == Path("disk").read_bytes()

    member.openstack("volume create --image system --size 1 root")
    volume = member.until("volume", "root", "available")
    parent = json.loads(loligo("rbd info --format json", f"volumes/volume-{volume['id']}"))["parent"]
    assert parent["image"] == image["id"]

    member.openstack("network create inner")
    member.openstack("subnet create --network inner --subnet-range 10.9.0.0/24 inner")
    member.openstack("server create --volume root --flavor m1.tiny --network inner web")
    server = member.until("server", "web", "ACTIVE")
    assert server["addresses"]["inner"][0]["addr"].startswith("10.9.0.")
    assert member.until("volume", "root", "in-use")["attachments"][0]["server_id"] == server["id"]

    member.openstack("volume snapshot create --force --volume root before")
    snapshot = member.until("snapshot", "before", "available")
    assert snapshot["id"] in loligo("rbd snap ls", f"volumes/volume-{volume['id']}")

    member.openstack("volume backup create --force --name nightly root")
    backup = member.until("backup", "nightly", "available")
    member.until("volume", "root", "in-use")
    assert is_stored("backups", backup)

    member.openstack("server delete web")
    member.until("server", "web", "gone")
    member.until("volume", "root", "available")
    for command, kind, name in [
        ("volume backup delete", "backup", "nightly"),
        ("volume snapshot delete", "snapshot", "before"),
        ("volume delete", "volume", "root"),
        ("image delete", "image", "system"),
    ]:
        member.openstack(command, name)
        member.until(kind, name, "gone")

    member.openstack("network delete inner")
    assert member.ok("GET", f"/network/v2.0/networks?project_id={member.project}")["networks"] == []
    wait_until("the backup's data to go", lambda: not is_stored("backups", backup))
    wait_until("the volume's data to go", lambda: not is_stored("volumes", volume))
    wait_until("the image's data to go", lambda: not is_stored("images", image))


def test_only_its_project_reads_a_secret(cloud, member, name):
    reference = member.ok("POST", SECRETS, {"payload": "a passphrase", "payload_content_type": "text/plain"})["secret_ref"]
    secret = f"{SECRETS}/{reference.rpartition('/')[2]}"
    as_text = {"accept": "text/plain"}
    assert member.ok("GET", f"{secret}/payload", headers=as_text) == b"a passphrase"

    stranger = cloud.new_member(f"{name}-stranger")
    assert stranger.ask("GET", f"{secret}/payload", headers=as_text)[0] == 403

    member.ok("DELETE", secret)
    assert member.ask("GET", secret)[0] == 404
