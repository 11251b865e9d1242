"""Opens a guest's consoles as a browser does: noVNC's page, and VNC in a WebSocket, over TLS."""

import base64
import os
import socket
import ssl
import struct
import time
import urllib.parse
import urllib.request

from lab import until

RETURN = 0xFF0D


class WebSocket:
    """Short binary frames. The mask is zero."""

    def __init__(self, url, path, tls):
        self.socket = tls.wrap_socket(socket.create_connection((url.hostname, url.port), 30), server_hostname=url.hostname)
        self.file, self.received = self.socket.makefile("rb"), b""
        head = f"GET /{path} HTTP/1.1\r\nHost: {url.netloc}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
        key = base64.b64encode(os.urandom(16)).decode()
        self.socket.sendall(f"{head}Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n".encode())
        self.status = int(self.file.readline().split()[1])
        while self.file.readline().strip():
            pass

    def send(self, data):
        self.socket.sendall(bytes([0x82, 0x80 | len(data), 0, 0, 0, 0]) + data)

    def read(self, count):
        while len(self.received) < count:
            kind, length = self.file.read(2)
            assert kind == 0x82 and length < 126, (kind, length)
            self.received += self.file.read(length)
        data, self.received = self.received[:count], self.received[count:]
        return data


def check_consoles(guest):
    """Reads its serial log, and types a command at its screen."""
    until("the serial log has the boot's end", lambda: "is ready" in guest.action({"os-getConsoleOutput": {}})["output"])
    url = urllib.parse.urlparse(guest.cloud.openstack(f"console url show -f value -c url {guest.id}"))
    assert (url.scheme, url.netloc) == ("https", f"{guest.host().address}:6080"), url
    tls = ssl.create_default_context(cafile=guest.cloud.admin.root / "root/my-cluster/console-ca.pem")
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    assert b"noVNC" in browser.open(url.geturl(), timeout=30).read()

    vnc = WebSocket(url, urllib.parse.parse_qs(url.query)["path"][0], tls)
    assert vnc.status == 101 and vnc.read(12) == b"RFB 003.008\n"
    vnc.send(b"RFB 003.008\n")
    assert vnc.read(2) == b"\x01\x01", "the only security type is None"
    vnc.send(b"\x01")
    assert vnc.read(4) == bytes(4)
    vnc.send(b"\x01")
    assert min(struct.unpack(">HH", vnc.read(4))) >= 400, "the screen's size"

    def type_command():
        for key in [RETURN, *b"mkdir /tmp/typed", RETURN]:
            vnc.send(struct.pack(">BBHIBBHI", 4, 1, 0, key, 4, 0, 0, key))
            time.sleep(0.05)
        return guest.holds("test -d /tmp/typed")

    until("the guest has run the typed command", type_command, 60)
