"""Debian's slapd and Samba's domain controller on loopback, each with the same small company.

ann is in `web`, which is in `engineers`, which is in `cloud-users`; and `engineers` is also in `web`. Only the last
group passes the guide's filter. bob is in `cloud-users` himself, and is disabled. eve is in no group.
"""

import atexit
import base64
import os
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from harness.process import Word, free_port, run
from harness.wait import wait_until

SUFFIX = "dc=example,dc=com"
PASSWORD = "Tr0ub4dor&3-ü"
# It has each character that some parser of configuration files gives a meaning.
READER_PASSWORD = 'R3ader #1; "x", \\ $$y'
MEMBERS = {"web": ["ann", "engineers"], "engineers": ["web"], "cloud-users": ["engineers", "bob"]}


def make_certificate(folder: Path) -> None:
    """A CA, and its certificate for the first three loopback addresses."""
    key = ["-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    run("openssl", "req", "-x509", *key, "-subj", "/CN=ca", "-keyout", folder / "ca.key", "-out", folder / "corp-ca.pem")
    run("openssl", "req", "-x509", *key, "-subj", "/CN=directory", "-keyout", folder / "server.key",
        "-CA", folder / "corp-ca.pem", "-CAkey", folder / "ca.key", "-out", folder / "server.pem",
        "-addext", "basicConstraints=CA:false", "-addext", "subjectAltName=IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3")
    (folder / "ldap-password").write_text(READER_PASSWORD + "\r\n")


def ldif(dn: str, **attributes: str | bytes | list[str]) -> str:
    def line(name: str, value: str | bytes) -> str:
        return f"{name}:: {base64.b64encode(value if isinstance(value, bytes) else value.encode()).decode()}\n"

    lists = {name: values if isinstance(values, list) else [values] for name, values in attributes.items()}
    return line("dn", dn) + "".join(line(name, value) for name, values in lists.items() for value in values) + "\n"


def bulk_names(count: int) -> list[str]:
    return [f"user{n:04}" for n in range(count)]


class Daemon:
    folder: Path
    process: subprocess.Popen[bytes]

    def launch(self, words: list[Word], address: tuple[str, int]) -> None:
        log = self.folder / "output.log"
        with open(log, "a") as output:
            self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=output, stderr=output, process_group=0)
        atexit.register(self.kill)

        def listens() -> bool:
            assert self.process.poll() is None, f"{words[0]} has ended: {log.read_text()[-2000:]}"
            with socket.socket() as probe:
                return probe.connect_ex(address) == 0

        wait_until(f"{words[0]} to listen", listens)

    def signal(self, number: int) -> None:
        os.killpg(self.process.pid, number)

    def kill(self) -> None:
        if self.process.poll() is None:
            self.signal(signal.SIGKILL)
            self.process.wait()


class Slapd(Daemon):
    """It sends at most 500 entries for a search. Only its reader can page beyond that."""

    READER = f"cn=cloud,{SUFFIX}"
    PEOPLE = f"ou=people,{SUFFIX}"
    GROUPS = f"ou=groups,{SUFFIX}"

    def __init__(self, scratch: Path, name: str, bulk: int = 0, replica_of: "Slapd | None" = None) -> None:
        self.folder = scratch / name
        (self.folder / "db").mkdir(parents=True)
        self.port = free_port()
        self.tls_port = free_port()
        self.plain_url = f"ldap://127.0.0.1:{self.port}"
        self.url = f"ldaps://127.0.0.1:{self.tls_port}"

        self.conf = self.folder / "slapd.conf"
        schemas = "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ["core", "cosine", "inetorgperson", "nis"])
        self.conf.write_text(f"""{schemas}modulepath /usr/lib/ldap
moduleload back_mdb
pidfile {self.folder}/pid
TLSCertificateFile {scratch}/server.pem
TLSCertificateKeyFile {scratch}/server.key
# As Active Directory does, it takes a name without a password for an anonymous bind.
allow bind_anon_dn
database mdb
directory {self.folder}/db
maxsize 200000000
dbnosync
suffix {SUFFIX}
rootdn cn=root,{SUFFIX}
rootpw root
index objectClass,uid,member,entryUUID eq
limits dn.exact="{self.READER}" size.prtotal=unlimited
""")
        content = run("/usr/sbin/slapcat -f", replica_of.conf) if replica_of else self.company(bulk)
        run("/usr/sbin/slapadd -q -f", self.conf, stdin=content)
        self.start()

    def start(self) -> None:
        urls = f"{self.plain_url} {self.url}"
        self.launch(["/usr/sbin/slapd", "-d", "0", "-f", self.conf, "-h", urls], ("127.0.0.1", self.tls_port))

    def dn(self, name: str) -> str:
        return f"cn={name},{self.GROUPS}" if name in MEMBERS or name.startswith("cloud-") else f"uid={name},{self.PEOPLE}"

    def person(self, name: str, **more: str) -> str:
        fields = {"uid": name, "cn": name, "sn": name, "mail": "who@example.com", "userPassword": PASSWORD} | more
        return ldif(self.dn(name), objectClass="inetOrgPerson", **fields)

    def group(self, name: str, members: list[str]) -> str:
        # A DN's case and spaces do not count.
        dns = [self.dn(member).upper().replace(",", ", ") for member in members]
        return ldif(self.dn(name), objectClass="groupOfNames", cn=name, member=dns)

    def company(self, bulk: int) -> str:
        groups = MEMBERS | ({"cloud-all": bulk_names(bulk)} if bulk else {})
        return "".join([
            ldif(SUFFIX, objectClass="domain", dc="example"),
            ldif(self.READER, objectClass="person", cn="cloud", sn="cloud", userPassword=READER_PASSWORD),
            ldif(self.PEOPLE, objectClass="organizationalUnit", ou="people"),
            ldif(self.GROUPS, objectClass="organizationalUnit", ou="groups"),
            self.person("bob", employeeType="TRUE"),
            *map(self.person, ["ann", "eve", *bulk_names(bulk)]),
            *(self.group(name, members) for name, members in groups.items()),
        ])

    def tool(self, name: str, *words: Word, text: str = "") -> str:
        return run(name, "-x", "-H", self.plain_url, "-D", f"cn=root,{SUFFIX}", "-w", "root", *words, stdin=text)

    def add(self, *entries: str) -> None:
        self.tool("ldapadd", text="".join(entries))

    def delete(self, name: str) -> None:
        self.tool("ldapdelete", self.dn(name))

    def replace(self, dn: str, attribute: str, *values: str) -> None:
        lines = "".join(f"{attribute}: {value}\n" for value in values)
        self.tool("ldapmodify", text=f"dn: {dn}\nchangetype: modify\nreplace: {attribute}\n{lines}")


LOAD = """
import sys
from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB

parameters = LoadParm()
parameters.load(sys.argv[1])
db = SamDB(parameters.samdb_url(), session_info=system_session(), lp=parameters)
db.transaction_start()
additions, changes = sys.stdin.read().split("\\0")
db.add_ldif(additions)
db.modify_ldif(changes)
db.transaction_commit()
"""


class Samba(Daemon):
    """Only its LDAP service runs. A replica is a copy of the first one's database."""

    PEOPLE = f"OU=Staff,{SUFFIX}"
    GROUPS = f"OU=Groups,{SUFFIX}"

    def __init__(self, scratch: Path, name: str, address: str, bulk: int = 0, replica_of: "Samba | None" = None) -> None:
        self.folder = scratch / name
        self.address = address
        self.conf = self.folder / "smb.conf"
        self.plain_url = f"ldap://{address}"
        self.url = f"ldaps://{address}"
        if replica_of:
            shutil.copytree(replica_of.folder, self.folder)
        self.folder.mkdir(exist_ok=True)

        folders = ["private dir", "lock directory", "state directory", "cache directory", "pid directory", "ncalrpc dir",
                   "binddns dir", "winbindd socket directory", "ntp signd socket directory"]
        paths = {option: self.folder / option.split()[0] for option in folders}
        for path in paths.values():
            path.mkdir(exist_ok=True)
        settings = paths | {
            "netbios name": "DC1", "realm": "EXAMPLE.COM", "workgroup": "EXAMPLE", "server services": "ldap",
            "server role": "active directory domain controller", "interfaces": f"{address}/8", "bind interfaces only": "yes",
            "log file": self.folder / "log", "posix:eadb": self.folder / "eadb.tdb", "tls cafile": scratch / "corp-ca.pem",
            "tls certfile": scratch / "server.pem", "tls keyfile": scratch / "server.key", "prefork children": 2,
        }
        shares = "".join(f"[{share}]\npath = {self.folder}/{share}\n" for share in ["sysvol", "netlogon"])
        self.conf.write_text("[global]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items()) + shares)

        if not replica_of:
            run("samba-tool", "domain", "provision", "--configfile", self.conf, "--realm=EXAMPLE.COM", "--domain=EXAMPLE",
                "--dns-backend=NONE", "--host-name=dc1", f"--host-ip={address}")
            run("/usr/bin/python3", "-c", LOAD, self.conf, stdin=self.company(bulk))

    def start(self) -> None:
        self.launch(["samba", "--interactive", "--configfile", self.conf], (self.address, 636))

    def dn(self, name: str) -> str:
        if name == "engineers":
            return f"CN=engineers,CN=Users,{SUFFIX}"
        if name in MEMBERS or name.startswith("cloud-"):
            return f"CN={name},{self.GROUPS}"
        return f"CN=Doe\\, {name},{self.PEOPLE}"

    def account(self, dn: str, name: str, password: str, control: str = "512") -> str:
        secret = f'"{password}"'.encode("utf-16-le")
        return ldif(dn, objectClass="user", sAMAccountName=name, unicodePwd=secret, userAccountControl=control)

    def company(self, bulk: int) -> str:
        """`engineers` lies outside of the groups' tree, and each person's DN has a comma."""
        groups = MEMBERS | ({"cloud-all": bulk_names(bulk)} if bulk else {})
        additions = [
            *(ldif(unit, objectClass="organizationalUnit") for unit in [self.PEOPLE, self.GROUPS]),
            self.account(f"CN=cloud,CN=Users,{SUFFIX}", "cloud", READER_PASSWORD),
            *(self.account(self.dn(name), name, PASSWORD) for name in ["ann", "eve"]),
            self.account(self.dn("bob"), "bob", PASSWORD, control="514"),
            # Enabled, and without a password: hashing those would take most of the time.
            *(ldif(self.dn(name), objectClass="user", sAMAccountName=name, userAccountControl="544")
              for name in bulk_names(bulk)),
            *(ldif(self.dn(name), objectClass="group", sAMAccountName=name) for name in groups),
        ]
        changes = [
            f"dn: {self.dn(name)}\nchangetype: modify\nadd: member\n" + "".join(f"member: {self.dn(m)}\n" for m in members)
            for name, members in groups.items()
        ]
        return "".join(additions) + "\0" + "\n".join(changes)
