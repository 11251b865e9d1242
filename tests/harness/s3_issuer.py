"""An OIDC issuer's key, which signs with openssl.

`python3 -m harness.s3_issuer FOLDER CLAIMS` writes keys.json, and prints a token.
"""

import base64
import json
import pathlib
import sys
import time

from harness.process import run, run_bytes


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Signer:
    def __init__(self, folder: pathlib.Path) -> None:
        self.key = str(folder / "issuer.key")
        run("openssl genrsa -out", self.key, "2048")

        modulus = run("openssl rsa -noout -modulus -in", self.key).removeprefix("Modulus=")
        self.key_set = {"keys": [{"kty": "RSA", "kid": "one", "n": encode(bytes.fromhex(modulus)), "e": "AQAB"}]}
        (folder / "keys.json").write_text(json.dumps(self.key_set))

    def token(self, **claims: object) -> str:
        parts = {"alg": "RS256", "kid": "one"}, {"exp": int(time.time()) + 86_400, **claims}
        signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
        signature = run_bytes("openssl dgst -sha256 -sign", self.key, stdin=signed)
        return f"{signed}.{encode(signature)}"


if __name__ == "__main__":
    print(Signer(pathlib.Path(sys.argv[1])).token(**json.loads(sys.argv[2])))
