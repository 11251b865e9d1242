"""Webhooks get their events, and only at addresses that the operator allows. usage: notifications.py CERTIFICATE KEY"""

import ssl
import sys

from gateways import admin, refused, until
from webhooks import Webhook, attributes, s3, sns, subscribe


def fails_with(arn, reason):
    until(f"{arn} fails with {reason}", lambda: reason in attributes(arn)["LastError"])


print("-- no address is allowed at first")
hook = Webhook()
by_name = f"http://localhost:{hook.server_port}"
for url in (hook.url, by_name):
    refused("InvalidParameter", sns.create_topic, Name="early", Attributes={"push-endpoint": url})

print("-- a name is judged by its address, and a rule for everything does not open loopback")
admin("webhook", "allow", "--network=0.0.0.0/0", f"--port={hook.server_port}")
named = subscribe("named", by_name.replace("//", "//user:secret@") + "/path?query")
s3.put_object(Bucket="named", Key="first")
fails_with(named, "no address that the operator allows")
assert hook.connections == 0
assert "secret" not in attributes(named)["EndPoint"]

hook.rule("allow")
until("the waiting event arrives", lambda: hook.notified() == {"first"})
assert hook.requests == [("/path?query", "Basic dXNlcjpzZWNyZXQ=")]

print("-- a denial holds for a topic that exists")
hook.rule("deny")
s3.put_object(Bucket="named", Key="second")
fails_with(named, "no address that the operator allows")
assert len(hook.requests) == 1

print("-- a redirect is not followed")
redirecting = Webhook(307)
target = Webhook()
redirecting.location = target.url
redirecting.rule("allow")
redirected = subscribe("redirected", redirecting.url)
s3.put_object(Bucket="redirected", Key="key")
fails_with(redirected, "307")
assert target.connections == 0

print("-- TLS needs a trusted certificate for the URL's host")
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1], sys.argv[2])
secure = Webhook(tls=context)
secure.rule("allow")
encrypted = subscribe("encrypted", secure.url)
s3.put_object(Bucket="encrypted", Key="key")
fails_with(encrypted, "TLS")
sns.set_topic_attributes(
    TopicArn=encrypted, AttributeName="push-endpoint", AttributeValue=f"https://localhost:{secure.server_port}"
)
until("the event arrives by TLS", lambda: attributes(encrypted)["DeliveredEvents"] == "1")
assert secure.notified() == {"key"}

waiting = {topic["name"]: topic["stats"]["Entries"] for topic in admin("topic", "list")["topics"]}
assert waiting == {"encrypted": 0, "named": 1, "redirected": 1}, waiting
admin("topic", "rm", "--topic=named")
sns.delete_topic(TopicArn=redirected)
assert sns.list_topics()["Topics"] == [{"TopicArn": encrypted}]
