//! Checking the manifests of new large objects. `large_objects` reads them.

use crate::call::{Call, Right, Subject};
use crate::error::{Code, Error, Result};
use crate::large_objects::{self, AT_ONCE, DYNAMIC, ManifestEntry, STATIC, split_path};
use crate::request::{check_key, decode, hex};
use futures_util::{StreamExt, TryStreamExt, stream};
use md5::{Digest, Md5};
use serde::Deserialize;

pub const SEGMENTS_MAX: usize = 1000;
pub const BYTES_MAX: usize = 2 << 20;

/// A segment as a client names it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requested {
    path: String,
    etag: Option<String>,
    size_bytes: Option<u64>,
}

pub fn parse(body: &[u8]) -> Result<Vec<Requested>> {
    let segments: Vec<Requested> = serde_json::from_slice(body)
        .map_err(|error| Error::invalid(format!("The manifest is no list of segments: {error}.")))?;
    if !(1..=SEGMENTS_MAX).contains(&segments.len()) {
        return Err(Error::invalid(format!("A manifest has 1 to {SEGMENTS_MAX} segments.")));
    }

    for segment in &segments {
        check_key(split_path(&segment.path).1)?;
    }
    Ok(segments)
}

async fn check_bucket(call: &Call) -> Result<()> {
    if call.bucket().lock.is_some() {
        let message =
            "A bucket with object lock takes no manifest, since a lock would not protect its segments.";
        return Err(Error::new(Code::InvalidBucketState, message));
    }
    Ok(call.store.require_level_4("A large object").await?)
}

async fn verify(call: &Call, requested: &Requested) -> Result<ManifestEntry> {
    let Requested { path, etag, size_bytes } = requested;
    let (container, name) = split_path(path);
    let refusal = |problem| Error::invalid(format!("The segment {path} {problem}."));

    let found = large_objects::open_segment(call, call.bucket(), path).await?;
    let (bucket, version) = found.ok_or_else(|| refusal("does not exist"))?;
    if bucket.id == call.bucket().id && name == call.key {
        return Err(refusal("would be replaced by its own manifest"));
    }
    if large_objects::is_manifest(&version) {
        return Err(refusal("is a large object itself"));
    }
    if etag.as_ref().is_some_and(|etag| etag.trim_matches('"') != version.etag) {
        return Err(refusal("has another ETag"));
    }
    if size_bytes.is_some_and(|size| size != version.size) {
        return Err(refusal("has another size"));
    }

    Ok(ManifestEntry { name: format!("/{container}/{name}"), hash: version.etag, bytes: version.size })
}

/// A static manifest whose segments were found as it describes them.
pub struct Verified {
    pub json: Vec<u8>,
    pub etag: String,
    /// The header that it is stored with.
    pub mark: (String, String),
}

pub async fn verify_static(call: &Call, body: &[u8]) -> Result<Verified> {
    check_bucket(call).await?;

    let requested = parse(body)?;
    let checks = stream::iter(&requested).map(|segment| verify(call, segment));
    let entries: Vec<ManifestEntry> = checks.buffered(AT_ONCE).try_collect().await?;

    let size: u64 = entries.iter().map(|entry| entry.bytes).sum();
    let etag = hex(&Md5::digest(String::from_iter(entries.iter().map(|entry| entry.hash.as_str()))));
    let json = serde_json::to_vec(&entries).expect("entries are texts and numbers");
    Ok(Verified { json, mark: (STATIC.to_owned(), format!("{size} {etag}")), etag })
}

/// The header to store, if the request makes a dynamic manifest.
pub async fn dynamic_mark(call: &Call) -> Result<Option<(String, String)>> {
    let Some(value) = call.head.header(DYNAMIC).filter(|value| !value.is_empty()) else { return Ok(None) };
    let path = decode(value)?;
    let (container, prefix) = split_path(&path);
    if prefix.is_empty() || path.len() > 2 * crate::request::KEY_BYTES_MAX {
        return Err(Error::invalid(format!("{DYNAMIC} is CONTAINER/PREFIX.")));
    }
    check_bucket(call).await?;

    // A guest must not plant a manifest by which the owner would later hand out a private container.
    if call.user_id() != Some(&call.bucket().owner) {
        let of = large_objects::open_container(call, call.bucket(), container).await?;
        let subject = Subject { of: &of, key: "", version: None, id: None, prefix: Some(prefix) };
        call.check(subject, "ListBucket", Right::Bucket("READ"))?;
    }
    Ok(Some((DYNAMIC.to_owned(), value.to_owned())))
}
