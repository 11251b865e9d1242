"""IAM and STS by boto3: a limited key, signed URLs, a pod's token from an issuer with TLS, and the access log."""

import http.server
import json
import ssl
import threading
import urllib.request

import pytest

from harness.cluster import loligo
from harness.process import run
from harness.s3 import Gateway, client, refused, service_client, session_keys
from harness.s3_issuer import Signer
from harness.wait import wait_until

POD = "system:serviceaccount:default:app"


class Documents(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.server
        document = issuer.signer.key_set if self.path == "/keys" else {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys"}
        body = json.dumps(document).encode()

        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Issuer(http.server.HTTPServer):
    """It serves its keys by TLS."""

    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Documents)
        self.host = f"127.0.0.1:{self.server_port}"
        self.url = f"https://{self.host}"
        self.signer = Signer(folder)
        self.certificate = folder / "issuer.pem"

        request = "openssl req -x509 -subj /CN=issuer -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        run(request, "-key", self.signer.key, "-out", self.certificate)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.certificate, self.signer.key)
        self.socket = tls.wrap_socket(self.socket, server_side=True)

    def register(self, iam):
        answer = iam.create_open_id_connect_provider(Url=self.url, ClientIDList=["s3"], ThumbprintList=[])
        return answer["OpenIDConnectProviderArn"]

    def assume(self, role, subject):
        token = self.signer.token(iss=self.url, sub=subject, aud=["s3"])
        sts = service_client("sts")
        return session_keys(sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="pod", WebIdentityToken=token))


@pytest.fixture(scope="module")
def issuer(tmp_path_factory):
    with Issuer(tmp_path_factory.mktemp("issuer")) as issuer:
        threading.Thread(target=issuer.serve_forever, daemon=True).start()
        yield issuer
        issuer.shutdown()


@pytest.fixture
def iam(store):
    return service_client("iam")


@pytest.fixture
def own_prefix(bucket):
    return allow(Action="s3:*Object", Resource=f"arn:aws:s3:::{bucket}/app/*")


@pytest.fixture
def role(iam, issuer, own_prefix, name):
    """The ARN of a role that trusts the issuer's tokens for POD."""
    loligo("s3 oidc allow", issuer.url, "--ca", issuer.certificate)
    assert issuer.url in allowed_issuers()
    provider = issuer.register(iam)

    condition = {"StringEquals": {f"{issuer.host}:sub": POD}}
    trust = allow(Action="sts:AssumeRoleWithWebIdentity", Principal={"Federated": provider}, Condition=condition)
    arn = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=own_prefix)

    yield arn
    iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider)
    if issuer.url in allowed_issuers():
        loligo("s3 oidc remove", issuer.url)


def allow(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


def allowed_issuers():
    return json.loads(loligo("s3 oidc list --json"))


def wait_until_logged(cluster, **fields):
    def is_logged():
        whole_lines = cluster.log("s3-access").split("\n")[:-1]
        return any(fields.items() <= json.loads(line).items() for line in whole_lines)

    wait_until(f"the log to have {fields}", is_logged)


def test_a_key_works_for_one_prefix_until_its_user_expires(cluster, iam, bucket, own_prefix, name):
    user = iam.create_user(UserName=name)["User"]
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=own_prefix)
    key = iam.create_access_key(UserName=name)["AccessKey"]

    app = client(keys=(key["AccessKeyId"], key["SecretAccessKey"]))
    app.put_object(Bucket=bucket, Key="app/one", Body=b"1")
    refused("AccessDenied", app.put_object, Bucket=bucket, Key="other")
    wait_until_logged(cluster, key="other", principal=user["Arn"], access_key=key["AccessKeyId"])

    iam.tag_user(UserName=name, Tags=[{"Key": "loligo:expires", "Value": "2020-01-01"}])
    refused("InvalidAccessKeyId", app.get_object, Bucket=bucket, Key="app/one")


def test_an_issuer_needs_the_operators_consent(iam, issuer):
    refused("ValidationError", issuer.register, iam=iam)


def test_a_pod_trades_its_token_for_keys_while_its_issuer_is_allowed(cluster, issuer, role):
    refused("AccessDenied", issuer.assume, role=role, subject="another")

    access_key, _, _ = issuer.assume(role, POD)
    wait_until_logged(cluster, issued_key=access_key)

    loligo("s3 oidc remove", issuer.url)
    refused("InvalidIdentityToken", issuer.assume, role=role, subject=POD)


@pytest.mark.parametrize("prefix", ["jwt", "{host}"])
def test_a_claim_names_a_sessions_folder(iam, bucket, issuer, role, name, prefix):
    variable = "${" + prefix.format(host=issuer.host) + ":sub}"
    homes = allow(Action="s3:PutObject", Resource=f"arn:aws:s3:::{bucket}/home/{variable}/*")
    iam.put_role_policy(RoleName=name, PolicyName="homes", PolicyDocument=homes)

    pod = client(keys=issuer.assume(role, POD))
    pod.put_object(Bucket=bucket, Key=f"home/{POD}/one")
    refused("AccessDenied", pod.put_object, Bucket=bucket, Key="home/another/one")


def test_a_token_may_name_its_client_in_azp(issuer, role):
    def assume(azp):
        token = issuer.signer.token(iss=issuer.url, sub=POD, aud="account", azp=azp)
        return service_client("sts").assume_role_with_web_identity(RoleArn=role, RoleSessionName="pod", WebIdentityToken=token)

    assert assume("s3")["Audience"] == "s3"
    refused("InvalidIdentityToken", assume, azp="another")


def test_what_no_user_can_have_is_listed_as_empty(iam, name):
    iam.create_user(UserName=name)
    assert iam.list_ssh_public_keys(UserName=name)["SSHPublicKeys"] == []
    assert iam.list_signing_certificates(UserName=name)["Certificates"] == []
    assert iam.list_service_specific_credentials(UserName=name)["ServiceSpecificCredentials"] == []
    assert iam.list_mfa_devices(UserName=name)["MFADevices"] == []
    assert iam.list_virtual_mfa_devices(AssignmentStatus="Assigned")["VirtualMFADevices"] == []
    refused("NoSuchEntity", iam.delete_login_profile, UserName=name)
    refused("NoSuchEntity", iam.list_mfa_devices, UserName=f"{name}-absent")


def test_a_description_is_limited_in_characters(iam, role, name):
    iam.update_role_description(RoleName=name, Description="é" * 1000)
    assert iam.get_role(RoleName=name)["Role"]["Description"] == "é" * 1000

    refused("ValidationError", iam.update_role_description, RoleName=name, Description="é" * 1001)


def test_minios_placeholder_for_a_role_gives_the_senders_rights(bucket):
    answer = service_client("sts").assume_role(RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="any")
    client(keys=session_keys(answer)).head_bucket(Bucket=bucket)


def test_a_session_outlasts_its_issuer_and_its_signed_urls_work_at_another_gateway(s3, bucket, issuer, role):
    s3.put_object(Bucket=bucket, Key="app/one", Body=b"1")
    keys = issuer.assume(role, POD)
    loligo("s3 oidc remove", issuer.url)

    with Gateway() as gateway:
        for signature in ["s3", "s3v4"]:
            pod = client(gateway.url, keys, signature=signature)
            url = pod.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "app/one"})
            assert urllib.request.urlopen(url).read() == b"1"


def test_stalled_uploads_by_a_sessions_url_take_nothing_from_its_account(s3, bucket, issuer, role):
    s3.put_object(Bucket=bucket, Key="app/one", Body=b"1")

    with Gateway("--concurrent", "2") as gateway:
        pod = client(gateway.url, issuer.assume(role, POD))
        url = pod.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "app/one"})
        stalled = [gateway.begin_upload(url) for _ in range(3)]
        assert [status for _, status in stalled] == [100, 100, 503]

        client(gateway.url).head_object(Bucket=bucket, Key="app/one")
