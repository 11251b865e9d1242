"""The steps of stock.sh: the folders to export, and a transcript of commands."""

import json
import re
import sys

import rados

from harness.nfs import NfsCluster, make_files

FSAL = {"name": "CEPH", "fs_name": "cephfs"}
CLIENTS = [{"addresses": ["192.0.2.1", "198.51.100.0/24"], "access_type": "ro", "squash": "all"}]
BLOCK = """EXPORT {
    FSAL { name = "CEPH"; filesystem = "cephfs"; }
    CLIENT { clients = 192.0.2.7; access_type = "rw"; squash = "root"; }
    export_id = 20; path = "/two"; pseudo = "/block"; protocols = 4; transports = "TCP";
}"""


def ask(words, data="", **arguments):
    code, output, status = shares.send(f"export {words}", data, **arguments)

    # Stock lists in the order of its last changes, and has a typing slip in one of its words.
    if words == "ls" and code == 0:
        output = json.dumps(sorted(json.loads(output), key=str), indent=2)
    print(f"$ {words} {arguments} {data}\n{code} {status.replace('anomnymous', 'anonymous')}\n{output}")


def create(pseudo, **arguments):
    ask("create cephfs", **{"pseudo_path": pseudo, "fsname": "cephfs", **arguments})


def apply(**fields):
    ask("apply", {"path": "/one", "pseudo": "/applied", "access_type": "RW", "fsal": FSAL, **fields})


def show_objects():
    pool = shares.objects()
    for name in sorted(entry.key for entry in pool.list_objects() if not entry.key.startswith("loligo-")):
        print(name, re.sub(r'"AQ\S+"', "KEY", pool.read(name).decode()))


def transcript():
    for words in "ls", "info", "rm":
        ask(words, cluster_id="none", **({} if words == "ls" else {"pseudo_path": "/a"}))
    create("/a", cluster_id="none")

    create("/a")
    create("/a", path="/one")
    create("//b/../c/", path="/one", readonly=True, squash="root_squash")
    create("/d", path="/two", client_addr=["192.0.2.0/24", "host.test"], squash="all", sectype=["krb5p", "sys"])
    create("/e", path="/two", client_addr=["192.0.2.1"], readonly=True)
    for pseudo in "/", "relative":
        create(pseudo)
    for path in "/none", "/one/file":
        create("/f", path=path)
    create("/f", squash="soft")
    create("/f", sectype=["weak"])

    apply()
    # Without the user's name, stock wants its orchestrator to restart the server.
    apply(access_type="none", clients=CLIENTS, security_label=False, fsal={**FSAL, "user_id": "nfs.shares.6"})
    apply(export_id=30)
    apply(pseudo="/numbered", export_id=30)
    ask("apply", {"path": "/one", "pseudo": "/plain", "fsal": FSAL})
    ask("apply", [{"path": "/two", "pseudo": f"/list/{name}", "fsal": FSAL} for name in "xy"] + [{"path": "/"}])
    ask("apply", BLOCK)
    ask("apply", {"pseudo": "/a"})
    ask("apply", " \n")
    apply(access_type="some")
    apply(protocols=[2])
    apply(transports=["SCTP"])
    apply(fsal={"name": "CEPH"})
    apply(fsal={**FSAL, "fs_name": "none"})
    apply(fsal={**FSAL, "user_id": "admin"})

    ask("ls")
    ask("ls", detailed=True)
    ask("info", pseudo_path="/d")
    ask("get", pseudo_path="/c")
    ask("info", pseudo_path="/none")
    show_objects()

    ask("rm", pseudo_path="/none")
    ask("delete", pseudo_path="/c")
    create("/reused")
    ask("info", pseudo_path="/reused")
    for pseudo in sorted(set(json.loads(shares.send("export ls")[1])) - {"/left"}):
        ask("rm", pseudo_path=pseudo)
    show_objects()


if sys.argv[1] == "prepare":
    make_files({"/one/file": "one", "/two/file": "two"})
else:
    with rados.Rados(conffile="") as admin:
        shares = NfsCluster(admin)
        transcript()
