"""Sends the same requests to any store of S3, and notes what can be compared of each response.

As `python3 -m harness.s3_transcript`, it prints a line of JSON for each. The environment names the store and its keys.
"""

import base64
import hashlib
import http.client
import json
import re
from collections.abc import Iterator
from urllib.parse import urlsplit
from xml.etree import ElementTree

from botocore.auth import S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from harness.s3 import Keys, default_keys, default_url
from harness.wait import LIMIT_SECONDS

ANONYMOUS: Keys = ()
HEADERS = re.compile("etag|location|last-modified|cache-control|content-(type|range|disposition)|x-amz-(?!id-2|request-id).*")
# Each store has its own words, users and hosts.
IGNORED = re.compile(".*/(Message|RequestId|HostId|Resource|DisplayName)")
# Only their presence can be compared.
VOLATILE = re.compile(".*(last-modified|version-id|LastModified|Initiated|Id|IdMarker|Token|(Owner|Initiator|Grantee)/ID)")

BODY = "0123456789"
ETAG = f'"{hashlib.md5(BODY.encode()).hexdigest()}"'
FUTURE = "2100-01-01T00:00:00Z"
responses: dict[str, dict[str, str]] = {}


def md5(text: str) -> str:
    return base64.b64encode(hashlib.md5(text.encode()).digest()).decode()


def xml(path: str, inside: object) -> str:
    """`xml("A/B", 1)` is `<A><B>1</B></A>`."""
    name, _, rest = path.partition("/")
    return f"<{name}>{xml(rest, inside) if rest else inside}</{name}>"


def leaves(element: ElementTree.Element, parent: str = "") -> Iterator[tuple[str, str]]:
    path = f"{parent}/{element.tag.rpartition('}')[2]}"
    if element.text or not parent:
        yield path, element.text or ""
    for child in element:
        yield from leaves(child, path)


def send(name: str, line: str, body: str = "", keys: Keys | None = None, **named: str) -> dict[str, str]:
    """Further arguments are headers. Gives the response's headers, and the texts of its XML by their paths."""
    host = urlsplit(default_url()).netloc
    method, target = line.split(" ")
    headers = {"content-md5": md5(body)} if body.startswith("<") else {}
    headers |= {header.replace("_", "-"): value for header, value in named.items()}
    request = AWSRequest(method, default_url() + target, headers=headers, data=body.encode())
    if keys != ANONYMOUS:
        S3SigV4Auth(Credentials(*(keys or default_keys())), "s3", "us-east-1").add_auth(request)

    connection = http.client.HTTPConnection(host, timeout=LIMIT_SECONDS)
    connection.request(method, target, body.encode(), dict(request.headers))
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()

    facts = {header.lower(): value for header, value in response.getheaders() if HEADERS.fullmatch(header.lower())}
    for path, value in leaves(ElementTree.fromstring(text)) if text.startswith("<") else [("body", text)]:
        facts[path] = f"{facts[path]}, {value}" if path in facts else value

    assert name not in responses, name
    noted = {"outcome": f"{response.status} {facts.pop('/Error/Code', '')}".strip()}
    for fact, value in sorted(facts.items()):
        if not IGNORED.fullmatch(fact):
            noted[fact] = "*" if VOLATILE.fullmatch(fact) else value.replace(host, "HOST")

    responses[name] = noted
    return facts


def twice(name: str, line: str, body: str = "", **headers: str) -> None:
    send(name, line, body, **headers)
    send(f"{name}, again", line, body, **headers)


def buckets() -> None:
    twice("create a bucket", "PUT /plain")
    send("create a bucket with a bad name", "PUT /a_B")
    for method in ("HEAD", "GET", "DELETE"):
        send(f"{method} an absent bucket", f"{method} /absent")
    send("create a second bucket", "PUT /second")
    twice("delete a bucket", "DELETE /second")

    send("list without a key", "GET /plain", keys=ANONYMOUS)
    send("list with an unknown key", "GET /plain", keys=("unknown", "secret"))
    send("list with a wrong secret", "GET /plain", keys=(default_keys()[0], "wrong"))


def settings() -> None:
    unset = "accelerate cors encryption lifecycle location logging notification object-lock policy replication requestPayment"
    for setting in [*unset.split(), "tagging", "versioning", "website"]:
        send(f"get the unset {setting}", f"GET /plain?{setting}")

    tag = xml("Tag", xml("Key", "a") + xml("Value", "b"))
    rule = xml("ID", "rule") + xml("Status", "Enabled") + xml("Filter/Prefix", "logs/")
    for name, setting, root, inside in [
        ("tags", "tagging", "Tagging/TagSet", tag),
        ("an expiry", "lifecycle", "LifecycleConfiguration/Rule", rule + xml("Expiration/Days", 3)),
        (
            "a count of versions",
            "lifecycle",
            "LifecycleConfiguration/Rule",
            rule + xml("NoncurrentVersionExpiration/NewerNoncurrentVersions", 3),
        ),
    ]:
        twice(f"put {name}", f"PUT /plain?{setting}", xml(root, inside))
        send(f"get {name}", f"GET /plain?{setting}")
        twice(f"delete {name}", f"DELETE /plain?{setting}")

    send("put one tag twice", "PUT /plain?tagging", xml("Tagging/TagSet", tag + tag))
    send("put broken XML", "PUT /plain?tagging", "<Tagging>")
    send("put a broken policy", "PUT /plain?policy", "{")
    send("delete the unset policy", "DELETE /plain?policy")


def writes() -> None:
    twice("put", "PUT /plain/key", BODY, content_type="text/plain", cache_control="no-cache", x_amz_meta_color="red")
    send("put nothing", "PUT /plain/empty")
    send("put into an absent bucket", "PUT /absent/key", BODY)
    send("put with a wrong MD5", "PUT /plain/bad", BODY, content_md5=md5("other"))
    send("put with a broken MD5", "PUT /plain/bad", BODY, content_md5="broken")
    send("put with an unknown class", "PUT /plain/bad", BODY, x_amz_storage_class="UNKNOWN")
    twice("put if absent", "PUT /plain/a%20b/once", BODY, if_none_match="*")
    send("put if it matches another", "PUT /plain/key", BODY, if_match='"other"')
    send("put with reduced redundancy", "PUT /plain/reduced", BODY, x_amz_storage_class="REDUCED_REDUNDANCY")
    send("head with reduced redundancy", "HEAD /plain/reduced")
    send("put 120 entries of metadata", "PUT /plain/many", BODY, **{f"x_amz_meta_{at}": "v" for at in range(120)})

    twice("copy", "PUT /plain/copy", x_amz_copy_source="/plain/key")
    send("head the copy", "HEAD /plain/copy")
    send("copy onto itself", "PUT /plain/key", x_amz_copy_source="/plain/key")
    send("copy an absent key", "PUT /plain/bad", x_amz_copy_source="/plain/absent")
    send("copy if it matches another", "PUT /plain/bad", x_amz_copy_source="/plain/key", x_amz_copy_source_if_match='"other"')

    # SDKs repeat a signed URL's headers in its query.
    query = {"Content-MD5": md5(BODY), "Cache-Control": "no-cache", "x-amz-meta-checksum": "abc"}
    link = AWSRequest("PUT", f"{default_url()}/plain/signed", params=query)
    S3SigV4QueryAuth(Credentials(*default_keys()), "s3", "us-east-1").add_auth(link)
    line = f"PUT {link.url.removeprefix(default_url())}"
    send("put by a signed URL", line, BODY, keys=ANONYMOUS, content_md5=md5(BODY), cache_control="no-cache")
    send("head what a signed URL has put", "HEAD /plain/signed")

    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::plain/*"}
    send("put a policy", "PUT /plain?policy", json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    send("put without a key", "PUT /plain/anonymous", BODY, keys=ANONYMOUS)

    twice("delete", "DELETE /plain/copy")
    twice("delete several", "POST /plain?delete", xml("Delete", xml("Object/Key", "reduced") + xml("Object/Key", "many")))
    send("delete a bucket with objects", "DELETE /plain")


def reads() -> None:
    for method in ("GET", "HEAD"):
        send(method, f"{method} /plain/key")
        send(f"{method} an absent key", f"{method} /plain/absent")
        send(f"{method} if it differs", f"{method} /plain/key", if_none_match=ETAG)
        send(f"{method} if it matches another", f"{method} /plain/key", if_match='"other"')
    for span in ("2-4", "8-", "-3", "-30", "5-30", "10-", "-0", "4-2", "x"):
        send(f"get the bytes {span}", "GET /plain/key", range=f"bytes={span}")
    for span in ("0-", "-8"):
        send(f"get the bytes {span} of nothing", "GET /plain/empty", range=f"bytes={span}")
    send("get with another type", "GET /plain/key?response-content-type=a%2Fb")
    send("get the tags of an absent key", "GET /plain/absent?tagging")

    for version, query in [("v1", ""), ("v2", "list-type=2&")]:
        send(f"list {version} by folders", f"GET /plain?{query}delimiter=%2F&prefix=a")
        send(f"list {version} a page", f"GET /plain?{query}max-keys=1")
        send(f"list {version} encoded", f"GET /plain?{query}encoding-type=url&prefix=a%20b")
        send(f"list {version} with a bad count", f"GET /plain?{query}max-keys=x")


def uploads() -> None:
    def begin(name: str) -> str:
        return "/plain/parts?uploadId=" + send(name, "POST /plain/parts?uploads")["/InitiateMultipartUploadResult/UploadId"]

    def completion(*numbers: int) -> str:
        return xml("CompleteMultipartUpload", "".join(xml("Part", xml("PartNumber", at) + xml("ETag", ETAG)) for at in numbers))

    upload = begin("begin an upload")
    twice("put a part", f"PUT {upload}&partNumber=1", BODY)
    send("copy a part", f"PUT {upload}&partNumber=2", x_amz_copy_source="/plain/key")
    send("list parts", f"GET {upload}")
    send("list uploads", "GET /plain?uploads&prefix=parts")
    for name, numbers in [("no part", []), ("an absent part", [3]), ("a small part", [1, 2]), ("a wrong order", [2, 1])]:
        send(f"complete with {name}", f"POST {upload}", completion(*numbers))
    twice("abort", f"DELETE {upload}")
    send("put a part after the abort", f"PUT {upload}&partNumber=1", BODY)

    upload = begin("begin another upload")
    send("put its part", f"PUT {upload}&partNumber=1", BODY)
    twice("complete", f"POST {upload}", completion(1))
    send("get a part", "GET /plain/parts?partNumber=1")
    send("get a part beyond the end", "GET /plain/parts?partNumber=2")


def versions() -> None:
    send("create a bucket with locks", "PUT /locked", x_amz_bucket_object_lock_enabled="true")
    send("suspend its versions", "PUT /locked?versioning", xml("VersioningConfiguration/Status", "Suspended"))
    version = "/locked/key?versionId=" + send("put a version", "PUT /locked/key", BODY)["x-amz-version-id"]
    marker = "/locked/key?versionId=" + send("hide it", "DELETE /locked/key")["x-amz-version-id"]
    send("get the hidden key", "GET /locked/key")
    send("get the version", f"GET {version}")
    send("get the marker", f"GET {marker}")
    send("list versions", "GET /locked?versions")
    twice("delete the marker", f"DELETE {marker}")
    send("get a deleted version", f"GET {marker}")

    retention = xml("Retention", xml("Mode", "GOVERNANCE") + xml("RetainUntilDate", FUTURE))
    send("get the unset retention", f"GET {version}&retention")
    twice("retain", f"PUT {version}&retention", retention)
    send("shorten the retention", f"PUT {version}&retention", retention.replace("2100", "2099"))
    send("retain without locks", "PUT /plain/key?retention", retention)
    send("delete a locked version", f"DELETE {version}")
    twice("bypass the lock", f"DELETE {version}", x_amz_bypass_governance_retention="true")


def take() -> dict[str, dict[str, str]]:
    responses.clear()
    for chapter in (buckets, settings, writes, reads, uploads, versions):
        chapter()
    return responses


if __name__ == "__main__":
    for entry in take().items():
        print(json.dumps(entry))
