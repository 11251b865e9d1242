"""Backups into an S3 store that answers each request after 100 ms, beside those of release 0.4.

usage: LOLIGO=PROGRAM RELEASED=PROGRAM distant_store.py FOLDER

The store is a mock that keeps only the lengths of large files, so that it leaves the processors to the backup.
Half of each MiB of an image is random, and half is text. A night's change rewrites one run of 1 MiB in each disk.
Both programs take turns, and a figure is the median of the rounds. The caller has network and process namespaces of its own.
"""

import http.server
import os
import statistics
import subprocess
import sys
import threading
import time
from urllib.parse import parse_qs, urlsplit

LOLIGO, RELEASED, FOLDER, MIB = os.environ["LOLIGO"], os.environ["RELEASED"], sys.argv[1], 1 << 20
DELAY, ROUNDS = 0.1, int(os.environ.get("ROUNDS", "3"))
DISKS, DISK, SMALL, LARGE = 32, 8, 256, 1024
os.chdir(FOLDER)
os.environ["CEPH_CONF"] = f"{FOLDER}/c/ceph.conf"
files = {}


class Store(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def reply(self, status, body=b""):
        time.sleep(DELAY)
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def key(self):
        return urlsplit(self.path).path.removeprefix("/bucket/")

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        files[self.key()] = len(body), body if len(body) < MIB else None
        self.reply(200)

    def do_DELETE(self):
        files.pop(self.key(), None)
        self.reply(204)

    def do_GET(self):
        if prefix := parse_qs(urlsplit(self.path).query).get("prefix"):
            fields = "<ETag>0</ETag><LastModified>2026-01-01T00:00:00Z</LastModified>"
            found = [(key, size) for key, (size, _) in files.copy().items() if key.startswith(prefix[0])]
            text = "".join(f"<Contents><Key>{key}</Key><Size>{size}</Size>{fields}</Contents>" for key, size in found)
            self.reply(200, f'<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{text}</ListBucketResult>'.encode())
        elif self.key() in files:
            first, last = map(int, self.headers["range"].removeprefix("bytes=").split("-"))
            self.reply(206, files[self.key()][1][first : last + 1])
        else:
            self.reply(404)


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64


def run(line):
    """Gives its seconds, and the peak MiB of its largest process."""
    began, process = time.monotonic(), subprocess.Popen(["bash", "-ec", line], stdout=sys.stderr)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, line
    return time.monotonic() - began, usage.ru_maxrss / 1024


def make_image(spec, size):
    with subprocess.Popen([LOLIGO, "rbd", "import", "--no-progress", "-", spec], stdin=subprocess.PIPE) as process:
        for n in range(size):
            process.stdin.write(os.urandom(MIB // 2) + (b"line %10d\n" % n) * (MIB // 32))
    assert process.returncode == 0


def change():
    for n in range(DISKS):
        with open("run", "wb") as file:
            file.write(os.urandom(MIB))
        run(f"qemu-io -f raw rbd:site/{n} -c 'write -q -s run 1M 1M'")


def save(program, selector):
    return run(f"{program} backup create --store {'ours' if program == LOLIGO else 'theirs'} {selector}")


def empty_stores():
    files.clear()
    for name in "ours", "theirs":
        place = f"--url s3:http://127.0.0.1:{server.server_port}/bucket/{name} --access-key a --secret-key-file secret"
        run(f"{LOLIGO} backup store remove {name} 2>/dev/null || :; {LOLIGO} backup store add {name} {place} --key-file key")


run(f"ip link set lo up; echo s >secret; {LOLIGO} up --dir c --osds 1 --osd-size 4G")
run(f"{LOLIGO} ceph osd pool create p 8; {LOLIGO} ceph osd pool create site 8")
server = Server(("127.0.0.1", 0), Store)
threading.Thread(target=server.serve_forever, daemon=True).start()
make_image("p/small", SMALL)
make_image("p/large", LARGE)
for n in range(DISKS):
    make_image(f"site/{n}", DISK)

first, night, large = ({LOLIGO: [], RELEASED: []} for _ in range(3))
small = []
for turn in range(ROUNDS):
    order = [LOLIGO, RELEASED][:: (-1) ** turn]
    empty_stores()
    for program in order:
        first[program].append(save(program, "pool:site"))
    change()
    for program in order:
        night[program].append(save(program, "pool:site"))
    small.append(save(LOLIGO, "rbd:p/small"))
    for program in order:
        large[program].append(save(program, "rbd:p/large"))
run(f"{LOLIGO} down --dir c; rm -r c")


def median(runs, figure=0):
    return statistics.median(run[figure] for run in runs)


loads = {f"first backup of {DISKS} disks": first, f"a night of {DISKS} disks": night, "one disk of 1 GiB": large}
for name, runs in loads.items():
    print(f"{name}, s\t{median(runs[LOLIGO])}")
    print(f"{name}, by 0.4, s\t{median(runs[RELEASED])}")
    print(f"{name}, times as fast as 0.4\t{median(runs[RELEASED]) / median(runs[LOLIGO])}")
print(f"memory for 256 MiB, MiB\t{median(small, 1)}")
print(f"memory for 1 GiB, MiB\t{median(large[LOLIGO], 1)}")
print(f"memory for 1 GiB, by 0.4, MiB\t{median(large[RELEASED], 1)}")
print(f"memory for 1 GiB, times that for 256 MiB\t{median(large[LOLIGO], 1) / median(small, 1)}")
