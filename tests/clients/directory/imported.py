"""usage: imported.py FOLDER. See imported.sh."""

import hashlib
import sys
from pathlib import Path

from o_http import same

from harness.cluster import Cluster
from harness.corp import OPENLDAP, Operator
from harness.directories import Slapd, make_certificate
from harness.mock_site import IMPORT, Site, Target

HOME = Path(sys.argv[1])
CORP = "7d1c0a5b3e6f4a29b8c4d2e1f0a9b8c7"


def public_id(entity_type, local_id):
    """As keystone.identity.id_generators.sha256 makes it."""
    return hashlib.sha256(f"{CORP}{entity_type}{local_id}".encode()).hexdigest()


class LdapSite(Site):
    """`corp` has a directory of its own. `Default` has the same one as its default driver, so its ids are plain."""

    def __init__(self):
        super().__init__(0)
        self.keys["/identity/v3/groups"] = "groups"
        self.add("domains", "corp", id=CORP)
        self.shop, self.lab = (self.add("projects", name, domain_id="default", parent_id="default") for name in ["shop", "lab"])
        for name in "ann", "eve", "left":
            self.person(name)
        self.add("users", "j.doe", id="j.doe", domain_id="default")
        self.add("groups", "cloud-users", id=public_id("group", "cloud-users"), domain_id=CORP)

        self.grant("group", public_id("group", "cloud-users"), self.shop)
        for user in public_id("user", "eve"), public_id("user", "left"), "j.doe":
            self.grant("user", user, self.lab)

    def person(self, name):
        self.add("users", name, id=public_id("user", name), domain_id=CORP)

    def grant(self, kind, actor, project):
        scope = {"project": {"id": project}}
        self.lists["role_assignments"].append({kind: {"id": actor}, "role": {"id": self.role}, "scope": scope})

    def page(self, path, query):
        if path in ("/identity/v3/users", "/identity/v3/groups"):
            key = self.keys[path]
            return {key: [record for record in self.lists[key] if record["domain_id"] == query["domain_id"]]}
        return super().page(path, query)


def run_import():
    (HOME / "hashes").write_text("somebody-else\t$2b$\n")
    return target.run(IMPORT)


make_certificate(HOME)
slapd = Slapd(HOME, "ldap1")
slapd.add(slapd.person("j.doe"))
site = LdapSite()
site.serve(HOME)
target = Target.create(Cluster(HOME / "a"), site)
report = run_import()
assert "cloud directory apply" in report, f"FAILED: the import does not say how ann logs in: {report}"

operator = Operator(target.cluster.dir, HOME)
options = OPENLDAP | {"url": slapd.url, "user_id_attribute": "uid", "group_id_attribute": "cn"}
assert "none of the 3 users" in operator.apply(options | {"user_id_attribute": "entryUUID"}, code=1)
operator.apply(options)
assert "groups would get other ids" in operator.apply(options | {"group_id_attribute": "entryUUID"}, code=1)
for slip in "default", "CORP":
    assert "but one named" in operator.apply(options, slip, code=1)
same(operator.log_in("ann", project=site.shop)[1].user, public_id("user", "ann"))
same([operator.status("eve", project=project) for project in [site.lab, site.shop]], [201, 401])
same(operator.all("users")["left (removed)"]["enabled"], False)

assert "backward_compatible_ids" in operator.apply(options, "Default", code=1)
operator.apply(options | {"backward_compatible_ids": True}, "Default")
same(operator.log_in("j.doe", project=site.lab, domain="Default")[1].user, "j.doe")

print("-- a later run brings the role of a user whom the directory has brought first")
site.person("bob")
site.grant("user", public_id("user", "bob"), site.lab)
same(operator.status("bob", project=site.lab), 401)
report = run_import()
assert "with its id already" not in report, report
same(operator.status("bob", project=site.lab), 201)
