//! Copies of objects and parts. They share data wherever its bytes would be the same.

use crate::call::{Call, Guarded, Right, Subject, parse_version, versioned};
use crate::checksum::{self, Algorithm};
use crate::clock;
use crate::crypto::{COPY_SOURCE_SSE, DataKey, SSE};
use crate::download::Download;
use crate::error::{Code, Error, Result};
use crate::large_objects::LargeObject;
use crate::ops::multipart::{commit_part, open_part};
use crate::ops::read::{self, quoted, with_encryption, write_checksum};
use crate::ops::write::{self, Intake, REDIRECT_LOCATION};
use crate::request::{check_key, decode, encode, hex};
use crate::response::Response;
use crate::xml::Xml;
use s3_store::{Attributes, Content, Object, Part, UncommittedContent, Version, VersionId};
use std::ops::Range;

pub const SOURCE: &str = "x-amz-copy-source";

pub struct Source {
    of: Guarded,
    name: String,
    pub object: Object,
    large: Option<Box<LargeObject>>,
    key: Option<DataKey>,
    /// As the request names it.
    id: Option<VersionId>,
}

impl Source {
    pub async fn open(call: &Call) -> Result<Source> {
        let header = call.head.header(SOURCE).unwrap_or_default();
        let (path, id) =
            header.rsplit_once("?versionId=").map_or((header, None), |(path, id)| (path, Some(id)));
        let path = decode(path)?;
        let (bucket, name) = path
            .trim_start_matches('/')
            .split_once('/')
            .ok_or_else(|| Error::invalid(format!("{SOURCE} is bucket/key.")))?;
        check_key(name)?;

        let of = call.open_bucket(bucket, "x-amz-source-expected-bucket-owner").await?;
        let id = parse_version(id)?;
        let mut object = match call.open_object(&of, name, id, "GetObject", Right::Object("READ")).await {
            // The method is right for the copy's target.
            Err(error) if error.code == Code::MethodNotAllowed => {
                return Err(Error::bad_request("A delete marker cannot be copied."));
            }
            object => object?,
        };
        let large = LargeObject::open(call, &of.bucket, name, &mut object).await?;
        let key = DataKey::open(
            object.version.attributes.encryption.as_ref(),
            &call.master,
            &call.head,
            COPY_SOURCE_SSE,
        )?;

        if !read::is_modified(&call.head, "x-amz-copy-source-", &object.version)? {
            return Err(s3_store::Error::PreconditionFailed.into());
        }

        Ok(Source { of, name: name.to_owned(), object, large, key, id })
    }

    async fn download(&self, call: &Call, range: Range<u64>) -> Result<Download> {
        if let Some(large) = &self.large {
            return large.download(call, range).await;
        }
        Ok(Download::new(&call.store, &self.of.bucket, &self.name, &self.object, range, self.key.clone()))
    }

    /// A customer's key shall open nothing that another key has written, so such data is never shared.
    fn is_stored_like(&self, new: &Attributes) -> bool {
        let kind = |attributes: &Attributes| attributes.encryption.as_ref().map(|e| e.is_customers);
        let old = &self.object.version.attributes;
        old.class == new.class && kind(old) == kind(new) && kind(new) != Some(true) && self.large.is_none()
    }

    fn with_version(&self, response: Response) -> Response {
        let version = &self.object.version;
        response.with_some("x-amz-copy-source-version-id", (!version.is_null).then(|| version.version_id()))
    }
}

fn replaces(call: &Call, what: &str) -> Result<bool> {
    match call.head.header(&format!("x-amz-{what}-directive")) {
        None | Some("COPY") => Ok(false),
        Some("REPLACE") => Ok(true),
        Some(other) => Err(Error::invalid(format!("A directive is COPY or REPLACE, not {other:?}."))),
    }
}

/// Makes the source's tags those of the request, so that rights are judged by the tags that will be stored.
fn adopt_tags(call: &mut Call, source: &Source) -> Result<()> {
    let version = &source.object.version;
    let tags = &version.attributes.tags;
    if !tags.is_empty() {
        let subject = Subject {
            of: &source.of,
            key: &source.name,
            version: Some(version),
            id: source.id,
            prefix: None,
        };
        call.check(subject, &versioned("GetObjectTagging", source.id), Right::Owners)?;
    }

    let pairs: Vec<String> =
        tags.iter().map(|(key, value)| format!("{}={}", encode(key), encode(value))).collect();
    let headers = &mut call.head.request.headers;
    headers.retain(|(name, _)| name != "x-amz-tagging");
    if !pairs.is_empty() {
        headers.push(("x-amz-tagging".to_owned(), pairs.join("&")));
    }
    call.check(call.subject(), "PutObject", Right::Bucket("WRITE"))
}

/// Makes the source the latest version of the call's key.
pub async fn write_copy(call: &mut Call, source: &Source) -> Result<Version> {
    if !replaces(call, "tagging")? {
        adopt_tags(call, source)?;
    }

    let (mut attributes, key) = write::attributes(call).await?;
    let old = &source.object.version;
    let changes = replaces(call, "metadata")?
        || call.is_swift
        || call.head.header(REDIRECT_LOCATION).is_some()
        || key.is_some()
        || source.key.is_some()
        || call.head.header("x-amz-storage-class").is_some();
    if (source.of.bucket.id, &source.name) == (call.bucket().id, &call.key) && !changes && source.id.is_none()
    {
        return Err(Error::bad_request(
            "A copy onto itself must change the metadata, storage class or encryption.",
        ));
    } else if !replaces(call, "metadata")? {
        // As in S3, a redirect is never copied: only the request sets one.
        let copied = old.attributes.headers.iter().filter(|(name, _)| name != REDIRECT_LOCATION);
        attributes.headers.retain(|(name, _)| name == REDIRECT_LOCATION);
        attributes.headers.extend(copied.cloned());
    }
    let had = old.attributes.checksum.as_ref().map(|sum| Algorithm::named(&sum.algorithm)).transpose()?;
    let algorithm = Algorithm::requested(&call.head)?.or(had);
    let shared = match &source.object.content {
        _ if !source.is_stored_like(&attributes) || algorithm.map(|a| a.0) != had.map(|a| a.0) => None,
        Content::Inline(bytes) => Some(UncommittedContent::inline(bytes.clone())),
        Content::Parts(parts) => call.store.share(call.bucket(), &call.key, parts).await?,
    };
    let (version, uncommitted) = match shared {
        Some(uncommitted) => {
            // A copy must not carry the seal of a replaced master key on.
            let mut encryption = old.attributes.encryption.clone();
            if let Some(encryption) = &mut encryption
                && let Some(sealed_key) = call.master.reseal_data_key(&*call.store.io, &encryption.sealed_key)
            {
                encryption.sealed_key = sealed_key;
            }

            let checksum = old.attributes.checksum.clone();
            (
                Version { attributes: Attributes { encryption, checksum, ..attributes }, ..old.clone() },
                uncommitted,
            )
        }
        None => {
            let body = &mut source.download(call, 0..old.size).await?;
            let class = &attributes.class;
            let intake = Intake {
                body,
                length: Some(old.size),
                is_requests: false,
                class,
                key: key.as_ref(),
                algorithm,
                number: None,
            };
            let (uncommitted, part) = write::take_in(call, intake).await?;
            (write::version_of(part, attributes), uncommitted)
        }
    };
    write::commit(call, version, uncommitted).await
}

pub async fn object(call: &mut Call) -> Result<Response> {
    let source = Source::open(call).await?;
    let version = write_copy(call, &source).await?;

    let mut xml = Xml::new("CopyObjectResult");
    let sum = version.attributes.checksum.as_ref();
    xml.put("ETag", quoted(&version.etag)).put("LastModified", clock::iso(version.modified));
    let response = write_checksum(&mut xml, sum, version.parts)
        .each("ChecksumType", sum.map(checksum::type_name))
        .into();
    Ok(write::announce(call, source.with_version(response), &version))
}

pub async fn part(call: &mut Call) -> Result<Response> {
    let source = Source::open(call).await?;
    let (upload, number) = open_part(call).await?;
    let size = source.object.version.size;
    let wanted = &upload.attributes;
    let range = match call.head.header("x-amz-copy-source-range").map(read::parse_range) {
        None => 0..size,
        Some(Some((Some(first), Some(last)))) if first <= last && last < size => first..last + 1,
        Some(Some((Some(first), Some(last)))) if first <= last => {
            return Err(Error::new(Code::InvalidCopyRange, format!("The source has {size} bytes.")));
        }
        Some(_) => return Err(Error::invalid("The source's range is bytes=FIRST-LAST.")),
    };

    let key = DataKey::open(wanted.encryption.as_ref(), &call.master, &call.head, SSE)?;
    let algorithm = wanted.checksum.as_ref().map(|sum| Algorithm::named(&sum.algorithm)).transpose()?;

    // Only a whole part is shared: a byte must not keep gigabytes that no quota counts.
    let mut ends = read::parts(&source.object).iter().scan(0, |end, part| {
        *end += part.size;
        Some((*end, part))
    });
    let same =
        ends.find(|(end, part)| (end - part.size..*end) == range).map(|(_, part)| part).filter(|part| {
            let has_checksum = algorithm
                .is_none_or(|wanted| part.checksum.as_ref().is_some_and(|sum| sum.algorithm == wanted.0));
            has_checksum && key.is_none() && source.is_stored_like(wanted)
        });

    let shared = match same {
        Some(same) => call.store.share(call.bucket(), &call.key, &[Part { number, ..same.clone() }]).await?,
        None => None,
    };
    let part_size = range.end - range.start;
    let uncommitted = match shared {
        Some(uncommitted) => uncommitted,
        None => {
            let body = &mut source.download(call, range).await?;
            let length = Some(part_size);
            let intake = Intake {
                body,
                length,
                is_requests: false,
                class: &wanted.class,
                key: key.as_ref(),
                algorithm,
                number: Some(number),
            };
            write::take_in(call, intake).await?.0
        }
    };

    let part = commit_part(call, &upload, part_size, uncommitted).await?;
    let mut xml = Xml::new("CopyPartResult");
    xml.put("ETag", quoted(&hex(&part.md5))).put("LastModified", clock::iso(part.modified));

    Ok(with_encryption(
        source.with_version(write_checksum(&mut xml, part.checksum.as_ref(), 0).into()),
        &call.head,
        wanted,
    ))
}
