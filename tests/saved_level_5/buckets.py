"""A policy with a claim as a variable, and the receipts in S3's registry."""

import json
from typing import Any

from harness import s3
from harness.cloud import Json
from harness.cluster import loligo, read_exports
from harness.process import Background
from harness.s3_issuer import Signer
from saved_level_5.site import FOLDER

ISSUER = "127.0.0.1:9/saved"
NEVER = 2**32 - 1


def allowing(action: str, **more: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, **more}]})


class Buckets:
    def __init__(self) -> None:
        s3rc = read_exports(FOLDER / "s3rc")
        self.url = s3rc["AWS_ENDPOINT_URL"]
        self.keys = s3rc["AWS_ACCESS_KEY_ID"], s3rc["AWS_SECRET_ACCESS_KEY"]
        self.iam = s3.service_client("iam", self.url, self.keys)

    def fill(self, background: Background) -> None:
        owner = s3.client(self.url, self.keys)
        owner.create_bucket(Bucket="homes")
        for name in ["ann", "bob"]:
            owner.put_object(Bucket="homes", Key=f"{name}/letter", Body=name.encode())

        token = Signer(FOLDER).token(iss=f"https://{ISSUER}", aud="saved", sub="ann", exp=NEVER)
        (FOLDER / "ann.token").write_text(token)
        loligo(f"s3 oidc allow https://{ISSUER} --keys {FOLDER}/keys.json")
        provider = self.iam.create_open_id_connect_provider(Url=f"https://{ISSUER}", ClientIDList=["saved"], ThumbprintList=[])

        trust = allowing("sts:AssumeRoleWithWebIdentity", Principal={"Federated": provider["OpenIDConnectProviderArn"]})
        self.iam.create_role(RoleName="person", AssumeRolePolicyDocument=trust)
        home = allowing("s3:GetObject", Resource=f"arn:aws:s3:::homes/${{{ISSUER}:sub}}/*")
        self.iam.put_role_policy(RoleName="person", PolicyName="home", PolicyDocument=home)

    def show(self) -> Json:
        return {"policy": self.iam.get_role_policy(RoleName="person", PolicyName="home")["PolicyDocument"]}

    def use(self, background: Background) -> None:
        assert "receipt " in loligo("rados -p s3 listomapkeys registry")

        role = self.iam.get_role(RoleName="person")["Role"]["Arn"]
        token = (FOLDER / "ann.token").read_text()
        sts = s3.service_client("sts", self.url, self.keys)
        session = sts.assume_role_with_web_identity(RoleArn=role, RoleSessionName="saved", WebIdentityToken=token)

        ann = s3.client(self.url, s3.session_keys(session))
        assert ann.get_object(Bucket="homes", Key="ann/letter")["Body"].read() == b"ann"
        s3.refused("AccessDenied", ann.get_object, Bucket="homes", Key="bob/letter")
