"""A mock of S3 for benchmarks. It keeps its files in memory and checks nothing, so it leaves the processors to its client."""

import http.server
import threading
import time
from bisect import bisect_left
from collections import defaultdict
from urllib.parse import parse_qs, urlsplit

PAGE_KEYS = 1000
FIELDS = "<ETag>0</ETag><LastModified>2026-01-01T00:00:00Z</LastModified>"


class MemoryBucket(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"s3:http://127.0.0.1:{self.server_port}/bucket"
        # In seconds, before each response.
        self.delay = 0.0
        self.files: dict[str, bytes] = {}
        # Files that only listings show: each folder's sorted names, and the length of them all.
        self.hollow: dict[str, list[str]] = defaultdict(list)
        self.hollow_bytes = 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def page(self, prefix: str, first: str) -> list[tuple[str, int]]:
        """The keys from `first` on with their lengths: those of one page, and the next page's first."""
        found = [(key, len(body)) for key, body in self.files.copy().items() if key.startswith(prefix) and key >= first]
        for folder, names in self.hollow.items():
            if folder.startswith(prefix) or prefix.startswith(folder):
                start = bisect_left(names, max(prefix, first), key=folder.__add__)
                keys = (folder + name for name in names[start : start + PAGE_KEYS + 1])
                found += [(key, self.hollow_bytes) for key in keys if key.startswith(prefix)]
        return sorted(found)[: PAGE_KEYS + 1]


class Handler(http.server.BaseHTTPRequestHandler):
    server: MemoryBucket
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def reply(self, status: int, body: bytes | memoryview = b"") -> None:
        time.sleep(self.server.delay)
        self.send_response_only(status)
        self.send_header("content-length", str(len(body)))
        self.send_header("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        self.send_header("etag", '"0"')
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def key(self) -> str:
        return urlsplit(self.path).path.removeprefix("/bucket/")

    def list_files(self, prefix: str, token: str) -> None:
        found = self.server.page(prefix, token)
        text = "".join([f"<Contents><Key>{key}</Key><Size>{size}</Size>{FIELDS}</Contents>" for key, size in found[:PAGE_KEYS]])
        if len(found) > PAGE_KEYS:
            text += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{found[-1][0]}</NextContinuationToken>"
        self.reply(200, f'<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{text}</ListBucketResult>'.encode())

    def do_PUT(self) -> None:
        self.server.files[self.key()] = self.rfile.read(int(self.headers["content-length"]))
        self.reply(200)

    def do_DELETE(self) -> None:
        self.server.files.pop(self.key(), None)
        self.reply(204)

    def do_GET(self) -> None:
        query = parse_qs(urlsplit(self.path).query)
        body = self.server.files.get(self.key())
        if "prefix" in query:
            self.list_files(query["prefix"][0], query.get("continuation-token", [""])[0])
        elif not self.key():
            self.reply(200)
        elif body is None:
            self.reply(404)
        elif "range" in self.headers:
            first, last = self.headers["range"].removeprefix("bytes=").split("-")
            self.reply(206, memoryview(body)[int(first) : int(last) + 1 if last else None])
        else:
            self.reply(200, body)

    do_HEAD = do_GET
