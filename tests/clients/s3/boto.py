"""Today's boto3 over TLS, where it sends checksums as the trailers of chunked bodies."""

import io
import os

import boto3

from harness.cluster import loligo
from harness.s3 import Gateway, client, refused

print(f"-- boto3 {boto3.__version__}")
with open("ca.pem", "w") as file:
    file.write(loligo("s3", "ca"))
with Gateway("--tls") as gateway:
    s3, sent, data = client(gateway.url, verify="ca.pem"), [], os.urandom(12 << 20)
    s3.meta.events.register("before-send.s3.PutObject", lambda request, **_: sent.append(request.headers))
    s3.create_bucket(Bucket="boto")
    for algorithm in ["CRC32", "SHA1", "SHA256"]:
        s3.put_object(Bucket="boto", Key="one", Body=data[:100_000], ChecksumAlgorithm=algorithm)
        assert sent[-1]["X-Amz-Content-SHA256"] == b"STREAMING-UNSIGNED-PAYLOAD-TRAILER", sent[-1]
        got = s3.get_object(Bucket="boto", Key="one", ChecksumMode="ENABLED")
        assert got[f"Checksum{algorithm}"] and got["Body"].read() == data[:100_000] and "ContentEncoding" not in got
    refused("BadDigest", s3.put_object, Bucket="boto", Key="one", Body=b"x", ChecksumCRC32="AAAAAA==")
    key, back = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": os.urandom(32)}, io.BytesIO()
    s3.upload_fileobj(io.BytesIO(data), "boto", "parts", ExtraArgs=key)
    s3.download_fileobj("boto", "parts", back, ExtraArgs=key)
    assert back.getvalue() == data
