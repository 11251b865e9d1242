"""See stores_s3.sh."""

import contextlib
import http.client
import http.server
import json
import os
import socket
import ssl
import subprocess
import threading
import time
from pathlib import Path

import boto3
from botocore.exceptions import ClientError

LOLIGO, PATIENCE, MIB = os.environ["LOLIGO"], int(os.environ.get("PATIENCE", "1")), 1 << 20
MINIO_PORT, PROXY_PORT, OUTAGE_SECONDS = 9000, 3128, 300
MINIO = f"https://127.0.0.1:{MINIO_PORT}"
SECRET = "a secret of minio"
LOGIN = ["--access-key", "loligo", "--secret-key-file", "secret"]


def run(*line, env=None, code=0):
    done = subprocess.run(line, env=os.environ | (env or {}), capture_output=True, text=True, check=False)
    assert done.returncode == code, (line, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr


def loligo(*words, says="", **options):
    said = run(LOLIGO, *words, **options)
    assert says in said, (words, said)
    return said


def until(what, holds):
    end = time.monotonic() + 30 * PATIENCE
    while not holds():
        assert time.monotonic() < end, what
        time.sleep(0.5)


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def server(port, *line, env=None):
    with subprocess.Popen(line, env=os.environ | (env or {})) as process:
        try:
            until(f"{line[0]} listens", lambda: listens(port))
            yield
        finally:
            process.kill()


class Front(http.server.ThreadingHTTPServer):
    """A mock in front of MinIO. `intercept(request)` gives a status and S3's code, or None to pass the request on."""

    request_queue_size = 64

    def __init__(self, intercept):
        super().__init__(("127.0.0.1", 0), FrontRequest)
        self.intercept, self.url = intercept, f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


class FrontRequest(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, status, headers, body):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("content-length", "0")))
        self.is_chunk = self.command == "PUT" and len(self.body) > MIB
        match self.server.intercept(self):
            case None:
                tls = ssl.create_default_context(cafile="ca.pem")
                with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", MINIO_PORT, context=tls)) as minio:
                    minio.request(self.command, self.path, self.body, dict(self.headers))
                    response = minio.getresponse()
                    self.reply(response.status, response.getheaders(), response.read())
            case (None, _):
                self.close_connection = True
            case (status, code):
                self.reply(status, [], f"<Error><Code>{code}</Code><Message>Not now.</Message></Error>".encode())

    do_GET = do_PUT = do_POST = do_DELETE = serve


def new_image(spec, mib):
    Path("data").write_bytes(data := os.urandom(mib * MIB))
    loligo("rbd", "import", "--no-progress", "data", spec)
    return data


def add_store(name, url, *flags, **options):
    loligo("backup", "store", "add", name, "--url", f"s3:{url}", "--key-file", "key", *LOGIN, *flags, **options)


def assert_restores(store, image, data, **options):
    newest = json.loads(loligo("backup", "list", "--store", store, "--json", image, **options))[-1]["id"]
    loligo("backup", "restore", "--store", store, newest, "--to", f"back/{store}", **options)
    loligo("rbd", "export", "--no-progress", f"back/{store}", store)
    assert Path(store).read_bytes() == data


def restic_checks(place):
    login = {"AWS_ACCESS_KEY_ID": "loligo", "AWS_SECRET_ACCESS_KEY": SECRET, "RESTIC_PASSWORD_FILE": "key"}
    said = run("restic", "--no-cache", "--cacert", "ca.pem", "-r", f"s3:{MINIO}/{place}", "check", "--read-data", env=login)
    assert "no errors were found" in said and "several indexes" not in said, said


def errors_are_in_the_servers_words():
    missing = "404 NoSuchBucket: The specified bucket does not exist (create the bucket first)"
    add_store("x", f"{MINIO}/missing", "--ca-file", "ca.pem", code=1, says=missing)
    add_store("x", f"{MINIO}/plain", "--ca-file", "ca.pem", "--region", "mars", code=1, says="expecting 'us-east-1'")
    add_store("x", f"{MINIO}/plain", code=1, says="certificate")
    assert not Path("key").exists()


def a_bucket_with_object_lock_takes_backups_and_outlives_their_deletion():
    def as_aws(request):
        return (400, "InvalidRequest") if request.command == "PUT" and "content-md5" not in request.headers else None

    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", "Rule": rule})
    add_store("locked", f"{Front(as_aws).url}/locked/site")
    data = new_image("b/kept", 5)
    new_image("b/forgotten", 1)
    loligo("backup", "create", "--store", "locked", "rbd:b/kept", "rbd:b/forgotten", says="2 backups made")

    [old] = json.loads(loligo("backup", "list", "--store", "locked", "--json", "forgotten"))
    loligo("backup", "forget", "--store", "locked", old["id"])
    loligo("backup", "prune", "--store", "locked", says="1.0 MiB are deleted; the bucket keeps old versions")
    restic_checks("locked/site")

    versions = s3.list_object_versions(Bucket="locked", Prefix="site/data/")["Versions"]
    assert sum(not version["IsLatest"] and version["Size"] > MIB for version in versions) == 1, versions
    try:
        s3.delete_object(Bucket="locked", Key=versions[0]["Key"], VersionId=versions[0]["VersionId"])
        raise AssertionError("the bucket does not lock")
    except ClientError as refusal:
        assert "WORM" in str(refusal), refusal

    keys = [file["Key"] for file in s3.list_objects_v2(Bucket="locked")["Contents"]]
    markers = {key: s3.delete_object(Bucket="locked", Key=key)["VersionId"] for key in keys}
    loligo("backup", "list", "--store", "locked", code=1, says="has no repository")
    for key, marker in markers.items():
        s3.delete_object(Bucket="locked", Key=key, VersionId=marker)
    assert_restores("locked", "b/kept", data)


def a_store_and_a_webhook_are_reached_through_a_proxy():
    """Only the proxy knows their names."""
    Path("hosts").write_text("127.0.0.1 localhost plain.s3.test hook.test\n")
    Path("proxy.conf").write_text(f"Listen 127.0.0.1\nPort {PROXY_PORT}\nBasicAuth ops pass-word\nLogLevel Error\n")
    proxy = f"http://ops:pass%2Dword@127.0.0.1:{PROXY_PORT}"
    through = {"env": {"HTTPS_PROXY": proxy, "http_proxy": proxy}}

    with server(PROXY_PORT, "unshare", "--mount", "sh", "-c", "mount --bind hosts /etc/hosts && exec tinyproxy -d -c proxy.conf"):
        add_store("far", f"https://s3.test:{MINIO_PORT}/plain/far", "--ca-file", "ca.pem", "--virtual-host", **through)
        data = new_image("b/far", 5)
        loligo("backup", "create", "--store", "far", "rbd:b/far", **through)
        assert_restores("far", "b/far", data, **through)

        wrong = {"https_proxy": proxy.replace("word", "guess")}
        said = loligo("backup", "list", "--store", "far", env=wrong, code=1, says="wants a user and password")
        assert "guess" not in said
        loligo("backup", "list", "--store", "far", env=through["env"] | {"NO_PROXY": ".s3.test"}, code=1, says="lookup")

        posts = []
        hook = Front(lambda request: posts.append(request) or (200, "OK"))
        Path("webhook").write_text(f"http://hook.test:{hook.server_port}/alerts")
        loligo("notify", "add", "hook", "--webhook-file", "webhook")
        loligo("notify", "test", "hook", **through)
        loligo("notify", "remove", "hook")
        [post] = posts
        assert post.path == "/alerts" and "tinyproxy" in post.headers["via"], post.headers
    restic_checks("plain/far")


def chunks_of_several_disks_fill_the_connections_and_no_more():
    """No disk has more than two chunks, and none is answered before six are under way."""
    turn, is_full = threading.Lock(), threading.Event()
    held = peak = 0

    def hold_chunks(request):
        nonlocal held, peak
        if not request.is_chunk:
            return None
        with turn:
            held += 1
            peak = max(peak, held)
            if held == 6:
                is_full.set()
        has_filled = is_full.wait(30 * PATIENCE)
        with turn:
            held -= 1
        return None if has_filled else (403, "Alone")

    add_store("wide", f"{Front(hold_chunks).url}/plain/wide", "--connections", "6")
    images = [new_image(f"many/{n}", 6) for n in range(5)]
    loligo("backup", "create", "--store", "wide", "pool:many", says="5 backups made")
    assert peak == 6, peak
    assert_restores("wide", "many/3", images[3])
    loligo("backup", "prune", "--store", "wide", says="are freed")
    restic_checks("plain/wide")


def a_scheduled_backup_survives_five_minutes_of_503():
    """Its first chunk also meets a timeout and a broken connection."""
    mishaps, ends = [(None, "broken"), (400, "RequestTimeout")], []

    def outage(request):
        if request.is_chunk and mishaps:
            return mishaps.pop()
        if request.is_chunk and not ends:
            ends.append(time.monotonic() + OUTAGE_SECONDS)
        return (503, "SlowDown") if ends and time.monotonic() < ends[0] else None

    add_store("shaky", f"{Front(outage).url}/plain/shaky")
    data = new_image("b/shaky", 9)
    loligo("schedule", "add", "nightly", "backup", "rbd:b/shaky", "--store", "shaky", "--when", "every 5000w")
    waiting = "waiting up to 15 minutes for 127.0.0.1"
    with subprocess.Popen([LOLIGO, "schedule", "run", "nightly"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as command:
        until("the list says that it waits", lambda: f"nightly is {waiting}" in loligo("schedule", "list"))
        said = command.communicate()[0].decode()

    assert command.returncode == 0 and waiting in said and "503 SlowDown: Not now." in said and "1 backup made" in said, said
    assert time.monotonic() > ends[0]
    assert any(waiting in log.read_text() for log in Path(os.environ["OWN"], "log").glob("steward*"))
    loligo("backup", "unlock", "--store", "shaky", says="the store has no locks")
    assert_restores("shaky", "b/shaky", data)
    restic_checks("plain/shaky")


NEW = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
run("sh", "-ec", f"""mkdir certs; {NEW} -subj /CN=ca -keyout ca.key -out ca.pem
    {NEW} -subj /CN=minio -CA ca.pem -CAkey ca.key -keyout certs/private.key -out certs/public.crt \
        -addext subjectAltName=IP:127.0.0.1,DNS:plain.s3.test -addext basicConstraints=CA:FALSE""")
Path("secret").write_text(SECRET)
for pool in "b", "many", "back":
    loligo("ceph", "osd", "pool", "create", pool, "4")
    loligo("rbd", "pool", "init", pool)

settings = {"ROOT_USER": "loligo", "ROOT_PASSWORD": SECRET, "DOMAIN": "s3.test", "SITE_REGION": "us-east-1"}
settings |= {"UPDATE": "off", "BROWSER": "off", "CI_CD": "1"}
line = [os.environ["MINIO"], "server", "--quiet", "--address", f"127.0.0.1:{MINIO_PORT}", "--certs-dir", "certs", "minio"]
with server(MINIO_PORT, *line, env={f"MINIO_{name}": value for name, value in settings.items()} | {"HOME": os.getcwd()}):
    keys = {"aws_access_key_id": "loligo", "aws_secret_access_key": SECRET}
    s3 = boto3.client("s3", "us-east-1", endpoint_url=MINIO, verify="ca.pem", **keys)
    s3.create_bucket(Bucket="plain")
    for step in [
        errors_are_in_the_servers_words,
        a_bucket_with_object_lock_takes_backups_and_outlives_their_deletion,
        a_store_and_a_webhook_are_reached_through_a_proxy,
        chunks_of_several_disks_fill_the_connections_and_no_more,
        a_scheduled_backup_survives_five_minutes_of_503,
    ]:
        print("--", step.__name__.replace("_", " "), flush=True)
        step()
