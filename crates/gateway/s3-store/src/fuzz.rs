//! Fuzz target: the records of indexes and of the registry, as a damaged pool may give them.

use crate::lifecycle::expiration;
use crate::notify::{Message, OutboxEntry, QueueState, Topic};
use crate::records::{Bucket, Config, LifecycleRule, Tombstone, User};
use crate::usage::Traffic;
use crate::version::{
    Attributes, Blob, Checksum, Encryption, Grant, Part, Retention, Upload, Version, VersionId,
};
use bytes::Bytes;
use cls::s3::{decode, encode};
use denc::{Decode, Encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fmt::Debug;

fn sample_version() -> Version {
    let attributes = Attributes {
        grants: Some(vec![Grant { grantee: "a".into(), name: Some("A".into()), permission: "READ".into() }]),
        headers: vec![("content-type".into(), "text/plain".into())],
        tags: vec![("a".into(), "b".into())],
        retention: Some(Retention { is_compliance: true, until: 2 }),
        legal_hold: Some(false),
        encryption: Some(Encryption { is_customers: false, sealed_key: "key".into() }),
        checksum: Some(Checksum { algorithm: "CRC32".into(), is_composite: false, digest: "abcd".into() }),
        ..Attributes::default()
    };
    Version { modified: 1, size: 3, etag: "0".into(), attributes, ..Version::default() }
}

fn sample_bucket() -> Bucket {
    let rule = LifecycleRule { is_enabled: true, days: Some(1), ..LifecycleRule::default() };
    Bucket { name: "tenant/bucket".into(), lifecycle: vec![rule], ..Bucket::default() }
}

fn to_json(record: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(record).expect("keys are text")
}

/// Inputs to start from: a record of each kind.
pub fn samples() -> Vec<Vec<u8>> {
    let version = sample_version();
    let upload = Upload { attributes: version.attributes.clone(), ..Upload::default() };
    let part = Part { size: 3, blob: Blob { length: 3, chunk: 2, ..Blob::default() }, ..Part::default() };
    let usage = BTreeMap::from([("GetObject".to_owned(), Traffic::default())]);

    vec![
        encode(&version).to_vec(),
        encode(&upload).to_vec(),
        encode(&part).to_vec(),
        encode(&vec![part]).to_vec(),
        encode(&usage).to_vec(),
        encode(&OutboxEntry { targets: vec![Default::default()], ..OutboxEntry::default() }).to_vec(),
        encode(&Message::default()).to_vec(),
        encode(&QueueState::default()).to_vec(),
        to_json(&Topic::default()),
        to_json(&sample_bucket()),
        to_json(&User::default()),
        to_json(&Config::default()),
        to_json(&Tombstone::default()),
    ]
}

/// A record of an index. One that decodes must survive being stored again.
fn index_record<T: Decode + Encode + PartialEq + Debug>(bytes: &Bytes) -> Option<T> {
    let record: T = decode(bytes).ok()?;
    assert_eq!(decode::<T>(&encode(&record)).ok().as_ref(), Some(&record));
    Some(record)
}

/// The same for a record of the registry.
fn registry_record<T: DeserializeOwned + Serialize + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let record: T = serde_json::from_slice(bytes).ok()?;
    assert_eq!(serde_json::from_slice::<T>(&to_json(&record)).ok().as_ref(), Some(&record));
    Some(record)
}

/// Reads the input as each kind of record, and computes with it as the store does. Nothing may panic.
pub fn fuzz_records(data: &[u8]) {
    let bytes = Bytes::copy_from_slice(data);
    if let Some(version) = index_record::<Version>(&bytes) {
        assert_eq!(VersionId::parse(&version.version_id().to_string()), Some(version.version_id()));
        assert!(version.lock_allows(&version.attributes, 1, false));
        expiration(&sample_bucket(), "key", &version);
    }
    for part in index_record::<Vec<Part>>(&bytes).unwrap_or_default() {
        part.blob.object(part.blob.chunks());
    }
    index_record::<Upload>(&bytes);
    index_record::<Part>(&bytes);
    index_record::<OutboxEntry>(&bytes);
    index_record::<Message>(&bytes);
    index_record::<QueueState>(&bytes);
    index_record::<BTreeMap<String, Traffic>>(&bytes);

    if let Some(bucket) = registry_record::<Bucket>(data) {
        expiration(&bucket, bucket.split_name().1, &sample_version());
    }
    registry_record::<Topic>(data);
    registry_record::<User>(data);
    registry_record::<Config>(data);
    registry_record::<Tombstone>(data);
}
