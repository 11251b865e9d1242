"""Opens a guest's consoles as a browser does: noVNC's page, and VNC and the serial port in WebSockets, over TLS."""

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
    """Short frames. The mask is zero."""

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
        kind, data = (0x81, data.encode()) if isinstance(data, str) else (0x82, data)
        self.socket.sendall(bytes([kind, 0x80 | len(data), 0, 0, 0, 0]) + data)

    def read(self, count):
        while len(self.received) < count:
            kind, length = self.file.read(2)
            assert kind == 0x82 and length < 126, (kind, length)
            self.received += self.file.read(length)
        data, self.received = self.received[:count], self.received[count:]
        return data


def check_consoles(guest):
    """Reads its serial log, and types at its screen and its serial port."""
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

    url = urllib.parse.urlparse(guest.cloud.openstack(f"console url show --serial -f value -c url {guest.id}"))
    serial = WebSocket(url, f"?{url.query}", tls)
    assert (url.scheme, serial.status) == ("wss", 101), (url, serial.status)

    def read_until(text):
        received = b""
        while not received.endswith(text):
            received += serial.read(1)

    dialogue = guest.start("exec 3<>/dev/ttyS0; echo name? >&3; read -r name <&3; echo hello $name >&3")
    read_until(b"name?")
    serial.send("lab\n")
    read_until(b"hello lab")
    assert dialogue.wait(60) == 0
    assert "hello lab" in guest.action({"os-getConsoleOutput": {}})["output"], "the log goes on beside the console"
