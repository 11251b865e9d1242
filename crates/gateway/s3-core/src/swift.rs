//! Swift's accounts, containers and objects: users, their buckets, and the same objects.
//!
//! Requests are turned into S3's where the two differ only in names. `inputs` has refused what Swift
//! has beyond that.

use crate::call::{Call, Right, Subject};
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::ops::write::META;
use crate::ops::{buckets, delete, read, settings, write};
use crate::request::Head;
use crate::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use s3_store::records::{Bucket, User};
use s3_store::registry::{Update, key};
use s3_store::{Attributes, Condition, Query};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Begins Swift's paths. An account's is this, `AUTH_` and its project's id.
pub const SWIFT_ROOT: &str = "/swift/v1/";
const OBJECT_META: &str = "x-object-meta-";
const PAGE_MAX: usize = 10_000;
const METADATA_BYTES_MAX: usize = 8 << 10;

/// Gives a request S3's headers.
pub fn translate(head: &mut Head) -> Result<()> {
    for (name, value) in &mut head.request.headers {
        if let Some(rest) = name.strip_prefix(OBJECT_META) {
            *name = format!("{META}{rest}");
        } else if name == "etag" {
            let md5 = u128::from_str_radix(value.trim_matches('"'), 16)
                .map_err(|_| Error::invalid("ETag is an MD5 in hex."))?;
            (*name, *value) = ("content-md5".to_owned(), STANDARD.encode(md5.to_be_bytes()));
        }
    }

    Ok(())
}

fn to_swift_headers(mut response: Response) -> Response {
    for (name, value) in &mut response.answer.headers {
        if let Some(rest) = name.strip_prefix(META) {
            *name = format!("{OBJECT_META}{rest}");
        } else if name == "etag" {
            *value = value.trim_matches('"').to_owned();
        }
    }

    response
}

/// Applies `X-KIND-Meta-*` and `X-Remove-KIND-Meta-*`.
fn update_metadata(head: &Head, kind: &str, metadata: &mut BTreeMap<String, String>) -> Result<()> {
    for (name, value) in &head.headers {
        match (
            name.strip_prefix(&format!("x-{kind}-meta-")),
            name.strip_prefix(&format!("x-remove-{kind}-meta-")),
        ) {
            (Some(name), _) if !value.is_empty() => _ = metadata.insert(name.to_owned(), value.clone()),
            (Some(name), _) | (_, Some(name)) => _ = metadata.remove(name),
            _ => {}
        }
    }

    let fits =
        metadata.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() <= METADATA_BYTES_MAX;
    if fits { Ok(()) } else { Err(Error::invalid(format!("Metadata may have {METADATA_BYTES_MAX} bytes."))) }
}

fn with_metadata(response: Response, kind: &str, metadata: &BTreeMap<String, String>) -> Response {
    metadata
        .iter()
        .fold(response, |response, (name, value)| response.with(&format!("x-{kind}-meta-{name}"), value))
}

/// Whether a listing is JSON, and not lines.
fn wants_json(head: &Head) -> Result<bool> {
    if let Some(format) = head.given("format") {
        return Ok(format.eq_ignore_ascii_case("json"));
    }

    let accept = head.header("accept").unwrap_or_default();
    let accepts_lines =
        accept.is_empty() || ["text/plain", "text/*", "*/*"].iter().any(|of| accept.contains(of));
    match accept.contains("application/json") {
        false if !accepts_lines => Err(Error::new(Code::NotAcceptable, "A listing is JSON or plain text.")),
        is_json => Ok(is_json),
    }
}

/// Entries by name, as JSON or as lines.
fn listing(head: &Head, mut entries: Vec<(String, Value)>) -> Result<Response> {
    entries.retain(|(name, _)| head.given("end_marker").is_none_or(|end| name.as_str() < end));
    if wants_json(head)? {
        let json = Value::from_iter(entries.into_iter().map(|entry| entry.1));
        return Ok(Response::text(200, "application/json; charset=utf-8", json.to_string()));
    }

    let status = if entries.is_empty() { 204 } else { 200 };
    let lines = entries.into_iter().map(|(name, _)| name + "\n").collect();
    Ok(Response::text(status, "text/plain; charset=utf-8", lines))
}

fn query(head: &Head) -> Result<Query<'_>> {
    let [prefix, delimiter, marker] =
        ["prefix", "delimiter", "marker"].map(|name| head.parameter(name).unwrap_or_default());
    Ok(Query {
        prefix,
        delimiter,
        marker: (marker, None),
        max: head.number("limit")?.unwrap_or(PAGE_MAX).min(PAGE_MAX),
    })
}

fn time(time: u64) -> String {
    clock::iso(time).replace('Z', "000")
}

pub async fn head_account(call: &mut Call) -> Result<Response> {
    let user = call.who.user.clone().unwrap_or_default();
    let usage = call.store.usage_of(&user.id).await?;
    let count = call.store.registry.get::<u64>(&key::count(&user.id)).await?;
    let response = Response::empty(204).with("x-account-container-count", count.map_or(0, |count| *count));
    let response =
        response.with("x-account-object-count", usage.objects).with("x-account-bytes-used", usage.bytes);
    Ok(with_metadata(response, "account", &user.metadata))
}

pub async fn get_account(call: &mut Call) -> Result<Response> {
    let query = query(&call.head)?;
    // No container's name has a slash, so that delimiter changes nothing.
    if !["", "/"].contains(&query.delimiter) {
        return Err(Error::not_implemented("A delimiter in the listing of an account"));
    }

    let mut entries = Vec::new();
    for (name, created) in buckets::page(call, query.prefix, query.marker.0, query.max).await?.0 {
        let usage = match async { call.store.usage(&*call.store.bucket(&call.full_name(&name)).await?).await }
            .await
        {
            Err(s3_store::Error::NoSuchBucket) => continue,
            usage => usage?,
        };
        entries.push((name.clone(), json!({"name": name, "count": usage.objects, "bytes": usage.bytes, "last_modified": time(created)})));
    }
    listing(&call.head, entries)
}

pub async fn post_account(call: &mut Call) -> Result<Response> {
    let call = &*call;
    let key = key::user(call.user_id().unwrap_or_default());
    let apply = async |update: &mut Update<'_>| {
        let mut user: User = update.get(&key).await?.ok_or(s3_store::Error::NoSuchUser)?;
        update_metadata(&call.head, "account", &mut user.metadata).map(|()| update.put(&key, &user))
    };
    call.store.registry.update(apply).await.map(|()| Response::empty(204))
}

pub async fn put_container(call: &mut Call) -> Result<Response> {
    let mut template = Bucket::default();
    update_metadata(&call.head, "container", &mut template.metadata)?;
    match buckets::make(call, template).await {
        Ok(true) => return Ok(Response::empty(201)),
        Err(error) if error.code.status() != 409 => return Err(error),
        _ => {}
    }

    call.target = call.open_bucket(&call.bucket_name, "").await?;
    call.check(call.subject(), "PutBucketTagging", Right::Owner)?;
    post_container(call).await.map(|_| Response::empty(202))
}

pub async fn post_container(call: &mut Call) -> Result<Response> {
    // `inputs` allows only `false`, which is true of a bucket without versions.
    if call.head.header("x-versions-enabled").is_some() && call.bucket().versioning == Some(true) {
        return Err(Error::not_implemented("Suspending a bucket's versioning by Swift"));
    }

    call.store
        .update_bucket(call.bucket(), &|bucket| {
            update_metadata(&call.head, "container", &mut bucket.metadata)
        })
        .await?;
    Ok(Response::empty(204))
}

pub async fn head_container(call: &mut Call) -> Result<Response> {
    let usage = call.store.usage(call.bucket()).await?;
    let response = Response::empty(204)
        .with("x-container-object-count", usage.objects)
        .with("x-container-bytes-used", usage.bytes);
    Ok(with_metadata(response, "container", &call.bucket().metadata))
}

pub async fn get_container(call: &mut Call) -> Result<Response> {
    let entries = call.store.list_objects(call.bucket(), query(&call.head)?).await?.entries.into_iter().map(|entry| {
        let json = entry.item.map_or(json!({"subdir": entry.name}), |version| {
            let media_type = version.attributes.headers.iter().find(|(name, _)| name == "content-type");
            json!({
                "name": entry.name, "hash": version.etag, "bytes": version.size, "last_modified": time(version.modified),
                "content_type": media_type.map_or("binary/octet-stream", |(_, value)| value),
            })
        });
        (entry.name, json)
    });
    Ok(with_metadata(listing(&call.head, entries.collect())?, "container", &call.bucket().metadata))
}

pub async fn put_object(call: &mut Call) -> Result<Response> {
    let mut response = write::put(call).await.map_err(|error| match error.code {
        Code::BadDigest => Error { code: Code::SwiftBadDigest, ..error },
        _ => error,
    })?;
    response.answer.status = 201;
    Ok(to_swift_headers(response))
}

pub async fn get_object(call: &mut Call) -> Result<Response> {
    read::get(call).await.map(to_swift_headers)
}

/// Replaces the user's metadata, and the other headers that it names. The store refuses it under a lock.
pub async fn post_object(call: &mut Call) -> Result<Response> {
    // S3 never changes a version's metadata. Losing it for good takes the right to delete that version.
    if call.bucket().versioning.is_some() {
        let version = call.version();
        let subject = Subject { version: Some(version), id: Some(version.version_id()), ..call.subject() };
        call.check(subject, "DeleteObjectVersion", Right::Owner)?;
    }

    let new = write::kept_headers(&call.head)?;
    let change = |attributes: &mut Attributes| {
        attributes
            .headers
            .retain(|(name, _)| !name.starts_with(META) && new.iter().all(|(other, _)| other != name));
        attributes.headers.extend(new.iter().cloned());
        Ok(())
    };
    settings::update_object(call, ("PutObject", Right::Owners), 202, &change).await
}

pub async fn delete_object(call: &mut Call) -> Result<Response> {
    delete::one(call, &call.key, None, Condition::default()).await?.ok_or(s3_store::Error::NoSuchKey)?;
    Ok(Response::empty(204))
}
