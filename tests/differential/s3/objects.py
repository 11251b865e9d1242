"""The theme of one user's plain objects, and the steps that other themes build on."""

from urllib.parse import quote
from xml.sax.saxutils import escape

from differential.engine.calls import ref
from differential.s3 import inputs
from differential.s3.inputs import KEYS, etag
from differential.s3.script import Input, Script, document, header, label, object_scope, parameter, signature, xml
from differential.s3.wire import content_md5

LENGTH = 100
ODD_KEYS = ["a", "a/", "a/b", "a//b", "a/../b", "/a", " a ", "_a", "__a", "a?b#c", "a\\b", "<a>&'\"", "é/\U0001f600", "k" * 1024]


def body_of(text: str, repeat: int = 1) -> Input:
    size = "empty" if not text else "small" if repeat == 1 else "large"
    return Input(f"body={size}", more={"body": text} | ({"repeat": repeat} if repeat > 1 else {}))


def source_of(bucket: str, key: str, version: str = "") -> Input:
    value = f"{ref(bucket)}/{quote(key)}" + (f"?versionId={version}" if version else "")
    return header("x-amz-copy-source", value, "version" if version else "key")


class Objects:
    """The steps of a bucket's owner. `bodies` is a guess of what exists, which only steers the draws."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self.bodies: dict[str, str] = {}
        self.is_versioned = False

    def begin(self, *of_bucket: Input, world: tuple[str, ...] = ()) -> None:
        self.script.begin(*world)
        self.script.s3("CreateBucket", "one", "", *of_bucket)

    def key(self) -> str:
        """Mostly one that exists."""
        return self.script.one(self.bodies if self.bodies and self.script.chance(0.9) else KEYS)

    def new_body(self) -> str:
        return f"the body of call {len(self.script.calls)}"

    def store(self, key: str, *more: Input, result: str = "") -> None:
        """A PUT that should succeed."""
        self.bodies[key] = self.new_body()
        self.script.s3("PutObject", "one", key, body_of(self.bodies[key]), *more, result=result, overwrites=not self.is_versioned)

    def put(self) -> None:
        script = self.script
        key = script.one(KEYS)
        body = "" if script.chance(0.1) else self.new_body()
        usual = [*inputs.ATTRIBUTES, *inputs.SIGNATURES, signature("chunked")]
        usual.append(header("content-md5", content_md5(body.encode()), "right"))
        odd = [*inputs.ODD_ATTRIBUTES, *inputs.ODD_BODIES, *inputs.ODD_SIGNATURES]
        odd += [header("if-none-match", "*"), header("if-match", inputs.OTHER_ETAG, "other")]
        odd.append(header("if-match", etag(self.bodies.get(key, "")), "guessed"))

        drawn = script.inputs(usual, odd, most=4)
        if drawn and drawn[0] in odd:
            script.s3("PutObject", "one", key, body_of(body), *drawn, *[label("absent")] * (key not in self.bodies))
            # What an odd request has left must not be taken for a fault of each later read.
            script.s3("GetObject", "one", key, label(f"after:{drawn[0].trait}"))
            self.store(key)
            return

        self.bodies[key] = body
        script.s3("PutObject", "one", key, body_of(body), *drawn, overwrites=True)

    def get(self) -> None:
        script = self.script
        key = self.key()
        operation = script.one(["GetObject", "GetObject", "HeadObject"])
        if key not in self.bodies:
            script.s3(operation, "one", key)
        elif script.chance(0.3):
            script.s3(operation, "one", key, script.one(inputs.conditions(etag(self.bodies[key]))))
        else:
            usual = [*inputs.RANGES, *inputs.OVERRIDES, *inputs.SIGNATURES, header("x-amz-request-payer", "requester")]
            usual += [header("x-amz-expected-bucket-owner", ref(name), name) for name in ("owner", "account")]
            odd = [*inputs.ODD_RANGES, *inputs.ODD_SIGNATURES, parameter("partNumber", "1"), parameter("versionId", "null")]
            size = [] if self.bodies[key] else [label("object=empty")]
            script.s3(operation, "one", key, *script.inputs(usual, odd), *size)

    def copy(self) -> None:
        script = self.script
        source = self.key()
        key = script.one(KEYS)
        drawn = [source_of("one", source)]
        if source in self.bodies and key != source and script.chance(0.3):
            drawn.append(script.one(inputs.conditions(etag(self.bodies[source]), "x-amz-copy-source-")))
        elif script.chance(0.5):
            drawn += [header("x-amz-metadata-directive", "REPLACE"), header("x-amz-tagging-directive", "REPLACE")]
            drawn += script.inputs(inputs.ATTRIBUTES)
        elif source in self.bodies and key != source:
            usual = [header("x-amz-metadata-directive", "COPY"), header("x-amz-tagging-directive", "COPY"), signature("v2")]
            usual.append(header("x-amz-source-expected-bucket-owner", ref("account"), "account"))
            drawn += script.inputs(usual, [header("x-amz-metadata-directive", "MOVE"), header("x-amz-tagging-directive", "MOVE")])

        script.s3(
            "CopyObject", "one", key, *drawn, *[label("onto-itself")] * (key == source), reads=(object_scope("one", source),)
        )
        script.s3("GetObject", "one", key, label("after:copy"))
        script.s3("GetObjectTagging", "one", key, label("after:copy"))
        self.store(key)

    def delete(self) -> None:
        key = self.key()
        self.script.s3("DeleteObject", "one", key, *self.script.inputs(inputs.SIGNATURES, most=1), overwrites=True)
        self.bodies.pop(key, None)

    def delete_several(self) -> None:
        # radosgw answers in the order of the request, and so does AWS.
        keys = self.script.some(KEYS, 3)
        quiet = self.script.one(["", xml("Quiet", "true"), xml("Quiet", "false")])
        body = xml("Delete", quiet, *(xml("Object/Key", escape(key)) for key in keys))
        self.script.s3("DeleteObjects", "one", "", document(f"{len(keys)}-keys", body))
        for key in keys:
            self.bodies.pop(key, None)

    def tags(self) -> None:
        script = self.script
        key = self.key()
        if script.chance(0.7):
            odd = key in self.bodies and script.chance(0.3)
            script.s3("PutObjectTagging", "one", key, script.one(inputs.ODD_TAGS if odd else inputs.TAGS))
        else:
            script.s3("DeleteObjectTagging", "one", key)
        script.s3("GetObjectTagging", "one", key)

    def list_keys(self) -> None:
        script = self.script
        odd = [parameter("max-keys", count) for count in ("0", "-1", "many")] + [parameter("encoding-type", "rot13")]
        odd += [parameter("encoding-type", "url"), parameter("delimiter", "."), parameter("delimiter", "")]
        if script.chance(0.4):
            script.s3("ListObjects", "one", "", *script.inputs(inputs.listing("marker"), odd, most=3))
            return

        usual = [parameter("fetch-owner", "true"), header("x-amz-optional-object-attributes", "RestoreStatus")]
        script.s3("ListObjectsV2", "one", "", *script.inputs(inputs.listing("start-after") + usual, odd, most=3))

    def page(self) -> None:
        if len(self.bodies) > 2:
            first = self.script.new_name()
            self.script.s3("ListObjectsV2", "one", "", parameter("max-keys", "1"), result=first)
            self.script.s3("ListObjectsV2", "one", "", parameter("continuation-token", ref(f"{first}.next"), "next"))

    def form(self) -> None:
        script = self.script
        key = script.one(KEYS)
        choices = [("Content-Type", "image/jpeg"), ("x-amz-meta-from", "form"), ("acl", "private"), ("Cache-Control", "no-cache")]
        choices += [("success_action_status", script.one(["200", "201", "204"]))]
        fields = {"key": key} | dict(script.some(choices, 3))
        conditions: list[object] = [{"bucket": ref("one")}, *(["eq", f"${name}", value] for name, value in fields.items())]

        odd = {
            "too-large": ["content-length-range", 1, 3],
            "too-small": ["content-length-range", 1000, 2000],
            "fits": ["content-length-range", 1, 2000],
            "other-prefix": ["starts-with", "$key", "uploads/"],
            "any-prefix": ["starts-with", "$key", ""],
        }
        drawn = [label(f"field={name}") for name in fields]
        if script.chance(0.4):
            kind = script.one(odd)
            conditions.append(odd[kind])
            drawn.append(label(f"condition={kind}"))
        elif script.chance(0.2):
            drawn.append(signature(script.one(["wrong", "expired"])))

        form = Input("form", more={"form": fields, "conditions": conditions})
        script.s3("PostObject", "one", key, form, body_of(self.new_body()), *drawn)
        script.s3("GetObject", "one", key, label("after:form"))
        self.store(key)

    def elsewhere(self) -> None:
        operation = self.script.one(["GetObject", "HeadObject", "PutObject", "DeleteObject", "CreateMultipartUpload"])
        self.script.s3(operation, "none", "a.txt")

    def end(self) -> None:
        self.script.s3("ListObjectsV2", "one")
        for key in self.bodies:
            self.script.s3("GetObject", "one", key)
        self.script.s3("DeleteBucket", "one")


def odd_keys(script: Script) -> None:
    """MinIO keeps keys as paths, so it has none of these."""
    it = Objects(script)
    it.begin()

    def put() -> None:
        it.store(script.one(ODD_KEYS), *script.inputs(inputs.SIGNATURES, most=1))

    def get() -> None:
        script.s3("GetObject", "one", script.one(ODD_KEYS), *script.inputs(inputs.SIGNATURES, most=1))

    def copy() -> None:
        source, key = script.random.sample(ODD_KEYS, 2)
        script.s3("CopyObject", "one", key, source_of("one", source), reads=(object_scope("one", source),))
        script.s3("GetObject", "one", key)

    def delete() -> None:
        key = script.one(ODD_KEYS)
        script.s3("DeleteObjects", "one", "", document("1-keys", xml("Delete/Object/Key", escape(key))))

    def list_keys() -> None:
        usual = [parameter("prefix", prefix) for prefix in ("a", "a/", "a//", "_", "é", " ")]
        usual += [parameter("delimiter", delimiter) for delimiter in ("/", "/", "//", "b")]
        usual += [parameter("marker", marker) for marker in ("a", "a/", "a/b", "_")]
        usual += [parameter("max-keys", "2"), parameter("encoding-type", "url")]
        script.s3("ListObjects", "one", "", *script.inputs(usual, most=3))

    script.s3("PutObject", "one", "k" * 1025, body_of("body"))
    script.repeat(LENGTH, {put: 10, get: 6, copy: 2, delete: 2, list_keys: 12})


def plain(script: Script) -> None:
    it = Objects(script)
    it.begin(world=("account",))
    steps = {it.put: 20, it.get: 30, it.copy: 4, it.delete: 3, it.delete_several: 2, it.tags: 5, it.list_keys: 20}
    script.repeat(LENGTH, steps | {it.page: 1, it.form: 3, it.elsewhere: 1})
    it.end()
