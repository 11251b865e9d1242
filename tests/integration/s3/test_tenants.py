"""The operator's means in a cloud: limits, a deleted project, usage in the metrics, a proxy, and a new master key."""

import json
from pathlib import Path

import pytest
import requests

from harness.cloud import Login
from harness.cluster import loligo, loligo_refuses
from harness.process import free_port
from harness.s3 import Gateway, admin, client, default_keys, default_url, new_ec2_user, refused, remove_master_keys
from harness.wait import wait_for

LOGO = bytes(2000)


def open_shop(keys, bucket):
    """A bucket with a public, encrypted logo."""
    owner = client(keys=keys)
    owner.create_bucket(Bucket=bucket)
    owner.put_object(Bucket=bucket, Key="logo", Body=LOGO, ACL="public-read", ServerSideEncryption="AES256")


def deleted_projects():
    return {fate["id"]: fate for fate in json.loads(loligo("s3 deleted-projects --json"))}


@pytest.fixture
def keys(cloud, project, name):
    """Those of a member of the project."""
    return new_ec2_user(cloud, project, name)[1]


@pytest.fixture
def shop(keys, name):
    """The project's bucket. Beside the logo it has a private byte."""
    open_shop(keys, name)
    client(keys=keys).put_object(Bucket=name, Key="private", Body=b"x")
    return name


@pytest.fixture
def set_limits(store):
    yield lambda *flags: loligo("s3 limits set", *flags)
    loligo("s3 limits set --user-size=none --bucket-objects=none --deleted-project-days=none")


def test_a_project_has_quotas_before_its_first_request(project, keys, set_limits, name):
    set_limits("--user-size=1K", "--bucket-objects=1")
    assert admin("global quota get")["user quota"]["max_size"] == 1024
    admin("quota set --quota-scope=user --max-size=1M --enabled=true --uid", project)

    # The logo fits only into the project's own quota.
    open_shop(keys, name)
    owner = client(keys=keys)
    refused("QuotaExceeded", owner.put_object, Bucket=name, Key="second", Body=b"x")

    set_limits("--bucket-objects=none")
    owner.put_object(Bucket=name, Key="second", Body=b"x")
    assert json.loads(loligo("s3 limits show --json"))["user_size"] == 1024


def test_the_metrics_have_a_projects_usage(project, keys, shop):
    admin("quota set --quota-scope=user --max-size=1M --enabled=true --uid", project)
    values = {"bytes": 2001, "objects": 2, "buckets": 1, "quota_bytes": 1 << 20}
    wanted = {f'loligo_s3_owner_{metric}{{owner="{project}",kind="project"}} {value}' for metric, value in values.items()}

    metrics = f"127.0.0.1:{free_port()}"
    with Gateway("--metrics", metrics, "--owner-metrics") as gateway:
        client(gateway.url, keys).head_bucket(Bucket=shop)
        wait_for("the survey", lambda: wanted & set(requests.get(f"http://{metrics}/metrics").text.splitlines()), wanted)


def test_only_a_gateway_that_trusts_the_proxy_believes_it(keys, shop):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{shop}/*"}
    statement["Condition"] = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}, "Bool": {"aws:SecureTransport": "true"}}
    client(keys=keys).put_bucket_policy(Bucket=shop, Policy=json.dumps({"Statement": [statement]}))

    forwarded = {"X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "https"}
    assert requests.get(f"{default_url()}/{shop}/private", headers=forwarded).status_code == 403
    with Gateway("--trusted-proxy=127.0.0.1") as gateway:
        assert requests.get(f"{gateway.url}/{shop}/private", headers=forwarded).status_code == 200


def test_a_stalled_upload_by_a_signed_url_does_not_stop_its_signer(keys, shop):
    with Gateway("--concurrent=1") as gateway:
        owner = client(gateway.url, keys)
        url = owner.generate_presigned_url("put_object", {"Bucket": shop, "Key": "upload"})

        stalled, status = gateway.begin_upload(url)
        with stalled:
            assert status == 100
            assert requests.put(url, b"x").status_code == 503
            owner.head_bucket(Bucket=shop)


def test_a_projects_deletion_closes_its_buckets(cloud, project, shop, set_limits, name):
    set_limits("--deleted-project-days=30")
    logo = f"{default_url()}/{shop}/logo"
    assert project not in deleted_projects()
    assert requests.get(logo).content == LOGO

    cloud.ok("DELETE", f"/identity/v3/projects/{project}")
    fate = {"id": project, "name": name, "buckets": [shop], "bytes": 2001, "closed": True, "purged_in_days": 30}
    assert deleted_projects()[project] == fate
    assert requests.get(logo).status_code == 403


def test_a_new_master_key_opens_everything_and_no_earlier_one_comes_back(own_s3):
    cluster = own_s3("--osds 1 --cloud --fake-hypervisor")
    first_key = cluster.dir / "s3/master-key"
    cloud = Login.administrator(cluster.dir)
    _, keys = new_ec2_user(cloud, cloud.project, "member")
    open_shop(keys, "shop")
    client(keys=keys).put_object(Bucket="shop", Key="unencrypted", Body=b"x")

    assert json.loads(loligo("s3 replace-master-key new-key --json"))["objects"] == 1
    assert Path("new-key").stat().st_mode & 0o777 == 0o600
    assert loligo("s3 master-key") == Path("new-key").read_text()

    # The running gateway takes it up. It also opens the gateways' login at the cloud.
    assert requests.get(f"{default_url()}/shop/logo").content == LOGO
    assert deleted_projects() == {}
    with Gateway() as gateway:
        client(gateway.url, keys).head_bucket(Bucket="shop")

    # After the monitors have lost all master keys, the newest is enough.
    remove_master_keys()
    loligo_refuses(1, "not the master key", "s3 init --master-key", first_key)
    loligo("s3 init --master-key new-key")
    assert admin("user info --uid admin")["keys"][0]["secret_key"] == default_keys()[1]
    loligo_refuses(1, "was the master key before", "s3 replace-master-key", first_key)
