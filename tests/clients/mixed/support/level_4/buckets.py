"""S3's format 2: limits, a former master key, IAM and OIDC, a waiting event, a website, Swift, and a deleted project."""

import hmac
import http.client
import json
import re
from contextlib import closing

import boto3
from botocore.config import Config
from contents import digest, pattern
from o_http import LIMIT, Cloud, same, wait
from program import loligo, report, without

from harness.s3_issuer import Signer

ADDRESS = "127.0.0.1:17480"
IDENTITY = "/identity/v3"
OBJECTS = ["index.html", "sealed"]
# The name is invalid in S3.
CONTAINER = "Reports"
URL_KEY = "saved"
ISSUER = "https://127.0.0.1:9/saved"
NEVER = 2**32 - 1


def allowing(action, **more):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **more}]})


def plain(response):
    """As JSON has it, without what differs from request to request."""
    return json.loads(json.dumps({key: value for key, value in response.items() if key != "ResponseMetadata"}, default=str))


def anonymous_status(path, **headers):
    with closing(http.client.HTTPConnection(ADDRESS, timeout=LIMIT)) as connection:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status


class Part:
    def __init__(self, folder):
        self.folder = folder
        exported = dict(re.findall(r"(AWS_\w+)='?([^'\s]+)", (folder / "s3rc").read_text()))
        keys = exported["AWS_ACCESS_KEY_ID"], exported["AWS_SECRET_ACCESS_KEY"]
        self.s3, self.iam, self.sns, self.sts = (self.client(service, *keys) for service in ["s3", "iam", "sns", "sts"])

        self.swift = Cloud(folder)
        self.swift.address = ADDRESS
        self.account = f"/swift/v1/AUTH_{self.swift.project}"

    def client(self, service, access, secret):
        keys = {"aws_access_key_id": access, "aws_secret_access_key": secret}
        config = Config(s3={"addressing_style": "path"}, signature_version="s3v4" if service == "s3" else None)
        return boto3.client(service, "us-east-1", endpoint_url=f"http://{ADDRESS}", config=config, **keys)

    def put(self, path, body=b"", headers=()):
        status, said = self.swift.ask("PUT", f"{self.account}/{path}", body, headers)
        assert status < 300, f"FAILED: {path}: {status} {said}"

    def fill_bucket(self):
        s3 = self.s3
        s3.create_bucket(Bucket="saved")
        s3.put_bucket_versioning(Bucket="saved", VersioningConfiguration={"Status": "Enabled"})
        s3.put_bucket_website(Bucket="saved", WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
        rule = {"ID": "few", "Status": "Enabled", "Filter": {}, "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 3}}
        s3.put_bucket_lifecycle_configuration(Bucket="saved", LifecycleConfiguration={"Rules": [rule]})
        s3.put_object(Bucket="saved", Key="sealed", Body=pattern("sealed", 70_000), ServerSideEncryption="AES256")

        # Nothing listens there, so the event stays in the queue.
        loligo("radosgw-admin webhook allow --network 127.0.0.1 --port 9")
        topic = self.sns.create_topic(Name="saved", Attributes={"push-endpoint": "http://user:secret@127.0.0.1:9/"})["TopicArn"]
        notified = {"Id": "all", "TopicArn": topic, "Events": ["s3:ObjectCreated:*"]}
        s3.put_bucket_notification_configuration(Bucket="saved", NotificationConfiguration={"TopicConfigurations": [notified]})
        s3.put_object(Bucket="saved", Key="index.html", Body=b"saved", StorageClass="REDUCED_REDUNDANCY")
        wait("the queued events", lambda: self.show_topic()["QueuedEvents"], "1")

    def fill_iam(self):
        iam = self.iam
        iam.create_user(UserName="reader", Tags=[{"Key": "team", "Value": "saved"}])
        iam.create_group(GroupName="readers")
        iam.add_user_to_group(GroupName="readers", UserName="reader")
        reading = allowing("s3:GetObject", Resource="arn:aws:s3:::saved/*")
        policy = iam.create_policy(PolicyName="read", PolicyDocument=reading)["Policy"]["Arn"]
        iam.attach_group_policy(GroupName="readers", PolicyArn=policy)
        iam.create_role(RoleName="saved", AssumeRolePolicyDocument=allowing("sts:AssumeRole", Principal={"AWS": "*"}))
        (self.folder / "reader.json").write_text(json.dumps(plain(iam.create_access_key(UserName="reader")["AccessKey"])))

    def fill_oidc(self):
        signer = Signer(self.folder)
        loligo(f"s3 oidc allow {ISSUER} --keys {self.folder}/keys.json")
        provider = self.iam.create_open_id_connect_provider(Url=ISSUER, ClientIDList=["saved"], ThumbprintList=[])

        trust = allowing("sts:AssumeRoleWithWebIdentity", Principal={"Federated": provider["OpenIDConnectProviderArn"]})
        self.iam.create_role(RoleName="pod", AssumeRolePolicyDocument=trust)
        (self.folder / "pod.token").write_text(signer.token(iss=ISSUER, aud="saved", sub="pod", exp=NEVER))

    def fill_deleted_project(self):
        cloud = Cloud(self.folder)
        project = cloud.ok("POST", f"{IDENTITY}/projects", {"project": {"name": "deleted"}})["project"]["id"]
        user = cloud.ok("POST", f"{IDENTITY}/users", {"user": {"name": "former"}})["user"]["id"]
        [role] = cloud.ok("GET", f"{IDENTITY}/roles?name=member")["roles"]
        cloud.ok("PUT", f"{IDENTITY}/projects/{project}/users/{user}/roles/{role['id']}")

        key = cloud.ok("POST", f"{IDENTITY}/users/{user}/credentials/OS-EC2", {"tenant_id": project})["credential"]
        self.client("s3", key["access"], key["secret"]).create_bucket(Bucket="orphaned")
        cloud.ok("DELETE", f"{IDENTITY}/projects/{project}")
        same([fate["closed"] for fate in report("s3 deleted-projects --json")], [True])

    def fill_swift(self):
        self.put(CONTAINER, headers={"x-container-read": ".r:saved.test", "x-container-meta-temp-url-key": URL_KEY})
        segments = [f"{CONTAINER}/segments/{number}" for number in range(2)]
        for segment in segments:
            self.put(segment, pattern(segment, 20_000))
        self.put(f"{CONTAINER}/static?multipart-manifest=put", json.dumps([{"path": path} for path in segments]).encode())
        self.put(f"{CONTAINER}/dynamic", headers={"x-object-manifest": f"{CONTAINER}/segments/"})

    def fill(self):
        # No later test must find the deleted project purged.
        loligo("s3 limits set --user-size 1G --retention-days 366 --deleted-project-days 36500")
        self.fill_bucket()
        self.fill_iam()
        self.fill_oidc()
        self.fill_swift()
        self.fill_deleted_project()
        loligo(f"s3 replace-master-key {self.folder}/new-master-key")

    def show_topic(self):
        [topic] = self.sns.list_topics()["Topics"]
        attributes = self.sns.get_topic_attributes(**topic)["Attributes"]
        return {key: value for key, value in attributes.items() if key != "LastError"}

    def show(self):
        settings = ["website", "lifecycle_configuration", "notification_configuration"]
        large = [f"{self.account}/{CONTAINER}/{name}" for name in ["static", "dynamic"]]
        return {
            "limits": report("s3 limits show --json"),
            "webhooks": report("radosgw-admin webhook list"),
            "settings": [plain(getattr(self.s3, f"get_bucket_{setting}")(Bucket="saved")) for setting in settings],
            "versions": plain(self.s3.list_object_versions(Bucket="saved")),
            "objects": [digest(self.s3.get_object(Bucket="saved", Key=key)["Body"].read()) for key in OBJECTS],
            "topic": self.show_topic(),
            "iam": [plain(listed()) for listed in [self.iam.list_users, self.iam.list_groups, self.iam.list_roles]],
            "issuers": report("s3 oidc list --json"),
            "providers": plain(self.iam.list_open_id_connect_providers()),
            "deleted projects": without(report("s3 deleted-projects --json"), "purged_in_days"),
            "large objects": [digest(self.swift.ok("GET", path)) for path in large],
        }

    def use(self):
        key = json.loads((self.folder / "reader.json").read_text())
        reader = self.client("s3", key["AccessKeyId"], key["SecretAccessKey"])
        same(reader.get_object(Bucket="saved", Key="index.html")["Body"].read(), b"saved")

        role, token = self.iam.get_role(RoleName="pod")["Role"]["Arn"], (self.folder / "pod.token").read_text()
        session = self.sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="saved", WebIdentityToken=token)
        same(session["SubjectFromWebIdentityToken"], "pod")

        path = f"{self.account}/{CONTAINER}/static"
        signature = hmac.new(URL_KEY.encode(), f"GET\n{NEVER}\n{path}".encode(), "sha256").hexdigest()
        same(anonymous_status(f"{path}?temp_url_sig={signature}&temp_url_expires={NEVER}"), 200)
        same(anonymous_status(path, referer="http://saved.test/"), 200)
        same(anonymous_status(path), 401)
