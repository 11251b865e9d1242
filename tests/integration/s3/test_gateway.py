"""S3 by `up --s3` and a second gateway: objects, TLS, both styles of address, classes, users, metrics, the check."""

import base64
import json
import os
import socket
import urllib.error
import urllib.request
from pathlib import Path

import pytest
import requests
from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from harness.cluster import loligo, loligo_refuses
from harness.process import free_port
from harness.s3 import Gateway, admin, assert_clean, client, default_keys, default_url, refused, remove_master_keys
from harness.wait import wait_until

LARGE = os.urandom(5 << 20)
SMALL = os.urandom(5000)


@pytest.fixture(autouse=True)
def localhost_names(monkeypatch):
    """Every name below localhost is this machine, which not every resolver knows."""
    plain = socket.getaddrinfo

    def getaddrinfo(host, *arguments, **options):
        return plain("127.0.0.1" if host.endswith("localhost") else host, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def tls_gateway(*flags):
    Path("ca.pem").write_text(loligo("s3 ca"))
    return Gateway("--tls", "--domain", "s3.localhost", "--threads", "2", *flags)


def virtual_host_client(gateway, keys=None):
    return client(f"https://s3.localhost:{gateway.port}", keys, verify="ca.pem", style="virtual")


def fetch(url, method="GET", keys=None, body=None):
    request = AWSRequest(method, url)
    if keys:
        S3SigV4Auth(Credentials(*keys), "s3", "default").add_auth(request)

    try:
        response = urllib.request.urlopen(urllib.request.Request(url, body, method=method, headers=dict(request.headers)))
    except urllib.error.HTTPError as error:
        response = error
    return response.status, response.read()


def put_by_signed_url(target, body=None):
    request = AWSRequest("PUT", f"{default_url()}/{target}")
    S3SigV4QueryAuth(Credentials(*default_keys()), "s3", "default").add_auth(request)
    return fetch(request.url, "PUT", body=body)


def keys_of(user):
    [key] = user["keys"]
    return key["access_key"], key["secret_key"]


def test_only_their_owner_reads_the_secrets(cluster, store):
    for secret in ["s3rc", "s3/master-key"]:
        assert (cluster.dir / secret).stat().st_mode & 0o777 == 0o600


def test_each_gateway_sees_what_the_other_has_acknowledged(s3, name):
    objects = {"small": SMALL, "a b/ü+%": b"", "large": LARGE}
    with tls_gateway() as gateway:
        second = virtual_host_client(gateway)
        refused("NoSuchBucket", second.list_objects_v2, Bucket=name)

        s3.create_bucket(Bucket=name)
        for key, body in objects.items():
            second.put_object(Bucket=name, Key=key, Body=body, ServerSideEncryption="AES256")
            assert s3.get_object(Bucket=name, Key=key)["Body"].read() == body

    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=name)["Contents"]] == sorted(objects)
    refused("PreconditionFailed", s3.get_object, Bucket=name, Key="small", IfMatch="other")


def test_a_gateway_with_tls_tells_a_plain_client_so(store):
    with tls_gateway() as gateway:
        assert b"TLS" in fetch(f"http://127.0.0.1:{gateway.port}/")[1]


def test_an_empty_upload_closes_its_connection(s3, bucket):
    # Debian's botocore would misread the answer that follows on it.
    answer = s3.put_object(Bucket=bucket, Key="a b/ü+%", Body=b"")
    assert answer["ResponseMetadata"]["HTTPHeaders"]["connection"] == "close"
    assert "ETag" in s3.put_object(Bucket=bucket, Key="small", Body=SMALL, ServerSideEncryption="AES256")


def test_a_signed_url_opens_a_private_object_and_is_not_logged(cluster, s3, bucket):
    s3.put_object(Bucket=bucket, Key="large", Body=LARGE, ServerSideEncryption="AES256")
    assert fetch(s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "large"})) == (200, LARGE)
    assert fetch(f"{default_url()}/{bucket}/large")[0] == 403

    # The bucket's creation is the fourth.
    wait_until("the log to have all requests", lambda: cluster.log("s3-access").count(f'"bucket":"{bucket}"') == 4)
    assert "Signature" not in cluster.log("s3-access").replace("SignatureDoesNotMatch", "")


def test_a_page_can_read_that_its_signed_url_is_refused(s3, bucket):
    rule = {"AllowedOrigins": ["https://app.example.com"], "AllowedMethods": ["GET"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    forged = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "one"}).replace("Signature=", "Signature=0")

    for origin, allowed in ("https://app.example.com", "https://app.example.com"), ("https://other.example.com", None):
        answer = requests.get(forged, headers={"origin": origin})
        assert (answer.status_code, answer.headers.get("access-control-allow-origin")) == (403, allowed)


def test_a_page_can_read_each_refusal_of_a_tenants_key(store, name):
    [key] = admin("user create --tenant pages --uid app --display-name App")["keys"]
    keys = (key["access_key"], key["secret_key"])
    origin = {"origin": "https://app.example.com"}
    rule = {"AllowedOrigins": [origin["origin"]], "AllowedMethods": ["GET", "POST"]}
    client(keys=keys).create_bucket(Bucket=name)
    client(keys=keys).put_bucket_cors(Bucket=name, CORSConfiguration={"CORSRules": [rule]})

    answers = [requests.get(f"{default_url()}/{name}", headers=origin | {"authorization": f"AWS {keys[0]}:forged"})]
    for version in ("s3", "s3v4"):
        form = client(keys=(keys[0], "wrong"), signature=version).generate_presigned_post(name, "one")
        keyless = {field: value for field, value in form["fields"].items() if field != "key"}
        for fields in (form["fields"], keyless):
            answers.append(requests.post(form["url"], fields, files={"file": b"x"}, headers=origin))

    assert [answer.status_code for answer in answers] == [403, 403, 400, 403, 400]
    assert [answer.headers.get("access-control-allow-origin") for answer in answers] == [origin["origin"]] * 5


def test_an_owner_who_creates_a_bucket_again_learns_whether_it_has_what_was_asked_for(s3, bucket):
    s3.create_bucket(Bucket=bucket)
    refused("BucketAlreadyExists", s3.create_bucket, Bucket=bucket, ObjectLockEnabledForBucket=True)

    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    refused("BucketAlreadyOwnedByYou", s3.create_bucket, Bucket=bucket)


def test_creating_a_bucket_again_is_no_success_if_its_ownership_controls_are_not_set(s3, bucket):
    refused("BucketAlreadyOwnedByYou", s3.create_bucket, Bucket=bucket, ObjectOwnership="BucketOwnerEnforced")

    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls={"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]})
    s3.create_bucket(Bucket=bucket, ObjectOwnership="BucketOwnerEnforced")
    s3.create_bucket(Bucket=bucket)


def test_an_absent_part_is_reported_before_a_missing_key_of_sse_c(s3, bucket):
    key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(Bucket=bucket, Key="secret", Body=SMALL, **key)

    refused("InvalidPart", s3.get_object, Bucket=bucket, Key="secret", PartNumber=2)
    refused("InvalidRequest", s3.get_object, Bucket=bucket, Key="secret", PartNumber=1)


def test_a_signed_url_has_its_headers_in_the_query_as_from_the_sdk_for_javascript(s3, bucket):
    s3.put_object(Bucket=bucket, Key="small", Body=SMALL, ServerSideEncryption="AES256")
    assert b"CopyObjectResult" in put_by_signed_url(f"{bucket}/copy?x-amz-copy-source={bucket}%2Fsmall")[1]
    assert s3.get_object(Bucket=bucket, Key="copy")["Body"].read() == SMALL

    # That SDK adds the checksum of no bytes. Any other checksum there counts.
    target = f"{bucket}/signed?x-amz-meta-checksum=abc&x-amz-checksum-crc32="
    assert put_by_signed_url(target + "AAAAAQ%3D%3D", b"x")[0] == 400
    assert put_by_signed_url(target + "AAAAAA%3D%3D", b"x")[0] == 200
    assert s3.head_object(Bucket=bucket, Key="signed")["Metadata"] == {"checksum": "abc"}


def test_a_class_keeps_its_objects_in_an_erasure_coded_pool(own_s3):
    cluster = own_s3("--osds 3")
    cluster.ceph("osd erasure-code-profile set two-one k=2 m=1 crush-failure-domain=osd")
    cluster.ceph("osd pool create cold 4 4 erasure two-one")
    first = client()
    first.create_bucket(Bucket="archive")

    with tls_gateway() as gateway:
        second = virtual_host_client(gateway)
        second.head_bucket(Bucket="archive")
        refused("InvalidStorageClass", first.put_object, Bucket="archive", Key="cold", StorageClass="GLACIER")

        loligo("s3 add-class GLACIER cold")
        loligo_refuses(1, "serves another S3 store", "s3 --index-pool second init --data-pool cold")

        # A copy shares the two chunks, and keeps them when its source goes.
        first.put_object(Bucket="archive", Key="cold", Body=LARGE[1:], StorageClass="GLACIER")
        second.copy_object(Bucket="archive", Key="shared", CopySource="archive/cold", StorageClass="GLACIER")
        first.delete_object(Bucket="archive", Key="cold")
        admin("gc process --include-all")
        assert len(loligo("rados -p cold ls").split()) == 2
        assert second.get_object(Bucket="archive", Key="shared", Range="bytes=9-")["Body"].read() == LARGE[10:]

    assert_clean()


def test_the_admin_api_makes_a_user_with_a_quota_whom_the_operator_suspends_and_removes(cluster, bucket):
    users = admin("user list")
    buckets = admin("bucket list")
    assert "admin" in users
    assert bucket in buckets

    api = f"{default_url()}/admin"
    rook = keys_of(admin("user create --uid rook --display-name=Rook --caps users=*;buckets=read"))
    created = json.loads(fetch(f"{api}/user?format=json&uid=bob&display-name=Bob", "PUT", rook)[1])
    bob = client(keys=keys_of(created))
    bob.create_bucket(Bucket="bobs")

    assert fetch(f"{api}/user?quota&uid=bob&quota-type=user&max-objects=1&enabled=true", "PUT", rook)[0] == 200
    bob.put_object(Bucket="bobs", Key="one", Body=b"123")
    refused("QuotaExceeded", bob.put_object, Bucket="bobs", Key="two")
    assert json.loads(fetch(f"{api}/bucket?bucket=bobs", keys=rook)[1])["usage"]["rgw.main"]["size"] == 3
    assert fetch(f"{api}/bucket?bucket=bobs", "DELETE", rook)[0] == 403

    admin("user suspend --uid=bob")
    refused("UserSuspended", bob.list_buckets)
    wait_until("the log to have the refusal", lambda: '"error":"UserSuspended"' in cluster.log("s3-access"))

    admin("user rm --uid=bob --purge-data")
    assert admin("bucket list") == buckets
    assert admin("user list") == sorted([*users, "rook"])


def test_a_gateway_counts_its_requests_and_saves_the_usage_when_it_stops(store, name):
    keys = keys_of(admin("user create --display-name=Writer --uid", name))
    metrics = f"127.0.0.1:{free_port()}"

    with tls_gateway("--metrics", metrics) as gateway:
        writer = virtual_host_client(gateway, keys)
        writer.create_bucket(Bucket=name)
        for body in [SMALL, b"", LARGE]:
            writer.put_object(Bucket=name, Key="key", Body=body)

        counter = b'loligo_s3_requests_total{operation="PutObject",status="200"} 3'
        wait_until("the uploads to be counted", lambda: counter in fetch(f"http://{metrics}/metrics")[1].splitlines())

        gateway.process.terminate()
        assert gateway.process.wait() == 0

    [summary] = admin("usage show --uid", name)["summary"]
    received = {line["category"]: line["bytes_received"] for line in summary["categories"]}
    assert received["put_obj"] > len(LARGE)


def test_the_check_finds_and_removes_what_was_added_to_a_pool(store):
    Path("stray").write_bytes(SMALL)
    loligo("rados -p s3.data put", f"blob.{1:032}.0", "stray")

    loligo_refuses(1, " 1 orphans", "s3 check")
    assert any(line.startswith("removed: blob") for line in loligo("s3 check --repair").splitlines())


def test_the_check_finds_what_was_taken_from_a_pool(s3, bucket):
    others = set(loligo("rados -p s3.data ls").split())
    s3.put_object(Bucket=bucket, Key="large", Body=LARGE)
    chunks = set(loligo("rados -p s3.data ls").split()) - others

    loligo("rados -p s3.data rm", max(chunks))
    loligo_refuses(1, f"damaged: {bucket}/large", "s3 check")
    s3.delete_object(Bucket=bucket, Key="large")


def test_a_lost_master_key_is_never_replaced_and_a_saved_one_comes_back(cluster, store):
    Path("other").write_bytes(base64.b64encode(bytes(32)))
    remove_master_keys()

    loligo_refuses(1, "init --master-key", "s3 init")
    loligo_refuses(1, "not the master key", "s3 init --master-key other")
    loligo("s3 init --master-key", cluster.dir / "s3/master-key")


def test_subusers_are_refused(store):
    loligo_refuses(1, "not implemented", "radosgw-admin user info --uid admin --subuser other")
