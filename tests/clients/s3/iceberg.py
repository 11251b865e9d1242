"""A catalog's user assumes a role for the whole lake, with a session policy for one table."""

import json
import os

import boto3
import pyarrow
import pyiceberg
from pyiceberg.catalog.sql import SqlCatalog

from harness.s3 import client, refused

print(f"-- pyiceberg {pyiceberg.__version__}")
URL = os.environ["AWS_ENDPOINT_URL"]
ROWS = pyarrow.table({"id": range(10_000), "note": [os.urandom(16).hex() for _ in range(10_000)]})


def allow(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **one} for one in statements]})


def connect(service, key):
    session = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"], key.get("SessionToken"), "us-east-1")
    return session.client(service, endpoint_url=URL)


client(URL).create_bucket(Bucket="lake")
iam = boto3.client("iam", "us-east-1", endpoint_url=URL)
trust = allow({"Action": "sts:AssumeRole", "Principal": {"AWS": iam.create_user(UserName="catalog")["User"]["Arn"]}})
role = iam.create_role(RoleName="lake", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
iam.attach_role_policy(RoleName="lake", PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
sts = connect("sts", iam.create_access_key(UserName="catalog")["AccessKey"])
# Nothing can fall back on the account's own key.
del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]


def vend(table):
    policy = allow(
        {"Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], "Resource": f"arn:aws:s3:::lake/{table}/*"},
        {"Action": "s3:ListBucket", "Resource": "arn:aws:s3:::lake", "Condition": {"StringLike": {"s3:prefix": f"{table}/*"}}},
    )
    return sts.assume_role(RoleArn=role, RoleSessionName=table, Policy=policy)["Credentials"]


def catalog_for(table):
    key = vend(table)
    properties = {
        "s3.endpoint": URL,
        "s3.region": "us-east-1",
        "s3.resolve-region": "false",
        "s3.access-key-id": key["AccessKeyId"],
        "s3.secret-access-key": key["SecretAccessKey"],
        "s3.session-token": key["SessionToken"],
    }
    return SqlCatalog("lake", uri="sqlite:///catalog.db", **properties)


def denied(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        assert isinstance(error, PermissionError) or "ACCESS_DENIED" in str(error), error
    else:
        raise AssertionError(f"not denied: {arguments}")


for name in "salaries", "orders":
    catalog = catalog_for(name)
    catalog.create_namespace_if_not_exists("db")
    table = catalog.create_table(f"db.{name}", ROWS.schema, f"s3://lake/{name}")
    table.append(ROWS)
    table.delete("id >= 5000")
    assert catalog.load_table(f"db.{name}").scan().to_arrow().to_pydict() == ROWS[:5000].to_pydict()

orders = catalog_for("orders")
denied(orders.load_table, "db.salaries")
denied(orders.create_table, "db.beside", ROWS.schema, "s3://lake/orders2")
for prefix in "", "salaries/":
    refused("AccessDenied", connect("s3", vend("orders")).list_objects_v2, Bucket="lake", Prefix=prefix)
