"""See aftermath.sh."""

import json
import os
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

from o_http import same
from stewards import LOLIGO, T, ceph, loligo, run, say, until
from tenants import NEAR, OWN, STORE, set_up

from harness import sample_buckets as buckets
from harness.backups import User, assert_has, blocked, write, write_noise
from harness.lockstep import pid_of

NEVER = ["--store", "near", "--when", "every 5000w"]
KEY = ["--key-file", f"{T}/key"]
LOGIN = ("CAROL", "secret-of-carol")


def backups(text):
    return [backup["id"] for backup in json.loads(loligo("backup", "list", "--json", text))]


def add_s3_user(name):
    keys = ["--access-key", LOGIN[0], "--secret-key", LOGIN[1]]
    loligo("radosgw-admin", "user", "create", "--uid", name, "--display-name", name, *keys)


@contextmanager
def other_cluster(name, *flags):
    """Commands go to a new cluster meanwhile. It yields the folder, and what `up` has printed."""
    folder = f"{OWN}/{name}"
    os.environ["CEPH_CONF"] = f"{folder}/ceph.conf"
    try:
        yield folder, loligo("up", "--dir", folder, "--osds", "1", "--osd-size", "8G", *flags)
    finally:
        loligo("down", "--dir", folder)
        os.environ["CEPH_CONF"] = f"{OWN}/ceph.conf"


def a_failed_listing_takes_no_bucket_for_deleted():
    for name in "unlucky", "deleted":
        s3.create_bucket(Bucket=name)
    loligo("schedule", "add", "nightly", "backup", "cloud", *NEVER, "--keep", "last=3")
    loligo("schedule", "run", "nightly")
    loligo("schedule", "run", "nightly")
    s3.delete_bucket(Bucket="deleted")
    loligo("schedule", "run", "nightly")
    # It is now as if the third run had failed to save this bucket.
    first, _, third = backups("bucket:unlucky")
    loligo("backup", "forget", third)

    loligo("rados", "-p", "s3", "setomapval", "registry", "bucket damaged", "no JSON")
    assert "the buckets: " in loligo("schedule", "run", "nightly", code=1)
    loligo("rados", "-p", "s3", "rmomapkey", "registry", "bucket damaged")
    assert first in backups("bucket:unlucky"), "its backup has expired with its run"
    _, last = backups("bucket:deleted")
    records = loligo("backup", "dump", "cloud", "manifest.json")
    same(("unlucky" in records, "deleted" in records), (True, False))

    loligo("schedule", "run", "nightly")
    same(backups("bucket:deleted"), [last])
    loligo("schedule", "remove", "nightly")
    s3.delete_bucket(Bucket="unlucky")


def records_keep_the_last_users_of_s3_that_could_be_read():
    loligo("backup", "create", "cloud")
    loligo("rados", "-p", "s3", "setomapval", "registry", "user damaged", "no JSON")
    said = loligo("backup", "create", "cloud", code=1)
    loligo("rados", "-p", "s3", "rmomapkey", "registry", "user damaged")

    assert "carol" in loligo("backup", "dump", "cloud", "s3.json")
    assert "with an earlier list of S3's users" in said, said


def deleting_a_restored_large_object_spares_the_original():
    def swift(*words):
        url = f"{buckets.endpoint(OWN)}/swift/v1/AUTH_{admin.project}"
        return run("swift", "--quiet", "--os-auth-token", admin.token, "--os-storage-url", url, *words)

    content = "0123456789" * 300
    Path(T, "large").write_text(content)
    upload = ["upload", "--segment-size", "2000", "--segment-container", "segments", "reports", f"{T}/large"]
    swift(*upload, "--object-name", "static", "--use-slo")
    swift(*upload, "--object-name", "dynamic")
    loligo("backup", "create", "bucket:reports")
    for copy in "deleted-copy", "overwritten-copy":
        loligo("backup", "restore", backups("bucket:reports")[-1], "--to", f"bucket:{copy}")

    for name in "static", "dynamic":
        swift("post", "--meta", "color:red", "deleted-copy", name)
        same(swift("download", "--output", "-", "deleted-copy", name), content)
        swift("delete", "deleted-copy", name)
        swift("upload", "--object-name", name, "overwritten-copy", f"{T}/key")
        same(swift("download", "--output", "-", "reports", name), content)

    swift("delete", "reports")
    same(swift("list", "segments"), "")


def a_late_clean_up_spares_volumes_that_were_given_away_or_written_to():
    source = admin.new_volume("source")
    write_noise(f"volumes/volume-{source}")
    backup = admin.save(f"volume:{source}", "near")
    with blocked(NEAR.packs()[-1]):
        restores = [admin.begin(backup, "new") for _ in range(4)]

        def holds():
            return [json.loads(record)["hold"] for record in ceph("config-key", "dump", "restores/").values()]

        until("the cloud holds the volumes", lambda: all(holds()))
        os.kill(pid_of(OWN, "steward"), signal.SIGKILL)

    # They would lapse after a minute.
    for hold in holds():
        admin.ok("DELETE", f"/compute/operator/restores/{hold}")
    given, offered, written, untouched = [admin.until("volume", restore["item_id"], "available")["id"] for restore in restores]

    transfers = f"/volume/v3/{admin.project}/os-volume-transfer"
    offer, _ = [admin.ok("POST", transfers, {"transfer": {"volume_id": volume}})["transfer"] for volume in (given, offered)]
    bob = admin.add_user("bob", "other")
    accept = {"accept": {"auth_key": offer["auth_key"]}}
    bob.ok("POST", f"/volume/v3/{bob.project}/os-volume-transfer/{offer['id']}/accept", accept)
    write(f"volumes/volume-{written}", 7)

    loligo("up", "--dir", OWN)
    for restore, left in zip(restores, [given, offered, written, None], strict=True):
        same(admin.ended(restore)["item_id"], left)
    bob.until("volume", given, "available")
    assert_has(f"volumes/volume-{written}", 7)
    admin.until("volume", untouched, "gone")


def a_new_server_keeps_its_port_security():
    def ports(server):
        return admin.ok("GET", f"/network/v2.0/ports?device_id={server}")["ports"]

    for is_secured in True, False:
        server = admin.new_server(f"secured, {is_secured}")
        [port] = ports(server)
        fields = {"security_groups": [], "port_security_enabled": is_secured}
        admin.ok("PUT", f"/network/v2.0/ports/{port['id']}", {"port": fields})
        admin.ok("PUT", f"/network/v2.0/networks/{port['network_id']}", {"network": {"port_security_enabled": not is_secured}})

        backup = admin.save(f"server:{server}", "near")
        [new] = ports(admin.restore(backup, "new", stopped=True)["item_id"])
        same((new["port_security_enabled"], new["security_groups"]), (is_secured, []))
        same(backups(f"secured, {is_secured}"), [backup])


def a_disk_that_has_kept_its_undo_snapshot_is_saved():
    volume = admin.new_volume("survivor")
    image = f"volumes/volume-{volume}"
    loligo("rbd", "snap", "create", f"{image}@loligo-server.undo")

    def reset(status):
        admin.ok("POST", f"{admin.paths['volume']}/{volume}/action", {"os-reset_status": {"status": status}})

    # The cloud leaves it so when the server of a stuck rollback is deleted.
    reset("error")
    assert "is being rolled back" in loligo("backup", "create", f"rbd:{image}", code=1)
    reset("available")
    assert f"rbd snap rm {image}@loligo-server.undo" in loligo("backup", "create", f"volume:{volume}")

    server = admin.new_server("untidy")
    loligo("rbd", "snap", "create", f"vms/{server}_disk@loligo-server.undo")
    assert loligo("backup", "create", f"server:{server}").startswith("1 backup made")


def a_restored_cloud_has_its_snapshots_and_a_lost_one_is_not_listed():
    volume = admin.new_volume("data")
    server = admin.new_server("web", [volume])
    taken = [json.loads(loligo("snapshot", "create", "web", name, "--dir", OWN, "--json")) for name in ("one", "two")]
    loligo("backup", "create", "cloud")

    with other_cluster("whole", "--restore-from", str(STORE), *KEY, "--fake-hypervisor") as (folder, said):
        listed = json.loads(loligo("snapshot", "list", "web", "--dir", folder, "--json"))
        same(sorted(found["name"] for found in listed), ["one", "two"])
        same(len(User.administrator(Path(folder)).all("snapshot")), len(admin.all("snapshot")))
        assert "records and pools agree" in said, said

    def lose(image, snapshot):
        for verb in "unprotect", "rm":
            loligo("rbd", "snap", verb, f"{image}@snapshot-{snapshot}")

    say("  in a cloud that goes on, the mend deletes one only when no part is left")
    for snapshot in taken:
        lose(f"vms/{server}_disk", snapshot["id"])
    lose(f"volumes/volume-{volume}", taken[0]["disks"][1]["volume_snapshot_id"])
    loligo("up", "--dir", OWN)
    assert f"snapshot {taken[0]['id']} is on no disk" in loligo("backup", "check", code=1)
    loligo("backup", "check", "--mend")
    same([found["name"] for found in json.loads(loligo("snapshot", "list", "web", "--dir", OWN, "--json"))], ["two"])


def restore_all_names_what_has_not_come_back():
    # The second file system is not there, so the run saves no root of it.
    loligo("up", "--dir", OWN, "--fs")
    loligo("ceph", "fs", "subvolumegroup", "create", "cephfs", "group")
    loligo("backup", "create", "cloud", "fs:cephfs:/volumes", "fs:former:/folder", code=1)
    restore_all = ["backup", "restore-all", "--url", str(STORE), *KEY]

    def left_out(code):
        done = subprocess.run([LOLIGO, *restore_all, "--json"], capture_output=True, text=True)
        document = json.loads(done.stdout)
        same((done.returncode, document["is_ok"]), (code, code == 0))
        reasons = {entry["item"]: entry["reason"] for entry in document["not_restored"]}
        assert all(f"{item} is NOT restored: {reason}" in done.stderr for item, reason in reasons.items()), done.stderr
        return reasons

    with other_cluster("parts", "--s3") as (folder, _):
        assert "no MDS is free" in loligo(*restore_all, "--dry-run", code=1)

        add_s3_user("squatter")
        same(left_out(1)["bucket:photos"], "it waits for S3's users")
        same(json.loads(loligo("radosgw-admin", "bucket", "list")), [])

        loligo("radosgw-admin", "user", "rm", "--uid", "squatter")
        same(sorted(left_out(1)), ["fs:cephfs:/", "fs:former:/folder"])
        same(buckets.client(folder, LOGIN).get_object(Bucket="photos", Key="cat")["Body"].read(), b"a cat")
        same(ceph("config-key", "dump", "steward/stores/"), {})

        loligo("up", "--dir", folder, "--fs")
        same(left_out(1), {"fs:former:/folder": "run `loligo backup restore --to` for it"})
        same(list(ceph("config-key", "dump", "steward/stores/")), ["steward/stores/near"])
        assert "NOT restored: fs:former:/folder" in loligo(*restore_all, code=1)


admin = set_up()
add_s3_user("carol")
s3 = buckets.client(OWN, LOGIN)
s3.create_bucket(Bucket="photos")
s3.put_object(Bucket="photos", Key="cat", Body=b"a cat")

for case in [
    a_failed_listing_takes_no_bucket_for_deleted,
    records_keep_the_last_users_of_s3_that_could_be_read,
    a_late_clean_up_spares_volumes_that_were_given_away_or_written_to,
    a_disk_that_has_kept_its_undo_snapshot_is_saved,
    a_restored_cloud_has_its_snapshots_and_a_lost_one_is_not_listed,
    restore_all_names_what_has_not_come_back,
    deleting_a_restored_large_object_spares_the_original,
    a_new_server_keeps_its_port_security,
]:
    if case.__name__ in os.environ.get("CASES", case.__name__).split():
        say(case.__name__.replace("_", " "))
        case()
