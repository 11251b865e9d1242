"""An OIDC issuer's key, which signs with openssl. usage: issuer.py FOLDER CLAIMS, to write keys.json and print a token"""

import base64
import json
import pathlib
import subprocess
import sys
import time


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*words: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *words], input=data, check=True, capture_output=True).stdout


class Signer:
    def __init__(self, folder: pathlib.Path) -> None:
        self.key = str(folder / "issuer.key")
        openssl("genrsa", "-out", self.key, "2048")

        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().removeprefix("Modulus=")
        self.key_set = {"keys": [{"kty": "RSA", "kid": "one", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}]}
        (folder / "keys.json").write_text(json.dumps(self.key_set))

    def token(self, **claims: object) -> str:
        parts = {"alg": "RS256", "kid": "one"}, {"exp": int(time.time()) + 86_400, **claims}
        signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encode(openssl('dgst', '-sha256', '-sign', self.key, data=signed.encode()))}"


if __name__ == "__main__":
    print(Signer(pathlib.Path(sys.argv[1])).token(**json.loads(sys.argv[2])))
