"""A restore of everything gives no former login a way into what has only the name of a saved thing, nor the reverse."""

import json

import pytest

from harness import iscsi
from harness.backups import Store
from harness.cluster import loligo, read_exports
from harness.s3 import admin, client, refused

pytestmark = pytest.mark.long

BOB_READS = {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/bob"}, "Action": "s3:GetObject", "Resource": "*"}


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path / "store", tmp_path / "key")


def start(own_cluster, *flags):
    cluster = own_cluster()
    cluster.up("--osds 1 --osd-size 2G", *flags)
    return cluster


def save_and_lose(cluster, store, *selectors):
    store.backup("store add here")
    store.backup("create storage", *selectors)
    cluster.down()


def test_an_iscsi_export_waits_while_another_image_has_the_name_of_its_own(own_cluster, store):
    def exported():
        return {entry["iqn"] for entry in json.loads(loligo("iscsi export ls --json"))}

    lost = start(own_cluster)
    iscsi.make_pools()
    taken = iscsi.export("taken", "former")
    free = iscsi.export("free", "former")
    save_and_lose(lost, store, "pool:disks")

    start(own_cluster)
    iscsi.make_pools()
    loligo("rbd create --size 8M disks/taken")
    store.refuses(f"the iSCSI export {taken} is NOT restored", "restore-all")
    assert exported() == {free}

    loligo("rbd rename disks/taken disks/resident")
    store.backup("restore-all")
    assert exported() == {free, taken}


@pytest.mark.parametrize("resident", ["share", "other"])
def test_a_file_system_with_other_subvolumes_is_named_and_gets_no_former_user_or_export(own_cluster, store, resident):
    lost = start(own_cluster, "--fs")
    lost.ceph("fs subvolume create cephfs share")
    lost.ceph("fs subvolume authorize cephfs share guest")
    lost.ceph("fs authorize cephfs client.former / rw")
    lost.ceph("nfs cluster create shares")
    lost.ceph("nfs export create cephfs shares /all cephfs /")
    save_and_lose(lost, store)

    new = start(own_cluster, "--fs")
    new.ceph("fs subvolume create cephfs", resident)
    store.refuses("fs:cephfs:/ is NOT restored: it has other files, and lacks /volumes/_nogroup/share", "restore-all")
    assert new.query("nfs export ls shares") == []
    assert not {"client.former", "client.guest"} & {user["entity"] for user in new.query("auth ls")["auth_dump"]}


def test_a_bucket_is_not_shared_with_another_user_of_its_readers_id(own_cluster, store):
    def s3_of(cluster, name, secret):
        admin("user create --uid", name, "--display-name", name, "--access-key", secret.upper(), "--secret-key", secret)
        return client(read_exports(cluster.dir / "s3rc")["AWS_ENDPOINT_URL"], (secret.upper(), secret))

    lost = start(own_cluster, "--s3")
    s3_of(lost, "bob", "formerbob")
    ann = s3_of(lost, "ann", "formerann")
    ann.create_bucket(Bucket="diary")
    ann.put_object(Bucket="diary", Key="page", Body=b"private")
    ann.put_bucket_policy(Bucket="diary", Policy=json.dumps({"Version": "2012-10-17", "Statement": [BOB_READS]}))
    save_and_lose(lost, store)

    stranger = s3_of(start(own_cluster, "--s3"), "bob", "stranger")
    stranger.create_bucket(Bucket="resident")
    store.refuses("bucket:diary is NOT restored: it is shared with bob", "restore-all")
    refused("NoSuchBucket", stranger.get_object, Bucket="diary", Key="page")
