"""The theme of Swift: accounts, containers, objects, large objects, ACLs and temporary URLs."""

import json
from typing import Any
from urllib.parse import quote

from differential.engine.calls import Call, ref
from differential.s3 import inputs
from differential.s3.inputs import KEYS
from differential.s3.objects import LENGTH, body_of
from differential.s3.script import Input, Script, document, header, label, object_scope, parameter

METHODS = {"Copy": "COPY", "PutManifest": "PUT", "DeleteLargeObject": "DELETE", "BulkDelete": "DELETE", "PostBulkDelete": "POST"}
METADATA = [
    header("x-object-meta-color", "red"),
    header("x-object-meta-mtime", "1700000000.000000"),
    header("content-disposition", "attachment"),
    header("content-encoding", "gzip"),
]
TEXT = header("content-type", "text/plain")
JSON = parameter("format", "json")
URL_KEY = "the key of links"


def bare_etag(body: str) -> str:
    return inputs.etag(body).strip('"')


class Swift:
    def __init__(self, script: Script) -> None:
        self.script = script
        self.bodies: dict[str, str] = {}

    def call(self, name: str, container: str = "", key: str = "", *drawn: Input, caller: str = "owner", reads: str = "") -> None:
        verb = name.removesuffix("Account").removesuffix("Container").removesuffix("Object")
        method = METHODS.get(name) or METHODS.get(verb) or verb.upper()
        arguments: dict[str, Any] = {"method": method}
        scope = "account/"
        if container:
            arguments["bucket"] = ref(container)
            scope = f"{container}/"
        if key:
            arguments["key"] = key
            scope = object_scope(container, key)

        # A PUT replaces all of an object.
        overwrites = name == "PutObject" and not reads and not any(given.trait.startswith("if-") for given in drawn)
        uses = (f"{container}/rules/", *[scope] * (not overwrites), *[reads] * bool(reads))
        changes = () if method in ("GET", "HEAD") else (scope,)
        if caller != "owner" and name == "PostContainer":
            # It has no headers, so its success changes nothing.
            changes = ()
        self.script.add(Call(f"Swift{name}", caller, arguments, uses=uses, changes=changes, overwrites=overwrites), drawn)

    def key(self) -> str:
        return self.script.one(self.bodies if self.bodies and self.script.chance(0.9) else KEYS)

    def store(self, key: str, *drawn: Input) -> None:
        self.bodies[key] = f"the body of call {len(self.script.calls)}"
        self.call("PutObject", "one", key, body_of(self.bodies[key]), TEXT, *drawn)

    def put(self) -> None:
        script = self.script
        key = script.one(KEYS)
        if script.chance(0.8):
            self.store(key, *script.inputs(METADATA))
            return

        odd = [
            header("etag", bare_etag("other"), "other"),
            header("etag", bare_etag("body"), "right"),
            header("if-none-match", "*"),
        ]
        self.call("PutObject", "one", key, body_of("body"), TEXT, script.one(odd), *[label("present")] * (key in self.bodies))
        self.store(key)

    def get(self) -> None:
        script = self.script
        key = self.key()
        drawn = script.inputs(inputs.RANGES, inputs.conditions(bare_etag(self.bodies[key]))[:9], 1) if key in self.bodies else []
        if script.chance(0.7):
            self.call("GetObject", "one", key, *drawn)
        else:
            self.call("HeadObject", "one", key)

    def post(self) -> None:
        key = self.key()
        self.call("PostObject", "one", key, *self.script.inputs([*METADATA, header("content-type", "image/png")]))
        self.call("HeadObject", "one", key, label("after:post"))
        self.store(key)

    def copy(self) -> None:
        source = self.key()
        drawn = self.script.inputs([METADATA[0], header("x-fresh-metadata", "true")])
        if self.script.chance(0.5):
            target = header("destination", f"/{ref('one')}/copy", "key")
            self.call("CopyObject", "one", source, target, *drawn)
        else:
            origin = header("x-copy-from", f"/{ref('one')}/{quote(source)}", "key")
            self.call("PutObject", "one", "copy", origin, *drawn, reads=object_scope("one", source))
        self.call(
            "GetObject",
            "one",
            "copy",
            label("after:copy"),
            *(label(given.trait) for given in drawn),
            reads=object_scope("one", source),
        )
        self.call("DeleteObject", "one", "copy", reads=object_scope("one", source))

    def delete(self) -> None:
        key = self.key()
        self.call("DeleteObject", "one", key)
        self.bodies.pop(key, None)

    def delete_in_bulk(self) -> None:
        keys = self.script.some(KEYS, 2) or KEYS[:1]
        body = document("keys", "\n".join(f"{ref('one')}/{quote(key)}" for key in keys))
        drawn = [parameter("bulk-delete", ""), body, TEXT, header("accept", "application/json")]
        self.call(self.script.one(["BulkDelete", "PostBulkDelete"]), "", "", *drawn, reads="one/")
        for key in keys:
            self.bodies.pop(key, None)

    def list_objects(self) -> None:
        usual = [*inputs.listing("marker", "limit"), parameter("end_marker", "docs/index.html")]
        formats = [JSON, JSON, parameter("format", "xml"), header("accept", "application/json"), label("format=plain")]
        self.call("GetContainer", "one", "", self.script.one(formats), *self.script.inputs(usual, most=3))

    def describe(self) -> None:
        level, container = self.script.one([("Container", "one"), ("Account", "")])
        name = f"{level.lower()}-meta-{self.script.one(['color', 'owner'])}"
        change = self.script.one([header(f"x-{name}", "red"), header(f"x-{name}", "two words"), header(f"x-remove-{name}", "x")])
        self.call(f"Post{level}", container, "", change)
        self.call(f"Head{level}", container)

    def second_container(self) -> None:
        self.call("PutContainer", "two")
        if self.script.chance(0.5):
            self.call("PutContainer", "two", "", label("again"))
        usual = [parameter("limit", "1"), parameter("marker", ref("one"), "one"), parameter("prefix", ref("two"), "two")]
        self.call("GetAccount", "", "", *self.script.inputs(usual, most=1))
        self.call("DeleteContainer", "two")
        self.call(self.script.one(["DeleteContainer", "HeadContainer", "GetContainer", "PostContainer"]), "two")

    def large_object(self) -> None:
        parts = {"parts/1": "the first part, ", "parts/2": "and the second"}
        for key, body in parts.items():
            self.call("PutObject", "one", key, body_of(body), TEXT)

        is_static = self.script.chance(0.5)
        kind = label("large=static" if is_static else "large=dynamic")
        if is_static:
            listed = [
                {"path": f"/{ref('one')}/{key}", "etag": bare_etag(body), "size_bytes": len(body)} for key, body in parts.items()
            ]
            self.call(
                "PutManifest", "one", "large", parameter("multipart-manifest", "put"), document("parts", json.dumps(listed)), TEXT
            )
        else:
            self.call("PutObject", "one", "large", header("x-object-manifest", f"{ref('one')}/parts/", "parts"), TEXT)

        self.call("GetObject", "one", "large", kind, *self.script.some([header("range", "bytes=10-20")], 1))
        if is_static:
            self.call("DeleteLargeObject", "one", "large", parameter("multipart-manifest", "delete"))
        for key in ["large", *parts]:
            self.call("DeleteObject", "one", key, kind)

    def share(self) -> None:
        script = self.script
        readers = {"nobody": "", "anybody": ".r:*", "listings": ".r:*,.rlistings", "site": ".r:.example.com"}
        readers |= {"stranger": ref("stranger.acl"), "other-sites": ".r:*,.r:-www.example.com"}
        reader = script.one(readers)
        writer = script.one(["nobody", "stranger"])
        drawn = [header("x-container-read", readers[reader], reader), header("x-container-write", readers[writer], writer)]
        self.call("PostContainer", "one", "", *drawn)
        self.store("a.txt")

        traits = [label(f"read={reader}"), label(f"write={writer}")]
        requests = [(f"{verb}Object", "a.txt") for verb in ("Get", "Head", "Put", "Post", "Delete")]
        requests += [(f"{verb}Container", "") for verb in ("Get", "Post", "Delete")]
        for _ in range(5):
            caller = script.one(["stranger", "anonymous"])
            name, key = script.one(requests)
            referer = script.some([header("referer", "https://www.example.com/"), header("referer", "https://example.org/")], 1)
            self.call(name, "one", key, *traits, *referer, *[body_of("theirs"), TEXT] * (name == "PutObject"), caller=caller)
            if name in ("PutObject", "PostObject", "DeleteObject"):
                self.store("a.txt")

    def link(self) -> None:
        kinds = {"right": {}, "expired": {"seconds": -60}, "other-key": {"key": "other"}, "other-method": {"method": "PUT"}}
        kind = self.script.one(kinds)
        link = Input(f"link={kind}", more={"link": {"method": "GET", "seconds": 300, "key": URL_KEY} | kinds[kind]})
        names = [parameter("filename", "report.pdf"), parameter("inline", "")]
        self.store("a.txt")
        self.call("GetObject", "one", "a.txt", link, *self.script.some(names, 1), caller="anonymous")


def swift(script: Script) -> None:
    it = Swift(script)
    script.begin("swift")
    it.call("PutContainer", "one")
    it.call("PostAccount", "", "", header("x-account-meta-temp-url-key", URL_KEY))

    steps = {it.put: 15, it.get: 20, it.post: 3, it.copy: 3, it.delete: 3, it.delete_in_bulk: 1, it.list_objects: 15}
    script.repeat(LENGTH, steps | {it.describe: 4, it.second_container: 1, it.large_object: 1, it.share: 2, it.link: 3})
    it.call("GetContainer", "one", "", JSON)
    it.call("DeleteContainer", "one")
