//! `PutObject`, and the steps that it shares with forms, copies, parts of uploads and Swift.
//!
//! [`put`] has three steps: [`attributes`] reads the headers, [`take_in`] streams the body into the cluster,
//! and [`commit`] makes it the key's latest version. No reader sees the data before the commit. If the
//! request fails or is dropped earlier, the [`UncommittedContent`] data becomes garbage.

use crate::acl;
use crate::call::{Call, Guarded, Right, Subject, acls_disabled};
use crate::checksum::{self, Algorithm, Digester};
use crate::crypto::{self, BLOCK, DataKey, TAG};
use crate::error::{Code, Error, Result};
use crate::ops::lifecycle::with_expiration;
use crate::ops::read::{REPEATED, entity_tags, quoted, with_checksum, with_encryption};
use crate::ops::settings::with_version;
use crate::ops::{lock, tags};
use crate::payload::Payload;
use crate::request::{Body, Request, decode, encode, encode_path, hex};
use crate::response::Response;
use crate::xml::Xml;
use bytes::Bytes;
use s3_store::records::{Bucket, ENFORCED, STANDARD};
use s3_store::{Attributes, Condition, Grant, Owner, Part, UncommittedContent, Usage, Version};
use std::rc::Rc;

/// The most that one request may write.
pub const BODY_BYTES_MAX: u64 = 5 << 30;
pub const META: &str = "x-amz-meta-";
/// Where a website sends those who ask for the object.
pub const REDIRECT_LOCATION: &str = "x-amz-website-redirect-location";
const HEADERS_BYTES_MAX: usize = 8 << 10;
const SALT_BYTES: usize = 16;

/// The headers that an object keeps, and that a GET sends back.
pub fn kept_headers(request: &Request) -> Result<Vec<(String, String)>> {
    let mut kept: Vec<(String, String)> = Vec::new();
    for (name, value) in &request.headers {
        let is_user_metadata = name.starts_with(META);
        if !is_user_metadata && !REPEATED.contains(&name.as_str()) && name != REDIRECT_LOCATION {
            continue;
        }

        // `aws-chunked` describes only the upload. The stored bytes are decoded.
        let mut value = value.clone();
        if name == "content-encoding" && value.contains("aws-chunked") {
            let codings = value.split(',').map(str::trim).filter(|coding| *coding != "aws-chunked");
            value = codings.collect::<Vec<_>>().join(", ");
        }

        // A form's fields arrive here as headers too, and no HTTP parser has checked those.
        if !is_valid_header(name, &value) {
            return Err(Error::invalid(format!("{name:?} or its value cannot be a header.")));
        }
        if value.is_empty() && !is_user_metadata {
            continue;
        }
        if name == REDIRECT_LOCATION
            && !["/", "http://", "https://"].iter().any(|start| value.starts_with(start))
        {
            return Err(Error::invalid(format!("{name} begins with /, http:// or https://.")));
        }

        match kept.iter_mut().find(|(known, _)| known == name) {
            Some((_, earlier)) => earlier.extend([",", &value]),
            None => kept.push((name.clone(), value)),
        }
    }

    let bytes: usize = kept.iter().map(|(name, value)| name.len() + value.len()).sum();
    if bytes > HEADERS_BYTES_MAX {
        let message = format!("An object's headers may have {HEADERS_BYTES_MAX} bytes.");
        return Err(Error::new(Code::MetadataTooLarge, message));
    }
    Ok(kept)
}

fn is_valid_header(name: &str, value: &str) -> bool {
    let is_token =
        name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte));
    let has_control = value.contains(|c: char| c.is_ascii_control() && c != '\t');
    is_token && !has_control
}

/// An ACL or tags that come with a new object need the same rights as if they were set later.
fn check_extra_rights(call: &Call, grants: &acl::Acl, owners: [&Owner; 2], has_tags: bool) -> Result<()> {
    let is_for_owner =
        |grant: &Grant| grant.name.is_some() && owners.iter().any(|owner| owner.id == grant.grantee);
    let has_acl = acl::has_grant_headers(&call.head)
        || call.head.header("x-amz-acl").is_some_and(|name| name != "private");

    if !grants.iter().flatten().all(is_for_owner) {
        call.check(call.subject(), "PutObjectAcl", Right::Bucket("WRITE"))?;
    } else if has_acl {
        // Any writer may hand its object to the bucket's owner.
        call.check_not_denied(call.subject(), "PutObjectAcl")?;
    }

    if has_tags {
        call.check(call.subject(), "PutObjectTagging", Right::Bucket("WRITE"))?;
    }
    Ok(())
}

/// The owner of a new object, by the bucket's setting of object ownership.
fn owner_of_new_object(call: &Call, bucket_owner: &Owner) -> Result<Owner> {
    let canned_acl = call.head.header("x-amz-acl");
    let is_for_bucket_owner = canned_acl == Some("bucket-owner-full-control");

    match call.bucket().ownership.as_deref() {
        Some(ENFORCED) => {
            let has_other_canned_acl = canned_acl.is_some() && !is_for_bucket_owner;
            if has_other_canned_acl || acl::has_grant_headers(&call.head) {
                return Err(acls_disabled());
            }
            Ok(bucket_owner.clone())
        }
        Some("BucketOwnerPreferred") if is_for_bucket_owner => Ok(bucket_owner.clone()),
        // In Swift an account owns all that is in its containers.
        _ if call.container_acl_allows(call.bucket(), "PutObject") => Ok(bucket_owner.clone()),
        _ => Ok(call.requester()),
    }
}

/// What a request's headers say about a new object, and the key that encrypts its data, if any.
pub async fn attributes(call: &Call) -> Result<(Attributes, Option<DataKey>)> {
    let head = &call.head;
    let bucket = call.bucket();

    let bucket_owner = call.bucket_owner().await?;
    let owner = owner_of_new_object(call, &bucket_owner)?;
    let grants = acl::from_headers(&call.store, head, &owner, &bucket_owner).await?.flatten();
    Call::check_acl(bucket, &grants)?;

    let (retention, legal_hold) = lock::requested(call).await?;

    let class = match head.header("x-amz-storage-class") {
        None | Some("") => STANDARD.to_owned(),
        Some(class) => class.to_owned(),
    };
    // The pool is not needed yet. The look-up refuses a class that the cluster lacks.
    call.store.data_pool(&class).await?;

    let (encryption, key) =
        DataKey::create(&*call.store.io, &call.master, head, bucket.is_encrypted)?.unzip();
    if bucket.blocks_customer_keys == Some(true) && encryption.as_ref().is_some_and(|kind| kind.is_customers)
    {
        return Err(Error::denied("The bucket blocks new objects with SSE-C."));
    }

    let headers = kept_headers(head)?;
    let tags = tags::checked(call.request_tags()?, tags::OF_OBJECT_MAX)?;
    check_extra_rights(call, &grants, [&owner, &bucket_owner], !tags.is_empty())?;

    let attributes =
        Attributes { owner, grants, headers, tags, class, retention, legal_hold, encryption, checksum: None };
    Ok((attributes, key))
}

/// What must hold of the version that the write replaces, at the moment of the commit.
pub fn condition(call: &Call) -> Condition {
    let matches = call.head.header("if-match").map(entity_tags);
    let differs = call.head.header("if-none-match").map(entity_tags);
    // If the policy has allowed the write by the old version's tags, these must not have changed since.
    let tags = call.existing.as_ref().map(|version| version.attributes.tags.clone());

    Condition { matches, differs, tags, ..Condition::default() }
}

/// Bytes that are to become an object or a part.
pub struct Intake<'a> {
    pub body: &'a mut dyn Body,
    pub length: Option<u64>,
    /// The request's digests are those of these bytes.
    pub is_requests: bool,
    pub class: &'a str,
    pub key: Option<&'a DataKey>,
    pub algorithm: Option<Algorithm>,
    /// Its number, if it is a part.
    pub number: Option<u32>,
}

fn too_large() -> Error {
    Error::new(Code::EntityTooLarge, "One request may write 5 GiB. Larger objects are uploaded in parts.")
}

/// Moves the body out of the call, so that it can be read while the call is borrowed.
pub fn take_body(call: &mut Call) -> Result<Payload> {
    let is_chunked = call.head.header("transfer-encoding").is_some();
    // A form's file ends at its boundary.
    let is_form = call.head.method == "POST";
    if call.payload.length.is_none() && !is_chunked && !is_form {
        return Err(Error::new(Code::MissingContentLength, "The request needs a Content-Length."));
    }

    let empty = Payload::plain(Box::new(Bytes::new()), Some(0), Rc::default());
    Ok(std::mem::replace(&mut call.payload, empty))
}

/// Streams a body into the cluster, encrypted if there is a key, and verifies its digests.
pub async fn take_in(call: &Call, intake: Intake<'_>) -> Result<(UncommittedContent, Part)> {
    let Intake { body, length, is_requests, class, key, algorithm, number } = intake;
    let is_part = number.is_some();
    let new_objects = if is_part { 0 } else { 1 };

    if length.is_some_and(|length| length > BODY_BYTES_MAX) {
        return Err(too_large());
    }
    call.store.check_quota(call.bucket(), Usage::of_row(&call.key, new_objects, length.unwrap_or(0))).await?;
    let mut reservation = call.store.reserve(call.bucket());

    // All parts of an upload have one data key, and each counts its blocks from zero. The salt gives each
    // part a key of its own, so that no nonce is used twice under one key.
    let salt = if key.is_some() && is_part {
        Bytes::from(crypto::random(&*call.store.io, SALT_BYTES))
    } else {
        Bytes::new()
    };
    let mut cipher = key.map(|key| key.cipher(&salt, 0));

    let stored_length = match length {
        Some(length) if key.is_some() => Some(length + length.div_ceil(BLOCK) * TAG),
        _ => length,
    };
    let mut writer = call.store.writer(call.bucket(), &call.key, class, stored_length).await?;

    let mut digester = Digester::new(algorithm);
    let mut block = Vec::new();
    let mut size = 0;
    while let Some(mut piece) = body.next().await? {
        size += piece.len() as u64;
        if size > BODY_BYTES_MAX {
            return Err(too_large());
        }
        reservation.grow_to(size).await?;

        digester.update(&piece);

        // Data is encrypted in blocks of one size, so that a range can be read without the rest.
        if let Some(cipher) = &mut cipher {
            while !piece.is_empty() {
                let count = piece.len().min(BLOCK as usize - block.len());
                block.extend_from_slice(&piece.split_to(count));
                if block.len() == BLOCK as usize {
                    cipher.seal(&mut block);
                    writer.write(&block).await?;
                    block.clear();
                }
            }
        }
        // After encryption the piece is empty. The call then still renews the writer's lease.
        writer.write(&piece).await?;
    }
    if let Some(cipher) = &mut cipher
        && !block.is_empty()
    {
        cipher.seal(&mut block);
        writer.write(&block).await?;
    }

    let (mut md5, checksum) = digester.finish(is_requests.then_some(&call.head), body)?;

    if let Some(key) = key {
        md5 = key.mask_etag(md5);
    }
    let part = Part { number: number.unwrap_or(1), size, md5, checksum, salt, ..Part::default() };
    let uncommitted =
        if is_part { writer.finish_part(part.clone()).await? } else { writer.finish(part.clone()).await? };
    Ok((uncommitted, part))
}

/// The bucket as it counts for a commit. Its settings, rights or owner may have changed during a long upload.
async fn bucket_now(call: &Call, uncommitted: &UncommittedContent) -> Result<Rc<Bucket>> {
    if !uncommitted.is_large() && !call.is_stale() {
        return Ok(call.bucket().clone());
    }

    let bucket = call.store.reload(call.bucket()).await?;
    if bucket != *call.bucket() {
        let reloaded = Guarded::new(bucket.clone(), call.target.is_hidden)?;
        let subject = Subject { of: &reloaded, ..call.subject() };
        call.check(subject, "PutObject", Right::Bucket("WRITE"))?;
    }
    Ok(bucket)
}

/// Makes uncommitted data the latest version of the call's key.
pub async fn commit(call: &Call, mut version: Version, uncommitted: UncommittedContent) -> Result<Version> {
    let bucket = bucket_now(call, &uncommitted).await?;
    if version.attributes.retention.is_none() {
        version.attributes.retention = lock::by_default(&call.store, &bucket).await?;
    }

    // Quotas are charged only now. A gateway remembers a charge for seconds, and uploads may take longer.
    let inline_bytes = if uncommitted.is_large() { 0 } else { version.size };
    let in_index = inline_bytes + version.attributes.metadata_bytes();
    call.store.admit(&bucket, Usage::of_row(&call.key, 1, version.size).with_index_bytes(in_index)).await?;

    Ok(call.store.put(&bucket, &call.key, version, uncommitted, &condition(call)).await?)
}

pub fn version_of(part: Part, attributes: Attributes) -> Version {
    Version {
        size: part.size,
        etag: hex(&part.md5),
        attributes: Attributes { checksum: part.checksum, ..attributes },
        ..Version::default()
    }
}

/// Adds the headers that tell of a new version.
pub fn announce(call: &Call, response: Response, version: &Version) -> Response {
    let response = with_version(response, call.bucket(), version);
    let response = with_encryption(response, &call.head, &version.attributes);
    with_expiration(response, call.bucket(), &call.key, version)
}

/// The URL of the call's object, by the scheme and host under which the client has reached the gateway.
pub fn location(call: &Call) -> String {
    let scheme = if call.head.is_tls { "https" } else { "http" };
    let origin = call.head.header("host").map(|host| format!("{scheme}://{host}")).unwrap_or_default();
    let key = encode_path(&call.key);

    // Where the host names the bucket, a form's path is empty, and an upload's is its key.
    let is_form = call.head.parameter("uploadId").is_none();
    let hosted_path = format!("/{}", if is_form { "" } else { &call.key });
    if decode(&call.head.path).is_ok_and(|path| path == hosted_path) {
        return format!("{origin}/{key}");
    }

    match call.bucket().split_name() {
        ("", bucket) => format!("{origin}/{bucket}/{key}"),
        (tenant, bucket) => format!("{origin}/{}:{}/{key}", encode(tenant), encode(bucket)),
    }
}

/// `PutObject`. The gateway has checked the signature and the right to write.
pub async fn put(call: &mut Call) -> Result<Response> {
    let mut body = take_body(call)?;
    let (attributes, key) = attributes(call).await?;
    let algorithm = Algorithm::requested(&call.head)?;

    let intake = Intake {
        length: body.length,
        body: &mut body,
        is_requests: true,
        class: &attributes.class,
        key: key.as_ref(),
        algorithm,
        number: None,
    };
    let (uncommitted, part) = take_in(call, intake).await?;

    let version = commit(call, version_of(part, attributes), uncommitted).await?;

    let checksum = version.attributes.checksum.as_ref();
    let response = Response::empty(200).with("etag", quoted(&version.etag));
    let response = with_checksum(response, checksum, 0);
    let response = response.with_some("x-amz-checksum-type", checksum.map(checksum::type_name));
    Ok(announce(call, response, &version))
}

/// `PostObject`. The form's fields are the request's headers by now, and its file is the body.
pub async fn post(call: &mut Call) -> Result<Response> {
    let mut response = put(call).await?;

    let head = &call.head;
    let etag = response.answer.header("etag").unwrap_or_default().to_owned();
    let (_tenant, bucket) = call.bucket().split_name();
    let key = &call.key;
    let location = location(call);

    let redirect = head.header("success_action_redirect").or(head.header("redirect"));
    if let Some(url) = redirect
        && url.starts_with("http")
    {
        let separator = if url.contains('?') { '&' } else { '?' };
        let target = format!("{url}{separator}bucket={bucket}&key={}&etag={}", encode(key), encode(&etag));
        response.answer.status = 303;
        return Ok(response.with("location", target));
    }

    let requested_status = head.header("success_action_status").and_then(|text| text.parse::<u16>().ok());
    response.answer.status = requested_status.filter(|status| matches!(status, 200 | 201)).unwrap_or(204);
    if response.answer.status == 201 {
        let mut xml = Xml::bare("PostResponse");
        xml.put("Location", &location).put("Bucket", bucket).put("Key", key).put("ETag", etag);
        response.answer.body = xml.finish().into();
        response = response.with("content-type", "application/xml");
    }
    Ok(response.with("location", location))
}
