//! Between Swift's headers and statuses and those of S3.

use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::large_objects::{DYNAMIC, split_path};
use crate::ops::write::META;
use crate::request::{Head, check_key, decode, encode_path};
use crate::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Begins Swift's paths. An account's is this, `AUTH_` and its project's id.
pub const SWIFT_ROOT: &str = "/swift/v1/";
/// The one storage policy.
pub const POLICY: &str = "default";
pub const OBJECT_META: &str = "x-object-meta-";
pub const COPY_FROM: &str = "x-copy-from";
pub const JSON: &str = "application/json; charset=utf-8";
pub const PLAIN: &str = "text/plain; charset=utf-8";

/// The container and the object that a header names.
pub fn object_in(call: &Call, header: &str) -> Result<(String, String)> {
    let path = decode(call.head.header(header).unwrap_or_default())?;
    let (container, name) = split_path(&path);
    if name.is_empty() {
        return Err(Error::new(Code::PreconditionFailed, format!("{header} is CONTAINER/OBJECT.")));
    }

    check_key(name)?;
    Ok((container.to_owned(), name.to_owned()))
}

/// Gives a request S3's headers. A COPY becomes a request about its destination.
pub fn translate(call: &mut Call) -> Result<()> {
    if call.head.method == "COPY" {
        let source = encode_path(&format!("{}/{}", call.bucket_name, call.key));
        (call.bucket_name, call.key) = object_in(call, "destination")?;
        call.head.request.headers.push((COPY_FROM.to_owned(), source));
    }

    for (name, _) in &mut call.head.request.headers {
        if let Some(rest) = name.strip_prefix(OBJECT_META) {
            *name = format!("{META}{rest}");
        }
    }

    if let Some(etag) = call.head.header("etag") {
        let md5 = u128::from_str_radix(etag.trim_matches('"'), 16)
            .map_err(|_| Error::invalid("ETag is an MD5 in hex."))?;
        call.head.request.headers.push(("content-md5".to_owned(), STANDARD.encode(md5.to_be_bytes())));
    }
    Ok(())
}

/// For a `credential` that covers only a method and a path. Its changes reach no other objects, and set no
/// ACLs or locks of S3.
pub fn check_stays_at_path(head: &Head, credential: &str) -> Result<()> {
    if ["GET", "HEAD"].contains(&head.method.as_str()) {
        return Ok(());
    }

    let reaches_further = |name: &&str| {
        name.starts_with("x-amz-") || [COPY_FROM, DYNAMIC, "multipart-manifest", "bulk-delete"].contains(name)
    };
    match head.headers.iter().chain(&head.parameters).map(|(name, _)| name.as_str()).find(reaches_further) {
        Some(name) => Err(Error::invalid(format!("{credential} does not allow {name}."))),
        None => Ok(()),
    }
}

/// Compares the request's `ETag` with one that is not the digest of its body.
pub fn check_etag(call: &Call, etag: &str) -> Result<()> {
    match call.head.header("etag") {
        Some(sent) if !sent.trim_matches('"').eq_ignore_ascii_case(etag) => {
            Err(Error::new(Code::BadDigest, format!("The object's ETag would be {etag}.")))
        }
        _ => Ok(()),
    }
}

/// A time as `X-Timestamp` has it.
pub fn timestamp(time: u64) -> String {
    format!("{}.{:03}00", time / 1000, time % 1000)
}

pub fn needs_token() -> Error {
    Error::new(Code::Unauthorized, "Swift needs a token of the cloud in X-Auth-Token.")
}

/// An error with the status that Swift has for it. Only an account's members learn which containers it lacks.
pub fn translate_error(call: &Call, error: Error) -> Error {
    let is_anonymous = call.who.user.is_none();
    let is_guest = call.user_id() != Some(&call.swift.account);

    match error.code {
        Code::AccessDenied | Code::NoSuchBucket if is_anonymous => needs_token(),
        Code::AccessDenied | Code::NoSuchBucket if is_guest => {
            Error::denied("The token is of another project than the account, and no ACL allows this request.")
        }
        Code::BadDigest => Error { code: Code::SwiftBadDigest, ..error },
        Code::BucketNotEmpty => Error::new(
            error.code,
            "There was a conflict when trying to complete your request. The container is not empty.",
        ),
        _ => error,
    }
}

/// Adds what each response of Swift has. `id` is the request's.
pub fn finish(mut response: Response, id: &str, now: u64) -> Response {
    for (name, _) in &mut response.answer.headers {
        if let Some(rest) = name.strip_prefix(META) {
            *name = format!("{OBJECT_META}{rest}");
        }
    }

    // A cache would take the type of a 304 for the object's.
    if response.answer.header("content-type").is_none() && response.answer.status != 304 {
        response = response.with("content-type", PLAIN);
    }

    let transaction = format!("tx{:0>21}-{:010x}", id.to_ascii_lowercase(), now / 1000);
    response.with("x-trans-id", &transaction).with("x-openstack-request-id", transaction)
}
