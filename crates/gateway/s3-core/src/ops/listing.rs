//! Listings of objects, versions and uploads.

use crate::acl::write_owner;
use crate::call::{Call, parse_version};
use crate::checksum;
use crate::clock;
use crate::error::{Error, Result};
use crate::large_objects::show_as_whole;
use crate::request::{Head, encode_path};
use crate::response::Response;
use crate::xml::Xml;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use s3_store::{Entry, Listing, Marker, Query, Version};
use std::borrow::Cow;

pub const PAGE_MAX: usize = 1000;

/// The parameters that all listings share.
struct Page<'a> {
    query: Query<'a>,
    is_encoded: bool,
}

impl<'a> Page<'a> {
    fn of(head: &'a Head, max: &str, marker: Marker<'a>) -> Result<Page<'a>> {
        let [prefix, delimiter] =
            ["prefix", "delimiter"].map(|name| head.parameter(name).unwrap_or_default());
        let max = head.number::<u32>(max)?.map_or(PAGE_MAX, |max| PAGE_MAX.min(max as usize));
        match head.parameter("encoding-type") {
            _ if head.parameter("allow-unordered") == Some("true") && !delimiter.is_empty() => {
                Err(Error::invalid("An unordered listing has no delimiter."))
            }
            Some(other) if other != "url" => Err(Error::invalid("The only encoding-type is url.")),
            encoding => {
                Ok(Page { query: Query { prefix, delimiter, marker, max }, is_encoded: encoding.is_some() })
            }
        }
    }

    fn name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if self.is_encoded { encode_path(name).into() } else { name.into() }
    }

    fn begin<T>(&self, root: &'static str, listing: &Listing<T>) -> Xml {
        let mut xml = Xml::new(root);
        xml.each(
            "Delimiter",
            Some(self.query.delimiter).filter(|text| !text.is_empty()).map(|text| self.name(text)),
        );
        xml.each("EncodingType", self.is_encoded.then_some("url")).put("IsTruncated", listing.is_truncated);
        xml
    }

    fn end<T>(&self, xml: &mut Xml, listing: &Listing<T>) -> Response {
        let prefixes = listing.entries.iter().filter(|entry| entry.item.is_none());
        xml.list("CommonPrefixes", prefixes, |xml, entry| xml.put("Prefix", self.name(&entry.name))).into()
    }

    fn write<'x>(&self, xml: &'x mut Xml, name: &str, version: &Version, has_owner: bool) -> &'x mut Xml {
        xml.put("Key", self.name(name)).put("LastModified", clock::iso(version.modified));
        if !version.is_marker {
            xml.put("ETag", format_args!("\"{}\"", version.etag))
                .put("Size", version.size)
                .put("StorageClass", &version.attributes.class);
        }

        if let Some(sum) = &version.attributes.checksum {
            xml.put("ChecksumAlgorithm", &sum.algorithm).put("ChecksumType", checksum::type_name(sum));
        }

        xml.list("Owner", has_owner.then_some(&version.attributes.owner), write_owner)
    }
}

fn items<T>(listing: &Listing<T>) -> impl Iterator<Item = (&Entry<T>, &T)> {
    listing.entries.iter().filter_map(|entry| Some((entry, entry.item.as_ref()?)))
}

fn last<T>(listing: &Listing<T>) -> Option<&Entry<T>> {
    listing.entries.last().filter(|_| listing.is_truncated)
}

pub async fn objects(call: &mut Call) -> Result<Response> {
    let head = &call.head;
    let is_v2 = head.parameter("list-type") == Some("2");
    let token = head.parameter("continuation-token");
    let marker = match token.filter(|token| is_v2 && !token.is_empty()) {
        Some(token) => {
            let name = URL_SAFE_NO_PAD.decode(token).ok().and_then(|name| String::from_utf8(name).ok());
            name.filter(|name| !name.contains('\0'))
                .ok_or_else(|| Error::invalid("The continuation token is not one of ours."))?
        }
        None => head.parameter(if is_v2 { "start-after" } else { "marker" }).unwrap_or_default().to_owned(),
    };

    let page = Page::of(head, "max-keys", (&marker, None))?;
    let mut listing = call.store.list_objects(call.bucket(), page.query).await?;
    for version in listing.entries.iter_mut().filter_map(|entry| entry.item.as_mut()) {
        show_as_whole(version, false);
    }

    let mut xml = page.begin("ListBucketResult", &listing);
    xml.put("Name", call.bucket().split_name().1).put("MaxKeys", page.query.max);

    if is_v2 {
        xml.put("Prefix", page.name(page.query.prefix))
            .put("KeyCount", listing.entries.len())
            .each("ContinuationToken", token);
        xml.each("NextContinuationToken", last(&listing).map(|entry| URL_SAFE_NO_PAD.encode(&entry.name)));
        xml.each("StartAfter", head.parameter("start-after").map(|name| page.name(name)));
    } else {
        // Clients of this version do not decode the prefix.
        xml.put("Prefix", page.query.prefix).put("Marker", page.name(&marker));
        xml.each("NextMarker", last(&listing).map(|entry| page.name(&entry.name)));
    }

    let has_owners =
        !is_v2 || head.parameter("fetch-owner").is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
    xml.list("Contents", items(&listing), |xml, (entry, version)| {
        page.write(xml, &entry.name, version, has_owners)
    });
    Ok(page.end(&mut xml, &listing))
}

pub async fn versions(call: &mut Call) -> Result<Response> {
    let key = call.head.parameter("key-marker").unwrap_or_default();
    let id = call.head.given("version-id-marker");
    let page = Page::of(&call.head, "max-keys", (key, parse_version(id)?))?;
    let listing = call.store.list_versions(call.bucket(), page.query).await?;
    let mut xml = page.begin("ListVersionsResult", &listing);
    xml.put("Name", call.bucket().split_name().1)
        .put("MaxKeys", page.query.max)
        .put("Prefix", page.name(page.query.prefix));

    xml.put("KeyMarker", page.name(key)).put("VersionIdMarker", id.unwrap_or_default());
    if let Some(last) = last(&listing) {
        xml.put("NextKeyMarker", page.name(&last.name))
            .each("NextVersionIdMarker", last.item.as_ref().map(Version::position));
    }

    for (entry, version) in items(&listing) {
        xml.nest(if version.is_marker { "DeleteMarker" } else { "Version" }, |xml| {
            page.write(xml, &entry.name, version, true)
                .put("VersionId", version.version_id())
                .put("IsLatest", entry.is_latest)
        });
    }

    Ok(page.end(&mut xml, &listing))
}

pub async fn uploads(call: &mut Call) -> Result<Response> {
    let key = call.head.parameter("key-marker").unwrap_or_default();
    let id = call.head.given("upload-id-marker");
    let page = Page::of(&call.head, "max-uploads", (key, parse_version(id)?))?;
    let listing = call.store.list_uploads(call.bucket(), page.query).await?;
    let mut xml = page.begin("ListMultipartUploadsResult", &listing);
    xml.put("Bucket", call.bucket().split_name().1)
        .put("MaxUploads", page.query.max)
        .put("Prefix", page.name(page.query.prefix));

    xml.put("KeyMarker", page.name(key)).put("UploadIdMarker", id.unwrap_or_default());
    // S3 names the last upload of the last page, too.
    if let Some(last) = last(&listing).or_else(|| Some(items(&listing).last()?.0)) {
        xml.put("NextKeyMarker", page.name(&last.name))
            .each("NextUploadIdMarker", last.item.as_ref().map(|upload| upload.upload_id()));
    }

    xml.list("Upload", items(&listing), |xml, (entry, upload)| {
        xml.put("Key", page.name(&entry.name))
            .put("UploadId", upload.upload_id())
            .put("Initiated", clock::iso(upload.initiated));
        xml.nest("Initiator", |xml| write_owner(xml, &upload.initiator))
            .nest("Owner", |xml| write_owner(xml, &upload.attributes.owner));
        xml.put("StorageClass", &upload.attributes.class)
    });
    Ok(page.end(&mut xml, &listing))
}
