"""Walks the installed botocore's model of S3: no operation, parameter, header or element is accepted and dropped.

Each input is added to a request that works, with a value that must either be refused or show in the result.
An input that does neither must be in HARMLESS.
"""

import copy
import http.client
import itertools
import re
from dataclasses import dataclass, field
from urllib.parse import urlencode, urlsplit
from xml.etree import ElementTree

import botocore.session
import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from harness.s3 import default_keys, default_url, service_client

HARMLESS = {
    "x-amz-request-payer": "no bucket charges for requests",
    "x-amz-bucket-object-lock-token": "object lock needs no token",
    "x-amz-server-side-encryption-bucket-key-enabled": "it concerns only SSE-KMS",
    "x-amz-optional-object-attributes": "no object has a status of restoration",
    "x-amz-object-annotation-directive": "no object has annotations",
    "Owner/DisplayName": "a user's name comes from its record",
    "Grantee/DisplayName": "a user's name comes from its record",
    "Grantee/EmailAddress": "beside an ID; alone, it names the grantee",
    "Grantee/URI": "beside an ID; alone, it names the grantee",
}
# With a document, this only announces the checksum in another header, and that one is checked.
ANNOUNCES_CHECKSUM = "x-amz-sdk-checksum-algorithm"

MARK = "zzmark"
# HTTP ignores these unless they are well formed, so they get values that change the result.
VALUES = {
    "if-none-match": "*",
    "if-modified-since": "Fri, 01 Jan 2100 00:00:00 GMT",
    "if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT",
    "range": "bytes=0-0",
}

TAG = "<Tag><Key>a</Key><Value>b</Value></Tag>"
ACL = """<AccessControlPolicy><Owner><ID>admin</ID></Owner><AccessControlList><Grant><Grantee><ID>admin</ID></Grantee>
    <Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>"""
LIFECYCLE = f"""<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><And><Prefix>a</Prefix>{TAG}</And></Filter>
    <Expiration><Days>9</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>9</NoncurrentDays>
    </NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"""
NOTIFICATION = """<NotificationConfiguration><TopicConfiguration><Topic>arn:aws:sns:default::model</Topic><Filter><S3Key>
    <FilterRule><Name>prefix</Name><Value>a</Value></FilterRule></S3Key></Filter></TopicConfiguration></NotificationConfiguration>"""
# The operations that are implemented, and have a body.
BODIES = {
    "CompleteMultipartUpload": """<CompleteMultipartUpload><Part><PartNumber>1</PartNumber>
        <ETag>321c3cf486ed509164edec1e1981fec8</ETag></Part></CompleteMultipartUpload>""",
    "CreateBucket": f"<CreateBucketConfiguration><Tags>{TAG}</Tags></CreateBucketConfiguration>",
    "DeleteObjects": "<Delete><Object><Key>key</Key></Object></Delete>",
    "PutBucketAcl": ACL,
    "PutBucketCors": """<CORSConfiguration><CORSRule><AllowedOrigin>a</AllowedOrigin><AllowedMethod>GET</AllowedMethod>
        </CORSRule></CORSConfiguration>""",
    "PutBucketEncryption": """<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>
        <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>""",
    "PutBucketLifecycle": LIFECYCLE,
    "PutBucketLifecycleConfiguration": LIFECYCLE,
    "PutBucketNotification": NOTIFICATION,
    "PutBucketNotificationConfiguration": NOTIFICATION,
    "PutBucketOwnershipControls": """<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>
        </OwnershipControls>""",
    "PutBucketPolicy": '{"Statement": {"Effect": "Allow", "Principal": {"AWS": "admin"}, "Action": "*", "Resource": "*"}}',
    "PutBucketTagging": f"<Tagging><TagSet>{TAG}</TagSet></Tagging>",
    "PutBucketVersioning": "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    "PutBucketWebsite": """<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument><RoutingRules>
        <RoutingRule><Redirect><HostName>a</HostName></Redirect></RoutingRule></RoutingRules></WebsiteConfiguration>""",
    "PutObject": "payload",
    "PutObjectAcl": ACL,
    "PutObjectLegalHold": "<LegalHold><Status>OFF</Status></LegalHold>",
    "PutObjectLockConfiguration": """<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
        <DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>""",
    "PutObjectRetention": "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01T00:00:00Z</RetainUntilDate></Retention>",
    "PutObjectTagging": f"<Tagging><TagSet>{TAG}</TagSet></Tagging>",
    "PutPublicAccessBlock": "<PublicAccessBlockConfiguration></PublicAccessBlockConfiguration>",
    "UploadPart": "payload",
}
# The others. Whatever implemented setting can be put can also be read, and some can be deleted.
WITHOUT_BODY = re.compile(
    r"AbortMultipartUpload|CopyObject|CreateMultipartUpload|UploadPartCopy|(Get|Head|Delete)(Object|Bucket)"
    r"|List(Buckets|MultipartUploads|ObjectVersions|Objects|ObjectsV2|Parts)|GetObjectAttributes|GetBucket(Location|PolicyStatus)"
    r"|GetBucket(AccelerateConfiguration|Logging|RequestPayment)"
)
# AWS serves these at other hosts. Here their requests cannot be told from ListBuckets and a form.
ELSEWHERE = {"ListDirectoryBuckets", "WriteGetObjectResponse"}

MODEL = botocore.session.get_session().get_service_model("s3")


@dataclass
class Request:
    method: str
    path: str
    query: dict = field(default_factory=dict)
    headers: dict = field(default_factory=dict)
    body: str = ""


def setter_of(name):
    """The operation that puts what this one reads or deletes, if that is implemented."""
    setter = re.sub("^(Get|Delete)", "Put", name)
    return setter if setter != name and setter in BODIES else None


OPERATIONS = set(MODEL.operation_names) - ELSEWHERE
IMPLEMENTED = {name for name in OPERATIONS if name in BODIES or setter_of(name) or WITHOUT_BODY.fullmatch(name)}


class Bucket:
    """A new bucket with object lock, and one connection for all requests about it."""

    def __init__(self, name):
        self.name = name
        self.new_buckets = (f"/{name}-{number}" for number in itertools.count())
        self.connection = http.client.HTTPConnection(urlsplit(default_url()).netloc)
        self.signer = S3SigV4Auth(Credentials(*default_keys()), "s3", "us-east-1")

        self.succeed(Request("PUT", f"/{name}", headers={"x-amz-bucket-object-lock-enabled": "true"}))
        self.succeed(Request("PUT", f"/{name}/key", body="payload"))

    def send(self, request):
        """The status, the headers as text, and the body."""
        target = f"{request.path}?{urlencode(request.query)}"
        signed = AWSRequest(request.method, default_url() + target, headers=request.headers, data=request.body.encode())
        self.signer.add_auth(signed)

        self.connection.request(request.method, target, request.body.encode(), dict(signed.headers))
        response = self.connection.getresponse()
        return response.status, str(response.headers), response.read().decode()

    def succeed(self, request):
        status, _, body = self.send(request)
        assert status < 300, (request, body)
        assert "<Error>" not in body, request
        return body

    def upload_part(self, created):
        """Gives a new upload its part, and returns its id."""
        upload = re.search("<UploadId>(.*?)<", created)[1]
        self.succeed(Request("PUT", f"/{self.name}/key", {"uploadId": upload, "partNumber": 1}, body="payload"))
        return upload

    def plain_request(self, name):
        operation = MODEL.operation_model(name)
        path, _, query = operation.http["requestUri"].partition("?")
        selectors = dict(pair.partition("=")[::2] for pair in query.split("&") if pair)
        path = path.replace("{Bucket}", self.name).replace("{Key+}", "key")
        return Request(operation.http["method"], path, selectors, body=BODIES.get(name, ""))

    def working_request(self, name):
        """A request of this operation that will succeed."""
        request = self.plain_request(name)
        members = MODEL.operation_model(name).input_shape.members if MODEL.operation_model(name).input_shape else {}
        if "Key" in members:
            self.succeed(Request("PUT", f"/{self.name}/key", body="payload"))
        if setter_of(name):
            self.succeed(self.plain_request(setter_of(name)))

        if "UploadId" in members:
            request.query["uploadId"] = self.upload_part(self.succeed(Request("POST", f"/{self.name}/key", {"uploads": ""})))
        if name.startswith("UploadPart"):
            request.query["partNumber"] = 1
        if "CopySource" in members:
            request.headers["x-amz-copy-source"] = f"{self.name}/key"
        if name == "CopyObject":
            request.headers |= {"x-amz-metadata-directive": "REPLACE", "x-amz-tagging-directive": "REPLACE"}
        if name == "GetObjectAttributes":
            request.headers["x-amz-object-attributes"] = "ETag"
        if name in ("CreateBucket", "DeleteBucket"):
            request.path = next(self.new_buckets)
        if name == "DeleteBucket":
            self.succeed(Request("PUT", request.path))
        return request

    def stored_result(self, name, request, response_body):
        """What reads show after a change."""
        if name == "CreateMultipartUpload":
            upload = {"uploadId": self.upload_part(response_body)}
            self.succeed(Request("POST", request.path, upload, body=BODIES["CompleteMultipartUpload"]))

        if name == "CreateBucket":
            queries = [{"location": ""}, {"tagging": ""}]
        elif name in ("PutObject", "CopyObject", "CreateMultipartUpload"):
            queries = [{}, {"tagging": ""}]
        else:
            queries = [request.query] if name.startswith("Put") else []
        return str([self.send(Request("GET", request.path, query)) for query in queries])


def element_paths(shape, path):
    """The paths of all elements that the model allows inside one, and of an unknown one in each structure."""
    if shape.type_name == "list" and shape.serialization.get("flattened"):
        yield from element_paths(shape.member, path)
    elif shape.type_name == "list":
        yield from element_paths(shape.member, [*path, shape.member.serialization.get("name", "member")])
    elif shape.type_name == "structure":
        yield [*path, "OfTheFuture"]
        for name, member in shape.members.items():
            if not member.serialization.get("xmlAttribute"):
                yield from element_paths(member, [*path, member.serialization.get("name", name)])
    else:
        yield path


def inputs_of(name):
    """Each input as its place in a request, and its name or path there."""
    shape = MODEL.operation_model(name).input_shape
    for member_name, member in shape.members.items() if shape else ():
        location = member.serialization.get("location")
        wire_name = member.serialization.get("name", member_name)
        if location == "querystring":
            yield "query", wire_name
        elif location == "headers":
            yield "header", wire_name + "name"
        elif location == "header" and wire_name != "Content-Length":
            yield "header", wire_name.lower()
        elif location is None and member.type_name == "structure":
            yield from (("element", "/".join(path)) for path in element_paths(member, []))


def with_input(request, place, name):
    request = copy.deepcopy(request)
    if place == "query":
        request.query[name] = MARK
    elif place == "header":
        request.headers[name] = VALUES.get(name.replace("x-amz-copy-source-if-", "if-"), MARK)
    else:
        root = element = ElementTree.fromstring(request.body)
        for step in name.split("/"):
            child = element.find(step)
            element = ElementTree.SubElement(element, step) if child is None else child
        element.text = MARK
        request.body = ElementTree.tostring(root, encoding="unicode")
    return request


def is_harmless(operation, name):
    if name == ANNOUNCES_CHECKSUM:
        return operation not in ("PutObject", "UploadPart")
    return "/".join(name.split("/")[-2:]) in HARMLESS


@pytest.fixture(scope="module")
def topic(store):
    """The one that NOTIFICATION names."""
    service_client("sns", region_name="default").create_topic(Name="model")


def test_the_walk_finds_the_models_inputs():
    assert sum(len(list(inputs_of(operation))) for operation in IMPLEMENTED) > 400


@pytest.mark.parametrize("operation", sorted(IMPLEMENTED))
def test_no_input_is_dropped(topic, name, operation):
    bucket = Bucket(name)
    request = bucket.working_request(operation)

    dropped = []
    for place, wire_name in inputs_of(operation):
        status, headers, body = bucket.send(with_input(request, place, wire_name))
        assert status != 500, (wire_name, body)
        if status >= 300 or "<Error>" in body:
            continue

        if request.method in ("GET", "HEAD"):
            plain_status, _, plain_body = bucket.send(request)
            has_effect = MARK in headers or (status, body) != (plain_status, plain_body)
        else:
            has_effect = MARK in body + bucket.stored_result(operation, request, body)
            request = bucket.working_request(operation)
        if not has_effect and not is_harmless(operation, wire_name):
            dropped.append(wire_name)

    assert dropped == []
    # So each refusal above was for its input.
    bucket.succeed(request)


def test_no_other_operation_is_taken_for_an_implemented_one(store, name):
    bucket = Bucket(name)
    assert "ReplicationConfigurationNotFoundError" in bucket.send(bucket.plain_request("GetBucketReplication"))[2]

    for operation in sorted(OPERATIONS - IMPLEMENTED - {"GetBucketReplication"}):
        assert bucket.send(bucket.plain_request(operation))[0] == 501, operation
