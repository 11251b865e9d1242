//! Writing objects: what a request says about one, its bytes, and the commit.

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
use crate::request::{Body, Request, encode, hex};
use crate::response::Response;
use crate::xml::Xml;
use bytes::Bytes;
use s3_store::records::{Bucket, ENFORCED, STANDARD};
use s3_store::{Attributes, Condition, Grant, Owner, Part, Staged, Version};
use std::rc::Rc;

/// Of one request.
pub const BODY_BYTES_MAX: u64 = 5 << 30;
pub const META: &str = "x-amz-meta-";
const HEADERS_BYTES_MAX: usize = 8 << 10;

/// The headers that an object keeps.
pub fn kept_headers(request: &Request) -> Result<Vec<(String, String)>> {
    let mut kept: Vec<(String, String)> = Vec::new();
    for (name, value) in
        request.headers.iter().filter(|(name, _)| name.starts_with(META) || REPEATED.contains(&name.as_str()))
    {
        let mut value = value.clone();
        if name == "content-encoding" && value.contains("aws-chunked") {
            value = Vec::from_iter(value.split(',').map(str::trim).filter(|coding| *coding != "aws-chunked"))
                .join(", ");
        }
        let is_token =
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte));
        match kept.iter_mut().find(|(known, _)| known == name) {
            _ if !is_token || value.contains(|c: char| c.is_ascii_control() && c != '\t') => {
                return Err(Error::invalid(format!("{name:?} or its value cannot be a header.")));
            }
            _ if value.is_empty() && !name.starts_with(META) => {}
            Some((_, first)) => first.extend([",", &value]),
            None => kept.push((name.clone(), value)),
        }
    }
    if kept.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > HEADERS_BYTES_MAX {
        return Err(Error::new(
            Code::MetadataTooLarge,
            format!("An object's headers may have {HEADERS_BYTES_MAX} bytes."),
        ));
    }
    Ok(kept)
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

/// What a request says about a new object, and the key of its data.
pub async fn attributes(call: &Call) -> Result<(Attributes, Option<DataKey>)> {
    let (head, bucket, bucket_owner) = (&call.head, call.bucket(), call.bucket_owner().await?);
    let (canned, given) = (head.header("x-amz-acl"), Some("bucket-owner-full-control"));
    let owner = match bucket.ownership.as_deref() {
        Some(ENFORCED) if canned.is_some() && canned != given || acl::has_grant_headers(head) => {
            return Err(acls_disabled());
        }
        Some(ENFORCED) => bucket_owner.clone(),
        Some("BucketOwnerPreferred") if canned == given => bucket_owner.clone(),
        _ => call.requester(),
    };
    let grants = acl::from_headers(&call.store, head, &owner, &bucket_owner).await?.flatten();
    Call::check_acl(bucket, &grants)?;
    let (retention, legal_hold) = lock::requested(call)?;
    let class =
        head.header("x-amz-storage-class").filter(|class| !class.is_empty()).unwrap_or(STANDARD).to_owned();
    call.store.data_pool(&class).await?;
    let (encryption, key) =
        DataKey::create(&*call.store.io, &call.master, head, bucket.is_encrypted)?.unzip();
    let (headers, tags) = (kept_headers(head)?, tags::checked(call.request_tags()?, tags::OF_OBJECT_MAX)?);
    check_extra_rights(call, &grants, [&owner, &bucket_owner], !tags.is_empty())?;
    Ok((
        Attributes { owner, grants, headers, tags, class, retention, legal_hold, encryption, checksum: None },
        key,
    ))
}

pub fn condition(call: &Call) -> Condition {
    let [matches, differs] =
        ["if-match", "if-none-match"].map(|name| call.head.header(name).map(entity_tags));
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

/// The request's body, which must end where the request says.
pub fn take_body(call: &mut Call) -> Result<Payload> {
    if call.payload.length.is_none()
        && call.head.header("transfer-encoding").is_none()
        && call.head.method != "POST"
    {
        return Err(Error::new(Code::MissingContentLength, "The request needs a Content-Length."));
    }
    Ok(std::mem::replace(&mut call.payload, Payload::plain(Box::new(Bytes::new()), Some(0), Rc::default())))
}

pub async fn take_in(call: &Call, intake: Intake<'_>) -> Result<(Staged, Part)> {
    let Intake { body, length, key, number, .. } = intake;
    if length.is_some_and(|length| length > BODY_BYTES_MAX) {
        return Err(too_large());
    }
    let objects = number.is_none().into();
    call.store.check_room(call.bucket(), objects, length.unwrap_or(0)).await?;
    let salt: Bytes = key.and(number).map(|_| crypto::random(&*call.store.io, 16)).unwrap_or_default().into();
    let mut cipher = key.map(|key| key.cipher(&salt, 0));
    let stored = length.map(|length| length + key.map_or(0, |_| length.div_ceil(BLOCK) * TAG));
    let mut writer = call.store.writer(call.bucket(), &call.key, intake.class, stored).await?;
    let (mut digester, mut block, mut size) = (Digester::new(intake.algorithm), Vec::new(), 0);
    while let Some(mut piece) = body.next().await? {
        size += piece.len() as u64;
        if size > BODY_BYTES_MAX {
            return Err(too_large());
        } else if length.is_none() {
            call.store.check_room(call.bucket(), objects, size).await?;
        }
        digester.update(&piece);
        while let Some(cipher) = cipher.as_mut().filter(|_| !piece.is_empty()) {
            block.extend_from_slice(&piece.split_to(piece.len().min(BLOCK as usize - block.len())));
            if block.len() == BLOCK as usize {
                cipher.seal(&mut block);
                writer.write(&block).await?;
                block.clear();
            }
        }
        writer.write(&piece).await?;
    }
    if let Some(cipher) = cipher.as_mut().filter(|_| !block.is_empty()) {
        cipher.seal(&mut block);
        writer.write(&block).await?;
    }
    let (md5, checksum) = digester.finish(intake.is_requests.then_some(&call.head), body)?;
    // Only now: a gateway forgets after a moment what it has admitted.
    call.store.admit(call.bucket(), objects, size).await?;
    let part = Part {
        number: number.unwrap_or(1),
        size,
        md5: key.map_or(md5, |key| key.veil(md5)),
        checksum,
        salt,
        ..Part::default()
    };
    let staged = if number.is_some() {
        writer.finish_part(part.clone()).await?
    } else {
        writer.finish(part.clone()).await?
    };
    Ok((staged, part))
}

/// The bucket as it counts for a commit. Its settings, rights or owner may have changed during a long upload.
async fn bucket_now(call: &Call, staged: &Staged) -> Result<Rc<Bucket>> {
    if !staged.is_large() && !call.is_stale() {
        return Ok(call.bucket().clone());
    }

    let bucket = call.store.reload(call.bucket()).await?;
    if bucket != *call.bucket() {
        let of = Guarded::new(bucket.clone())?;
        call.check(Subject { of: &of, ..call.subject() }, "PutObject", Right::Bucket("WRITE"))?;
    }
    Ok(bucket)
}

pub async fn commit(call: &Call, mut version: Version, staged: Staged) -> Result<Version> {
    let bucket = bucket_now(call, &staged).await?;
    version.attributes.retention =
        version.attributes.retention.or_else(|| lock::by_default(&bucket, call.store.now()));
    Ok(call.store.put(&bucket, &call.key, version, staged, &condition(call)).await?)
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
    let response =
        with_encryption(with_version(response, call.bucket(), version), &call.head, &version.attributes);
    with_expiration(response, call.bucket(), &call.key, version)
}

pub async fn put(call: &mut Call) -> Result<Response> {
    let (mut body, (attributes, key)) = (take_body(call)?, attributes(call).await?);
    let (length, algorithm, class) = (body.length, Algorithm::wanted(&call.head)?, &attributes.class);
    let intake = Intake {
        body: &mut body,
        length,
        is_requests: true,
        class,
        key: key.as_ref(),
        algorithm,
        number: None,
    };
    let (staged, part) = take_in(call, intake).await?;
    let version = commit(call, version_of(part, attributes), staged).await?;
    let checksum = version.attributes.checksum.as_ref();
    let response = with_checksum(Response::empty(200).with("etag", quoted(&version.etag)), checksum, 0);
    Ok(announce(call, response.with_some("x-amz-checksum-type", checksum.map(checksum::type_name)), &version))
}

/// A form's fields are the request's headers by now, and its file is the body.
pub async fn post(call: &mut Call) -> Result<Response> {
    let mut response = put(call).await?;
    let (head, etag) = (&call.head, response.answer.header("etag").unwrap_or_default().to_owned());
    let (bucket, key) = (call.bucket().split_name().1, &call.key);
    let location = format!("/{}/{}", call.bucket_name, crate::request::encode_path(key));
    if let Some(url) = head
        .header("success_action_redirect")
        .or(head.header("redirect"))
        .filter(|url| url.starts_with("http"))
    {
        response.answer.status = 303;
        let separator = if url.contains('?') { '&' } else { '?' };
        return Ok(response.with(
            "location",
            format!("{url}{separator}bucket={bucket}&key={}&etag={}", encode(key), encode(&etag)),
        ));
    }
    response.answer.status = head
        .header("success_action_status")
        .and_then(|s| s.parse().ok())
        .filter(|s| [200, 201].contains(s))
        .unwrap_or(204);
    if response.answer.status == 201 {
        let mut xml = Xml::bare("PostResponse");
        response.answer.body = xml
            .put("Location", &location)
            .put("Bucket", bucket)
            .put("Key", key)
            .put("ETag", etag)
            .finish()
            .into();
        response = response.with("content-type", "application/xml");
    }
    Ok(response.with("location", location))
}
