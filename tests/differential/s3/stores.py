"""loligo, radosgw and MinIO as the sides of a comparison.

| Caller | Is |
|---|---|
| `owner` | the user of a tenant who makes the buckets. At MinIO it is the root user |
| `fellow`, `stranger` | another user of that tenant, and one of another tenant |
| `anonymous` | anybody, without a key |
| `operator` | who sets quotas by the admin API |
| any other | the key that an earlier call has made under that name |

The callers of Swift are the members of two projects at loligo, and subusers at radosgw.
"""

import hashlib
import hmac
import json
import secrets
import ssl
import time
from abc import abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import replace

from differential.engine.calls import Answer, Call, Names
from differential.engine.sides import Side
from differential.s3 import answers, dialects
from differential.s3.answers import TOKEN_MARK, lacks_marker, s3_answer, swift_answer
from differential.s3.wire import (
    UNSIGNED,
    Connection,
    Keys,
    Request,
    Signer,
    content_md5,
    encode_query,
    fill_form,
    sha256,
    xml_facts,
)
from harness.cloud import Login

# How old each kind of signature is, in seconds.
AGES = {"expired": 600, "skewed": 3600}


class Store(Side):
    """What all three share. `keys` are those of its administrator."""

    name = ""
    absent_id = ""

    def __init__(self, url: str, keys: Keys, tls: ssl.SSLContext | None = None) -> None:
        self.connection = Connection(url, tls)
        self.operator = keys

    def begin(self) -> Mapping[str, str]:
        self.world = secrets.token_hex(5)
        self.keys: dict[str, Keys] = {"operator": self.operator}
        self.tokens: dict[str, tuple[str, str]] = {}
        self.is_populated = False
        return {bucket: f"{self.world}-{bucket}" for bucket in ("one", "two", "none")}

    def end(self) -> None:
        self.connection.close()

    def absent(self, name: str) -> str:
        return self.absent_id

    def mask(self, fact: str, value: str) -> str:
        return answers.mask(fact, value)

    @abstractmethod
    def populate(self, names: Names, traits: tuple[str, ...]) -> None:
        """Makes the callers that the traits of the first call ask for."""

    def tenant_of(self, call: Call) -> str:
        """What a caller writes before the name of one of the owner's buckets."""
        return ""

    def send(self, call: Call, names: Names) -> Answer | None:
        if not self.has(call):
            return None
        if call.operation == "Begin":
            self.populate(names, call.traits)
            self.is_populated = True
            return Answer("200")
        if not self.is_populated:
            # The shrinker has tried to do without the first call.
            return Answer("no callers")

        request = self.request(call, names)
        if call.operation.startswith("Swift"):
            return swift_answer(call, self.connection.send(request))

        answer = s3_answer(call, self.connection.send(request))
        # That is no success, so the key's later state is not compared.
        return Answer("no new marker") if lacks_marker(call, answer, names) else answer

    def has(self, call: Call) -> bool:
        return self.name in call.arguments["oracles"]

    def request(self, call: Call, names: Names) -> Request:
        arguments = call.arguments
        body = (arguments.get("body", "") * arguments.get("repeat", 1)).encode()
        path = "".join(f"/{arguments[part]}" for part in ("bucket", "key") if part in arguments)
        request = Request(arguments["method"], path, dict(arguments.get("query", {})), dict(arguments.get("headers", {})), body)
        if call.operation.startswith("Swift"):
            self.authorize_swift(call, request)
            return request

        request.path = f"/{self.tenant_of(call)}{path[1:]}" if path else "/"
        request.headers["host"] = self.connection.host
        for name in request.query.keys() & {"continuation-token", "Marker"}:
            request.query[name] = request.query[name].removeprefix(TOKEN_MARK)
        if "service" in arguments:
            request.body = encode_query(request.query).encode()
            request.query = {}
            request.headers["content-type"] = "application/x-www-form-urlencoded; charset=utf-8"
        elif body.startswith((b"<", b"{")):
            request.headers.setdefault("content-md5", content_md5(body))

        if call.caller != "anonymous":
            self.sign(call, request, self.keys_of(call.caller, names))
        elif "form" in arguments:
            fill_form(request, arguments["form"])
        return request

    def keys_of(self, caller: str, names: Names) -> Keys:
        if caller in self.keys:
            return self.keys[caller]

        parts = [names.values[f"{caller}.{part}"] for part in ("access", "secret", "token") if f"{caller}.{part}" in names.values]
        return tuple(parts) or ("UNKNOWNACCESSKEY0000", "secret")

    def sign(self, call: Call, request: Request, keys: Keys) -> None:
        style = call.arguments.get("signature", "")
        if style == "wrong":
            keys = (keys[0], "wrong", *keys[2:])
        elif style == "unknown":
            keys = ("UNKNOWNACCESSKEY0000", "secret")
        signer = Signer(keys, call.arguments.get("service", "s3"), AGES.get(style, 0))

        if "form" in call.arguments:
            fill_form(request, signer.form_fields(call.arguments["form"], call.arguments["conditions"]))
        elif style in ("presigned", "expired"):
            signer.in_query(request)
        elif style == "v2":
            signer.in_version_2(request)
        elif style == "chunked":
            signer.in_chunks(request)
        else:
            signer.in_header(request, {"unsigned": UNSIGNED, "other-body": sha256(b"other")}.get(style, ""))

    def authorize_swift(self, call: Call, request: Request) -> None:
        request.path = f"/swift/v1/AUTH_{self.tokens['owner'][0]}{request.path}"
        if link := call.arguments.get("link"):
            expires = int(time.time()) + link["seconds"]
            text = f"{link['method']}\n{expires}\n{request.path}"
            signature = hmac.new(link["key"].encode(), text.encode(), hashlib.sha1).hexdigest()
            request.query |= {"temp_url_sig": signature, "temp_url_expires": str(expires)}
        elif call.caller != "anonymous":
            request.headers["x-auth-token"] = self.tokens[call.caller][1]

    def must(self, request: Request, keys: Keys, service: str = "s3") -> bytes:
        """A request of the set-up."""
        request.headers["host"] = self.connection.host
        Signer(keys, service).in_header(request)
        response = self.connection.send(request)
        assert response.status < 300, (self.name, request, response)
        return response.body


class Gateway(Store):
    """A store with tenants, and with RADOS Gateway's admin API."""

    def add_user(self, caller: str, tenant: str, names: Names, **more: str) -> str:
        user = f"{tenant}${caller}" if tenant else f"{caller}-{self.world}"
        keys = (secrets.token_hex(10).upper(), secrets.token_hex(20))
        email = f"{caller}@{self.world}.example.com"
        query = {"uid": user, "display-name": caller, "email": email, "access-key": keys[0], "secret-key": keys[1]}
        self.must(Request("PUT", "/admin/user", query | more), self.operator)

        self.keys[caller] = keys
        names.bind(caller, user)
        names.bind(f"{caller}.email", email)
        names.bind(f"{caller}.arn", f"arn:aws:iam::{tenant}:user/{caller}")
        names.bind(f"{caller}.root", f"arn:aws:iam::{tenant}:root")
        return user

    def add_users(self, names: Names, traits: tuple[str, ...], **of_owner: str) -> None:
        if "no-tenant" in traits:
            self.add_user("owner", "", names, **of_owner)
            return

        self.add_user("owner", f"t{self.world}", names, **of_owner)
        if "others" in traits:
            self.add_user("fellow", f"t{self.world}", names)
            self.add_user("stranger", f"u{self.world}", names)
            names.bind("one.in-tenant", f"t{self.world}:{names.values['one']}")

    def tenant_of(self, call: Call) -> str:
        is_outside = call.caller in ("stranger", "anonymous") or "assumed-by=stranger" in call.traits
        is_owners = call.caller != "owner" and "own-bucket" not in call.traits
        return f"t{self.world}:" if is_outside and is_owners else ""


class Loligo(Gateway):
    """Swift needs the administrator of its cloud. `issue` gives the web identity token of some claims in JSON."""

    name = "loligo"
    absent_id = "0" * 31 + "1"

    def __init__(self, url: str, keys: Keys, cloud: Login, issue: Callable[[str], str]) -> None:
        super().__init__(url, keys)
        self.cloud = cloud
        self.issue = issue

    def has(self, call: Call) -> bool:
        return True

    def request(self, call: Call, names: Names) -> Request:
        if claims := call.arguments.get("query", {}).get("WebIdentityToken"):
            query = call.arguments["query"] | {"WebIdentityToken": self.issue(claims)}
            call = replace(call, arguments={**call.arguments, "query": query})
        return super().request(call, names)

    def populate(self, names: Names, traits: tuple[str, ...]) -> None:
        if "swift" in traits:
            for caller in ("owner", "stranger"):
                member = self.cloud.new_member(f"{caller}-{self.world}")
                self.tokens[caller] = (member.project, member.token)
                names.bind(f"{caller}.acl", f"{member.project}:{member.user}")
            return

        self.add_users(names, traits)
        if "account" in traits:
            identity = self.must(Request("POST", "/", body=b"Action=GetCallerIdentity"), self.keys["owner"], "sts")
            names.bind("account", xml_facts(identity)["/GetCallerIdentityResult/Account"])


class Radosgw(Gateway):
    name = "radosgw"
    absent_id = "0" * 31 + "1"

    def request(self, call: Call, names: Names) -> Request:
        if call.operation == "GetSessionToken":
            # Even a tenant's own user needs a policy for that.
            policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:*", "Resource": "*"}]}
            query = {"Action": "PutUserPolicy", "UserName": names.values["owner"], "PolicyName": "sessions"}
            query["PolicyDocument"] = json.dumps(policy)
            form = {"content-type": "application/x-www-form-urlencoded"}
            self.must(Request("POST", "/", headers=form, body=encode_query(query).encode()), self.keys["owner"], "iam")

        request = super().request(dialects.translate(call, dialects.for_radosgw), names)
        if call.operation == "SwiftGetContainer" and call.caller == "anonymous":
            # With websites on, it would redirect to this path.
            request.path += "/"
        return request

    def tenant_of(self, call: Call) -> str:
        """It looks for a form's bucket before it knows the key."""
        return f"t{self.world}:" if "form" in call.arguments else super().tenant_of(call)

    def populate(self, names: Names, traits: tuple[str, ...]) -> None:
        if "swift" not in traits:
            self.add_users(names, traits, **{"user-caps": "roles=*;user-policy=*"})
            names.bind("account", f"t{self.world}")
            return

        for caller, tenant in [("owner", f"t{self.world}"), ("stranger", f"u{self.world}")]:
            # An account of Swift is the user who has its tenant's name.
            names.bind(f"{caller}.acl", f"{tenant}${tenant}")
            user = self.add_user(tenant, tenant, names)
            query = {"subuser": "swift", "uid": user, "access": "full", "key-type": "swift", "secret-key": self.world}
            self.must(Request("PUT", "/admin/user", query), self.operator)

            login = Request("GET", "/auth/1.0", headers={"x-auth-user": f"{user}:swift", "x-auth-key": self.world})
            self.tokens[caller] = (tenant, self.connection.send(login).headers["x-auth-token"])


class Minio(Store):
    name = "minio"
    absent_id = "00000000-0000-4000-8000-000000000001"
    # The id that it gives each owner.
    OWNER = "02d6176db174dc93cb1b899f7c6078f08654445fe8cf1b6ce98d8855f66bdbf4"

    def populate(self, names: Names, traits: tuple[str, ...]) -> None:
        self.keys["owner"] = self.operator
        names.bind("owner", self.OWNER)

    def request(self, call: Call, names: Names) -> Request:
        return super().request(dialects.translate(call, dialects.for_minio), names)

    def send(self, call: Call, names: Names) -> Answer | None:
        """It has no calls of IAM. An IAM user has the rights of its policy, and so has a session with that policy."""
        # It may close an open connection without saying so.
        self.connection.close()
        if self.has(call) and self.is_populated and call.operation == "CreateAccessKey":
            query = {"Action": "AssumeRole", "Version": "2011-06-15", "Policy": call.arguments["policy"]}
            session = Call("AssumeRole", "owner", {**call.arguments, "service": "sts", "query": query}, traits=call.traits)
            answer = s3_answer(session, self.connection.send(self.request(session, names)))
            return Answer(answer.outcome, {}, answer.results)

        return super().send(call, names)

    def end(self) -> None:
        """Its scanner would go through all buckets of former sequences. Those with object lock have to stay."""
        for bucket in ("one", "two") if self.is_populated else ():
            request = Request("DELETE", f"/{self.world}-{bucket}", headers={"host": self.connection.host})
            request.headers["x-minio-force-delete"] = "true"
            Signer(self.operator).in_header(request)
            self.connection.close()
            self.connection.send(request)
        super().end()


class MinioWithTls(Minio):
    """It takes the keys of SSE-C only this way."""

    name = "minio-tls"
