"""Buckets and containers come back whole, beside what others own, or the restore says what they lack."""

import json
import os
import time
import urllib.request

import pytest

from harness import sample_buckets
from harness.backups import NEVER, Store, User, await_next_second
from harness.cluster import loligo, loligo_refuses, read_exports
from harness.s3 import admin, client, new_ec2_user, refused, service_client

SMALL = "--osds 1 --osd-size 4G"
READ_ALL = json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}})


class Project:
    def __init__(self, cluster, name):
        cloud = User.administrator(cluster.dir)
        self.login = cloud.add_user(name, name)
        self.id = self.login.project
        self.url = sample_buckets.endpoint(cluster.dir)
        self.s3 = client(self.url, new_ec2_user(cloud, self.id, f"{name}-s3")[1])

    def swift(self, method, path, body=None, headers=None):
        head = {"x-auth-token": self.login.token, "content-type": "application/octet-stream"} | (headers or {})
        request = urllib.request.Request(f"{self.url}/swift/v1/AUTH_{self.id}/{path}", body, head, method=method)
        with urllib.request.urlopen(request) as answer:
            return answer.read()

    def upload(self, container, segments, data):
        """A static and a dynamic large object, with the same two segments."""
        paths = [f"{segments}/part/{n}" for n in range(2)]
        for path, piece in zip(paths, [data[:1000], data[1000:]], strict=True):
            self.swift("PUT", path, piece)

        self.swift("PUT", f"{container}/static?multipart-manifest=put", json.dumps([{"path": path} for path in paths]).encode())
        self.swift("PUT", f"{container}/dynamic", b"", {"x-object-manifest": f"{segments}/part/"})


@pytest.fixture(scope="module")
def site(module_cluster):
    module_cluster.up(SMALL)
    module_cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
    module_cluster.up("--cloud --fake-hypervisor --empty --s3 --steward")
    return module_cluster


@pytest.fixture
def store(site, tmp_path, monkeypatch, name):
    monkeypatch.setenv("CEPH_CONF", str(site.conf))
    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    loligo("backup store remove here")
    return store


@pytest.fixture
def project(site, name):
    return Project(site, name)


@pytest.fixture
def files(project):
    name = f"files-{project.id[:8]}"
    project.swift("PUT", name)
    return name


@pytest.mark.parametrize("case", ["beside it", "within it", "encrypted"])
def test_a_large_object_comes_back_with_its_former_segments(store, project, files, case):
    segments = files if case == "within it" else f"{files}_segments"
    project.swift("PUT", segments)
    if case == "encrypted":
        rules = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
        project.s3.put_bucket_encryption(Bucket=files, ServerSideEncryptionConfiguration=rules)

    old = os.urandom(3000)
    project.upload(files, segments, old)
    store.backup("create", f"bucket:{files}")
    [backup] = [entry["id"] for entry in store.backups() if entry["item"] == f"bucket:{files}"]
    new = os.urandom(2000)
    project.upload(files, segments, new)

    store.backup("restore", backup, "--to", f"bucket:{files}-restored")
    for kind in "static", "dynamic":
        assert project.swift("GET", f"{files}-restored/{kind}") == old
        assert project.swift("GET", f"{files}/{kind}") == new

    # Its segments are its own.
    project.swift("DELETE", f"{files}-restored/static?multipart-manifest=delete")
    assert project.swift("GET", f"{files}/static") == new


def test_a_large_object_without_saved_segments_fails_the_restore(store, project, files):
    project.swift("PUT", f"{files}_segments")
    project.upload(files, f"{files}_segments", os.urandom(3000))
    store.backup("create", f"project:{project.id}")
    store.backup("forget", store.newest("_segments"))
    project.swift("DELETE", f"{files}/static?multipart-manifest=delete")

    store.refuses("2 large objects lack their segments", "restore", store.newest(), "--to", f"bucket:{files}-restored")


def test_a_restore_hides_no_bucket_of_its_owner(store, project, files):
    project.swift("PUT", "Reports")
    store.backup("create", f"project:{project.id}")

    store.refuses(f"the bucket {files} exists", "restore", store.newest("Reports"), "--to", f"bucket:{files}")
    store.refuses("Reports exists", "restore", store.newest(files), "--to", "bucket:Reports")
    store.backup("restore", store.newest(files), "--to", "bucket:Reports_2")
    assert project.swift("GET", "").decode().split() == ["Reports", "Reports_2", files]


def blobs():
    return {name for name in loligo("rados ls -p s3.data").split() if name.startswith("blob.")}


def test_an_object_without_its_data_is_left_out_by_name(store, project, files):
    project.swift("PUT", f"{files}/whole", os.urandom(1 << 20))
    others = blobs()
    project.swift("PUT", f"{files}/hurt", os.urandom(1 << 20))
    loligo("rados rm -p s3.data", *(blobs() - others))

    store.refuses('is without the object "hurt"', "create", f"bucket:{files}")
    store.refuses('is without the object "hurt"', "restore", store.newest(), "--to", f"bucket:{files}-restored")
    assert project.swift("GET", f"{files}-restored").decode().split() == ["whole"]


def test_the_last_backup_of_a_lost_object_outlasts_a_run_in_which_its_bucket_fails(store, project, files):
    name = "lost-object"

    def fail(pattern):
        await_next_second(time.time())
        loligo_refuses(1, pattern, "schedule run", name)

    project.swift("PUT", f"{files}/hurt", b"the last readable version")
    project.swift("PUT", f"{files}-other")
    store.backup("store add", name)
    loligo(
        "schedule add", name, "backup", f"bucket:{files}", f"bucket:{files}-other", "--keep", "last=1", "--store", name, *NEVER
    )
    loligo("schedule run", name)
    whole = {backup["id"] for backup in store.backups() if backup["item"] == f"bucket:{files}"}

    others = blobs()
    project.swift("PUT", f"{files}/hurt", os.urandom(1 << 20))
    loligo("rados rm -p s3.data", *(blobs() - others))
    fail('is without the object "hurt"')
    project.swift("DELETE", f"{files}/hurt")
    project.swift("DELETE", files)
    fail(f"bucket:{files}: ")

    assert whole < {backup["id"] for backup in store.backups()}
    loligo("schedule remove", name)
    loligo("backup store remove", name)


@pytest.mark.long
def test_a_user_that_the_new_cluster_has_made_gets_its_keys_and_topics_and_no_stranger_keeps_a_name(own_cluster, tmp_path):
    def start():
        cluster = own_cluster()
        cluster.up(SMALL, "--s3")
        rc = read_exports(cluster.dir / "s3rc")
        return cluster, rc["AWS_ENDPOINT_URL"], (rc["AWS_ACCESS_KEY_ID"], rc["AWS_SECRET_ACCESS_KEY"])

    lost, url, keys = start()
    for bucket in "photos", "taken":
        client(url, keys).create_bucket(Bucket=bucket)
    client(url, keys).put_object(Bucket="photos", Key="cat", Body=b"a cat")
    iam = service_client("iam", url, keys)
    iam.create_user(UserName="app")
    iam.put_user_policy(UserName="app", PolicyName="read", PolicyDocument=READ_ALL)
    made = iam.create_access_key(UserName="app")["AccessKey"]
    limited = made["AccessKeyId"], made["SecretAccessKey"]
    admin("user create --uid bob --display-name Bob --access-key FORMER --secret-key former-secret")
    client(url, ("FORMER", "former-secret")).create_bucket(Bucket="diary")
    admin("webhook allow --network 127.0.0.1 --port 9")
    rules = admin("webhook list")
    service_client("sns", url, keys, region_name="default").create_topic(
        Name="new", Attributes={"push-endpoint": "http://127.0.0.1:9/"}
    )

    store = Store(tmp_path / "store", tmp_path / "key")
    store.backup("store add here")
    store.backup("create storage")
    lost.down()

    _, url, new_keys = start()
    admin("user create --uid bob --display-name Bob --access-key BOB --secret-key secret-of-bob")
    client(url, ("BOB", "secret-of-bob")).create_bucket(Bucket="taken")
    store.refuses("bucket:taken is NOT restored: another bucket of bob", "restore-all")
    store.refuses("bucket:diary is NOT restored: another user has the id of its owner", "restore-all")
    assert [bucket["Name"] for bucket in client(url, ("BOB", "secret-of-bob")).list_buckets()["Buckets"]] == ["taken"]

    for login in keys, new_keys, limited:
        assert client(url, login).get_object(Bucket="photos", Key="cat")["Body"].read() == b"a cat"
    assert [topic["name"] for topic in admin("topic list")["topics"]] == ["new"]
    assert admin("webhook list") == rules

    # A repetition brings back no key that was revoked since.
    iam = service_client("iam", url, new_keys)
    iam.delete_access_key(UserName="app", AccessKeyId=limited[0])
    store.refuses("bucket:taken", "restore-all")
    refused("InvalidAccessKeyId", client(url, limited).get_object, Bucket="photos", Key="cat")
