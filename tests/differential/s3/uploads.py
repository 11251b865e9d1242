"""Themes about uploads in parts, checksums and encryption."""

from dataclasses import dataclass, field

from differential.engine.calls import ref
from differential.s3 import inputs
from differential.s3.inputs import KEYS, etag
from differential.s3.objects import LENGTH, Objects, body_of, source_of
from differential.s3.script import (
    MINIO,
    MINIO_TLS,
    RADOSGW,
    Input,
    Script,
    document,
    header,
    label,
    object_scope,
    only,
    parameter,
    signature,
    xml,
)

# The least size of a part that is not the last.
PART_BYTES = 5 << 20


@dataclass
class Upload:
    key: str
    id: Input
    # The ETag of each part, by its number.
    parts: dict[int, str] = field(default_factory=dict)


def completion(kind: str, parts: list[tuple[int, str]], extra: str = "") -> Input:
    entries = (xml("Part", xml("PartNumber", number), xml("ETag", tag), extra) for number, tag in parts)
    return document(kind, xml("CompleteMultipartUpload", *entries))


def begin_upload(script: Script, key: str, *drawn: Input, caller: str = "owner") -> Upload:
    name = script.new_name()
    script.s3("CreateMultipartUpload", "one", key, *drawn, result=name, caller=caller)
    return Upload(key, parameter("uploadId", ref(f"{name}.id"), "open"))


class Uploads(Objects):
    def __init__(self, script: Script) -> None:
        super().__init__(script)
        self.open: dict[str, Upload] = {}
        self.ended: list[Upload] = []

    def create(self) -> Upload:
        # Stores order the uploads of one key by their own ids.
        key = self.script.one(KEYS)
        if key not in self.open:
            self.open[key] = begin_upload(self.script, key, *self.script.inputs(inputs.ATTRIBUTES))
        return self.open[key]

    def upload(self) -> Upload:
        return self.script.one(self.open.values()) if self.open else self.create()

    def part(self) -> None:
        script = self.script
        upload = self.upload()
        number = script.one([1, 1, 2, 3, 10000])
        body = self.new_body()
        odd = [*inputs.ODD_BODIES, parameter("partNumber", "first")]
        drawn = script.inputs([*inputs.SIGNATURES, signature("chunked")], odd, most=1)
        script.s3("UploadPart", "one", upload.key, upload.id, parameter("partNumber", str(number)), body_of(body), *drawn)
        if not (drawn and drawn[0] in odd):
            upload.parts[number] = etag(body)

    def copy_part(self) -> None:
        script = self.script
        upload = self.upload()
        self.store("source")
        body = self.bodies["source"]
        spans = {"": body, "bytes=0-3": body[:4], "bytes=5-9": body[5:10], "bytes=5-9999": "", "bytes=5-": "", "0-3": ""}
        span = script.one(spans)
        drawn = [upload.id, parameter("partNumber", "2"), source_of("one", "source")]
        drawn += [header("x-amz-copy-source-range", span)] * bool(span)
        script.s3("UploadPartCopy", "one", upload.key, *drawn, reads=(object_scope("one", "source"),))
        if spans[span]:
            upload.parts[2] = etag(spans[span])

    def list_parts(self) -> None:
        upload = self.upload()
        usual = [parameter(name, count) for name in ("max-parts", "part-number-marker") for count in ("1", "2", "1000")]
        drawn = self.script.inputs(usual, [parameter("max-parts", "x")])
        # MinIO crashes on a marker that no part follows.
        if any("part-number-marker" in given.query for given in drawn):
            drawn.append(only(RADOSGW))
        self.script.s3("ListParts", "one", upload.key, upload.id, *drawn)

    def list_keys(self) -> None:
        # MinIO lists the uploads of only one key.
        # radosgw compares a marker with names of its own, so none is the start of a key.
        drawn = self.script.inputs(inputs.listing("key-marker", "max-uploads", ("c", "docs/h", "e", "zz")))
        # It also leaves common prefixes out of a page's count.
        if any("delimiter" in given.query for given in drawn):
            drawn = [given for given in drawn if "max-uploads" not in given.query]
        if self.open and self.script.chance(0.15):
            upload = self.upload()
            drawn = [parameter("key-marker", upload.key), parameter("upload-id-marker", upload.id.query["uploadId"], "open")]
        self.script.s3("ListMultipartUploads", "one", "", *drawn, only(RADOSGW))

    def complete(self) -> None:
        script = self.script
        upload = self.upload()
        parts = sorted(upload.parts.items())
        odd = [completion("no-parts", []), completion("absent-part", [(7, inputs.OTHER_ETAG)]), document("broken", "<Complete")]
        if parts:
            odd.append(completion("other-etag", [(parts[0][0], inputs.OTHER_ETAG)]))
        if len(parts) > 1:
            odd.append(completion("small-parts", parts))
        if not parts or script.chance(0.3):
            script.s3("CompleteMultipartUpload", "one", upload.key, upload.id, script.one(odd))
            return

        # radosgw cannot leave out a part, and would be out of step for the rest of the sequence.
        if len(parts) > 1 and len(script.calls) < LENGTH * 0.8:
            self.abort(upload)
            return

        number, tag = script.one(parts)
        chosen = script.one([completion("one-part", [(number, tag)]), completion("unquoted", [(number, tag.strip('"'))])])
        script.s3("CompleteMultipartUpload", "one", upload.key, upload.id, chosen, *[label("some-parts")] * (len(parts) > 1))
        script.s3("GetObject", "one", upload.key, label("after:parts"), *script.some(inputs.RANGES[:2], 1))
        self.ended.append(self.open.pop(upload.key))

    def abort(self, upload: Upload | None = None) -> None:
        upload = upload or self.upload()
        self.script.s3("AbortMultipartUpload", "one", upload.key, upload.id)
        self.ended.append(self.open.pop(upload.key))

    def use_ended(self) -> None:
        if self.ended:
            upload = self.script.one(self.ended)
            operation = self.script.one(["ListParts", "AbortMultipartUpload", "UploadPart"])
            more = [parameter("partNumber", "1"), body_of("late")] * (operation == "UploadPart")
            self.script.s3(operation, "one", upload.key, upload.id, label("ended"), *more)

    def large(self) -> None:
        script = self.script
        upload = begin_upload(script, "large")
        first = body_of("01234567", PART_BYTES // 8)
        script.s3("UploadPart", "one", "large", upload.id, parameter("partNumber", "1"), first, signature("unsigned"))
        script.s3("UploadPart", "one", "large", upload.id, parameter("partNumber", "2"), body_of("the end"))

        parts = [(1, etag("01234567" * (PART_BYTES // 8))), (2, etag("the end"))]
        script.s3("CompleteMultipartUpload", "one", "large", upload.id, completion("two-parts", parts))
        script.s3("GetObject", "one", "large", header("range", f"bytes={PART_BYTES - 3}-"))
        script.s3("GetObject", "one", "large", parameter("partNumber", "2"), only(MINIO))
        script.s3("DeleteObject", "one", "large")


def uploads(script: Script) -> None:
    it = Uploads(script)
    it.begin()
    if script.chance(0.1):
        it.large()
    steps = {it.create: 8, it.part: 18, it.copy_part: 4, it.list_parts: 12, it.list_keys: 8, it.complete: 10}
    script.repeat(LENGTH, steps | {it.abort: 2, it.use_ended: 4})
    script.s3("ListObjectsV2", "one")


def checksums(script: Script) -> None:
    """Also SSE-S3 and GetObjectAttributes, which radosgw lacks too."""
    it = Objects(script)
    it.begin()
    mode = header("x-amz-checksum-mode", "ENABLED")
    whole = label("type=FULL_OBJECT")

    def read(key: str, *traits: Input) -> None:
        script.s3(script.one(["GetObject", "HeadObject"]), "one", key, *script.some([mode], 1), *traits)
        wanted = ",".join(["ETag", *script.some(["Checksum", "ObjectSize", "StorageClass"], 3)])
        script.s3("GetObjectAttributes", "one", key, header("x-amz-object-attributes", wanted, "some"), *traits)

    def put() -> None:
        key = script.one(KEYS)
        body = it.new_body()
        algorithm = script.one(inputs.MINIO_CHECKSUMS)
        if script.chance(0.2):
            script.s3("PutObject", "one", key, body_of(body), inputs.checksum(algorithm, "other", "wrong"))
        else:
            script.s3("PutObject", "one", key, body_of(body), inputs.checksum(algorithm, body), whole, overwrites=True)
            read(key, whole)

    def upload() -> None:
        body = it.new_body()
        algorithm = script.one(inputs.MINIO_CHECKSUMS)
        drawn = [header("x-amz-checksum-algorithm", algorithm)]
        if algorithm.startswith("CRC") and (algorithm == "CRC64NVME" or script.chance(0.5)):
            drawn.append(header("x-amz-checksum-type", "FULL_OBJECT"))

        begun = begin_upload(script, "parts", *drawn)
        traits = [whole if len(drawn) > 1 else label("type=COMPOSITE")]
        part = [begun.id, parameter("partNumber", "1"), body_of(body), inputs.checksum(algorithm, body)]
        script.s3("UploadPart", "one", "parts", *part)
        listed = completion("one-part", [(1, etag(body))], xml(f"Checksum{algorithm}", inputs.digest(algorithm, body)))
        size = script.some([header("x-amz-mp-object-size", str(len(body)), "right")], 1)
        script.s3("CompleteMultipartUpload", "one", "parts", begun.id, listed, *size, *drawn[1:], *traits)
        read("parts", label("after:parts"), *traits)

        page = [header("x-amz-max-parts", "5"), header("x-amz-part-number-marker", "0")]
        script.s3("GetObjectAttributes", "one", "parts", header("x-amz-object-attributes", "ObjectParts"), *page, *traits)

    def encrypt() -> None:
        rule = xml("Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm", "AES256")
        is_default = script.chance(0.5)
        if is_default:
            script.s3("PutBucketEncryption", "one", "", document("AES256", xml("ServerSideEncryptionConfiguration", rule)))
        script.s3("GetBucketEncryption", "one")
        it.store("secret", *[header("x-amz-server-side-encryption", "AES256")] * (not is_default))
        script.s3("GetObject", "one", "secret", *script.some(inputs.RANGES, 1))
        script.s3("DeleteBucketEncryption", "one")

    script.repeat(LENGTH, {put: 10, upload: 3, encrypt: 2})


def customer_keys(script: Script) -> None:
    it = Objects(script)
    it.begin()
    right = inputs.customer_key("a", "right")
    broken = Input("x-amz-customer-key=other-md5", {**right.headers, "x-amz-server-side-encryption-customer-key-md5": "AAAA"})

    def put_and_read() -> None:
        key = script.one(KEYS)
        it.store(key, right)
        for _ in range(3):
            given = script.one([[right], [right], [right, script.one(inputs.RANGES)], [inputs.customer_key("b", "other")], []])
            script.s3(script.one(["GetObject", "HeadObject"]), "one", key, *(given or [label("no-key")]), label("encrypted"))

    def copy() -> None:
        """radosgw copies no encrypted object."""
        it.store("source", right)
        kind = script.one(["right", "right", "other", "none"])
        of_source = [inputs.customer_key("a" if kind == "right" else "b", kind, "x-amz-copy-source-")] * (kind != "none")
        of_source.append(label(f"source-key={kind}"))
        of_copy = script.some([inputs.customer_key("c", "new")], 1)
        given = [source_of("one", "source"), *of_source, *of_copy, label("encrypted"), only(MINIO_TLS)]
        script.s3("CopyObject", "one", "copy", *given, reads=(object_scope("one", "source"),))
        script.s3("GetObject", "one", "copy", *of_copy, label("encrypted"), only(MINIO_TLS))
        script.s3("DeleteObject", "one", "copy", only(MINIO_TLS))

    def put_wrongly() -> None:
        script.s3("PutObject", "one", "refused", body_of("body"), broken)

    def upload() -> None:
        begun = begin_upload(script, "parts", right)
        name = script.new_name()
        part = [begun.id, parameter("partNumber", "1"), body_of(it.new_body()), right, label("encrypted")]
        script.s3("UploadPart", "one", "parts", *part, result=name)
        listed = completion("one-part", [(1, ref(f"{name}.etag"))])
        script.s3("CompleteMultipartUpload", "one", "parts", begun.id, listed, label("encrypted"))
        script.s3("GetObject", "one", "parts", right)
        script.s3("GetObject", "one", "parts", right, parameter("partNumber", "1"), only(MINIO_TLS))

    script.repeat(LENGTH // 2, {put_and_read: 6, put_wrongly: 1, copy: 3, upload: 1})
