//! Reading objects: ranges, conditions, and the headers that describe a version.

use crate::call::{Call, Right, Subject, versioned};
use crate::checksum;
use crate::clock;
use crate::crypto::{DataKey, SSE};
use crate::download::Download;
use crate::error::{Code, Error, Result};
use crate::large_objects::LargeObject;
use crate::ops::lifecycle::with_expiration;
use crate::ops::lock;
use crate::ops::settings::with_version;
use crate::request::Request;
use crate::response::Response;
use crate::xml::Xml;
use s3_store::records::STANDARD;
use s3_store::{Attributes, Checksum, Content, Object, Part, Version};
use std::ops::Range;

/// The headers of a request that reads repeat, beside `x-amz-meta-*`.
pub const REPEATED: [&str; 6] = [
    "content-type",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "expires",
];

pub fn quoted(etag: &str) -> String {
    format!("\"{etag}\"")
}

/// The entity tags in a header.
pub fn entity_tags(list: &str) -> Vec<String> {
    list.split(',').map(|tag| tag.trim().trim_start_matches("W/").trim_matches('"').to_owned()).collect()
}

/// Whether the client lacks this version. The names of the four conditions begin with `prefix`.
pub fn is_modified(request: &Request, prefix: &str, version: &Version) -> Result<bool> {
    let header = |name: &str| request.header(&format!("{prefix}if-{name}"));
    let matches = |name| {
        header(name).map(|list| entity_tags(list).iter().any(|tag| tag == "*" || *tag == version.etag))
    };
    let is_newer =
        |name| header(name).and_then(clock::parse_http).map(|time| version.modified / 1000 > time / 1000);
    if !matches("match").or(is_newer("unmodified-since").map(|is| !is)).unwrap_or(true) {
        return Err(s3_store::Error::PreconditionFailed.into());
    }

    Ok(matches("none-match").map(|does| !does).or(is_newer("modified-since")).unwrap_or(true))
}

/// `first-last` behind `bytes=`, of which either may be absent. A position may exceed any size.
pub fn parse_range(text: &str) -> Option<(Option<u64>, Option<u64>)> {
    let (first, last) = text.strip_prefix("bytes=")?.trim().split_once('-')?;
    let position = |text: &str| (!text.is_empty()).then(|| text.parse().unwrap_or(u64::MAX));
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    (is_number(first) && is_number(last)).then(|| (position(first), position(last)))
}

/// As in S3, a header that is no single range is ignored.
fn requested_range(request: &Request, version: &Version) -> Result<Option<Range<u64>>> {
    let is_other = request.header("if-range").is_some_and(|tag| entity_tags(tag) != [version.etag.as_str()]);
    let size = version.size;
    let spec = request.header("range").and_then(parse_range).filter(|_| !is_other);
    let range = match spec {
        Some((Some(first), Some(last))) if first <= last => first..last.saturating_add(1).min(size),
        Some((Some(first), None)) => first..size,
        // The end of an empty object is all of it (RFC 9110, 14.1.2).
        Some((None, Some(1..))) if size == 0 => return Ok(None),
        Some((None, Some(length))) => size.saturating_sub(length)..size,
        _ => return Ok(None),
    };

    let unsatisfiable = Error::new(Code::InvalidRange, format!("The object has {size} bytes."))
        .with("content-range", format!("bytes */{size}"));
    if range.is_empty() { Err(unsatisfiable) } else { Ok(Some(range)) }
}

pub fn parts(object: &Object) -> &[Part] {
    if let Content::Parts(parts) = &object.content { parts } else { &[] }
}

/// The bytes of a part, counted from 1, and its checksum.
fn requested_part(object: &Object, number: usize) -> Result<(Range<u64>, Option<Checksum>)> {
    if object.version.parts == 0 && number == 1 {
        return Ok((0..object.version.size, object.version.attributes.checksum.clone()));
    }

    let absent = || Error::new(Code::InvalidPart, "The object has no such part.");
    let (part, before) = parts(object).get(..number).and_then(<[Part]>::split_last).ok_or_else(absent)?;
    let start = before.iter().map(|part| part.size).sum();
    Ok((start..start + part.size, part.checksum.clone()))
}

pub fn with_encryption(response: Response, request: &Request, attributes: &Attributes) -> Response {
    let repeat = |response: Response, name: String| response.with_some(&name, request.header(&name));
    match &attributes.encryption {
        Some(e) if e.is_customers => ["algorithm", "key-md5"]
            .map(|name| format!("{SSE}-customer-{name}"))
            .into_iter()
            .fold(response, repeat),
        encryption => response.with_some(SSE, encryption.as_ref().map(|_| "AES256")),
    }
}

pub fn with_checksum(response: Response, checksum: Option<&Checksum>, parts: u32) -> Response {
    checksum.into_iter().fold(response, |response, sum| {
        response.with(&checksum::header_name(&sum.algorithm), checksum::text(sum, parts))
    })
}

pub fn write_checksum<'a>(xml: &'a mut Xml, checksum: Option<&Checksum>, parts: u32) -> &'a mut Xml {
    checksum
        .into_iter()
        .fold(xml, |xml, sum| xml.put(&format!("Checksum{}", sum.algorithm), checksum::text(sum, parts)))
}

fn describe(call: &Call, mut response: Response, version: &Version) -> Response {
    let attributes = &version.attributes;
    let may = |action, right| call.may(Subject { version: Some(version), ..call.subject() }, action, right);
    response.answer.headers.extend(attributes.headers.iter().cloned());
    if response.answer.header("content-type").is_none() {
        response = response.with("content-type", "binary/octet-stream");
    }

    let retention = attributes.retention.as_ref().filter(|_| may("GetObjectRetention", Right::Owner));
    response = with_encryption(response, &call.head, attributes)
        .with("accept-ranges", "bytes")
        .with_some("x-amz-storage-class", Some(&attributes.class).filter(|class| *class != STANDARD))
        .with_some(
            "x-amz-tagging-count",
            Some(attributes.tags.len()).filter(|count| *count > 0 && may("GetObjectTagging", Right::Owners)),
        )
        .with_some(lock::MODE, retention.map(|lock| lock::mode_name(lock.is_compliance)))
        .with_some(lock::UNTIL, retention.map(|lock| clock::iso(lock.until)))
        .with_some(
            lock::LEGAL_HOLD,
            attributes.legal_hold.filter(|_| may("GetObjectLegalHold", Right::Owner)).map(lock::hold_name),
        );

    if call.head.parameter("versionId").is_none() {
        with_expiration(response, call.bucket(), &call.key, version)
    } else {
        response
    }
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let mut object = call.object.take().expect("the operation's row loads it");
    let large = LargeObject::open(call, call.bucket(), &call.key, &mut object).await?;
    let head = &call.head;
    let version = &object.version;
    let overrides: Vec<_> = head
        .parameters
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix("response-")?, value)))
        .collect();

    if head.header(SSE).is_some() {
        return Err(Error::invalid(format!("A read has no {SSE}.")));
    } else if overrides.iter().any(|(name, value)| {
        call.who.user.is_none() || !REPEATED.contains(name) || value.contains(char::is_control)
    }) {
        return Err(Error::bad_request(
            "Only a signed request may set headers of its response, and only those of S3.",
        ));
    }

    // As in RADOS Gateway, an absent part is reported before a missing key.
    let part = head.number("partNumber")?.map(|number| requested_part(&object, number)).transpose()?;
    let key = DataKey::open(version.attributes.encryption.as_ref(), &call.master, head, SSE)?;
    let response = Response::empty(200)
        .with("etag", quoted(&version.etag))
        .with("last-modified", clock::http(version.modified));
    let mut response = with_version(response, call.bucket(), version);
    if !is_modified(head, "", version)? {
        response.answer.status = 304;
        response.answer.headers.extend(
            version
                .attributes
                .headers
                .iter()
                .filter(|(name, _)| name == "cache-control" || name == "expires")
                .cloned(),
        );
        return Ok(response);
    }

    response = overrides
        .into_iter()
        .fold(describe(call, response, version), |response, (name, value)| response.set(name, value));

    let whole = version.attributes.checksum.as_ref();
    let (range, checksum) = match (part, requested_range(head, version)?) {
        (Some(_), Some(_)) => {
            return Err(Error::bad_request("A request has a range or a part's number, not both."));
        }
        (Some((range, checksum)), None) => {
            response =
                response.with_some("x-amz-mp-parts-count", Some(version.parts).filter(|count| *count > 0));
            (Some(range).filter(|range| !range.is_empty()), checksum)
        }
        (None, range) => (range.clone(), whole.filter(|_| range.is_none()).cloned()),
    };

    if checksum.is_some()
        && (head.header("x-amz-checksum-mode").is_some() || head.given("partNumber").is_some())
    {
        response = with_checksum(response, checksum.as_ref(), version.parts)
            .with_some("x-amz-checksum-type", whole.map(checksum::type_name));
    }

    if let Some(range) = &range {
        response.answer.status = 206;
        response = response
            .with("content-range", format!("bytes {}-{}/{}", range.start, range.end - 1, version.size));
    }

    let range = range.unwrap_or(0..if head.given("partNumber").is_some() { 0 } else { version.size });
    if head.method == "HEAD" {
        return Ok(response.with("content-length", range.end - range.start));
    }

    let mut download = match large {
        Some(large) => large.download(call, range).await?,
        None => Download::new(&call.store, call.bucket(), &call.key, &object, range, key),
    };
    match download.begin().await? {
        Some(all) => response.answer.body = all,
        None => response.download = Some(download),
    }

    Ok(response)
}

pub async fn attributes(call: &mut Call) -> Result<Response> {
    let mut object = call.object.take().expect("the operation's row loads it");
    LargeObject::open(call, call.bucket(), &call.key, &mut object).await?;
    let head = &call.head;
    let version = &object.version;
    let subject = Subject { version: Some(version), ..call.subject() };
    call.check_not_denied(subject, &versioned("GetObjectAttributes", subject.id))?;
    DataKey::open(version.attributes.encryption.as_ref(), &call.master, head, SSE)?;

    let lists = head.headers.iter().filter(|(name, _)| name == "x-amz-object-attributes");
    let wanted: std::collections::BTreeSet<&str> =
        lists.flat_map(|(_, list)| list.split(',')).map(str::trim).collect();
    let after = head.header_number("x-amz-part-number-marker")?.unwrap_or(0);
    let max = head.header_number("x-amz-max-parts")?.unwrap_or(1000);
    let rest: Vec<&Part> = parts(&object).iter().filter(|part| part.number > after).collect();
    let page = &rest[..rest.len().min(max)];
    let mut xml = Xml::new("GetObjectAttributesResponse");
    for name in wanted {
        match name {
            "ETag" => xml.put(name, &version.etag),
            "ObjectSize" => xml.put(name, version.size),
            "StorageClass" => xml.put(name, &version.attributes.class),
            "Checksum" => xml.list(name, &version.attributes.checksum, |xml, sum| {
                write_checksum(xml, Some(sum), version.parts).put("ChecksumType", checksum::type_name(sum))
            }),
            "ObjectParts" => xml.list(name, (version.parts > 0).then_some(()), |xml, ()| {
                xml.put("PartsCount", version.parts)
                    .put("PartNumberMarker", after)
                    .put("MaxParts", max)
                    .put("IsTruncated", page.len() < rest.len());

                xml.each("NextPartNumberMarker", page.last().map(|part| part.number)).list(
                    "Part",
                    page,
                    |xml, part| {
                        let checksum =
                            part.checksum.as_ref().filter(|_| version.attributes.checksum.is_some());
                        write_checksum(xml.put("PartNumber", part.number).put("Size", part.size), checksum, 0)
                    },
                )
            }),
            other => return Err(Error::invalid(format!("The attribute {other:?} is not known."))),
        };
    }
    Ok(with_version(
        Response::from(&mut xml).with("last-modified", clock::http(version.modified)),
        call.bucket(),
        version,
    ))
}
