"""usage: iam.py CLUSTER"""

import http.server
import json
import os
import pathlib
import socket
import ssl
import sys
import threading
import urllib.request

import boto3
from botocore.config import Config
from gateways import Gateway, client, loligo, refused, until
from issuer import Signer, openssl

URL = os.environ["AWS_ENDPOINT_URL"]
iam = boto3.client("iam", "us-east-1", endpoint_url=URL)
sts = boto3.client("sts", "us-east-1", endpoint_url=URL)
client(URL).create_bucket(Bucket="shared")


def allow(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def logged(**fields):
    lines = pathlib.Path(sys.argv[1], "log/s3-access.log").read_text().split("\n")[:-1]
    return any(fields.items() <= json.loads(line).items() for line in lines)


print("-- a key for one prefix")
OWN_PREFIX = allow(Action="s3:*Object", Resource="arn:aws:s3:::shared/app/*")
user = iam.create_user(UserName="app")["User"]
iam.put_user_policy(UserName="app", PolicyName="own", PolicyDocument=OWN_PREFIX)
key = iam.create_access_key(UserName="app")["AccessKey"]
app = client(URL, (key["AccessKeyId"], key["SecretAccessKey"]))
app.put_object(Bucket="shared", Key="app/one", Body=b"1")
refused("AccessDenied", app.put_object, Bucket="shared", Key="other")
until("the log names the key", lambda: logged(key="other", principal=user["Arn"], access_key=key["AccessKeyId"]))

print("-- a pod's token")
signer = Signer(pathlib.Path())


class Issuer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        document = signer.key_set if self.path == "/keys" else {"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys"}
        body = json.dumps(document).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


extensions = "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"
openssl("req", "-x509", "-key", signer.key, "-subj", "/CN=issuer", "-out", "issuer.pem", *extensions)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("issuer.pem", signer.key)
server = http.server.HTTPServer(("127.0.0.1", 0), Issuer)
server.socket = tls.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
HOST = f"127.0.0.1:{server.server_port}"
ISSUER = f"https://{HOST}"
POD = "system:serviceaccount:default:app"

wanted = {"Url": ISSUER, "ClientIDList": ["s3"], "ThumbprintList": []}
refused("ValidationError", iam.create_open_id_connect_provider, **wanted)
loligo("s3", "oidc", "allow", ISSUER, "--ca", "issuer.pem")
assert list(json.loads(loligo("s3", "oidc", "list", "--json"))) == [ISSUER]
provider = iam.create_open_id_connect_provider(**wanted)["OpenIDConnectProviderArn"]

condition = {"StringEquals": {f"{HOST}:sub": POD}}
trust = allow(Action="sts:AssumeRoleWithWebIdentity", Principal={"Federated": provider}, Condition=condition)
role = iam.create_role(RoleName="pods", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
iam.put_role_policy(RoleName="pods", PolicyName="own", PolicyDocument=OWN_PREFIX)


def assume(subject):
    token = signer.token(iss=ISSUER, sub=subject, aud=["s3"])
    return sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="pod", WebIdentityToken=token)["Credentials"]


refused("AccessDenied", assume, subject="another")
temporary = assume(POD)
session = boto3.Session(temporary["AccessKeyId"], temporary["SecretAccessKey"], temporary["SessionToken"], "us-east-1")
until("the log names the new key", lambda: logged(issued_key=temporary["AccessKeyId"]))
loligo("s3", "oidc", "remove", ISSUER)
refused("InvalidIdentityToken", assume, subject=POD)

print("-- a session's signed URLs, at another gateway")
OBJECT = {"Bucket": "shared", "Key": "app/one"}
with Gateway("--concurrent", "2") as gateway:
    for version in "s3", "s3v4":
        pod = session.client("s3", endpoint_url=gateway.url, config=Config(signature_version=version))
        assert urllib.request.urlopen(pod.generate_presigned_url("get_object", OBJECT)).read() == b"1"

    # Stalled uploads by a URL take nothing from its signer.
    target = pod.generate_presigned_url("put_object", OBJECT).removeprefix(gateway.url)
    head = f"PUT {target} HTTP/1.1\r\nHost: 127.0.0.1:{gateway.port}\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"
    stalled = [socket.create_connection(("127.0.0.1", gateway.port)) for _ in range(3)]
    for connection, status in zip(stalled, [b"100", b"100", b"503"], strict=True):
        connection.sendall(head.encode())
        assert connection.recv(1000).split()[1] == status
    client(gateway.url).head_object(**OBJECT)

print("-- an expiry")
iam.tag_user(UserName="app", Tags=[{"Key": "loligo:expires", "Value": "2020-01-01"}])
refused("InvalidAccessKeyId", app.get_object, **OBJECT)
