"""A bucket as a store of backups: its Object Lock, and its quota."""

import os
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from harness.cluster import loligo, loligo_refuses
from harness.s3 import admin, default_keys, default_url
from harness.wait import wait_until

MIB = 1 << 20


@pytest.fixture
def add_store(s3, name, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    access_key, secret = default_keys()
    Path("secret").write_text(secret)

    login = ["--access-key", access_key, "--secret-key-file", "secret", "--key-file", "key"]
    yield lambda: loligo("backup store add", name, "--url", f"s3:{default_url()}/{name}/site", *login)
    loligo("backup store remove", name)


def new_image(spec):
    Path("data").write_bytes(os.urandom(MIB))
    loligo("rbd import --no-progress data", spec)


def accepts_a_byte(s3, bucket):
    try:
        s3.put_object(Bucket=bucket, Key="probe", Body=b"x")
    except ClientError:
        return False
    s3.delete_object(Bucket=bucket, Key="probe")
    return True


def test_object_lock_covers_the_old_chunks_that_a_new_backup_needs(s3, name, pool, add_store):
    def set_retention(days):
        rule = {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": days}}
        s3.put_object_lock_configuration(Bucket=name, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})

    def assert_locked(days, at_most):
        keys = [file["Key"] for file in s3.list_objects_v2(Bucket=name)["Contents"] if "/reserve/" not in file["Key"]]
        assert {key.split("/")[1] for key in keys} == {"config", "keys", "data", "index", "snapshots"}
        for key in keys:
            until = s3.get_object_retention(Bucket=name, Key=key)["Retention"]["RetainUntilDate"]
            assert began + timedelta(days=days) <= until <= datetime.now(UTC) + timedelta(days=at_most), key

    s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    set_retention(1)
    add_store()
    new_image(f"{pool}/disk")
    loligo("backup create --store", name, f"rbd:{pool}/disk")

    # The chunk's lock now ends before that of a new file would, as if 29 days had passed.
    set_retention(30)
    began = datetime.now(UTC)
    assert " 0 B read" in loligo("backup create --store", name, f"rbd:{pool}/disk")
    assert_locked(30, at_most=45)

    # The same horizon has new files, and a shorter rule shortens nothing.
    new_image(f"{pool}/other")
    loligo("backup create --store", name, f"rbd:{pool}/other")
    assert_locked(30, at_most=45)
    set_retention(2)
    assert "Object Lock" not in loligo("backup create --store", name, f"rbd:{pool}/disk")
    assert_locked(2, at_most=45)


def test_a_bucket_that_has_reached_its_quota_is_pruned(s3, name, pool, add_store):
    s3.create_bucket(Bucket=name)
    add_store()
    for image in "kept", "forgotten":
        new_image(f"{pool}/{image}")
        loligo("backup create --store", name, f"rbd:{pool}/{image}")
    loligo("backup forget --store", name, loligo("backup list forgotten --store", name).splitlines()[-1].split()[0])

    used = sum(file["Size"] for file in s3.list_objects_v2(Bucket=name)["Contents"])
    admin("quota set --quota-scope=bucket --enabled=true --bucket", name, "--max-size", used)
    admin("quota enable --quota-scope=bucket --bucket", name)
    wait_until("the quota to hold", lambda: not accepts_a_byte(s3, name))
    loligo_refuses(1, "QuotaExceeded", "backup create --store", name, f"rbd:{pool}/kept")

    assert "1.0 MiB are freed" in loligo("backup prune --store", name)
    assert "1 backups are whole" in loligo("backup verify --store", name)
