"""EC2 keys of a project's member, of its reader, and of another project. The project has the container photos."""

import json
import os
import pathlib

import boto3
import openstack
import requests
from gateways import Gateway, client, refused

cloud = openstack.connect()
URL, own = cloud.endpoint_for("s3"), cloud.current_project_id
assert URL == os.environ["AWS_ENDPOINT_URL"]


def keys_of(name, project, role):
    user = cloud.identity.create_user(name=name)
    cloud.identity.assign_project_role_to_user(project, user, cloud.identity.find_role(role))
    made = cloud.identity.post(f"/users/{user.id}/credentials/OS-EC2", json={"tenant_id": project}).json()["credential"]
    return user, (made["access"], made["secret"])


user, keys = keys_of("member", own, "member")
member, reader = client(URL, keys), client(URL, keys_of("reader", own, "reader")[1])
other = cloud.identity.create_project(name="other").id
stranger = client(URL, keys_of("stranger", other, "admin")[1])

# The key's first request is a form, so no cache can vouch for it.
form = member.generate_presigned_post("photos", "by-form")
forged = {**form["fields"], "x-amz-signature": "0" * 64}
assert requests.post(form["url"], forged, files={"file": b"x"}).status_code == 403
assert requests.post(form["url"], form["fields"], files={"file": b"x"}).status_code == 204

got = reader.get_object(Bucket="photos", Key="large")
assert got["Body"].read() == pathlib.Path("large").read_bytes() and got["Metadata"] == {"kind": "test"}
member.put_object(Bucket="photos", Key="by-s3", Body=b"123")
assert cloud.object_store.get("/photos/by-s3").content == b"123"
assert member.list_buckets()["Owner"]["ID"] == own and stranger.list_buckets()["Buckets"] == []
refused("AccessDenied", reader.put_object, Bucket="photos", Key="by-s3")
refused("AccessDenied", reader.create_bucket, Bucket="readers")
refused("AccessDenied", stranger.get_object, Bucket="photos", Key="by-s3")
refused("SignatureDoesNotMatch", client(URL, (keys[0], "wrong")).list_buckets)
refused("InvalidAccessKeyId", client(URL, ("unknown", "wrong")).list_buckets)
assert cloud.session.get(f"{URL}/swift/v1/AUTH_{other}", raise_exc=False).status_code == 403

# A denial for one member also holds for its sessions, and spares the others.
denial = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "*", "Principal": {"AWS": f"arn:aws:iam::{own}:user/{user.id}"}}
member.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Statement": denial}))
made = boto3.Session(*keys).client("sts", "us-east-1", endpoint_url=URL).get_session_token()["Credentials"]
session = boto3.Session(made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"]).client("s3", endpoint_url=URL)
for denied in member, session:
    refused("AccessDenied", denied.get_object, Bucket="photos", Key="by-s3")
reader.head_object(Bucket="photos", Key="by-s3")
session.delete_bucket_policy(Bucket="photos")

# A new gateway has not kept the cloud's word.
cloud.identity.update_user(user, enabled=False)
with Gateway() as gateway:
    refused("SignatureDoesNotMatch", client(gateway.url, keys).list_buckets)
