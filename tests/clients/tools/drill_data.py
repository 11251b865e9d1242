#!/usr/bin/python3
"""A bucket and a file system for a fire drill of `loligo up`.

usage: drill_data.py fill|show FOLDER, or has-backup FOLDER SCHEDULE
"""

import contextlib
import hashlib
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import boto3

BUCKET = "photos"


def s3_client(folder):
    rc = dict(line.removeprefix("export ").split("=", 1) for line in (folder / "s3rc").read_text().splitlines())
    return boto3.client("s3", endpoint_url=rc["AWS_ENDPOINT_URL"], region_name=rc["AWS_DEFAULT_REGION"],
                        aws_access_key_id=rc["AWS_ACCESS_KEY_ID"], aws_secret_access_key=rc["AWS_SECRET_ACCESS_KEY"])


@contextlib.contextmanager
def mounted(folder):
    with tempfile.TemporaryDirectory() as root:
        subprocess.run(["ceph-fuse", "-c", folder / "ceph.conf", root], check=True, stderr=subprocess.DEVNULL,
                       stdout=subprocess.DEVNULL)
        try:
            yield Path(root)
        finally:
            subprocess.run(["umount", root], check=True)


def fill(folder):
    s3 = s3_client(folder)
    s3.create_bucket(Bucket=BUCKET)
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    for key in ["cat", "cat", "dog"]:
        s3.put_object(Bucket=BUCKET, Key=key, Body=os.urandom(100_000))
    s3.delete_object(Bucket=BUCKET, Key="dog")

    with mounted(folder) as root:
        (root / "a/b").mkdir(parents=True, mode=0o750)
        (root / "link").symlink_to("a/b/data")
        with (root / "a/b/data").open("wb") as file:
            file.write(os.urandom(300_000))
            file.flush()
            os.fsync(file.fileno())


def show(folder):
    s3 = s3_client(folder)
    listing = s3.list_object_versions(Bucket=BUCKET)
    assert (len(listing["Versions"]), len(listing["DeleteMarkers"])) == (3, 1), listing
    for version in listing["Versions"]:
        body = s3.get_object(Bucket=BUCKET, Key=version["Key"], VersionId=version["VersionId"])["Body"].read()
        print(version["Key"], version["VersionId"], version["IsLatest"], hashlib.sha256(body).hexdigest())

    with mounted(folder) as root:
        paths = sorted(root.rglob("*"))
        assert len(paths) == 4, paths
        for path in paths:
            content = hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else ""
            print(path.relative_to(root), oct(path.lstat().st_mode), content)


def has_backup(folder, schedule):
    """Fails unless this cluster, and not the former one, has run the schedule."""
    def loligo(*words):
        return subprocess.check_output([os.environ["LOLIGO"], *words, "--conf", folder / "ceph.conf"], text=True)

    fsid = loligo("ceph", "fsid").strip()
    backups = json.loads(loligo("backup", "list", "--json"))
    assert any((backup["cluster"], backup["schedule"]) == (fsid, schedule) for backup in backups), backups


{"fill": fill, "show": show, "has-backup": has_backup}[sys.argv[1]](Path(sys.argv[2]), *sys.argv[3:])
