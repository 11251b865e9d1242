"""usage: faults.py FOLDER SCRATCH. See faults.sh."""

import base64
import json
import os
import signal
import socket
import sys
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from o_http import same, wait

from harness.corp import LOCK, OPENLDAP, V3, Operator
from harness.directories import PASSWORD, READER_PASSWORD, SUFFIX, Slapd, ldif, make_certificate
from harness.process import free_port, run

FOLDER, SCRATCH = map(Path, sys.argv[1:])
make_certificate(SCRATCH)
slapd = Slapd(SCRATCH, "ldap1")
operator = Operator(FOLDER, SCRATCH)
admin = operator.admin
GOOD = OPENLDAP | LOCK | {"url": slapd.url}


def mock(*answers):
    """The URL of a server that answers each request with the next of these, and then closes."""
    listener = socket.create_server(("127.0.0.1", 0))

    def serve():
        while True:
            with listener.accept()[0] as connection:
                for answer in answers:
                    if connection.recv(4096):
                        connection.sendall(answer)

    threading.Thread(target=serve, daemon=True).start()
    return f"ldap://127.0.0.1:{listener.getsockname()[1]}"


def passcode(secret):
    return run("oathtool", "--totp", secret.hex()).strip()


def names(kind="users", domain="corp"):
    return sorted(operator.all(kind, domain))


print("-- a wrong setting is named, and not stored")
(SCRATCH / "wrong-password").write_text("wrong\n")
BOUND = bytes.fromhex("300c 020101 6107 0a0100 0400 0400")
ENTRY = bytes.fromhex("300c 020102 6407 0403613d62 3000")
for changes, cause in [
    ({"password_file": "wrong-password"}, "the name or the password is wrong"),
    ({"password_file": "absent"}, "cannot read absent"),
    ({"password_file": None}, "user: it needs password_file"),
    ({"tls_cacertfile": None}, "put that CA into tls_cacertfile"),
    ({"tls_cacertfile": "ldap-password"}, "no certificate in PEM"),
    ({"url": slapd.url.replace("127.0.0.1", "localhost")}, "not valid for name"),
    ({"url": slapd.url.replace("ldaps", "ldap")}, "is it a port for ldaps://?"),
    ({"url": slapd.plain_url.replace("ldap", "ldaps")}, "TLS fails"),
    ({"url": f"ldaps://127.0.0.1:{free_port()}"}, "Connection refused"),
    ({"url": mock(bytes.fromhex("300c 020101 7807 0a0102 0400 0400"))}, "it refuses StartTLS"),
    ({"url": mock(b"\x30\x00"), "use_tls": False}, "does not speak LDAP"),
    ({"url": mock(BOUND, bytes.fromhex("3005 020102 6400")), "use_tls": False}, "malformed"),
    ({"url": mock(BOUND, ENTRY), "use_tls": False}, "closed the connection"),
    ({"tls_req_cert": "never"}, "certificates are always checked"),
    ({"user_tree_dn": f"ou=nobody,{SUFFIX}"}, "no such entry"),
    ({"group_tree_dn": f"ou=nobody,{SUFFIX}"}, "no such entry"),
    ({"user_filter": "(uid=nobody)"}, "no usable user"),
    ({"user_filter": "(uid)"}, "is no LDAP filter"),
    ({"group_ad_nesting": True}, "this is no Active Directory"),
    ({"user_filtre": "(a=b)"}, "user_filtre is no option"),
]:
    said = operator.apply(GOOD | changes, code=1)
    assert cause in said, f"FAILED: {changes}: {said}"
same([domain["name"] for domain in operator.get("/domains")["domains"]], ["Default"])

print("-- Keystone's other ways to tell groups and enabled users")
slapd.add(
    ldif(f"cn=unix,{slapd.GROUPS}", objectClass="posixGroup", cn="unix", gidNumber="7", memberUid=["eve", "nobody"]),
    ldif(f"cn=enabled_users,{slapd.PEOPLE}", objectClass="groupOfNames", cn="enabled_users", member=slapd.dn("eve")),
)
posix = {"group_objectclass": "posixGroup", "group_member_attribute": "memberUid", "group_members_are_ids": True}
posix |= {"user_id_attribute": "uid", "group_filter": None, "group_nesting": None, "user_enabled_emulation": True}
operator.apply(GOOD | posix | {"url": slapd.plain_url, "use_tls": False}, "unix")
same([operator.status(name, domain="unix") for name in ["ann", "eve"]], [401, 201])
same(operator.members("unix", "unix"), ["eve"])
same([name for name, user in operator.all("users", "unix").items() if user["enabled"]], ["eve"])

operator.apply(GOOD | {"group_nesting": None, "group_filter": None}, "flat")
same(operator.status("ann", domain="flat"), 201)
same([operator.members(group, "flat") for group in ["web", "cloud-users"]], [["ann"], ["bob"]])

print("-- entries that share an id or a name log nobody in")
by_mail = GOOD | {"user_id_attribute": "mail"}
slapd.replace(slapd.dn("eve"), "mail", "eve@example.com")
assert "have the same id" in operator.apply(by_mail, "twins")
same(names(domain="twins"), ["eve"])
slapd.replace(slapd.dn("ann"), "mail", "eve@example.com")
same(operator.status("ann", domain="twins"), 401)
slapd.replace(slapd.dn("ann"), "mail", "ann@example.com")
assert "would lose their roles" in operator.apply(GOOD, "twins", code=1)

slapd.replace(slapd.dn("eve"), "uid", "eve", "ann")
same(operator.status("ann", domain="flat"), 401)
slapd.replace(slapd.dn("eve"), "uid", "eve")
for domain in "unix", "flat", "twins":
    operator.directory("remove", domain)
    same(names(domain=domain) + names("groups", domain), [])

print("-- the domain Default keeps its own users")
slapd.add(slapd.person("admin"))
assert "the user admin has the name or id of a local one" in operator.apply(GOOD, "Default")
same([operator.status(name, domain="Default") for name in ["admin", "ADMIN", "ann"]], [401, 401, 201])
same(operator.status("admin", operator.rc["OS_PASSWORD"], domain="Default"), 201)
admin.ok("POST", f"{V3}/users", {"user": {"name": "local", "password": "p"}})
operator.directory("remove", "Default")
slapd.delete("admin")

print("-- each node logs a new user in")
operator.apply(GOOD | {"connection_timeout": 3600})
shop = operator.project_for("cloud-users")
members = json.loads(operator.loligo("cloud", "member", "list", "--json", "--dir", FOLDER))["members"]
same(len(members), 3)
for number, member in enumerate(members):
    slapd.add(slapd.person(f"new{number}"))
    same(operator.status(f"new{number}", address=member["address"]), 201)

print("-- a second factor")
new1 = operator.log_in("new1")[1]
secret = b"twenty bytes of key."
enroll = {"secret": base64.b32encode(secret).decode(), "passcode": passcode(secret)}
path = f"{V3}/users/{new1.user}/totp"
same([new1.ask("PUT", path, enroll | {"password": password})[0] for password in ["wrong", PASSWORD]], [400, 204])
operator.directory("sync", "corp")
same(operator.status("new1"), 401)

user = {"name": "NEW1", "domain": {"name": "corp"}}
factors = {"password": {"user": user | {"password": PASSWORD}}, "totp": {"user": user | {"passcode": passcode(secret)}}}
operator.client().ok("POST", f"{V3}/auth/tokens", {"auth": {"identity": {"methods": list(factors), **factors}}})

print("-- a directory that hangs holds up nobody else")
slapd.signal(signal.SIGSTOP)
with ThreadPoolExecutor(250) as pool:
    logins = [pool.submit(operator.status, "ann") for _ in range(250)]
    wait("the logins that are refused at once", lambda: sum(login.done() for login in logins), 250 - 64)
    same(operator.status("local", "p", domain="Default"), 201)
    admin.ok("POST", f"{V3}/projects", {"project": {"name": "meanwhile"}})
    same(sum(not login.done() for login in logins), 64)
    slapd.signal(signal.SIGCONT)
same(sorted(login.result() for login in logins), [201] * 64 + [503] * (250 - 64))

print("-- a server that hangs is passed over")
second = Slapd(SCRATCH, "ldap2", replica_of=slapd)
both = GOOD | {"url": f"{slapd.url} {second.url}", "connection_timeout": 2, "sync_interval": 1}
operator.apply(both)
slapd.signal(signal.SIGSTOP)
same(operator.status("ann", project=shop), 201)
wait("the alert", lambda: "does not answer within 2 s" in operator.health(), True)
slapd.signal(signal.SIGCONT)
wait("the alert", operator.health, "")
second.kill()

print("-- a read that fails half way, or finds nobody, removes nothing")
everybody = names()
slapd.tool("ldapmodrdn", "-r", slapd.GROUPS, "ou=moved")
wait("the alert", lambda: "no such entry" in operator.health(), True)
same((names(), operator.members("cloud-users")), (everybody, ["ann", "bob"]))
operator.apply(both)
slapd.tool("ldapmodrdn", "-r", f"ou=moved,{SUFFIX}", "ou=groups")

slapd.tool("ldapmodrdn", "-r", slapd.PEOPLE, "ou=moved")
slapd.add(ldif(slapd.PEOPLE, objectClass="organizationalUnit", ou="people"))
wait("the alert", lambda: "no usable user" in operator.health(), True)
same(names(), everybody)
slapd.tool("ldapdelete", slapd.PEOPLE)
slapd.tool("ldapmodrdn", "-r", f"ou=moved,{SUFFIX}", "ou=people")

print("-- after kill -9 of all nodes, the next leader goes on without any file")
for name in "ldap-password", "corp-ca.pem", "ldap.conf":
    (SCRATCH / name).unlink()
for pid_file in (FOLDER / "run").glob("cloud*.pid"):
    os.kill(int(pid_file.read_text()), signal.SIGKILL)
slapd.delete("new0")
operator.loligo("up", "--dir", FOLDER)
wait("the removed user", lambda: "new0" in names(), False)
same(operator.status("ann", project=shop), 201)

print("-- no file, log or support bundle has a password")
operator.loligo("cloud", "backup", SCRATCH / "records", "--dir", FOLDER)
operator.loligo("support-bundle", SCRATCH / "bundle.tar.gz", "--dir", FOLDER)
with tarfile.open(SCRATCH / "bundle.tar.gz") as bundle:
    texts = {file.name: bundle.extractfile(file).read() for file in bundle if file.isfile()}
files = [SCRATCH / "records", *FOLDER.glob("log/*"), *FOLDER.glob("cloud*/*")]
texts |= {path: path.read_bytes() for path in files if path.is_file()}
texts["list"] = operator.directory("list", "--json").encode()
assert b"identity/directory/" in texts[SCRATCH / "records"], "FAILED: the backup lacks the settings"
same([name for name, text in texts.items() if READER_PASSWORD[:6].encode() in text or PASSWORD[:9].encode() in text], [])

print("-- a removal keeps who has a role or a credential")
operator.directory("remove", "corp")
same((names(), names("groups"), operator.status("ann")), (["new1 (removed)"], ["cloud-users (removed)"], 401))
wait("the alert", operator.health, "")
