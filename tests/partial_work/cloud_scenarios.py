"""Scenarios of the commands that give a cloud members, logins, certificates and guests."""

import json
import shutil
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import yaml

from harness.built import LOLIGO
from harness.cloud import Login
from harness.cluster import loligo, read_exports
from harness.process import Background, Word, attempt, free_port, succeeds
from harness.wait import wait_until
from partial_work.interruption import Work
from partial_work.scenarios import Site, of

TOKENS = "/identity/v3/auth/tokens"


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


@contextmanager
def running(folder: Path, *flags: Word) -> Iterator[None]:
    processes = Background(Path())
    processes.start(folder.name, LOLIGO, "cloud", "-f", "--dir", folder, *flags)
    try:
        wait_until("the member to answer", lambda: members_of(folder))
        yield
    finally:
        processes.stop_all()


def members_of(folder: Path) -> dict[str, str]:
    """Each member's role, if this one reaches a majority."""
    done = attempt(LOLIGO, "cloud", "member", "list", "--json", "--dir", folder)
    if done.returncode != 0:
        return {}
    return {member["name"]: member["role"] for member in json.loads(done.stdout)["members"]}


def lone_cloud(site: Site, *flags: Word) -> Path:
    """A new cloud without storage, for a command that cannot be undone. It takes the place of the former one."""
    site.clean_up()
    folder = Path(site.name()).absolute()
    folder.mkdir(mode=0o700)
    (folder / "cloud.conf").write_text("[identity]\npassword_hash_rounds = 4\n")

    site.cleanups.enter_context(running(folder, "--listen", free_address(), *flags))
    wait_until("the cloud to take logins", lambda: tls_status(folder))
    return folder


def working_folder(site: Site, *flags: Word) -> Path:
    """The clients' files of a new cloud, outside its folder. The daemon keeps those in its own folder up to date."""
    cloud = lone_cloud(site, *flags)
    folder = Path(site.name()).absolute()
    folder.mkdir()
    for file in [cloud / "openrc", cloud / "clouds.yaml", *cloud.glob("*ca.pem")]:
        (folder / file.name).write_text(file.read_text().replace(str(cloud), str(folder)))
    return folder


def tls_status(folder: Path) -> dict:
    """It is empty if `openrc` does not log in."""
    done = attempt(LOLIGO, "tls", "status", "--json", "--dir", folder)
    return json.loads(done.stdout) if done.returncode == 0 else {}


def clouds_yaml(folder: Path) -> dict:
    return yaml.safe_load((folder / "clouds.yaml").read_text())["clouds"]["loligo"]


def credential_logs_in(login: Login, id: str, secret: str) -> bool:
    identity = {"methods": ["application_credential"], "application_credential": {"id": id, "secret": secret}}
    status, _ = login.ask("POST", TOKENS, {"auth": {"identity": identity}})
    return status == 201


def add_member(folder: Path, file: str) -> list[Word]:
    addresses = [free_address(), "--peer", free_address(), "--own-peer", free_address()]
    return ["cloud member add b", *addresses, "--out", file, "--dir", folder]


@of("cloud member add")
def cloud_member_add(site: Site) -> Work:
    folder = lone_cloud(site)
    file = site.name()
    joined = Path(site.name())

    def state() -> str | None:
        if not Path(file).exists():
            return None
        # The file works only once.
        return "joins" if (joined / "secret").exists() or succeeds(LOLIGO, "cloud", "join", file, "--dir", joined) else "refused"

    return Work(add_member(folder, file), state, "joins")


def make_survivor(site: Site, survivor: Path) -> None:
    """The folder of one of two members, which have both been killed."""
    first = lone_cloud(site)
    second = Path(site.name()).absolute()
    loligo(*add_member(first, "join-file"))
    loligo("cloud join join-file --dir", second)

    with running(second):
        wait_until("both members to vote", lambda: sorted(members_of(first).values()) == ["follower", "leader"])
    site.clean_up()
    first.rename(survivor)


def copy_member(source: Path, target: Path) -> None:
    shutil.copytree(source, target, ignore=lambda folder, names: [name for name in names if Path(folder, name).is_socket()])


@of("cloud recover")
def cloud_recover(site: Site) -> Work:
    survivor = Path("survivor")
    if not survivor.exists():
        make_survivor(site, survivor)
    folder = Path(site.name()).absolute()
    copy_member(survivor, folder)

    def state() -> str | None:
        """A copy that has nothing to recover must serve alone."""
        copy = Path(site.name()).absolute()
        copy_member(folder, copy)
        if succeeds(LOLIGO, "cloud", "recover", "--dir", copy):
            return None

        with running(copy):
            return " ".join(members_of(copy).values())

    return Work(["cloud recover --dir", folder], state, "leader")


@of("cloud issue-credential")
def cloud_issue_credential(site: Site) -> Work:
    """Each of the two files is a result of its own, and logs in at any moment."""
    folder = working_folder(site)
    admin = Login.administrator(folder)

    def are_both_switched() -> bool:
        assert tls_status(folder), "openrc does not log in"
        auth = clouds_yaml(folder)["auth"]
        if "password" in auth:
            assert auth["password"] == admin.openrc["OS_PASSWORD"]
            return False

        assert credential_logs_in(admin, auth["application_credential_id"], auth["application_credential_secret"])
        return not read_exports(folder / "openrc")["OS_PASSWORD"]

    return Work(["cloud issue-credential --dir", folder], are_both_switched, True)


@of("tls enable")
def tls_enable(site: Site) -> Work:
    """Nobody is locked out at any moment."""
    folder = working_folder(site)

    def state() -> str | None:
        status = wait_until("openrc to log in", lambda: tls_status(folder))
        if status["mode"] != "required":
            return None

        cloud = clouds_yaml(folder)
        has_ca = Path(cloud.get("cacert", "")).is_file() and Path(cloud["cacert"]).read_text() == status["ca"]["api"]
        return "required" if has_ca and cloud["auth"]["auth_url"].startswith("https:") else "clouds.yaml is locked out"

    return Work(["tls enable --dir", folder], state, "required", most_points=20)


def trusted_cas(folder: Path) -> tuple[str, bool] | None:
    """The CA that serves, and whether another is trusted too. None until the clients' files have the same."""
    ca = wait_until("openrc to log in", lambda: tls_status(folder))["ca"]
    Login.administrator(folder)

    fingerprints = [ca["fingerprint"], ca.get("other_fingerprint")]
    pins = read_exports(folder / "openrc")["OS_LOLIGO_CA_SHA256"]
    has_cas = (folder / "ca.pem").read_text() == ca["api"] and (folder / "console-ca.pem").read_text() == ca["console"]
    if not has_cas or sorted(pins.split(",")) != sorted(filter(None, fingerprints)):
        return None
    return ca["fingerprint"], bool(ca.get("other_fingerprint"))


@of("tls replace-cas")
def tls_prepare_cas(site: Site) -> Work:
    folder = working_folder(site, "--tls")
    old = tls_status(folder)["ca"]["fingerprint"]
    return Work(["tls replace-cas --dir", folder], lambda: trusted_cas(folder) == (old, True), True, most_points=15)


@of("tls replace-cas")
def tls_finish_cas(site: Site) -> Work:
    folder = working_folder(site, "--tls")
    new = json.loads(loligo("tls replace-cas --json --dir", folder))["ca"]["other_fingerprint"]
    return Work(["tls replace-cas --finish --dir", folder], lambda: trusted_cas(folder) == (new, False), True, most_points=20)


@of("steward join-cloud")
def steward_join_cloud(site: Site) -> Work:
    admin = Login.administrator(site.folder)
    for user in admin.ok("GET", "/identity/v3/users?name=loligo-steward")["users"]:
        credentials = f"/identity/v3/users/{user['id']}/application_credentials"
        for credential in admin.ok("GET", credentials)["application_credentials"]:
            admin.ok("DELETE", f"{credentials}/{credential['id']}")
        admin.ok("DELETE", f"/identity/v3/users/{user['id']}")

    def logs_in() -> bool:
        links = json.loads(loligo("ceph config-key dump steward/cloud/link"))
        if not links:
            return False

        [link] = map(json.loads, links.values())
        return credential_logs_in(admin, link["id"], link["secret"])

    key = site.file(loligo("cloud records-key --dir", site.folder).encode())
    return Work(["steward join-cloud --dir", site.folder, "--records-key-file", key], logs_in, True, most_points=15)


@of("import proxmox")
def import_proxmox(site: Site) -> Work:
    """Its volumes and ports are results of their own. The server has all of them, and a second run makes none twice."""
    admin = Login.administrator(site.folder)
    name = site.name()
    number = int(name[1:]) + 100
    mac = f"bc:24:11:00:{number // 256:02x}:{number % 256:02x}"
    disks = [f"vm-{number}-disk-{index}" for index in range(2)]
    for disk in disks:
        loligo("rbd create --size 1G", f"volumes/{disk}")

    lines = [f"name: {name}", "memory: 64", f"net0: virtio={mac},bridge=vmbr0", f"smbios1: uuid={uuid.uuid4()}"]
    lines += [f"virtio{index}: ceph:{disk},size=1G" for index, disk in enumerate(disks)]
    Path(f"{number}.conf").write_text("\n".join(lines) + "\n")
    volumes_before = len(admin.all("volume"))

    def parts() -> tuple[int, int, int] | None:
        """The numbers of the server's volumes, of all new volumes, and of its ports."""
        server = admin.find("server", name)
        if server["status"] == "gone":
            return None

        attached = server["os-extended-volumes:volumes_attached"]
        ports = admin.ok("GET", f"/network/v2.0/ports?mac_address={mac}")["ports"]
        return len(attached), len(admin.all("volume")) - volumes_before, len(ports)

    command = [f"import proxmox {number}.conf --project admin --network vmbr0=private --dir", site.folder]
    return Work(command, parts, (2, 2, 1), most_points=15)
