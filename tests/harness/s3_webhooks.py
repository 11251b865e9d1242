"""A webhook on loopback, and a topic that leads a bucket's events to it."""

import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness.s3 import admin, client, service_client
from harness.wait import wait_until


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "Webhook"

    def handle(self) -> None:
        self.server.connections += 1
        super().handle()

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests.append((self.path, self.headers["Authorization"]))
        status = self.server.status
        if status is None:
            self.rfile.read()
            return

        if status == 200:
            self.server.records.extend(body["Records"])
        self.send_response(status)
        self.send_header("Location", self.server.location)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


class Webhook(ThreadingHTTPServer):
    """It answers with `status`. With None it is silent until the gateway hangs up."""

    request_queue_size = 64

    def __init__(self, status: int | None = 200, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"http{'s' if tls else ''}://127.0.0.1:{self.server_port}"
        self.status = status
        self.location = "/"
        self.connections = 0
        self.requests: list[tuple[str, str | None]] = []
        self.records: list[dict] = []
        self.networks_with_rules: set[str] = set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request: object, client_address: object) -> None:
        """A gateway that is killed breaks its connections."""

    def rule(self, verb: str, network: str = "127.0.0.1") -> None:
        """The operator's rule for its port."""
        admin("webhook", verb, "--network", network, "--port", self.server_port)
        self.networks_with_rules.add(network)

    def notified(self) -> set[str]:
        return {record["s3"]["object"]["key"] for record in self.records}

    def __exit__(self, *_: object) -> None:
        for network in self.networks_with_rules:
            admin("webhook rm --network", network, "--port", self.server_port)

        self.shutdown()
        self.server_close()


class Topic:
    """Makes a topic and a bucket of one name. The bucket's new objects are notified to the URL."""

    def __init__(self, name: str, url: str) -> None:
        self.name = name
        self.sns = service_client("sns", region_name="default")
        self.arn = self.sns.create_topic(Name=name, Attributes={"push-endpoint": url, "retry_sleep_duration": "1"})["TopicArn"]

        entries = [{"Id": "new", "TopicArn": self.arn, "Events": ["s3:ObjectCreated:*"]}]
        s3 = client()
        s3.create_bucket(Bucket=name)
        s3.put_bucket_notification_configuration(Bucket=name, NotificationConfiguration={"TopicConfigurations": entries})
        assert s3.get_bucket_notification_configuration(Bucket=name)["TopicConfigurations"] == entries

    def attribute(self, name: str) -> str:
        return self.sns.get_topic_attributes(TopicArn=self.arn)["Attributes"][name]

    def wait_for_error(self, reason: str) -> None:
        wait_until(f"{self.name} to fail with {reason!r}", lambda: reason in self.attribute("LastError"))
