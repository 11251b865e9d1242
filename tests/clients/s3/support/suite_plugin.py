"""What s3-tests needs around its cases, as a plugin of pytest."""

import boto3
import pytest
from botocore.response import StreamingBody

# Two cases copy the rest of 16 MiB for each chunk that they read. With botocore's 1 KiB, that is over 100 GB each.
StreamingBody.iter_chunks.__defaults__ = (1 << 20,)


@pytest.fixture(autouse=True)
def remove_shared_names(request):
    """The cases of web identities share a provider's and a bucket's name, so one failure would fail all later ones."""
    yield
    if request.node.get_closest_marker("webidentity_test"):
        iam = request.module.get_iam_client()
        for provider in iam.list_open_id_connect_providers()["OpenIDConnectProviderList"]:
            iam.delete_open_id_connect_provider(OpenIDConnectProviderArn=provider["Arn"])

        session = boto3.Session(request.module.get_iam_access_key(), request.module.get_iam_secret_key(), region_name="us-east-1")
        for bucket in session.resource("s3", endpoint_url=request.module.get_config_endpoint()).buckets.all():
            bucket.Policy().delete()
            bucket.objects.all().delete()
            bucket.delete()
