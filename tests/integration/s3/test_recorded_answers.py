"""What the differential tester has recorded from radosgw and MinIO, replayed without them."""

import re

import botocore.session
import pytest

from differential.engine import known, recorded
from differential.s3 import servers, themes
from harness.built import ROOT

# Patterns of the model's headers and parameters that no theme draws. test_model.py sends each of them.
NOT_DRAWN = {
    "x-amz-server-side-encryption-(aws-kms-key-id|context|bucket-key-enabled)|x-amz-mfa": "loligo lacks SSE-KMS and MFA",
    "x-amz-checksum-(md5|sha512|xxhash.*)|x-amz-if-match-.*|x-amz-write-offset-bytes": "neither oracle has it",
    "x-amz-object-(ownership|annotation-directive|lock-event-hold.*)|x-amz-bucket-namespace": "neither oracle has it",
    "x-amz-copy-source-server-side-encryption-.*": "radosgw copies no encrypted object, and MinIO needs TLS for it",
    "max-buckets|bucket-region|x-amz-skip-destination-validation": "neither oracle has it",
}


def test_the_recorded_sequences_differ_only_as_listed_and_show_each_entry(shared_s3, store, cloud):
    campaign = themes.campaign(servers.loligo_side(shared_s3, cloud), {})
    for recording in recorded.load(themes.RECORDED):
        campaign.check(recording)

    if campaign.unlisted:
        pytest.fail(campaign.faults())
    assert not campaign.stale(), "these entries no longer differ, or have no recording"


def test_the_manual_has_the_list():
    known.check_page(ROOT / "docs/reference/compatibility-s3.md", known.load(themes.KNOWN))


def test_each_header_and_parameter_of_the_model_is_drawn():
    calls = [call for seed in range(10 * len(themes.ROTATION)) for call in themes.sequence(seed)[1]]
    drawn = {name.lower() for call in calls for part in ("headers", "query") for name in call.arguments.get(part, {})}
    model = botocore.session.get_session().get_service_model("s3")

    missed = set()
    for operation in {call.operation for call in calls} & set(model.operation_names):
        shape = model.operation_model(operation).input_shape
        for member in shape.members.values() if shape else []:
            if member.serialization.get("location") in ("header", "querystring"):
                missed.add(member.serialization["name"].lower())

    missed -= drawn | {"content-length"}
    assert not {name for name in missed if not any(re.fullmatch(pattern, name) for pattern in NOT_DRAWN)}
