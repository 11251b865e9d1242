"""Starts the stores, each with its data in a folder. They need a network of their own."""

import base64
import contextlib
import functools
import json
import os
import secrets
import ssl
import subprocess
from collections.abc import Iterator
from pathlib import Path

from differential.engine.sides import Side
from differential.s3.iam_model import IamModel
from differential.s3.iam_shapes import ISSUER
from differential.s3.s3_model import S3Model
from differential.s3.stores import Loligo, Minio, MinioWithTls, Radosgw
from differential.s3.wire import Connection, Request
from harness.built import LOLIGO, ROOT, TARGET
from harness.cloud import Login
from harness.cluster import Cluster, read_exports
from harness.process import Background, free_port, run
from harness.s3_issuer import Signer
from harness.wait import wait_until

MINIO = Path(os.environ.get("MINIO", TARGET / "tools/minio/bin/minio"))
KEYS = ("tester", "a0secret0of0the0tester")
CAPS = "users=*;buckets=*"
RADOSGW_OPTIONS = f"""
[global]
osd pool default pg num = 1
osd pool default pg autoscale mode = off
memstore device bytes = {4 << 30}
debug ms = 0/0
debug osd = 0/0
debug rgw = 0/0
debug objclass = 0/0
osd enable op tracker = false
rgw thread pool size = 4
rgw override bucket index max shards = 1
rgw crypt require ssl = false
rgw swift account in url = true
rgw s3 auth use sts = true
rgw enable static website = true
rgw sts key = abcdefghijklmnop
rgw enable gc threads = false
rgw enable lc threads = false
rgw run sync thread = false
rgw dynamic resharding = false
rgw num control oids = 1
rgw bucket quota ttl = 0
"""


def wait_until_serving(server: subprocess.Popen[bytes], url: str, path: str, tls: ssl.SSLContext | None = None) -> None:
    def serves() -> bool:
        assert server.poll() is None, f"{server.args!r} has ended"
        with contextlib.suppress(ConnectionError), contextlib.closing(Connection(url, tls)) as connection:
            return connection.send(Request("GET", path)).status == 200
        return False

    wait_until(f"{url} to serve", serves)


def loligo_side(cluster: Cluster, cloud: Login) -> Loligo:
    """Of a cluster that has S3 and a cloud."""
    url = read_exports(cluster.dir / "s3rc")["AWS_ENDPOINT_URL"]
    keys = (secrets.token_hex(10), secrets.token_hex(20))
    user = ["--uid", keys[0], "--display-name", "Tester", "--access-key", keys[0], "--secret", keys[1], "--caps", CAPS]
    run(LOLIGO, "radosgw-admin", "user", "create", *user, env={"CEPH_CONF": cluster.conf})

    signer = Signer(cluster.dir)
    run(LOLIGO, "s3", "oidc", "allow", ISSUER, "--keys", cluster.dir / "keys.json", env={"CEPH_CONF": cluster.conf})

    @functools.cache
    def issue(text: str) -> str:
        claims = json.loads(text)
        token = signer.token(**claims)
        if claims.get("is_forged"):
            return f"{token.rpartition('.')[0]}.{issue('{}').rpartition('.')[2]}"
        return token

    return Loligo(url, keys, cloud, issue)


@contextlib.contextmanager
def loligo() -> Iterator[Loligo]:
    cluster = Cluster()
    try:
        cluster.up("--osds 1 --osd-size 8G")
        cluster.configure_cloud("[identity]\npassword_hash_rounds = 4")
        cluster.up("--cloud --fake-hypervisor --s3")
        yield loligo_side(cluster, Login.administrator(cluster.dir))
    finally:
        cluster.remove()


def certify(certificates: Path) -> ssl.SSLContext:
    """Gives MinIO a certificate, and its client the trust in it."""
    certificates.mkdir()
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=minio"
    files = ["-keyout", certificates / "private.key", "-out", certificates / "public.crt"]
    run(request, "-addext", "subjectAltName=IP:127.0.0.1", *map(str, files))
    return ssl.create_default_context(cafile=certificates / "public.crt")


@contextlib.contextmanager
def minio(parent: Path, side: type[Minio] = Minio) -> Iterator[Minio]:
    folder = parent / side.name
    folder.mkdir()
    tls = certify(folder / "certs") if side is MinioWithTls else None

    address = f"127.0.0.1:{free_port()}"
    settings = {"HOME": str(folder), "MINIO_ROOT_USER": KEYS[0], "MINIO_ROOT_PASSWORD": KEYS[1]}
    settings |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_SCANNER_SPEED": "slowest"}
    settings["MINIO_KMS_SECRET_KEY"] = f"key:{base64.b64encode(secrets.token_bytes(32)).decode()}"

    processes = Background(folder)
    try:
        flags = ["--address", address, "--certs-dir", str(folder / "certs")]
        server = processes.start("minio", MINIO, "server", *flags, folder / "data", env=settings)
        url = f"{'https' if tls else 'http'}://{address}"
        wait_until_serving(server, url, "/minio/health/cluster", tls)
        yield side(url, KEYS, tls)
    finally:
        processes.stop_all()


@contextlib.contextmanager
def oracles(folder: Path) -> Iterator[dict[str, Side]]:
    with radosgw(folder) as gateway, minio(folder) as plain, minio(folder, MinioWithTls) as secure:
        programs: dict[str, Side] = {side.name: side for side in (gateway, plain, secure)}
        yield programs | {"iam-model": IamModel(), "s3-model": S3Model()}


@contextlib.contextmanager
def radosgw(folder: Path) -> Iterator[Radosgw]:
    """On stock's monitor and one OSD in memory, which are enough for responses."""
    script = (ROOT / "tests/bench/stock.sh").read_text()
    script = script.replace("= bluestore", "= memstore").replace("size = 3", "size = 1").replace("size = 2", "size = 1")
    script = script.replace("\nCONF\n", f"{RADOSGW_OPTIONS}CONF\n")
    stock = folder / "stock.sh"
    stock.write_text("\n".join(line for line in script.splitlines() if "ceph-mgr" not in line))

    address = f"127.0.0.1:{free_port()}"
    conf = {"CEPH_CONF": folder / "stock/ceph.conf"}
    processes = Background(folder)
    try:
        run("bash", stock, "up", folder / "stock", 3300, 1)
        user = ["--access-key", KEYS[0], "--secret", KEYS[1], "--caps", CAPS]
        run("radosgw-admin user create --uid tester --display-name Tester", *user, env=conf)

        flags = ["--rgw-frontends", f"beast endpoint={address} tcp_nodelay=1", "--rgw-data", str(folder)]
        server = processes.start("radosgw", "radosgw -f -n client.admin", *flags, env=conf)
        wait_until_serving(server, f"http://{address}", "/")
        yield Radosgw(f"http://{address}", KEYS)
    finally:
        processes.stop_all()
        run("bash", stock, "down", folder / "stock")
