"""Buckets with all that S3 can hold, and what a client sees of one."""

import datetime
import hashlib
import json
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

from harness.cluster import read_exports
from harness.s3 import Keys
from harness.s3 import client as client_at

# The object `z-large` has so many bytes, and no other chunk has.
LARGE = 1_300_000
CUSTOMERS_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": b"k" * 32}
SETTINGS = ["versioning", "policy", "lifecycle_configuration", "cors", "encryption", "tagging", "acl"]


def endpoint(folder: str | Path) -> str:
    return read_exports(Path(folder, "s3rc"))["AWS_ENDPOINT_URL"]


def client(folder: str | Path, keys: Keys) -> Any:
    return client_at(endpoint(folder), keys)


def fill_photos(s3: Any, small_objects: int) -> None:
    def put(key: str, body: bytes, **more: Any) -> None:
        s3.put_object(Bucket="photos", Key=key, Body=body, **more)

    s3.create_bucket(Bucket="photos")
    put("history", b"from before the versions")
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    put("history", os.urandom(40_000), Metadata={"by": "ann"}, ContentType="image/png", Tagging="a=b")
    s3.delete_object(Bucket="photos", Key="history")
    put("history", b"newest", ACL="public-read")
    put("deleted", b"hidden")
    s3.delete_object(Bucket="photos", Key="deleted")

    for key in ["..", "a/../b", "folder/", "/", 'schön "☃"\\', "k" * 1024]:
        put(key, key.encode())
    for n in range(small_objects):
        put(f"small/{n}", f"object {n}".encode())
    put("empty", b"")
    put("sse-s3", os.urandom(100_000), ServerSideEncryption="AES256")
    put("sse-s3 small", b"secret", ServerSideEncryption="AES256")
    put("sse-c", os.urandom(100_000), **CUSTOMERS_KEY)
    put("z-large", os.urandom(LARGE), StorageClass="COLD")

    upload = {"Bucket": "photos", "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ServerSideEncryption="AES256")["UploadId"]
    parts = []
    for number, length in [(1, 6 << 20), (3, 70_000)]:
        parts.append({"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=bytes(length))["ETag"]})
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::photos/closed/*"}
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": [denial]}))
    rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [rule]})
    s3.put_bucket_cors(Bucket="photos", CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]})
    s3.put_bucket_tagging(Bucket="photos", Tagging={"TagSet": [{"Key": "team", "Value": "blue"}]})


def fill_vault(s3: Any) -> None:
    s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
    encryption = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket="vault", ServerSideEncryptionConfiguration={"Rules": [encryption]})

    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.datetime.now() + datetime.timedelta(days=9)}
    s3.put_object(Bucket="vault", Key="contract", Body=b"signed", **lock)
    s3.put_object(Bucket="vault", Key="contract", Body=b"disputed", ObjectLockLegalHoldStatus="ON")


def answer(call: Callable[..., Any], **arguments: Any) -> Any:
    """A response without what changes from one request to the next, or its error's code."""
    try:
        response = call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]

    del response["ResponseMetadata"]
    if "Body" in response:
        response["Body"] = hashlib.sha256(response["Body"].read()).hexdigest()
    return response


def describe_versions(s3: Any, bucket: str) -> dict[Any, Any]:
    found: dict[Any, Any] = {}
    for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
        for marker in page.get("DeleteMarkers", []):
            found[marker["Key"], marker["VersionId"]] = marker

        for version in page.get("Versions", []):
            which = {"Bucket": bucket, "Key": version["Key"], "VersionId": version["VersionId"]}
            if re.fullmatch(r"small/\d{3,}", version["Key"]) and not version["Key"].endswith("00"):
                found[version["Key"], version["VersionId"]] = version
                continue

            read = answer(s3.get_object, **which, **(CUSTOMERS_KEY if version["Key"] == "sse-c" else {}))
            assert "Body" in read, (which, read)
            found[version["Key"], version["VersionId"]] = [version, read]
            if not version["Key"].startswith("small/"):
                found["more", version["Key"], version["VersionId"]] = [
                    answer(s3.get_object_tagging, **which),
                    answer(s3.get_object_acl, **which),
                    answer(s3.head_object, **which, PartNumber=1),
                ]

    found["current"] = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return found


def describe(s3: Any, bucket: str) -> dict[Any, Any]:
    settings = {name: answer(getattr(s3, f"get_bucket_{name}"), Bucket=bucket) for name in SETTINGS}
    settings["lock"] = answer(s3.get_object_lock_configuration, Bucket=bucket)
    settings["created"] = [entry for entry in s3.list_buckets()["Buckets"] if entry["Name"] == bucket]
    return settings | describe_versions(s3, bucket)
