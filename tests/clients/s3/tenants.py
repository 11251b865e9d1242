"""A project of a cloud from its first quota to its deletion. The master key is `new-key` afterwards."""

import json
import os
import pathlib
import socket

import openstack
import requests
from gateways import Gateway, admin, client, free_port, loligo, refused, until

URL = os.environ["AWS_ENDPOINT_URL"]
identity = openstack.connect().identity

print("-- a project has quotas before its first request")
project = identity.create_project(name="shop").id
loligo("s3", "limits", "set", "--user-size=1K", "--bucket-objects=1", "--deleted-project-days=30")
assert admin("global", "quota", "get")["user quota"]["max_size"] == 1024
admin("quota", "set", "--quota-scope=user", f"--uid={project}", "--max-size=1M", "--enabled=true")

user = identity.create_user(name="member")
identity.assign_project_role_to_user(project, user, identity.find_role("member"))
made = identity.post(f"/users/{user.id}/credentials/OS-EC2", json={"tenant_id": project}).json()["credential"]
keys = made["access"], made["secret"]
member = client(URL, keys)
member.create_bucket(Bucket="shop")
member.put_object(Bucket="shop", Key="logo", Body=bytes(2000), ACL="public-read", ServerSideEncryption="AES256")
refused("QuotaExceeded", member.put_object, Bucket="shop", Key="second", Body=b"x")

loligo("s3", "limits", "set", "--bucket-objects=none")
member.put_object(Bucket="shop", Key="second", Body=b"x")
assert json.loads(loligo("s3", "limits", "show", "--json"))["user_size"] == 1024

print("-- the running gateway takes up a new master key")
assert json.loads(loligo("s3", "replace-master-key", "new-key", "--json"))["objects"] == 1
assert pathlib.Path("new-key").stat().st_mode & 0o777 == 0o600
assert loligo("s3", "master-key") == pathlib.Path("new-key").read_text()
assert requests.get(f"{URL}/shop/logo").content == bytes(2000)

metrics = f"127.0.0.1:{free_port()}"
with Gateway("--metrics", metrics, "--owner-metrics", "--trusted-proxy=127.0.0.1", "--concurrent=1") as gateway:
    print("-- its usage is in the metrics")
    wanted = {"bytes": 2001, "objects": 2, "buckets": 1, "quota_bytes": 1 << 20}
    lines = {f'loligo_s3_owner_{name}{{owner="{project}",kind="project"}} {value}' for name, value in wanted.items()}
    owner = client(gateway.url, keys)
    owner.head_bucket(Bucket="shop")
    until("the survey has ended", lambda: lines <= set(requests.get(f"http://{metrics}/metrics").text.splitlines()))

    print("-- only a gateway that trusts the proxy believes it")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::shop/*"}
    statement["Condition"] = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}, "Bool": {"aws:SecureTransport": "true"}}
    member.put_bucket_policy(Bucket="shop", Policy=json.dumps({"Statement": [statement]}))
    forwarded = {"X-Forwarded-For": "192.0.2.7", "X-Forwarded-Proto": "https"}
    assert [requests.get(f"{url}/shop/second", headers=forwarded).status_code for url in (URL, gateway.url)] == [403, 200]

    print("-- a stalled upload by a signed URL does not stop its signer")
    link = owner.generate_presigned_url("put_object", {"Bucket": "shop", "Key": "upload"})
    head = f"PUT {link.removeprefix(gateway.url)} HTTP/1.1\r\nHost: 127.0.0.1:{gateway.port}\r\n"
    with socket.create_connection(("127.0.0.1", gateway.port)) as stalled:
        stalled.sendall(f"{head}Content-Length: 1\r\nExpect: 100-continue\r\n\r\n".encode())
        assert b"100 Continue" in stalled.recv(100)
        assert requests.put(link, b"x").status_code == 503
        owner.head_bucket(Bucket="shop")

print("-- its deletion closes its buckets")
assert json.loads(loligo("s3", "deleted-projects", "--json")) == []
identity.delete_project(project)
[fate] = json.loads(loligo("s3", "deleted-projects", "--json"))
assert fate == {"id": project, "name": "shop", "buckets": ["shop"], "bytes": 2001, "closed": True, "purged_in_days": 30}, fate
assert requests.get(f"{URL}/shop/logo").status_code == 403
