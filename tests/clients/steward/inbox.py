"""A mail server that demands STARTTLS and a login, and a webhook under TLS."""

import email
import email.policy
import http.server
import json
import logging
import socket
import ssl
import threading

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

from harness.alert_receivers import make_certificate

PASSWORD, HOOK_PATH = "a mail password", "/hook/a-secret-path"
logging.getLogger("mail.log").setLevel(logging.ERROR)


class Inbox:
    def __init__(self, folder, address):
        self.mails, self.posts, self.read, self.status = [], [], 0, 204
        self.user_agent = ""
        make_certificate(folder, address)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(f"{folder}/public.crt", f"{folder}/private.key")
        with socket.create_server((address, 0)) as free:
            port = free.getsockname()[1]

        def check(server, session, envelope, mechanism, login):
            return AuthResult(success=(login.login, login.password) == (b"ops", PASSWORD.encode()), handled=False)

        options = {"tls_context": tls, "require_starttls": True, "authenticator": check, "auth_required": True}
        Controller(self, address, port, ready_timeout=60, server_hostname="mail", **options).start()
        inbox = self

        class Hook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body, status = json.loads(self.rfile.read(int(self.headers["content-length"]))), inbox.status
                if status == 204 and self.path == HOOK_PATH:
                    inbox.user_agent = self.headers.get("user-agent", "")
                    inbox.posts.append(body)
                self.send_response(status)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer((address, 0), Hook)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.smtp, self.hook_address = f"smtp://{address}:{port}", f"{address}:{server.server_port}"
        self.webhook = f"https://{self.hook_address}{HOOK_PATH}"

    async def handle_DATA(self, server, session, envelope):
        self.mails.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"

    def expect(self, until, *wanted):
        """The next message came both ways, and has exactly these: `+CODE` is new, and `-CODE` is over."""
        until(f"a message with {wanted}", lambda: min(len(self.mails), len(self.posts)) > self.read)
        mail, post = self.mails[self.read], self.posts[self.read]
        self.read += 1
        got = [sign + problem["code"] for sign, key in [("+", "problems"), ("-", "resolved")] for problem in post[key]]
        assert sorted(got) == sorted(wanted), post
        text = " ".join(mail.get_content().split())
        lines = [line.strip() for line in mail.get_content().splitlines()]
        for problem in post["problems"]:
            assert problem["message"] in text, text
            assert all(words.strip("., ") in text for words in problem["advice"].split("`")), text
            assert all(command in lines for command in problem["commands"]), lines
        assert mail["subject"].startswith("[loligo "), mail["subject"]
        return post

    def assert_all_read(self):
        assert len(self.mails) == len(self.posts) == self.read, self.posts[self.read :]
