"""usage: company.py FOLDER SCRATCH openldap|samba. See openldap.sh and samba.sh."""

import os
import sys
import time
from pathlib import Path

from o_http import same, wait

from harness.browser import chromium
from harness.corp import ACTIVE_DIRECTORY, LOCK, OPENLDAP, Operator
from harness.directories import PASSWORD, Samba, Slapd, bulk_names, make_certificate

FOLDER, SCRATCH = map(Path, sys.argv[1:3])
BULK = int(os.environ.get("DIRECTORY_USERS", "5000"))
began = time.monotonic()


def done(what):
    global began
    print(f"-- {time.monotonic() - began:.2f} s: {what}", flush=True)
    began = time.monotonic()


make_certificate(SCRATCH)
if sys.argv[3] == "samba":
    first = Samba(SCRATCH, "dc1", "127.0.0.2", bulk=BULK)
    second = Samba(SCRATCH, "dc2", "127.0.0.3", replica_of=first)
    first.start()
    second.start()
    options = ACTIVE_DIRECTORY
else:
    first = Slapd(SCRATCH, "ldap1", bulk=BULK)
    second = Slapd(SCRATCH, "ldap2", replica_of=first)
    options = OPENLDAP | LOCK
options = options | {"url": f"{first.url}, {second.plain_url}"}
operator = Operator(FOLDER, SCRATCH)
done(f"two servers have {BULK + 3} users")

if sys.argv[3] == "samba":
    assert "demands TLS" in operator.apply(options | {"url": first.plain_url, "use_tls": False}, code=1)
else:
    assert "size limit" in operator.apply(options | {"page_size": 0}, code=1)
    assert "size.prtotal" in operator.apply(options | {"user": None, "password_file": None}, code=1)
same(operator.directory("list"), "")
done("settings that do not read it whole are refused")

same(operator.apply(options), f"corp: {BULK + 3} users and 2 groups from {first.url}, {second.plain_url}\n")
done("the directory is connected")
operator.directory("sync", "corp")
done("it is read again")

listed = operator.openstack("user list --domain corp -f json")
same(sorted(user["Name"] for user in listed), ["ann", "bob", "eve", *bulk_names(BULK)])
same(operator.members("cloud-all"), bulk_names(BULK))
same(operator.members("cloud-users"), ["ann", "bob"])
same(sorted(name for name, user in operator.all("users").items() if not user["enabled"]), ["bob"])
done("all users are listed, and all members of the largest group")

operator.openstack("project create shop")
operator.openstack("role add --group cloud-users --group-domain corp --project shop member")
same(operator.openstack("token issue -f json", "ann")["user_id"], operator.all("users")["ann"]["id"])
same(operator.openstack("server list -f json", "ann"), [])
for refused in "bob", "eve":
    assert "HTTP 401" in operator.openstack("token issue", refused, code=1)
same([operator.status("ann", ""), operator.status("ann", "wrong"), operator.status("a*")], [401, 401, 401])
done("openstack: a role through nested groups; a disabled account is refused")

with chromium() as browser:
    browser.page.goto(operator.rc["OS_AUTH_URL"].split("/identity")[0] + "/dashboard/")
    browser.submit({"User": "bob", "Password": PASSWORD, "Domain": "corp"})
    browser.sees("main", "The user, the password or the domain is wrong")
    browser.submit({"User": "ann", "Password": PASSWORD, "Domain": "corp"})
    browser.sees("body", "ann")
    browser.sees("body", "shop")
done("the same in the web page")

first.kill()
same(operator.status("ann"), 201)
done("a login after the first server is killed")
same(operator.openstack("server list -f json", "ann"), [])
said = operator.directory("sync", "corp")
assert f"{BULK + 3} users" in said and f"warning: corp: {first.url}: " in said, said
operator.apply(options | {"sync_interval": 5})
wait("the alert", lambda: f"corp (LDAP directory) has a server down: {first.url}" in operator.health(), True)
same(operator.members("cloud-users"), ["ann", "bob"])
done("the second server is read, and health names the first")
