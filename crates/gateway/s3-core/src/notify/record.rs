//! What a webhook gets: S3's event record, with the members that RADOS Gateway adds.

use super::topic::REGION;
use crate::clock;
use crate::request::encode_path;
use s3_store::notify::{Message, Topic};
use s3_store::records::tenant_of;
use serde_json::{Value, json};

fn pairs_json(pairs: &[(String, String)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "val": value})).collect()
}

/// The body of a message's request.
pub fn message_body(topic: &Topic, message: &Message) -> Value {
    let event = &message.event;
    let bucket = json!({
        "name": event.bucket,
        "ownerIdentity": {"principalId": topic.owner},
        "arn": format!("arn:aws:s3::{}:{}", tenant_of(&topic.owner), event.bucket),
        "id": format!("{:016x}", event.bucket_id),
    });
    let object = json!({
        // As in S3, whose consumers decode it like the value of a form.
        "key": encode_path(&event.key).replace("%20", "+"),
        "size": event.size,
        "eTag": event.etag,
        "versionId": event.version_id,
        "sequencer": format!("{:016X}", event.time),
        "metadata": pairs_json(&event.metadata),
        "tags": pairs_json(&event.tags),
    });

    let record = json!({
        "eventVersion": "2.2",
        "eventSource": "ceph:s3",
        "awsRegion": REGION,
        "eventTime": clock::iso(event.time / 1_000_000),
        "eventName": message.event_type.trim_start_matches("s3:"),
        "userIdentity": {"principalId": event.user},
        "requestParameters": {"sourceIPAddress": event.address},
        "responseElements": {"x-amz-request-id": format!("{:016X}", event.request_id), "x-amz-id-2": ""},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": message.notification,
            "bucket": bucket,
            "object": object,
        },
        "eventId": format!("{}.{:016x}.{}", event.time / 1_000_000_000, event.id, message.number),
        "opaqueData": topic.opaque_data,
    });
    json!({"Records": [record]})
}
