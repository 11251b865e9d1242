"""Themes about the versions of objects, and their locks."""

from xml.sax.saxutils import escape

from differential.engine.calls import ref
from differential.s3 import inputs
from differential.s3.inputs import KEYS
from differential.s3.objects import LENGTH, Objects, body_of, source_of
from differential.s3.script import Input, Script, document, header, label, object_scope, parameter, xml
from differential.s3.wire import content_md5


def versioning(status: str) -> Input:
    return document(status, xml("VersioningConfiguration/Status", status))


class Versions(Objects):
    def __init__(self, script: Script) -> None:
        super().__init__(script)
        self.is_versioned = True
        self.is_enabled = False
        self.keys = script.random.sample(KEYS, 4)
        # The key, the id, and whether it is a delete marker.
        self.versions: list[tuple[str, str, bool]] = []
        # The keys whose version `null` may be a delete marker.
        self.hidden_by_null: set[str] = set()

    def switch(self) -> None:
        self.is_enabled = self.script.chance(0.75)
        status = "Enabled" if self.is_enabled else "Suspended"
        self.script.s3("PutBucketVersioning", "one", "", versioning(status))
        self.script.setting = (f"versioning={status}",)

    def note(self, key: str, name: str, is_marker: bool) -> None:
        if self.is_enabled:
            self.versions.append((key, ref(f"{name}.id"), is_marker))

    def put(self) -> None:
        key = self.script.one(self.keys)
        name = self.script.new_name()
        self.store(key, result=name)
        self.note(key, name, False)

    def delete(self) -> None:
        if not self.bodies:
            self.put()
        key = self.script.one(self.bodies)
        name = self.script.new_name()
        self.script.s3("DeleteObject", "one", key, result=name)
        self.note(key, name, True)
        if not self.is_enabled:
            self.hidden_by_null.add(key)
        self.bodies.pop(key, None)

    def version(self) -> tuple[str, Input]:
        if not self.versions or self.script.chance(0.1):
            key = self.script.one(self.keys)
            null = parameter("versionId", "null", "null-marker" if key in self.hidden_by_null else "null")
            return key, self.script.one([null, parameter("versionId", ref("nothing"), "absent")])

        key, value, is_marker = self.script.one(self.versions)
        return key, parameter("versionId", value, "marker" if is_marker else "object")

    def get(self) -> None:
        key, version = self.version()
        operation = self.script.one(["GetObject", "GetObject", "HeadObject", "GetObjectTagging"])
        self.script.s3(operation, "one", key, *[version] * self.script.chance(0.6))

    def tags(self) -> None:
        key, version = self.version()
        if self.script.chance(0.7):
            self.script.s3("PutObjectTagging", "one", key, version, inputs.TAGS[0])
        else:
            self.script.s3("DeleteObjectTagging", "one", key, version)

    def forget(self, version: Input) -> None:
        self.versions = [known for known in self.versions if known[1] != version.query["versionId"]]

    def purge(self) -> None:
        key, version = self.version()
        if self.script.chance(0.7):
            self.script.s3("DeleteObject", "one", key, version)
        else:
            entry = xml("Object", xml("Key", escape(key)), xml("VersionId", version.query["versionId"]))
            self.script.s3("DeleteObjects", "one", "", document(version.trait, xml("Delete", entry)))
        self.forget(version)

    def restore(self) -> None:
        source, version = self.version()
        key = self.script.one(self.keys)
        drawn = [source_of("one", source, version.query["versionId"]), label(f"source-{version.trait}")]
        self.script.s3("CopyObject", "one", key, *drawn, reads=(object_scope("one", source),))

    def list_keys(self) -> None:
        drawn = self.script.inputs(inputs.listing("key-marker"), [parameter("encoding-type", "url")])
        if self.versions and self.script.chance(0.15):
            key, value, _ = self.script.one(self.versions)
            drawn = [parameter("key-marker", key), parameter("version-id-marker", value, "known")]
        self.script.s3("ListObjectVersions", "one", "", *drawn)

    def list_current(self) -> None:
        self.script.s3("ListObjectsV2", "one", "", *self.script.some([parameter("delimiter", "/")], 1))


def versions(script: Script) -> None:
    it = Versions(script)
    it.begin()
    script.repeat(script.random.randint(2, 5), {it.put: 1})
    it.switch()
    steps = {it.put: 20, it.get: 25, it.delete: 7, it.purge: 8, it.restore: 3, it.tags: 4, it.switch: 2}
    script.repeat(LENGTH, steps | {it.list_keys: 12, it.list_current: 4})
    script.s3("ListObjectVersions", "one")
    it.end()


def retention(mode: str, year: int) -> Input:
    return document(f"{mode}-{year}", xml("Retention", xml("Mode", mode), xml("RetainUntilDate", f"{year}-01-01T00:00:00Z")))


def lock_headers(mode: str, year: int) -> Input:
    headers = {"x-amz-object-lock-mode": mode, "x-amz-object-lock-retain-until-date": f"{year}-01-01T00:00:00Z"}
    return Input(f"lock={mode}-{year}", headers)


def default_lock(kind: str, *inside: str) -> Input:
    rule = xml("Rule/DefaultRetention", *inside) if inside else ""
    return document(kind, xml("ObjectLockConfiguration", xml("ObjectLockEnabled", "Enabled"), rule))


BYPASS = header("x-amz-bypass-governance-retention", "true")
MODES = ("GOVERNANCE", "COMPLIANCE")


class Locks(Versions):
    def put(self) -> None:
        script = self.script
        key = script.one(self.keys)
        name = script.new_name()
        body = self.new_body()
        usual = [lock_headers(mode, 2091) for mode in MODES] + [
            header("x-amz-object-lock-legal-hold", on) for on in ("ON", "OFF")
        ]
        odd = [lock_headers("GOVERNANCE", 2001), lock_headers("STRICT", 2091), header("x-amz-object-lock-mode", "GOVERNANCE")]
        odd.append(header("x-amz-object-lock-legal-hold", "MAYBE"))

        drawn = script.inputs(usual, odd)
        md5 = header("content-md5", content_md5(body.encode()), "right")
        script.s3("PutObject", "one", key, body_of(body), md5, *drawn, result=name)
        if not (drawn and drawn[0] in odd):
            self.note(key, name, False)

    def version(self) -> tuple[str, Input]:
        if not self.versions:
            self.put()
            return self.version()

        key, value, _ = self.script.one(self.versions)
        return key, parameter("versionId", value, "object")

    def get(self) -> None:
        key, version = self.version()
        self.script.s3(self.script.one(["HeadObject", "GetObjectRetention", "GetObjectLegalHold"]), "one", key, version)

    def retain(self) -> None:
        key, version = self.version()
        choices = [retention(mode, year) for mode in MODES for year in (2090, 2091, 2092)]
        choices += [retention("GOVERNANCE", 2001), retention("STRICT", 2091)]
        self.script.s3("PutObjectRetention", "one", key, version, self.script.one(choices), *self.script.some([BYPASS], 1))

    def hold(self) -> None:
        key, version = self.version()
        status = self.script.one(["ON", "OFF", "OFF", "OFF", "MAYBE"])
        self.script.s3("PutObjectLegalHold", "one", key, version, document(status, xml("LegalHold/Status", status)))

    def purge(self) -> None:
        key, version = self.version()
        self.script.s3("DeleteObject", "one", key, version, *self.script.some([BYPASS], 1))
        self.forget(version)

    def configure(self) -> None:
        governance = xml("Mode", "GOVERNANCE")
        choices = [
            default_lock("none"),
            default_lock("days", governance, xml("Days", 2)),
            default_lock("years", xml("Mode", "COMPLIANCE"), xml("Years", 1)),
            default_lock("both", governance, xml("Days", 1), xml("Years", 1)),
            default_lock("zero", governance, xml("Days", 0)),
            default_lock("unknown-mode", xml("Mode", "STRICT"), xml("Days", 1)),
        ]
        token = self.script.some([header("x-amz-bucket-object-lock-token", "token")], 1)
        self.script.s3("PutObjectLockConfiguration", "one", "", self.script.one(choices), *token)
        self.script.s3("GetObjectLockConfiguration", "one")

    def switch(self) -> None:
        self.script.s3("PutBucketVersioning", "one", "", versioning("Suspended"), label("locked"))


def locks(script: Script) -> None:
    it = Locks(script)
    it.is_enabled = True
    it.begin(header("x-amz-bucket-object-lock-enabled", "true"))
    script.repeat(LENGTH, {it.put: 15, it.get: 25, it.retain: 15, it.hold: 8, it.purge: 10, it.configure: 3, it.switch: 1})
    script.s3("ListObjectVersions", "one")
