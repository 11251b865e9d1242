"""Runs commands of the stock `openstack` client in one process, for o_identity.sh: CLOUD-FOLDER LOLIGO."""

import contextlib
import io
import json
import os
import re
import signal
import subprocess
import sys
import time

from openstackclient import shell

folder, loligo = sys.argv[1:3]
began = time.time()


def say(what):
    print(f"-- {time.time() - began:.1f} s: {what}", flush=True)


def log_in_as(**other):
    """As openrc says, but for these."""
    for name in [n for n in os.environ if n.startswith("OS_")]:
        del os.environ[name]
    with open(f"{folder}/openrc") as f:
        os.environ.update(re.findall(r"^export (\w+)=(.*)$", f.read(), re.M))
    for name, value in other.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def run(command):
    """Exit code, and all that was printed. In a process of its own: the client keeps who logged in first."""
    out, into = os.pipe()
    child = os.fork()
    if child == 0:
        os.dup2(into, 1)
        os.dup2(into, 2)
        code = 1
        try:
            code = shell.main(command.split())
        except SystemExit as e:
            code = e.code
        finally:
            sys.stdout.flush()
            os._exit(code if isinstance(code, int) else 1)
    os.close(into)
    with os.fdopen(out) as f:
        said = f.read()
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), said


def ok(command):
    code, said = run(command)
    if code:
        sys.exit(f"FAILED: openstack {command}: {said}")
    return said


def get(command):
    """What a command shows, as JSON."""
    return json.loads(ok(command + " -f json"))


def refused(command, pattern):
    code, said = run(command)
    if not code or not re.search(pattern, said):
        sys.exit(f"FAILED: openstack {command} exited with {code} and said: {said}; wanted {pattern}")


def same(a, b):
    if a != b:
        sys.exit(f"FAILED: {a!r} is not {b!r}")


def names(command):
    return {row["Name"] for row in get(command)}


log_in_as()
# (This loads all commands, once for all processes that follow.)
with contextlib.redirect_stdout(io.StringIO()):
    shell.main(["command", "list"])
say("log in")
token = get("token issue")
same(sorted(token), ["expires", "id", "project_id", "user_id"])
same({row["Type"] for row in get("catalog list")} >= {"identity"}, True)

say("domains, projects, users, groups")
get("domain create --description x dom")
same(names("domain list"), {"Default", "dom"})
project = get("project create --domain default --description first --tag blue --property cost=7 work")
same((project["tags"], project["cost"]), (["blue"], "7"))
get("project create --parent work below")
ok("project set --description changed work")
same(get("project show work")["description"], "changed")
user = get("user create --project work --password pw --email m@example.org member")
ok("user set --description somebody member")
same(get("user show member")["email"], "m@example.org")
refused("user create --password pw member", "409|Conflict")
get("user create --domain dom --password pw other")
same(names("user list --domain dom"), {"other"})
get("group create team")
ok("group add user team member")
same("member in group" in ok("group contains user team member"), True)
same(names("group list --user member"), {"team"})

say("roles, and who has them")
get("role create painter")
same(names("role list"), {"admin", "member", "painter", "reader", "service"})
ok("role add --project work --user member member")
ok("role add --project work --group team painter")
ok("role add --domain dom --user other --user-domain dom --inherited reader")
ok("role add --system all --user member reader")
lines = {(r["Role"], r["User"], r["Group"], r["Project"], r["Domain"], r["System"], r["Inherited"]) for r in get("role assignment list --names")}
for line in [
    ("member", "member@Default", "", "work@Default", "", "", False),
    ("painter", "", "team@Default", "work@Default", "", "", False),
    ("reader", "other@dom", "", "", "dom", "", True),
    ("reader", "member@Default", "", "", "", "all", False),
]:
    same(line in lines or lines, True)
same(len(get("role assignment list --user member --project work --effective --names")) >= 2, True)
ok("role remove --system all --user member reader")
ok("implied role create painter --implied-role reader")
same(len(get("implied role list")) >= 3, True)

say("regions, services, endpoints")
get("region create --description r there")
same({r["Region"] for r in get("region list")}, {"RegionOne", "there"})
get("service create --name store --description d object-store")
endpoint = get("endpoint create --region there object-store public http://127.0.0.1:1/%(project_id)s")
same(len(get("endpoint list --service object-store")), 1)
ok(f"endpoint set --url http://127.0.0.1:2 {endpoint['id']}")
same(get(f"endpoint show {endpoint['id']}")["url"], "http://127.0.0.1:2")

say("a member, and his application credential")
member = {"OS_USERNAME": "member", "OS_PASSWORD": "pw", "OS_PROJECT_NAME": "work"}
log_in_as(**member)
same(get("token issue")["project_id"], project["id"])
same(names("project list --my-projects"), {"work"})
refused("user list", "403")
refused("project create x", "403")
made = get("application credential create --role member ci")
same(names("application credential list"), {"ci"})
refused("application credential create --role admin more", "400|404|role")
by_credential = {"OS_AUTH_TYPE": "v3applicationcredential", "OS_APPLICATION_CREDENTIAL_ID": made["id"], "OS_APPLICATION_CREDENTIAL_SECRET": made["secret"]}
by_credential.update({n: None for n in ["OS_USERNAME", "OS_PASSWORD", "OS_PROJECT_NAME", "OS_USER_DOMAIN_NAME", "OS_PROJECT_DOMAIN_NAME"]})
log_in_as(**by_credential)
same(get("token issue")["project_id"], project["id"])
log_in_as(**member)
code, said = run("user password set --original-password pw --password new")
if code and "update_user() missing 1 required" in said:
    say("this client fails before it sends the request, as Debian 13's does, so the administrator sets the password")
    log_in_as()
    ok("user set --password new member")
    log_in_as(**member)
else:
    same((code, said), (0, ""))
refused("token issue", "401")

say("the cloud is killed, and comes back elsewhere")
with open(f"{folder}/cloud.pid") as f:
    os.kill(int(f.read()), signal.SIGKILL)
subprocess.run([loligo, "cloud", "--dir", folder, "--listen", "127.0.0.1:0"], check=True)
log_in_as(**{**member, "OS_PASSWORD": "new"})
same(get("token issue")["project_id"], project["id"])
log_in_as(**by_credential)
ok("token issue")
log_in_as(OS_PASSWORD="wrong")
refused("token issue", "401")
log_in_as()
same(names("user list") >= {"admin", "member", "other"}, True)

say("all of it goes again")
ok(f"endpoint delete {endpoint['id']}")
ok("service delete store")
ok("region delete there")
ok("role delete painter")
ok("group delete team")
ok("user delete member")
refused("project delete work", "403|leaf")
ok("project delete below work")
refused("domain delete dom", "403|disable")
ok("domain set --disable dom")
ok("domain delete dom")
same((names("project list"), names("user list"), names("domain list")), ({"admin"}, {"admin"}, {"Default"}))
say("done")
