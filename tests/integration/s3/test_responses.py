"""Compares the gateway's responses with the recorded ones of MinIO and radosgw.

The status and error code must be those of a peer. Each header and element that such a peer sends must then have the value
that one of them gives it, or be absent at one. Anything else needs its reason in DIFFERENCES.
"""

import fnmatch
import json
from pathlib import Path

from harness import s3_transcript

# Patterns of "REQUEST: FACT".
DIFFERENCES = {
    "put tags*: outcome": "204 for 200, as in earlier releases; the body is empty in both",
    "put one tag twice: outcome": "the peers disagree, and botocore's model names InvalidTag",
    "copy *: /Error/[BK]*": "a copy has two buckets and keys, so its errors name none",
    "copy if it matches another: [el]*": "only MinIO describes the source in this refusal",
    "get the bytes 4-2: outcome": "HTTP lets a server ignore an invalid range",
    "get the bytes -8 of nothing: outcome": "HTTP calls it satisfiable, and MinIO's 206 has an invalid Content-Range",
    "list v? encoded: */Key": "all three decode alike; s3-tests want %20 for a blank, and / as it is",
    "list v2 encoded: */Prefix": "all three decode alike",
    "complete, again: */ETag": "it is quoted as in the first response; radosgw quotes neither",
    "get a part beyond the end: outcome": "the peers disagree, and s3-tests want 400 InvalidPart",
    "get the unset retention: outcome": "the peers disagree: it has radosgw's status and MinIO's code",
}


def recorded(peer):
    lines = (Path(__file__).parent / f"golden/{peer}.jsonl").read_text().splitlines()
    return dict(map(json.loads, lines))


def differing_facts(ours, theirs):
    alike = [response for response in theirs if response["outcome"] == ours["outcome"]]
    if not alike:
        return ["outcome"]
    return [fact for fact in sorted(set().union(*alike)) if all(response.get(fact) != ours.get(fact) for response in alike)]


def test_each_response_is_that_of_a_peer_or_differs_for_a_reason(store):
    peers = [recorded("minio"), recorded("radosgw")]
    responses = s3_transcript.take()
    for peer in peers:
        assert peer.keys() == responses.keys(), "record the peers again: see tests/clients/s3/peers.sh"

    faults = []
    unused = set(DIFFERENCES)
    for name, ours in responses.items():
        theirs = [peer[name] for peer in peers]
        for fact in differing_facts(ours, theirs):
            reasons = {pattern for pattern in DIFFERENCES if fnmatch.fnmatchcase(f"{name}: {fact}", pattern)}
            unused -= reasons
            if not reasons:
                faults.append(f"{name}: {fact} is {ours.get(fact)!r}, and at the peers {[peer.get(fact) for peer in theirs]}")

    assert not faults, "\n".join(faults)
    assert not unused, "these no longer differ"
