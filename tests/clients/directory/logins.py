"""usage: logins.py FOLDER SCRATCH. See logins.sh."""

import base64
import hashlib
import hmac
import sys
from pathlib import Path

from corp import LOCK, OPENLDAP, V3, Operator
from directories import PASSWORD, Slapd, make_certificate
from o_http import same, wait

FOLDER, SCRATCH = map(Path, sys.argv[1:])
make_certificate(SCRATCH)
first = Slapd(SCRATCH, "ldap1")
second = Slapd(SCRATCH, "ldap2", replica_of=first)
operator = Operator(FOLDER, SCRATCH)
admin = operator.admin
options = OPENLDAP | LOCK | {"url": f"{first.url},{second.plain_url}"}
assert "corp: 3 users and 1 groups" in operator.apply(options)
shop = operator.project_for("cloud-users")

print("-- who logs in")
same([operator.status(name, project=shop) for name in ["ann", "ANN", "bob", "eve"]], [201, 201, 401, 401])
same([operator.status("eve"), operator.status("bob")], [201, 401])
for password in "", "wrong", "\0", PASSWORD + "\0":
    same(operator.status("ann", password), 401)
for name in "", "*", "an*", "ann)(uid=*", "ann\0", "\\61nn", first.dn("ann"), "x" * 4000:
    same(operator.status(name), 401)
ann = operator.all("users")["ann"]
same(operator.authenticate("password", {"user": {"id": ann["id"], "password": PASSWORD}})[0], 201)

print("-- a login brings a new user and its groups at once")
first.add(first.person("n(e)w*"))
first.replace(first.dn("web"), "member", first.dn("ann"), first.dn("engineers"), first.dn("n(e)w*"))
same(operator.status("n(e)w*", project=shop), 201)

print("-- writes are refused")
corp, user, group = operator.domain(), f"/users/{ann['id']}", f"/groups/{operator.all('groups')['cloud-users']['id']}"
local_group = admin.ok("POST", f"{V3}/groups", {"group": {"name": "local"}})["group"]["id"]
trustee = admin.ok("POST", f"{V3}/users", {"user": {"name": "trustee", "password": "p"}})["user"]["id"]
for method, path, body in [
    ("POST", "/users", {"user": {"name": "x", "domain_id": corp}}),
    ("POST", "/groups", {"group": {"name": "x", "domain_id": corp}}),
    ("PATCH", user, {"user": {"password": "another"}}),
    ("PATCH", user, {"user": {"enabled": False}}),
    ("PATCH", user, {"user": {"email": "x@example.com"}}),
    ("POST", f"{user}/password", {"user": {"original_password": PASSWORD, "password": "another"}}),
    ("PATCH", group, {"group": {"name": "x"}}),
    ("PUT", f"{group}/users/{trustee}", None),
    ("PUT", f"/groups/{local_group}{user}", None),
    *(("DELETE", path, None) for path in [user, group, group + user]),
]:
    same((method, path, admin.ask(method, V3 + path, body)[0]), (method, path, 403))
admin.ok("PATCH", V3 + user, {"user": {"options": {"multi_factor_auth_enabled": False}}})

print("-- all kinds of access end, and come back")
operator.apply(options | {"sync_interval": 1})
session = operator.log_in("ann", project=shop)[1]
new = {"application_credential": {"name": "ci", "secret": "s"}}
credential = session.ok("POST", f"{V3}{user}/application_credentials", new)["application_credential"]["id"]
key = session.ok("POST", f"{V3}{user}/credentials/OS-EC2", {"tenant_id": shop})["credential"]
new = {"trustor_user_id": ann["id"], "trustee_user_id": trustee, "project_id": shop, "roles": [{"name": "member"}]}
trust = session.ok("POST", f"{V3}/OS-TRUST/trusts", {"trust": new | {"impersonation": False}})["trust"]["id"]


def access():
    """Whether her token, application credential, EC2 key and trust work."""
    signature = base64.b64encode(hmac.digest(key["secret"].encode(), b"GET", hashlib.sha1)).decode()
    signed = {"access": key["access"], "token": base64.b64encode(b"GET").decode(), "signature": signature}
    by_trust = {"OS-TRUST:trust": {"id": trust}}
    return [status < 300 for status in [
        session.ask("GET", "/compute/v2.1/servers")[0],
        operator.authenticate("application_credential", {"id": credential, "secret": "s"})[0],
        operator.client(admin.token).ask("POST", f"{V3}/s3tokens", {"credentials": signed})[0],
        operator.authenticate("password", {"user": {"id": trustee, "password": "p"}}, by_trust)[0],
    ]]


same(access(), [True] * 4)
first.replace(first.dn("engineers"), "member", first.dn("eve"))
wait("access outside of the group", access, [False] * 4)
first.replace(first.dn("engineers"), "member", first.dn("web"))
wait("access in the group", access, [True] * 4)

first.replace(first.dn("ann"), "employeeType", "TRUE")
wait("a disabled user's access", access, [False] * 4)
first.replace(first.dn("ann"), "employeeType")
wait("an enabled user's access", access, [False, True, True, True])

first.delete("ann")
first.delete("eve")
wait("the users", lambda: sorted(operator.all("users")), ["ann (removed)", "bob", "n(e)w*"])
same(access(), [False] * 4)

print("-- the first server is killed; the second still has ann")
first.kill()
same(operator.status("ann", project=shop), 201)
wait("the alert", lambda: f"has a server down: {first.url}" in operator.health(), True)

second.kill()
wait("the alert", lambda: "cannot be read" in operator.health(), True)
same([operator.status("ann"), operator.status("trustee", "p", domain="Default")], [503, 201])
same(access(), [False, True, True, True])
