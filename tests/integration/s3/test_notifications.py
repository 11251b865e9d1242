"""Webhooks get their events, and only at addresses that the operator allows."""

import signal
import ssl

import pytest

from harness.process import run
from harness.s3 import admin, refused, service_client
from harness.s3_webhooks import Topic, Webhook
from harness.wait import wait_for

NOT_ALLOWED = "no address that the operator allows"


@pytest.fixture
def hook(store):
    with Webhook() as hook:
        yield hook


@pytest.fixture
def tls_hook(cluster, store, tmp_path):
    """The gateway trusts its certificate, which is for `localhost`."""
    run(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost"
        " -addext subjectAltName=DNS:localhost -out hook.pem -keyout hook.key"
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("hook.pem", "hook.key")
    cluster.kill("s3", by=signal.SIGTERM)
    cluster.up(env={"SSL_CERT_FILE": tmp_path / "hook.pem"})

    with Webhook(tls=context) as hook:
        yield hook

    cluster.kill("s3", by=signal.SIGTERM)
    cluster.up()


def queued_events(topic):
    [listed] = [listed for listed in admin("topic list")["topics"] if listed["name"] == topic.name]
    return listed["stats"]["Entries"]


def is_listed(topic):
    return {"TopicArn": topic.arn} in topic.sns.list_topics()["Topics"]


def wait_for_one_delivery(topic):
    wait_for("the delivery", lambda: topic.attribute("DeliveredEvents"), "1")


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_no_address_is_allowed_at_first(hook, name, host):
    sns = service_client("sns", region_name="default")
    refused("InvalidParameter", sns.create_topic, Name=name, Attributes={"push-endpoint": f"http://{host}:{hook.server_port}"})


def test_a_name_is_judged_by_its_address_and_a_rule_for_everything_does_not_open_loopback(s3, hook, name):
    hook.rule("allow", "0.0.0.0/0")
    topic = Topic(name, f"http://user:secret@localhost:{hook.server_port}/path?query")
    assert "secret" not in topic.attribute("EndPoint")

    s3.put_object(Bucket=name, Key="first")
    topic.wait_for_error(NOT_ALLOWED)
    assert hook.connections == 0

    hook.rule("allow")
    wait_for_one_delivery(topic)
    assert hook.notified() == {"first"}
    assert hook.requests == [("/path?query", "Basic dXNlcjpzZWNyZXQ=")]


def test_a_denial_holds_for_a_topic_that_exists(s3, hook, name):
    hook.rule("allow")
    topic = Topic(name, f"http://localhost:{hook.server_port}")
    s3.put_object(Bucket=name, Key="first")
    wait_for_one_delivery(topic)

    hook.rule("deny")
    s3.put_object(Bucket=name, Key="second")
    topic.wait_for_error(NOT_ALLOWED)
    assert len(hook.requests) == 1
    assert queued_events(topic) == 1

    admin("topic rm --topic", name)
    assert not is_listed(topic)


def test_a_redirect_is_not_followed(s3, hook, name):
    with Webhook(307) as redirecting:
        redirecting.location = hook.url
        redirecting.rule("allow")
        topic = Topic(name, redirecting.url)

        s3.put_object(Bucket=name, Key="key")
        topic.wait_for_error("307")
        assert hook.connections == 0
        assert queued_events(topic) == 1

        topic.sns.delete_topic(TopicArn=topic.arn)
        assert not is_listed(topic)


def test_tls_needs_a_trusted_certificate_for_the_host_of_the_url(s3, tls_hook, name):
    tls_hook.rule("allow")
    topic = Topic(name, tls_hook.url)
    s3.put_object(Bucket=name, Key="key")
    topic.wait_for_error("TLS")

    by_name = f"https://localhost:{tls_hook.server_port}"
    topic.sns.set_topic_attributes(TopicArn=topic.arn, AttributeName="push-endpoint", AttributeValue=by_name)
    wait_for_one_delivery(topic)
    assert tls_hook.notified() == {"key"}
    assert queued_events(topic) == 0
    assert is_listed(topic)


def test_health_warns_of_a_dead_webhook_long_before_its_queue_is_full(cluster, s3, hook, name):
    cluster.up("--steward")
    hook.rule("allow")
    hook.status = 500
    topic = Topic(name, hook.url)

    # Each event repeats the metadata, so these take more than 3.2 MiB.
    for number in range(450):
        s3.put_object(Bucket=name, Key=str(number), Metadata={"filler": "x" * 7800})

    def backlogs():
        return cluster.health_checks().get("S3_WEBHOOK_BACKLOG")

    wait_for("the warning", backlogs, [f"admin:{name} has many events that wait for its webhook"])
    assert topic.attribute("QueueFull") == "false"

    topic.sns.delete_topic(TopicArn=topic.arn)
    wait_for("the warning's end", backlogs, None)
