//! Deleting objects and versions.

use crate::call::{Call, Right, Subject, parse_version, versioned};
use crate::clock;
use crate::error::{Error, Result};
use crate::ops::read::entity_tags;
use crate::request::check_key;
use crate::response::Response;
use crate::xml::{Element, Xml};
use futures_util::{StreamExt, stream};
use s3_store::{Condition, Deletion, Usage, Version, VersionId};

const KEYS_MAX: usize = 1000;
const AT_ONCE: usize = 16;

/// From the entity tags, size and time that a request names.
fn condition([etags, size, time]: [Option<&str>; 3]) -> Result<Condition> {
    let size = size
        .map(|text| text.parse().map_err(|_| Error::invalid(format!("{text:?} is no size."))))
        .transpose()?;

    let parse = |text| {
        clock::parse_http(text)
            .or_else(|| clock::parse_iso(text))
            .ok_or_else(|| Error::invalid(format!("{text:?} is no time.")))
    };
    let modified = time.map(parse).transpose()?.map(|time| time / 1000);
    Ok(Condition { matches: etags.map(entity_tags), size, modified, ..Condition::default() })
}

/// Who may write a bucket may hide its objects. Only its owner may destroy their versions.
pub async fn one(
    call: &Call,
    key: &str,
    id: Option<VersionId>,
    condition: Condition,
) -> Result<Option<Version>> {
    check_key(key)?;
    let right = if id.is_some() { Right::Owner } else { Right::Bucket("WRITE") };
    let existing = call.existing_version(key, id).await?;
    let subject = Subject { key, id, version: existing.as_ref(), ..call.subject() };
    call.check(subject, &versioned("DeleteObject", id), right)?;

    let mut deletion = Deletion::of(id);
    deletion.bypasses_governance = call.bypasses_governance(subject);
    deletion.condition = Condition { tags: existing.map(|version| version.attributes.tags), ..condition };
    deletion.owner = call.requester();

    // A tenant at its quota can still delete. But a marker that hides nothing would only take space.
    if id.is_none() && call.bucket().versioning.is_some() {
        match call.store.admit(call.bucket(), Usage::of_row(key, 1, 0)).await {
            Err(s3_store::Error::QuotaExceeded) => deletion.only_hides = true,
            admitted => admitted?,
        }
    }
    Ok(call.store.delete(call.bucket(), key, &deletion).await?)
}

pub async fn object(call: &mut Call) -> Result<Response> {
    let names = ["if-match", "x-amz-if-match-size", "x-amz-if-match-last-modified-time"];
    let id = call.version_id()?;
    let condition = condition(names.map(|name| call.head.header(name)))?;
    let marker = one(call, &call.key, id, condition)
        .await?
        .filter(|version| version.is_marker)
        .map(|marker| marker.version_id());
    Ok(Response::empty(204)
        .with_some("x-amz-delete-marker", marker.map(|_| true))
        .with_some("x-amz-version-id", marker.or(id)))
}

pub async fn objects(call: &mut Call) -> Result<Response> {
    let call = &*call;
    let is_quiet = call.document.flag("Quiet")? == Some(true);
    let named = call
        .document
        .all("Object")
        .map(|named| Ok((&named.need("Key")?.text, named)))
        .collect::<Result<Vec<_>>>()?;

    if !(1..=KEYS_MAX).contains(&named.len()) {
        return Err(Error::malformed(format!("A deletion names 1 to {KEYS_MAX} objects.")));
    }

    let delete = async |(key, named): &(&String, &Element)| {
        let id = parse_version(named.trimmed_text("VersionId").filter(|id| !id.is_empty()))?;
        one(
            call,
            key,
            id,
            condition(["ETag", "Size", "LastModifiedTime"].map(|name| named.trimmed_text(name)))?,
        )
        .await
    };

    let results: Vec<_> = stream::iter(&named).map(delete).buffered(AT_ONCE).collect().await;
    let mut xml = Xml::new("DeleteResult");
    for ((key, named), result) in named.iter().zip(results).filter(|(_, result)| !is_quiet || result.is_err())
    {
        xml.nest(if result.is_ok() { "Deleted" } else { "Error" }, |xml| {
            xml.put("Key", key).each("VersionId", named.trimmed_text("VersionId"));
            match &result {
                Ok(Some(marker)) if marker.is_marker => {
                    xml.put("DeleteMarker", true).put("DeleteMarkerVersionId", marker.version_id())
                }
                Ok(_) => xml,
                Err(error) => xml.put("Code", error.code).put("Message", &error.message),
            }
        });
    }

    Ok((&mut xml).into())
}
