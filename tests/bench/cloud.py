#!/usr/bin/python3
"""Measures any OpenStack cloud by plain HTTP, so that no client's start is in the figures.

usage: cloud.py wait OPENRC            ends with the first token; the file need not exist yet
       cloud.py measure OPENRC [RUN]   prints lines of a name, a tab and a value; RUN is a folder of pid files
       cloud.py bounds OPENRC LIBVIRT  the same for work that no cloud can avoid; LIBVIRT is an address for virsh

OPENRC is an administrator's. Each time is a median, and one round before it is not counted. Each request has a
connection of its own. A run that succeeds removes all that it made.
"""
import contextlib, glob, hashlib, http.client, json, os, re, statistics, subprocess, sys, time, urllib.parse, uuid

PATIENCE = 600
NAME = f"bench-{uuid.uuid4().hex[:8]}"
# Storage and hypervisor are no part of the cloud's memory.
OTHERS = re.compile(r"mon\.|osd\.|libvirtd|virtlogd|ns\.pid")


class Refused(Exception):
    def __init__(self, status, text):
        super().__init__(text)
        self.status = status


def request(method, url, body=None, headers=()):
    """Answers the headers and the JSON body."""
    at, headers = urllib.parse.urlsplit(url), dict(headers)
    if isinstance(body, bytes):
        headers["Content-Type"] = "application/octet-stream"
    elif body is not None:
        headers["Content-Type"], body = "application/json", json.dumps(body).encode()
    with contextlib.closing(http.client.HTTPConnection(at.netloc, timeout=PATIENCE)) as connection:
        connection.request(method, at.path, body, headers)
        answer = connection.getresponse()
        text = answer.read()
    if answer.status >= 300:
        raise Refused(answer.status, f"{method} {url}: {answer.status} {text[:500]}")
    return answer.headers, json.loads(text) if text.startswith(b"{") else None


def settings(openrc):
    said = subprocess.check_output(["/bin/bash", "-c", '. "$0"; env -0', os.path.abspath(openrc)], env={}, text=True)
    return dict(pair.split("=", 1) for pair in said.split("\0") if pair)


def login(rc):
    user = {"name": rc["OS_USERNAME"], "password": rc["OS_PASSWORD"], "domain": {"name": rc["OS_USER_DOMAIN_NAME"]}}
    project = {"name": rc["OS_PROJECT_NAME"], "domain": {"name": rc["OS_PROJECT_DOMAIN_NAME"]}}
    auth = {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": {"project": project}}
    headers, body = request("POST", rc["OS_AUTH_URL"] + "/auth/tokens", {"auth": auth})
    return headers["X-Subject-Token"], body["token"]


def until(goal, is_reached, pause_max=0.2):
    """Pauses for a tenth of the time so far. So a slow cloud is not kept busy, and a fast one is seen at once."""
    start = time.monotonic()
    while not is_reached():
        spent = time.monotonic() - start
        if spent > PATIENCE:
            sys.exit(f"{goal}: not within {PATIENCE} s")
        time.sleep(min(spent / 10, pause_max))


def timed(name, rounds, work):
    """Prints the median of the times, and answers all results."""
    times, results = [], [work()]
    for _ in range(rounds):
        start = time.monotonic()
        results.append(work())
        times.append(time.monotonic() - start)
    print(f"{name}, ms\t{statistics.median(times) * 1000:.3f}", flush=True)
    return results


def pss_kib(pid):
    """The memory of a process and its descendants. Shared pages count once."""
    with open(f"/proc/{pid}/smaps_rollup") as f:
        kib = sum(int(line.split()[1]) for line in f if line.startswith("Pss:"))
    for task in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(FileNotFoundError), open(task) as f:
            for child in f.read().split():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    kib += pss_kib(child)
    return kib


def memory(when, run):
    if run:
        files = [f for f in glob.glob(f"{run}/*.pid") if not OTHERS.match(os.path.basename(f))]
        kib = sum(pss_kib(int(open(f).read())) for f in files)
        print(f"memory of the cloud (PSS) {when}, MiB\t{kib / 1024:.1f}", flush=True)


class Cloud:
    """A thing of the cloud is known by its URL."""

    def __init__(self, rc):
        self.rc = rc
        token, self.scope = login(rc)
        self.headers = {"X-Auth-Token": token, "X-OpenStack-Nova-API-Version": "2.60"}
        urls = {s["type"]: e["url"] for s in self.scope["catalog"] for e in s["endpoints"] if e["interface"] == "public"}
        self.identity, self.compute = rc["OS_AUTH_URL"], urls["compute"]
        self.images, self.volumes = urls["image"] + "/v2/images", urls["volumev3"] + "/volumes"

    def call(self, method, url, body=None):
        return request(method, url, body, self.headers)[1]

    def make(self, url, kind, status=None, **fields):
        thing = f"{url}/{self.call('POST', url, {kind: {'name': NAME, **fields}})[kind]['id']}"
        if status:
            self.reach(thing, kind, status)
        return thing

    def reach(self, thing, kind, status):
        def is_there():
            now = self.call("GET", thing)[kind]
            if now["status"].lower() == "error":
                sys.exit(f"the {kind} failed: {now}")
            return now["status"] == status
        until(f"{thing} is {status}", is_there)

    def remove(self, things):
        def is_gone(thing):
            try:
                self.call("GET", thing)
            except Refused as e:
                if e.status != 404:
                    raise
                return True
        for thing in things:
            self.call("DELETE", thing)
        for thing in things:
            until(f"{thing} is gone", lambda: is_gone(thing))

    def tokens(self):
        # A new user's password has the cost that the cloud's options name now.
        password = uuid.uuid4().hex
        user = self.make(f"{self.identity}/users", "user", password=password, domain_id=self.scope["user"]["domain"]["id"])
        project, role = self.scope["project"]["id"], self.scope["roles"][0]["id"]
        self.call("PUT", f"{self.identity}/projects/{project}/users/{id_of(user)}/roles/{role}")
        timed("token issue", 31, lambda: login({**self.rc, "OS_USERNAME": NAME, "OS_PASSWORD": password}))
        self.remove([user])

    def uploads(self, mib, rounds):
        # The first sector halts the guest (cli, hlt, jmp back), so that it takes no processor from the cloud.
        data = b"\xfa\xf4\xeb\xfd".ljust(510, b"\0") + b"\x55\xaa" + os.urandom((mib << 20) - 512)
        digest = hashlib.sha512(data).hexdigest()

        def upload():
            made = self.call("POST", self.images, {"name": NAME, "disk_format": "raw", "container_format": "bare"})
            image = f"{self.images}/{made['id']}"
            self.call("PUT", f"{image}/file", data)
            until(f"{image} is active", lambda: self.call("GET", image)["status"] == "active")
            return image
        images = timed(f"image upload, {mib} MiB", rounds, upload)
        if any(self.call("GET", image)["os_hash_value"] != digest for image in images):
            sys.exit("an image has another checksum than its bytes")
        return images

    def volume(self, **source):
        return self.make(self.volumes, "volume", "available", size=1, **source)

    def flavor(self):
        return self.make(f"{self.compute}/flavors", "flavor", ram=128, vcpus=1, disk=1)

    def boot(self, flavor, volume):
        disk = {"boot_index": 0, "uuid": id_of(volume), "source_type": "volume", "destination_type": "volume"}
        fields = {"flavorRef": id_of(flavor), "networks": "none", "block_device_mapping_v2": [disk]}
        return self.make(f"{self.compute}/servers", "server", "ACTIVE", **fields)

    def servers(self, image):
        volumes = timed("volume create from an image, until available", 3, lambda: self.volume(imageRef=id_of(image)))
        flavor, unused = self.flavor(), list(volumes)
        servers = timed("boot from volume, until ACTIVE", 3, lambda: self.boot(flavor, unused.pop()))
        name = f"server list, {len(servers)} servers in detail"
        lists = timed(name, 31, lambda: self.call("GET", f"{self.compute}/servers/detail")["servers"])
        if any(len(found) != len(servers) for found in lists):
            sys.exit("the project has other servers than those of this run")
        self.remove(servers)
        for volume in volumes:
            self.reach(volume, "volume", "available")
        self.remove(volumes + [flavor])


def id_of(thing):
    return thing.rsplit("/", 1)[1]


def wait(openrc):
    def has_token():
        with contextlib.suppress(OSError, KeyError, Refused, http.client.HTTPException):
            return os.path.exists(openrc) and login(settings(openrc))
    until("the first token", has_token, 0.05)


def measure(openrc, run=None):
    cloud = Cloud(settings(openrc))
    memory("at first", run)
    cloud.tokens()
    images = cloud.uploads(1, 5) + cloud.uploads(128, 3)
    cloud.remove(timed("volume create, until available", 5, cloud.volume))
    cloud.servers(images[0])
    memory("after all this", run)
    cloud.remove(images)


def bounds(openrc, libvirt):
    def virsh(*words, given=None):
        return subprocess.check_output(["virsh", "--quiet", "--connect", libvirt, *words], input=given, text=True)

    data = os.urandom(128 << 20)
    timed("MD5 of 128 MiB", 3, lambda: hashlib.md5(data))
    cloud = Cloud(settings(openrc))
    with contextlib.redirect_stdout(None):
        images = cloud.uploads(1, 1)
    flavor, volume = cloud.flavor(), cloud.volume(imageRef=id_of(images[0]))
    server = cloud.boot(flavor, volume)
    # The console's folder goes with the server.
    domain = re.sub(r"<log .*", "", virsh("dumpxml", "--inactive", id_of(server)))
    cloud.remove([server])
    times = []
    for _ in range(5):
        times.append(float(re.search(r"Time: ([\d.]+)", virsh("--timing", "create", "/dev/stdin", given=domain))[1]))
        virsh("destroy", id_of(server))
    print(f"start of the same guest by libvirt alone, ms\t{statistics.median(times)}")
    cloud.remove([volume, flavor, *images])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["wait", openrc]:
            wait(openrc)
        case ["measure", *paths] if len(paths) in (1, 2):
            measure(*paths)
        case ["bounds", openrc, libvirt]:
            bounds(openrc, libvirt)
        case _:
            sys.exit(__doc__)
