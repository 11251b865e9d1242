"""See restores.sh. Arguments name the parts to run. A small S3 server shows the store, and can stop a restore halfway."""

import atexit
import http.server
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import rados
from o_http import openrc
from rbd import Image
from stewards import LOLIGO, T, loligo, make_due, run, runs, say, until

from harness.lockstep import Lockstep, pause, paused, pid_of
from harness.process import kill

OWN = os.environ["OWN"]
RC = openrc(OWN)
ROOT = RC["OS_AUTH_URL"].split("/identity")[0]
STORE = Path(T, "store")
CHUNKS = 8


class Gate(http.server.BaseHTTPRequestHandler):
    """Serves the store for reading. After `passes` chunks, requests for more wait until `opened` is set."""

    protocol_version = "HTTP/1.1"
    passes = 0
    reached = threading.Event()
    opened = threading.Event()

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("content-length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.answer(403)

    def do_GET(self):
        url = urllib.parse.urlparse(self.path)
        if prefix := dict(urllib.parse.parse_qsl(url.query)).get("prefix"):
            files = [file for file in (STORE / prefix).rglob("*") if file.is_file()]
            entries = [f"<Contents><Key>{f.relative_to(STORE)}</Key><Size>{f.stat().st_size}</Size></Contents>" for f in files]
            space = "http://s3.amazonaws.com/doc/2006-03-01/"
            return self.answer(200, f'<ListBucketResult xmlns="{space}">{"".join(entries)}</ListBucketResult>'.encode())

        file = Path(T, url.path[1:])
        if file in chunk_packs():
            Gate.passes -= 1
            if Gate.passes < 0:
                Gate.reached.set()
                Gate.opened.wait()
        if not file.is_file():
            return self.answer(404)
        first, last = map(int, self.headers["range"].removeprefix("bytes=").split("-"))
        self.answer(206, file.read_bytes()[first : last + 1])

    def log_message(self, *_):
        pass


def chunk_packs():
    return [file for file in STORE.glob("data/*/*") if file.stat().st_size > 60_000]


@contextmanager
def halfway(backup, *flags, passes=CHUNKS // 2, command="restore"):
    """A restore that has read some chunks, and waits for the others."""
    Gate.passes = passes
    Gate.reached.clear()
    Gate.opened.clear()
    place = ["--url", f"s3:http://127.0.0.1:{gate.server_port}/store", "--key-file", f"{T}/key"]
    login = ["--access-key", "a", "--secret-key-file", f"{T}/key"]
    process = subprocess.Popen([LOLIGO, "backup", command, backup, *flags, *place, *login])
    try:
        until("the restore is halfway", Gate.reached.is_set)
        yield process
    finally:
        Gate.opened.set()
        process.kill()
        process.wait()


@contextmanager
def without_chunks():
    packs = chunk_packs()
    for pack in packs:
        pack.rename(Path(T, pack.name))
    yield
    for pack in packs:
        Path(T, pack.name).rename(pack)


def call(method, path, body=None):
    """The status and the body of the cloud's response."""
    is_file = isinstance(body, bytes)
    headers = {"x-auth-token": token, "openstack-api-version": "volume 3.70" if path.startswith("/volume") else "compute 2.67"}
    headers["content-type"] = "application/octet-stream" if is_file else "application/json"
    data = body if is_file or body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(ROOT + path, data, headers, method=method)) as response:
            return response.status, json.loads(response.read() or "{}") | {"token_text": response.headers["x-subject-token"]}
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def ok(method, path, body=None):
    status, response = call(method, path, body)
    assert status < 300, f"{method} {path}: {status} {response}"
    return response


def state(path):
    resource = next(iter(ok("GET", path).values()))
    return resource.get("OS-EXT-STS:task_state") or resource["status"]


def settle(path, status, seconds=60):
    until(f"{path} is {status}", lambda: state(path) == status, seconds)


def act(server, action, status):
    ok("POST", f"{SERVERS}/{server}/action", {action: None})
    settle(f"{SERVERS}/{server}", status)


def new_volume(name, **fields):
    volume = ok("POST", f"{CINDER}/volumes", {"volume": {"size": 1, "name": name, **fields}})["volume"]["id"]
    settle(f"{CINDER}/volumes/{volume}", "available")
    return volume


def new_server(name):
    server = ok("POST", SERVERS, {"server": {"name": name, "flavorRef": FLAVOR, "imageRef": IMAGE, "networks": "none"}})
    settle(f"{SERVERS}/{server['server']['id']}", "ACTIVE")
    return server["server"]["id"]


def attach(volume, server):
    ok("POST", f"{SERVERS}/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
    settle(f"{CINDER}/volumes/{volume}", "in-use")


def rbd(*words, **options):
    return loligo("rbd", *words, **options)


def scribble(image):
    """Writes new bytes into each of the first chunks, and gives the image's content."""
    commands = []
    for chunk in range(CHUNKS):
        Path(T, f"bytes{chunk}").write_bytes(os.urandom(65536))
        commands += ["-c", f"write -s {T}/bytes{chunk} {chunk * 4}M 64k"]
    run("qemu-io", "-f", "raw", f"rbd:{image}", *commands)
    return content(image)


def content(image):
    commands = [word for chunk in range(CHUNKS) for word in ("-c", f"read -v {chunk * 4}M 32")]
    return re.findall(r"^[0-9a-f]{8}:.*", run("qemu-io", "-f", "raw", "-r", f"rbd:{image}", *commands), re.M)


def save(selector):
    def backups():
        return {backup["id"] for backup in json.loads(loligo("backup", "list", "--json"))}

    before = backups()
    loligo("backup", "create", selector)
    [backup] = backups() - before
    return backup


def restore(backup, *flags, code=0):
    return loligo("backup", "restore", backup, "--in-place", *flags, code=code)


def follow_advice(output):
    for line in re.findall(r"^ +(loligo .*)", output, re.M):
        for command in line.split(" && "):
            loligo(*command.split()[1:])


def staging_images(pool):
    return [name for name in rbd("ls", pool).split() if ".loligo-restore-" in name]


def images():
    say("an image keeps its data pool, features, metadata, snapshots and clones")
    for pool in "p", "data":
        loligo("ceph", "osd", "pool", "create", pool, "1")
    rbd("create", "-s", "32M", "--data-pool", "data", "--object-size", "1M", "--image-feature", "layering", "p/disk")
    saved = scribble("p/disk")
    backup = save("rbd:p/disk")
    in_snapshot = scribble("p/disk")
    rbd("snap", "create", "p/disk@mine")
    rbd("snap", "protect", "p/disk@mine")
    rbd("clone", "p/disk@mine", "p/clone")
    rbd("image-meta", "set", "p/disk", "color", "red")
    rbd("resize", "-s", "40M", "p/disk")

    def shape():
        info = json.loads(rbd("info", "--format", "json", "p/disk"))
        return [info[key] for key in ("size", "order", "data_pool", "features")], rbd("image-meta", "list", "p/disk")

    newer, former_shape = scribble("p/disk"), shape()
    output = restore(backup)
    assert content("p/disk") == saved
    assert content("p/disk@mine") == in_snapshot
    assert content("p/clone") == in_snapshot
    assert shape() == former_shape
    follow_advice(output)
    assert content("p/disk") == newer

    say("its source goes away halfway, or it is killed")
    for flags in ["--in-place"], ["--to", "p/new"]:
        with halfway(backup, *flags) as process, without_chunks():
            Gate.opened.set()
            assert process.wait() == 1
        assert not staging_images("p")
    for flags in ["--in-place"], ["--to", "p/new"]:
        with halfway(backup, *flags) as process:
            process.kill()
    assert content("p/disk") == newer
    assert "new" not in rbd("ls", "p").split()
    loligo("backup", "restore", backup, "--to", "p/new")
    assert content("p/new") == saved

    say("somebody takes a snapshot meanwhile")
    with halfway(backup, "--in-place") as process:
        rbd("snap", "create", "p/disk@late")
        Gate.opened.set()
        assert process.wait() == 1
    assert content("p/disk") == newer

    say("a swap was broken off after the name had begun to open the staging image")
    staging = "new.loligo-restore-0000beef"
    rbd("create", "-s", "32M", f"p/{staging}")
    live = scribble(f"p/{staging}")
    loligo("rados", "-p", "p", "get", f"rbd_id.{staging}", f"{T}/id")
    loligo("rados", "-p", "p", "rm", f"rbd_id.{staging}")
    loligo("rados", "-p", "p", "put", "rbd_id.new", f"{T}/id")
    rbd("rm", f"p/{staging}", code=2)
    of_new = save("rbd:p/new")
    newest = scribble("p/new")
    output = restore(of_new)
    assert content("p/new") == live
    assert staging not in staging_images("p")
    follow_advice(output)
    assert content("p/new") == newest

    say("an image in a group keeps its id")
    rbd("group", "create", "p/group")
    rbd("group", "image", "add", "p/group", "p/new")
    output = restore(of_new)
    assert content("p/new") == live
    assert "p/new" in rbd("group", "image", "list", "p/group")
    follow_advice(output)
    assert content("p/new") == newest


def histories():
    loligo("ceph", "osd", "pool", "create", "h", "1")

    def snapshots_after_a_rollback():
        rbd("create", "-s", "32M", "h/rolled")
        first = scribble("h/rolled")
        for name in "zero", "one":
            rbd("snap", "create", f"h/rolled@{name}")
        scribble("h/rolled")
        rbd("snap", "create", "h/rolled@two")
        run("rbd", "snap", "rollback", "--no-progress", "h/rolled@one")
        rbd("snap", "create", "h/rolled@three")
        restore(save("rbd:h/rolled"))
        assert content("h/rolled@three") == first

    def clone_of_a_deleted_snapshot():
        rbd("create", "-s", "32M", "h/parent")
        saved = scribble("h/parent")
        rbd("snap", "create", "h/parent@gone")
        rbd("clone", "--rbd-default-clone-format", "2", "h/parent@gone", "h/child")
        rbd("snap", "rm", "h/parent@gone")
        rbd("snap", "create", "h/child@mine")
        backup = save("rbd:h/child")
        scribble("h/child")
        restore(backup)
        assert content("h/child") == saved
        assert content("h/child@mine") == saved

    def snapshot_limit_in_a_group():
        rbd("create", "-s", "32M", "h/limited")
        rbd("group", "create", "h/group")
        rbd("group", "image", "add", "h/group", "h/limited")
        backup = save("rbd:h/limited")
        newer = scribble("h/limited")
        rbd("snap", "limit", "set", "--limit", "1", "h/limited")
        assert "snapshot limit" in restore(backup, code=1)
        assert content("h/limited") == newer

    def check_in_the_middle_of_a_swap():
        disk = f"volume-{new_volume('swapped')}"
        for staging in f"{disk}.loligo-restore-0000beef", f"{disk}.deleted.returning":
            rbd("rename", f"volumes/{disk}", f"volumes/{staging}")
            loligo("rados", "-p", "volumes", "cp", f"rbd_id.{staging}", f"rbd_id.{disk}")
            assert disk not in loligo("backup", "check")
            loligo("rados", "-p", "volumes", "rm", f"rbd_id.{disk}")
            rbd("rename", f"volumes/{staging}", f"volumes/{disk}")

    def watch_of_a_mirror_daemon():
        rbd("create", "-s", "32M", "h/watched")
        saved = scribble("h/watched")
        backup = save("rbd:h/watched")
        scribble("h/watched")
        with cluster.open_ioctx("h") as io, Image(io, "watched"):
            assert "is in use" in restore(backup, code=1)
            io.write_full("rbd_mirroring", b"")
            with io.watch("rbd_mirroring", lambda *_: None):
                restore(backup)
        assert content("h/watched") == saved

    def undo_of_an_encrypted_volume():
        luks = ok("POST", f"{CINDER}/types", {"volume_type": {"name": "luks"}})["volume_type"]["id"]
        ok("POST", f"{CINDER}/types/{luks}/encryption", {"encryption": {"provider": "luks", "control_location": "front-end"}})
        volume = new_volume("encrypted", volume_type=luks)
        image = f"volumes/volume-{volume}"
        undo = restore(save(f"volume:{volume}")).split()[-4:]
        for _ in range(2):
            undo = loligo(*undo).split()[-4:]

        # The volume keeps its key through the restore of a backup that has another one.
        other = new_volume("other key", volume_type=luks)
        backup = ok("POST", f"{CINDER}/backups", {"backup": {"volume_id": other}})["backup"]["id"]
        settle(f"{CINDER}/backups/{backup}", "available")
        ok("POST", f"{CINDER}/backups/{backup}/restore", {"restore": {"volume_id": volume}})
        settle(f"{CINDER}/volumes/{volume}", "available")
        former_id = undo[-1]
        undo = loligo(*undo).split()[-4:]
        assert json.loads(rbd("info", "--format", "json", image))["id"] == former_id

        # Earlier releases changed the key in such a restore.
        with cluster.open_ioctx("volumes") as pool, Image(pool, image_id=undo[-1]) as replaced:
            replaced.metadata_set("loligo.encryption_key_id", f"{undo[-1]}:another")
        newer = scribble(image)
        assert "encryption key" in loligo(*undo, code=1)
        assert content(image) == newer

    cases = [snapshots_after_a_rollback, clone_of_a_deleted_snapshot, snapshot_limit_in_a_group, check_in_the_middle_of_a_swap]
    for case in [*cases, watch_of_a_mirror_daemon, undo_of_an_encrypted_volume]:
        say(case.__name__.replace("_", " "))
        case()


def get_back():
    say("a volume is extended between a restore and its undoing")
    volume = new_volume("extended")
    image = f"volumes/volume-{volume}"
    backup = save(f"volume:{volume}")
    newer = scribble(image)
    output = restore(backup)
    ok("POST", f"{CINDER}/volumes/{volume}/action", {"os-extend": {"new_size": 2}})
    settle(f"{CINDER}/volumes/{volume}", "available")
    follow_advice(output)
    assert content(image) == newer
    assert json.loads(rbd("info", "--format", "json", image))["size"] == 2 << 30

    say("an image has another size than its volume")
    rbd("resize", "-s", "3G", image)
    assert "extend the volume to 3 GiB" in loligo("backup", "check", "--mend", code=1)
    rbd("resize", "--allow-shrink", "-s", "1G", image)
    assert "the mend grows the image" in loligo("backup", "check", code=1)
    loligo("backup", "check", "--mend")
    assert "agree" in loligo("backup", "check")

    say("a server with a private flavor comes back as a new one")
    private = {"name": "private", "ram": 64, "vcpus": 1, "disk": 1, "os-flavor-access:is_public": False}
    flavor = ok("POST", "/compute/v2.1/flavors", {"flavor": private})["flavor"]["id"]
    new = {"name": "private", "flavorRef": flavor, "imageRef": IMAGE, "networks": "none"}
    server = ok("POST", SERVERS, {"server": new})["server"]["id"]
    settle(f"{SERVERS}/{server}", "ACTIVE")
    backup = save(f"server:{server}")
    output = loligo("backup", "restore", backup, "--new", f"{os.environ['OWN']}/openrc")
    ok("DELETE", f"{SERVERS}/{output.splitlines()[-1].split()[1]}")

    say("a restore is not undone under a suspended guest")
    act(server, "os-stop", "SHUTOFF")
    undo = restore(backup).split()[-4:]
    act(server, "os-start", "ACTIVE")
    act(server, "suspend", "SUSPENDED")
    assert "is suspended" in loligo(*undo, code=1)
    ok("DELETE", f"{SERVERS}/{server}")

    say("a schedule fails while a backup in its store has lost data")
    loligo("backup", "store", "add", "lossy", "--url", f"{T}/lossy", "--key-file", f"{T}/key")
    loligo("schedule", "add", "lossy", "backup", f"volume:{volume}", "--store", "lossy", "--when", "every 5000w")
    loligo("schedule", "run", "lossy")
    [hurt] = json.loads(loligo("backup", "list", "--json", "--store", "lossy"))
    scribble(image)
    max(Path(T, "lossy").glob("data/*/*"), key=lambda pack: pack.stat().st_size).unlink()
    assert hurt["id"][:8] in loligo("schedule", "run", "lossy", code=1)
    until("the alert is raised", lambda: "BACKUP_FAILED" in loligo("ceph", "health", "detail"))
    loligo("backup", "forget", hurt["id"], "--store", "lossy")
    loligo("schedule", "run", "lossy")
    loligo("schedule", "remove", "lossy")
    loligo("backup", "store", "remove", "lossy")


def servers():
    one, two, data = new_server("one"), new_server("two"), new_volume("data")
    disks = [f"vms/{one}_disk", f"volumes/volume-{data}"]
    attach(data, one)
    saved = [scribble(disk) for disk in disks]
    backup, of_image = save(f"server:{one}"), save(f"rbd:{disks[1]}")
    newer = [scribble(disk) for disk in disks]

    def assert_disks(contents):
        assert [content(disk) for disk in disks] == contents

    say("a server with a guest is refused, also by the backup of its bare image")
    for action, status, undo in ("pause", "PAUSED", "unpause"), ("suspend", "SUSPENDED", "resume"):
        assert f'"one" ({one}) is active' in restore(backup, code=1)
        act(one, action, status)
        for refused in backup, of_image:
            assert f"is {status.lower()}" in restore(refused, code=1)
        act(one, undo, "ACTIVE")
    act(one, "os-stop", "SHUTOFF")
    assert f'volume "data" ({data}), vdb of server "one"' in restore(backup, "--dry-run")
    assert_disks(newer)

    say("the source goes away while the second disk is filled")
    with halfway(backup, "--in-place", passes=CHUNKS + 2) as process, without_chunks():
        assert state(f"{SERVERS}/{one}") == "restoring_backup"
        assert state(f"{CINDER}/volumes/{data}") == "restoring-backup"
        assert call("POST", f"{SERVERS}/{one}/action", {"os-start": None})[0] == 409
        Gate.opened.set()
        assert process.wait() == 1
    assert state(f"{SERVERS}/{one}") == "SHUTOFF"
    assert_disks(newer)

    say("a restore stalls, loses its hold, and wakes under a running server")
    with halfway(backup, "--in-place") as process:
        process.send_signal(signal.SIGSTOP)
        settle(f"{SERVERS}/{one}", "SHUTOFF", seconds=120)
        act(one, "os-start", "ACTIVE")
        Gate.opened.set()
        process.send_signal(signal.SIGCONT)
        assert process.wait() == 1
    assert_disks(newer)
    until("the staging images are gone", lambda: not staging_images("vms") + staging_images("volumes"))
    act(one, "os-stop", "SHUTOFF")

    say("a restore is killed and repeated, and the volume keeps its snapshot")
    snapshot = ok("POST", f"{CINDER}/snapshots", {"snapshot": {"volume_id": data, "force": True}})["snapshot"]["id"]
    settle(f"{CINDER}/snapshots/{snapshot}", "available")
    with halfway(backup, "--in-place", passes=CHUNKS + 2) as process:
        process.kill()
    assert_disks(newer)
    output = restore(backup)
    assert_disks(saved)
    assert content(f"{disks[1]}@snapshot-{snapshot}") == newer[1]
    assert "agree" in loligo("backup", "check")
    assert ok("GET", f"{SERVERS}/{one}/os-instance-actions")["instanceActions"][0]["action"] == "restore_backup"
    follow_advice(output)
    assert_disks(newer)

    say("a volume has gone to another server")
    ok("DELETE", f"{SERVERS}/{one}/os-volume_attachments/{data}")
    settle(f"{CINDER}/volumes/{data}", "available")
    assert "no longer attached" in restore(backup, code=1)
    attach(data, two)
    act(two, "os-stop", "SHUTOFF")
    for flags in [], ["--disk", "vdb"]:
        assert f'another server, "two" ({two})' in restore(backup, *flags, code=1)
    restore(backup, "--disk", "vda")
    assert_disks([saved[0], newer[1]])
    act(one, "os-start", "ACTIVE")


def volumes():
    say("a volume has moved to another image")
    volume = new_volume("moved")
    saved = scribble(f"volumes/volume-{volume}")
    backup = save(f"volume:{volume}")
    loligo("ceph", "osd", "pool", "create", "fast", "1")
    loligo("ceph", "auth", "get-or-create", "client.fast", "mon", "profile rbd", "osd", "profile rbd", "-o", f"{T}/keyring")
    login = ["--user", "fast", "--keyring", f"{T}/keyring"]
    loligo("cloud", "backend", "add", "fast", "--pool", "fast", *login, "--dir", f"{OWN}/cloud")
    move = {"os-migrate_volume": {"host": "loligo@fast"}}
    until("the backend takes it", lambda: call("POST", f"{CINDER}/volumes/{volume}/action", move)[0] == 202)
    until("it has moved", lambda: ok("GET", f"{CINDER}/volumes/{volume}")["volume"]["migration_status"] == "success")
    [image] = rbd("ls", "fast").split()
    scribble(f"fast/{image}")
    restore(backup)
    assert content(f"fast/{image}") == saved

    say("its image is lost, and then the volume is deleted")
    rbd("trash", "mv", f"fast/{image}")
    restore(backup)
    assert content(f"fast/{image}") == saved
    ok("DELETE", f"{CINDER}/volumes/{volume}")
    until("it is gone", lambda: call("GET", f"{CINDER}/volumes/{volume}")[0] == 404)
    assert "--new makes it anew" in restore(backup, code=1)


def unfinalized():
    server = new_server("old")
    disk = f"vms/{server}_disk"
    saved = scribble(disk)
    backup = save(f"server:{server}")
    newer = scribble(disk)

    say("a cloud without holds: the server is suspended, or is started halfway")
    act(server, "suspend", "SUSPENDED")
    assert "is suspended" in restore(backup, code=1)
    act(server, "resume", "ACTIVE")
    act(server, "os-stop", "SHUTOFF")
    with halfway(backup, "--in-place") as process:
        act(server, "os-start", "ACTIVE")
        Gate.opened.set()
        assert process.wait() == 1
    assert content(disk) == newer
    assert not staging_images("vms")

    say("it stays stopped")
    act(server, "os-stop", "SHUTOFF")
    restore(backup)
    assert content(disk) == saved


def stock_actions():
    say("Cinder's backup is damaged at its end")
    volume = new_volume("cinder")
    scribble(f"volumes/volume-{volume}")
    backup = ok("POST", f"{CINDER}/backups", {"backup": {"volume_id": volume}})["backup"]["id"]
    settle(f"{CINDER}/backups/{backup}", "available")
    newer = scribble(f"volumes/volume-{volume}")
    loligo("rados", "-p", "backups", "get", f"backup.{backup}.sums", f"{T}/sums")
    Path(T, "sums").write_bytes(Path(T, "sums").read_bytes()[:-1] + b"x")
    loligo("rados", "-p", "backups", "put", f"backup.{backup}.sums", f"{T}/sums")
    ok("POST", f"{CINDER}/backups/{backup}/restore", {"restore": {"volume_id": volume}})
    settle(f"{CINDER}/volumes/{volume}", "error_restoring")
    assert content(f"volumes/volume-{volume}") == newer

    say("the image of a reimage is damaged within")
    Path(T, "raw").write_bytes(b"text " * 200_000)
    run("qemu-img", "convert", "-c", "-O", "qcow2", f"{T}/raw", f"{T}/packed")
    file = bytearray(Path(T, "packed").read_bytes())
    first_cluster = 5 * 65536
    file[first_cluster : first_cluster + 32] = b"\xff" * 32
    damaged = ok("POST", "/image/v2/images", {"disk_format": "qcow2", "container_format": "bare"})["id"]
    ok("PUT", f"/image/v2/images/{damaged}/file", bytes(file))
    volume = new_volume("reimaged")
    before = scribble(f"volumes/volume-{volume}")
    ok("POST", f"{CINDER}/volumes/{volume}/action", {"os-reimage": {"image_id": damaged}})
    settle(f"{CINDER}/volumes/{volume}", "error")
    assert content(f"volumes/volume-{volume}") == before

    say("a rebuild cannot read its image")
    server = new_server("rebuilt")
    before = scribble(f"vms/{server}_disk")
    rbd("rename", f"images/{IMAGE}", "images/away")
    ok("POST", f"{SERVERS}/{server}/action", {"rebuild": {"imageRef": IMAGE}})
    settle(f"{SERVERS}/{server}", "ERROR")
    assert content(f"vms/{server}_disk") == before
    rbd("rename", "images/away", f"images/{IMAGE}")


def has_object(pool, name):
    with cluster.open_ioctx(pool) as io:
        try:
            return bool(io.stat(name))
        except rados.ObjectNotFound:
            return False


def kill_when(what, is_reached, *words):
    """Runs a command in lockstep with the OSD, and kills it at a state of the pools."""
    osd = pid_of(OWN, "osd.0")
    with paused(osd):
        process = subprocess.Popen([LOLIGO, *words])
        pause(process.pid)
    try:
        with Lockstep(osd, process.pid) as steps:
            steps.until(what, is_reached)
            process.kill()
    finally:
        process.kill()
        process.wait()


def as_new():
    def named(name):
        return [volume["id"] for volume in ok("GET", f"{CINDER}/volumes")["volumes"] if volume["name"] == name]

    volume = new_volume("original")
    blank = content(f"volumes/volume-{volume}")
    saved = scribble(f"volumes/volume-{volume}")
    backup = save(f"volume:{volume}")
    newer = scribble(f"volumes/volume-{volume}")

    say("--new loses its source halfway, and leaves no volume")
    with halfway(backup, "--new", f"{OWN}/openrc") as process, without_chunks():
        Gate.opened.set()
        assert process.wait() == 1
    until("its volume is gone", lambda: not named("unfinished restore"))

    say("--new is killed, and leaves an empty volume whose name says so")
    with halfway(backup, "--new", f"{OWN}/openrc") as process:
        process.kill()
    [unfinished] = named("unfinished restore")
    assert content(f"volumes/volume-{unfinished}") == blank
    assert named("original") == [volume]

    twin = loligo("backup", "restore", backup, "--new", f"{OWN}/openrc").split()[1]
    assert content(f"volumes/volume-{twin}") == saved
    assert content(f"volumes/volume-{volume}") == newer


def all_disks():
    names = [f"volume-{new_volume(name)}" for name in ("first", "second", "present")]
    saved = {name: scribble(f"volumes/{name}") for name in names}
    loligo("backup", "create", "cloud")
    present = names.pop()
    newer = scribble(f"volumes/{present}")

    def lose():
        for name in restored():
            rbd("trash", "mv", f"volumes/{name}")

    def restored():
        """The lost disks that are listed again. Each must be whole."""
        listed = [name for name in rbd("ls", "volumes").split() if name in names]
        for name in listed:
            assert content(f"volumes/{name}") == saved[name]
        assert content(f"volumes/{present}") == newer
        return listed

    say("restore-all is killed while it fills both disks")
    lose()
    with halfway("cloud", command="restore-all") as process:
        process.kill()
    assert not restored()

    say("restore-all loses its source in the second disk, or is killed there")
    in_turn = ["--connections", "1"]
    with halfway("cloud", *in_turn, command="restore-all", passes=CHUNKS + 3) as process, without_chunks():
        Gate.opened.set()
        assert process.wait() == 1
    assert len(restored()) == 1
    lose()
    with halfway("cloud", *in_turn, command="restore-all", passes=CHUNKS + 3) as process:
        process.kill()
    assert len(restored()) == 1
    loligo("backup", "restore-all")
    assert len(restored()) == 2

    say("restore-all is killed while it names a disk, and is repeated without its source")
    rbd("trash", "mv", f"volumes/{names[0]}")
    kill_when("the disk has its name", lambda: has_object("volumes", f"rbd_id.{names[0]}"), "backup", "restore-all")
    assert content(f"volumes/{names[0]}") == saved[names[0]]
    with without_chunks():
        loligo("backup", "restore-all")
    assert len(restored()) == 2


def mend():
    name = "volume-00000000-0000-4000-8000-000000000000"
    rbd("create", "-s", "32M", f"volumes/{name}")
    saved = scribble(f"volumes/{name}")
    image_id = json.loads(rbd("info", "--format", "json", f"volumes/{name}"))["id"]

    for what, is_reached in [
        ("the image is in the trash", lambda: image_id in rbd("trash", "ls", "volumes")),
        ("its name opens nothing", lambda: not has_object("volumes", f"rbd_id.{name}")),
        ("it has left the directory", lambda: name not in rbd("ls", "volumes")),
    ]:
        say(f"check --mend is killed when {what}")
        kill_when(what, is_reached, "backup", "check", "--mend")
        loligo("backup", "check", "--mend")
        assert name not in rbd("ls", "volumes")
        rbd("trash", "restore", f"volumes/{image_id}")
        assert content(f"volumes/{name}") == saved
    rbd("rm", f"volumes/{name}")


def snapshot_retention():
    say("the steward is killed while it removes expired snapshots")
    loligo("ceph", "osd", "pool", "create", "r", "1")
    rbd("create", "-s", "32M", "r/disk")
    old = [f"scheduled-snaps-2020-01-0{day}-00_00_00_UTC" for day in range(1, 5)]
    saved = {}
    for name in ["by-hand", *old]:
        saved[name] = scribble("r/disk")
        rbd("snap", "create", f"r/disk@{name}")
    head = scribble("r/disk")

    def snapshots():
        """One that is being removed is in RBD's trash, under a name that opens nothing."""
        with cluster.open_ioctx("r") as io, Image(io, "disk", read_only=True) as image:
            return [snapshot["name"] for snapshot in image.list_snaps() if "trash" not in snapshot]

    def check_whole():
        left = snapshots()
        assert {"by-hand", old[-1]} < set(left), left
        assert set(left) - set(saved), "the new snapshot comes first"
        for name in left:
            assert content(f"r/disk@{name}") == saved.get(name, head)
        assert content("r/disk") == head

    loligo("schedule", "add", "snaps", "snapshot", "rbd:r/disk", "--when", "every 5000w", "--keep", "last=2")
    until("the steward knows the schedule", lambda: runs("snaps"))
    with Lockstep(pid_of(OWN, "osd.0"), pid_of(OWN, "steward")) as steps:
        make_due("snaps")
        steps.until("the oldest snapshot is gone", lambda: old[0] not in snapshots())
        kill(steps.client)
    assert old[-2] in snapshots()
    check_whole()


def records():
    """Each restored copy takes the storage over from the cloud before it, so this part is the last."""
    volume = new_volume("recorded")
    file = Path(T, "records")
    folder = Path(OWN, "restored")
    loligo("cloud", "backup", file, "--dir", OWN)
    command = [LOLIGO, "cloud", "restore", file, "--dir", folder]

    say("cloud restore overwrites no cloud, and takes no file that is cut short or missing")
    assert "has a store already" in loligo("cloud", "restore", file, "--dir", f"{OWN}/cloud", code=1)
    assert state(f"{CINDER}/volumes/{volume}") == "available"
    Path(T, "half").write_bytes(file.read_bytes()[: file.stat().st_size // 2])
    for source in "half", "missing":
        loligo("cloud", "restore", f"{T}/{source}", "--dir", folder, code=1)
        assert not folder.exists()

    def serves():
        try:
            return call("GET", f"{CINDER}/volumes/{volume}")[0] == 200
        except OSError:
            return False

    kill(pid_of(OWN, "cloud"))
    kills = 0
    for syscall in "fsync", "fdatasync":
        for count in itertools.count(1):
            inject = f"inject={syscall}:signal=KILL:when={count}"
            code = subprocess.run(["strace", "-f", "-o", os.devnull, "-e", f"trace={syscall}", "-e", inject, *command]).returncode
            if code == 0:
                shutil.rmtree(folder)
                break

            say(f"cloud restore was killed at its {syscall} number {count}")
            assert code == -signal.SIGKILL
            kills += 1
            again = subprocess.run(command, capture_output=True, text=True)
            assert again.returncode == 0 or "has a store already" in again.stderr, again.stderr
            with subprocess.Popen([LOLIGO, "cloud", "-f", "--dir", folder, "--listen", ROOT.split("//")[1]]) as restored:
                try:
                    until("the restored cloud has the volume", serves)
                finally:
                    restored.kill()
            shutil.rmtree(folder)
    assert kills > 3


cluster = rados.Rados(conffile="")
cluster.connect()
atexit.register(cluster.shutdown)
gate = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gate)
gate.handle_error = lambda *_: None
threading.Thread(target=gate.serve_forever, daemon=True).start()
loligo("backup", "store", "add", "here", "--url", str(STORE), "--key-file", f"{T}/key")

token = ""
domain = {"name": "Default"}
identity = {"methods": ["password"], "password": {"user": {"name": "admin", "password": RC["OS_PASSWORD"], "domain": domain}}}
scope = {"project": {"name": "admin", "domain": domain}}
session = ok("POST", "/identity/v3/auth/tokens", {"auth": {"identity": identity, "scope": scope}})
token = session["token_text"]
SERVERS = "/compute/v2.1/servers"
CINDER = f"/volume/v3/{session['token']['project']['id']}"
IMAGE = ok("POST", "/image/v2/images", {"name": "base", "disk_format": "raw", "container_format": "bare"})["id"]
ok("PUT", f"/image/v2/images/{IMAGE}/file", b"x" * 4096)
FLAVOR = ok("POST", "/compute/v2.1/flavors", {"flavor": {"name": "least", "ram": 64, "vcpus": 1, "disk": 1}})["flavor"]["id"]

PARTS = [images, histories, get_back, servers, stock_actions, volumes, unfinalized]
PARTS += [all_disks, as_new, mend, snapshot_retention, records]
for name in sys.argv[1:]:
    {part.__name__: part for part in PARTS}[name]()
