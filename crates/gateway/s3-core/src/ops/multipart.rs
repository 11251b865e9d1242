//! Uploads in parts.

use crate::acl::{self, write_owner};
use crate::call::{Call, Right};
use crate::checksum::{self, Algorithm, bad_digest};
use crate::clock;
use crate::crypto::{DataKey, SSE, customer_key};
use crate::error::{Code, Error, Result};
use crate::ops::listing::PAGE_MAX;
use crate::ops::read::{quoted, with_checksum, with_encryption, write_checksum};
use crate::ops::write::{self, Intake, META};
use crate::ops::{lock, tags};
use crate::request::hex;
use crate::response::Response;
use crate::xml::{Element, Xml};
use md5::{Digest, Md5};
use s3_store::{Part, UncommittedContent, Upload, Usage, Version, VersionId};

const PARTS_MAX: u32 = 10_000;
/// Of each part but the last.
const PART_BYTES_MIN: u64 = 5 << 20;
/// About what a part's row takes to say where its data is.
const BLOB_BYTES: u64 = 100;
/// What a completion adds: its bytes and rows are counted already.
const ONE_OBJECT: Usage = Usage { objects: 1, bytes: 0, index_bytes: 0, shards: 0 };

fn upload_id(call: &Call) -> Result<VersionId> {
    Ok(call.head.parameter("uploadId").and_then(VersionId::parse).ok_or(s3_store::Error::NoSuchUpload)?)
}

/// Checks the right to write a part, or to complete an upload.
///
/// Clients name an object's encryption, class, ACL and tags only when its upload begins. So a request that a
/// policy refuses without them is judged again with the upload's.
pub async fn check_continuation(call: &mut Call, right: Right) -> Result<()> {
    let verdict = call.check(call.subject(), "PutObject", right);
    if verdict.is_ok() || (call.target.policy.is_empty() && call.who.actor.is_none()) {
        return verdict;
    }

    let Ok(id) = upload_id(call) else { return verdict };
    let upload = match call.store.upload(call.bucket(), &call.key, id, 0, 0).await {
        Ok((upload, ..)) => upload,
        Err(s3_store::Error::NoSuchUpload) => return verdict,
        Err(error) => return Err(error.into()),
    };
    call.upload = Some(upload.attributes);
    let verdict = call.check(call.subject(), "PutObject", right);
    call.upload = None;
    verdict
}

/// Refuses a header that says something else about the object than the upload's beginning has decided.
async fn check_repeated(call: &Call, upload: &Upload) -> Result<()> {
    let decided = &upload.attributes;
    for (name, value) in call.head.headers.iter().filter(|(_, value)| !value.is_empty()) {
        let agrees = match name.as_str() {
            SSE => value == "AES256" && decided.encryption.as_ref().is_some_and(|kind| !kind.is_customers),
            "x-amz-storage-class" => *value == decided.class,
            "x-amz-tagging" => tags::checked(call.request_tags()?, tags::OF_OBJECT_MAX)? == decided.tags,
            "x-amz-acl" => {
                let bucket_owner = call.bucket_owner().await?;
                acl::from_headers(&call.store, &call.head, &decided.owner, &bucket_owner).await?.flatten()
                    == decided.grants
            }
            _ if name.starts_with(META) || name == write::REDIRECT_LOCATION => {
                decided.headers.iter().any(|kept| kept.0 == *name && kept.1 == *value)
            }
            _ => true,
        };

        if !agrees {
            return Err(Error::invalid(format!(
                "The upload began with another {name}, which cannot change."
            )));
        }
    }

    Ok(())
}

/// Checks a key of SSE-C that a request has, but does not need.
fn check_customer_key(call: &Call, upload: &Upload) -> Result<()> {
    if customer_key(&call.head, SSE)?.is_some() {
        DataKey::open(upload.attributes.encryption.as_ref(), &call.master, &call.head, SSE)?;
    }
    Ok(())
}

/// The upload and the number of a part that is to be written.
pub async fn open_part(call: &Call) -> Result<(Upload, u32)> {
    let number = call.head.number("partNumber")?.filter(|number| (1..=PARTS_MAX).contains(number));
    let number = number.ok_or_else(|| Error::invalid(format!("partNumber is 1 to {PARTS_MAX}.")))?;
    let (upload, ..) = call.store.upload(call.bucket(), &call.key, upload_id(call)?, 0, 0).await?;
    check_repeated(call, &upload).await?;
    Ok((upload, number))
}

/// Counts a part against the quotas, and adds it to its upload.
pub async fn commit_part(
    call: &Call,
    upload: &Upload,
    size: u64,
    content: UncommittedContent,
) -> Result<Part> {
    call.store.admit(call.bucket(), Usage::of_row(&call.key, 0, size).with_index_bytes(BLOB_BYTES)).await?;
    Ok(call.store.put_part(call.bucket(), &call.key, upload.upload_id(), content).await?)
}

pub async fn create(call: &mut Call) -> Result<Response> {
    let (mut attributes, _) = write::attributes(call).await?;
    let of_type = call.head.header("x-amz-checksum-type");
    attributes.checksum =
        Algorithm::requested(&call.head)?.map(|algorithm| algorithm.for_upload(of_type)).transpose()?;
    if of_type.is_some() && attributes.checksum.is_none() {
        return Err(Error::bad_request("x-amz-checksum-type needs x-amz-checksum-algorithm."));
    }

    // The object counts at its completion, and the upload's row now.
    call.store.check_quota(call.bucket(), ONE_OBJECT).await?;
    let row = Usage::of_row(&call.key, 0, 0).with_index_bytes(attributes.metadata_bytes());
    call.store.admit(call.bucket(), row).await?;

    let upload = call.store.create_upload(call.bucket(), &call.key, call.requester(), attributes).await?;
    let mut xml = Xml::new("InitiateMultipartUploadResult");
    let sum = upload.attributes.checksum.as_ref();
    let response = Response::from(
        xml.put("Bucket", call.bucket().split_name().1)
            .put("Key", &call.key)
            .put("UploadId", upload.upload_id()),
    )
    .with_some("x-amz-checksum-algorithm", sum.map(|sum| &sum.algorithm))
    .with_some("x-amz-checksum-type", sum.map(checksum::type_name));
    Ok(with_encryption(response, &call.head, &upload.attributes))
}

pub async fn put_part(call: &mut Call) -> Result<Response> {
    let mut body = write::take_body(call)?;
    let (upload, number) = open_part(call).await?;
    let key = DataKey::open(upload.attributes.encryption.as_ref(), &call.master, &call.head, SSE)?;
    let of_upload =
        upload.attributes.checksum.as_ref().map(|sum| Algorithm::named(&sum.algorithm)).transpose()?;
    let algorithm = match (Algorithm::requested(&call.head)?, of_upload) {
        (Some(sent), Some(wanted)) if sent.0 != wanted.0 => {
            return Err(Error::bad_request(format!("The upload's checksum is {}.", wanted.0)));
        }
        (sent, wanted) => sent.or(wanted),
    };

    let length = body.length;
    let class = &upload.attributes.class;
    let intake = Intake {
        body: &mut body,
        length,
        is_requests: true,
        class,
        key: key.as_ref(),
        algorithm,
        number: Some(number),
    };

    let (uncommitted, part) = write::take_in(call, intake).await?;
    let part = commit_part(call, &upload, part.size, uncommitted).await?;
    let response =
        with_checksum(Response::empty(200).with("etag", quoted(&hex(&part.md5))), part.checksum.as_ref(), 0);
    Ok(with_encryption(response, &call.head, &upload.attributes))
}

pub async fn abort(call: &mut Call) -> Result<Response> {
    call.store.abort_upload(call.bucket(), &call.key, upload_id(call)?).await?;
    Ok(Response::empty(204))
}

pub async fn list_parts(call: &mut Call) -> Result<Response> {
    let after = call.head.number("part-number-marker")?.unwrap_or(0);
    let max = call.head.number("max-parts")?.unwrap_or(u32::MAX).min(PAGE_MAX as u32);
    let (upload, parts, is_truncated) =
        call.store.upload(call.bucket(), &call.key, upload_id(call)?, after, max).await?;
    check_customer_key(call, &upload)?;

    let mut xml = Xml::new("ListPartsResult");
    let sum = upload.attributes.checksum.as_ref();
    xml.put("Bucket", call.bucket().split_name().1).put("Key", &call.key).put("UploadId", upload.upload_id());
    xml.nest("Initiator", |xml| write_owner(xml, &upload.initiator))
        .nest("Owner", |xml| write_owner(xml, &upload.attributes.owner));
    xml.put("StorageClass", &upload.attributes.class)
        .put("PartNumberMarker", after)
        .put("MaxParts", max)
        .put("IsTruncated", is_truncated);
    xml.each("ChecksumAlgorithm", sum.map(|sum| &sum.algorithm))
        .each("ChecksumType", sum.map(checksum::type_name));
    xml.put("NextPartNumberMarker", parts.last().map_or(0, |part| part.number)).list(
        "Part",
        &parts,
        |xml, part| {
            xml.put("PartNumber", part.number)
                .put("LastModified", clock::iso(part.modified))
                .put("ETag", quoted(&hex(&part.md5)));
            write_checksum(xml.put("Size", part.size), part.checksum.as_ref(), 0)
        },
    );
    Ok((&mut xml).into())
}

/// The uploaded parts that a completion names.
fn named_parts(document: &Element, uploaded: &[Part]) -> Result<Vec<Part>> {
    let mut parts: Vec<Part> = Vec::new();
    for named in document.all("Part") {
        let number: u32 =
            named.value("PartNumber")?.ok_or_else(|| Error::malformed("Part lacks PartNumber."))?;
        let is_same = |part: &&Part| {
            let matches = |sent: &Element| {
                part.checksum.as_ref().is_some_and(|sum| {
                    sent.name[8..] == sum.algorithm && sent.text.trim() == checksum::text(sum, 0)
                })
            };

            named.trimmed_text("ETag").is_some_and(|etag| etag.trim_matches('"') == hex(&part.md5))
                && named
                    .children
                    .iter()
                    .filter(|child| child.name.starts_with("Checksum") && !child.text.is_empty())
                    .all(matches)
        };

        let part = uploaded
            .binary_search_by_key(&number, |part| part.number)
            .ok()
            .map(|at| &uploaded[at])
            .filter(is_same);

        match (parts.last(), part) {
            (Some(last), _) if last.number >= number => {
                return Err(Error::new(Code::InvalidPartOrder, "The parts' numbers must ascend."));
            }
            (_, None) => {
                return Err(Error::new(
                    Code::InvalidPart,
                    format!("Part {number} was not uploaded with this entity tag and checksum."),
                ));
            }
            (Some(last), _) if last.size < PART_BYTES_MIN => {
                return Err(Error::new(Code::EntityTooSmall, "Each part but the last needs 5 MiB."));
            }
            (_, Some(part)) => parts.push(part.clone()),
        }
    }

    if parts.is_empty() { Err(Error::malformed("A completion names at least one part.")) } else { Ok(parts) }
}

/// Checks a completion's headers against its upload, and counts the new object against the quotas.
async fn admit_completion(call: &Call) -> Result<()> {
    let upload = match call.store.upload(call.bucket(), &call.key, upload_id(call)?, 0, 0).await {
        Ok((upload, ..)) => upload,
        // This may repeat a completion that has succeeded.
        Err(s3_store::Error::NoSuchUpload) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    check_repeated(call, &upload).await?;
    check_customer_key(call, &upload)?;

    if let Some(sum) = &upload.attributes.checksum
        && call.head.header("x-amz-checksum-type").is_some_and(|sent| sent != checksum::type_name(sum))
    {
        return Err(bad_digest("type of checksum"));
    }
    Ok(call.store.admit(call.bucket(), ONE_OBJECT).await?)
}

pub async fn complete(call: &mut Call) -> Result<Response> {
    admit_completion(call).await?;
    let default_retention = lock::by_default(&call.store, call.bucket()).await?;

    let head = &call.head;
    let sent = Algorithm::sent(&call.head)?;
    let assemble = |Upload { mut attributes, .. }: Upload, parts: &mut Vec<Part>| {
        *parts = named_parts(&call.document, parts)?;
        let size = parts.iter().map(|part| part.size).sum();
        let count = parts.len() as u32;
        if head.header_number("x-amz-mp-object-size")?.is_some_and(|declared: u64| declared != size) {
            return Err(Error::bad_request(format!("The parts have {size} bytes.")));
        }

        let implied =
            sent.map(|algorithm| algorithm.for_upload(head.header("x-amz-checksum-type"))).transpose();
        let wanted = attributes.checksum.take().map_or(implied, |of_upload| Ok(Some(of_upload)))?;
        attributes.checksum = wanted.and_then(|wanted| checksum::combine(&wanted, parts));

        if let Some(algorithm) = sent {
            let declared = head.header(&checksum::header_name(algorithm.0)).unwrap_or_default();
            let own = attributes.checksum.as_ref().map(|sum| checksum::text(sum, count));
            own.filter(|own| own == declared || own.split('-').next() == Some(declared))
                .ok_or_else(|| bad_digest(algorithm.0))?;
        }

        attributes.retention = attributes.retention.or_else(|| default_retention.clone());
        let md5 = parts.iter().fold(Md5::new(), |md5, part| md5.chain_update(part.md5)).finalize();
        Ok(Version { size, etag: format!("{}-{count}", hex(&md5)), attributes, ..Version::default() })
    };
    let version = call
        .store
        .complete_upload(call.bucket(), &call.key, upload_id(call)?, &write::condition(call), &assemble)
        .await?;
    let mut xml = Xml::new("CompleteMultipartUploadResult");
    let sum = version.attributes.checksum.as_ref();
    xml.put("Location", write::location(call));
    xml.put("Bucket", call.bucket().split_name().1).put("Key", &call.key).put("ETag", quoted(&version.etag));
    let response = write_checksum(&mut xml, sum, version.parts)
        .each("ChecksumType", sum.map(checksum::type_name))
        .into();
    Ok(write::announce(call, response, &version))
}
