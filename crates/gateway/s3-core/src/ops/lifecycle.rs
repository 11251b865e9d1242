//! Lifecycle rules in XML. The store applies them.

use crate::call::Call;
use crate::clock;
use crate::error::{Code, Error, Result};
use crate::ops::settings::{set, unset};
use crate::ops::tags;
use crate::request::encode;
use crate::response::Response;
use crate::xml::{Element, Xml};
use s3_store::records::{Bucket, LifecycleRule};
use s3_store::{DAY_MS, Version, expiration};
use std::collections::BTreeSet;

const RULES_MAX: usize = 1000;
/// Each request reads its bucket's record after any change of the registry.
const BYTES_MAX: usize = 256 << 10;
const LARGER: &str = "ObjectSizeGreaterThan";
const SMALLER: &str = "ObjectSizeLessThan";
const NONCURRENT: &str = "NoncurrentVersionExpiration";
const UPLOADS: &str = "AbortIncompleteMultipartUpload";
/// Terraform waits until it reads back what it has sent in this header.
const MINIMUM: &str = "x-amz-transition-default-minimum-object-size";
const MINIMUM_DEFAULT: &str = "all_storage_classes_128K";

fn days(parent: &Element, name: &'static str) -> Result<Option<u32>> {
    match parent.value::<i32>(name)? {
        Some(..1) => Err(Error::invalid(format!("{name} is at least 1."))),
        days => Ok(days.map(i32::unsigned_abs)),
    }
}

fn parse(rule: &Element, fallback_id: String) -> Result<LifecycleRule> {
    if let Some(transition) = rule.child("Transition").or(rule.child("NoncurrentVersionTransition")) {
        transition.trimmed_text("Date").map(date).transpose()?;
        return Err(Error::not_implemented("A transition to another storage class"));
    }

    let none = Element::default();
    let part = |name| rule.child(name).unwrap_or(&none);
    let expiration = part("Expiration");
    let noncurrent = part(NONCURRENT);
    let filter = match rule.child("Filter") {
        Some(_) if rule.child("Prefix").is_some() => {
            return Err(Error::malformed("A rule has Filter or Prefix, not both."));
        }
        Some(filter) => match filter.child("And") {
            Some(_) if filter.children.len() > 1 => {
                return Err(Error::malformed("A Filter with And has all its conditions inside that."));
            }
            and => and.unwrap_or(filter),
        },
        None => rule,
    };

    let tag = |tag: &Element| {
        Ok((
            tag.need("Key")?.text.clone(),
            tag.child("Value").map(|value| value.text.clone()).unwrap_or_default(),
        ))
    };

    let parsed = LifecycleRule {
        id: rule.trimmed_text("ID").filter(|id| !id.is_empty()).map_or(fallback_id, str::to_owned),
        is_enabled: match rule.trimmed_text("Status") {
            Some(status @ ("Enabled" | "Disabled")) => status == "Enabled",
            _ => return Err(Error::malformed("Status is Enabled or Disabled.")),
        },
        has_filter: rule.child("Prefix").is_none(),
        prefix: filter.child("Prefix").map(|prefix| prefix.text.clone()),
        tags: tags::checked(filter.all("Tag").map(tag).collect::<Result<_>>()?, tags::OF_OBJECT_MAX)?,
        larger_than: filter.value(LARGER)?,
        smaller_than: filter.value(SMALLER)?,
        days: days(expiration, "Days")?,
        date: expiration.trimmed_text("Date").map(date).transpose()?,
        removes_markers: expiration.flag("ExpiredObjectDeleteMarker")?,
        noncurrent_days: days(noncurrent, "NoncurrentDays")?,
        noncurrent_kept: noncurrent.value("NewerNoncurrentVersions")?,
        upload_days: days(part(UPLOADS), "DaysAfterInitiation")?,
    };

    let expires = parsed.days.is_some() || parsed.date.is_some() || parsed.removes_markers.is_some();
    let selects_objects = !parsed.tags.is_empty() || parsed.larger_than.or(parsed.smaller_than).is_some();
    match parsed {
        _ if parsed.id.len() > 255 => Err(Error::invalid("A rule's ID may have 255 bytes.")),
        LifecycleRule { days: Some(_), date: Some(_), .. } => {
            Err(Error::malformed("Expiration has Days or Date, not both."))
        }
        LifecycleRule { noncurrent_kept: Some(0), noncurrent_days: None, .. } => {
            Err(Error::malformed(format!("{NONCURRENT} lacks NoncurrentDays.")))
        }
        LifecycleRule { noncurrent_days: None, noncurrent_kept: None, upload_days: None, .. } if !expires => {
            Err(Error::bad_request("A rule needs an action."))
        }
        LifecycleRule { upload_days: Some(_), .. } if selects_objects => {
            Err(Error::bad_request("Uploads are selected only by a prefix."))
        }
        _ => Ok(parsed),
    }
}

fn date(text: &str) -> Result<u64> {
    clock::parse_iso(text)
        .filter(|time| time % DAY_MS == 0)
        .ok_or_else(|| Error::invalid("Date is a midnight in UTC, in ISO 8601."))
}

fn write_filter<'a>(xml: &'a mut Xml, rule: &LifecycleRule) -> &'a mut Xml {
    tags::write(xml.each("Prefix", &rule.prefix), &rule.tags)
        .each(LARGER, rule.larger_than)
        .each(SMALLER, rule.smaller_than)
}

fn to_xml(rules: &[LifecycleRule]) -> Response {
    let mut xml = Xml::new("LifecycleConfiguration");
    xml.list("Rule", rules, |xml, rule| {
        xml.put("ID", &rule.id);
        match rule.prefix.iter().count()
            + rule.tags.len()
            + [rule.larger_than, rule.smaller_than].iter().flatten().count()
        {
            _ if !rule.has_filter => write_filter(xml, rule),
            0 | 1 => xml.nest("Filter", |xml| write_filter(xml, rule)),
            _ => xml.nest("Filter", |xml| xml.nest("And", |xml| write_filter(xml, rule))),
        };

        let expires = rule.days.is_some() || rule.date.is_some() || rule.removes_markers.is_some();
        xml.put("Status", if rule.is_enabled { "Enabled" } else { "Disabled" })
            .list("Expiration", expires.then_some(rule), |xml, rule| {
                xml.each("Days", rule.days)
                    .each("Date", rule.date.map(clock::iso))
                    .each("ExpiredObjectDeleteMarker", rule.removes_markers)
            })
            .list(NONCURRENT, rule.noncurrent_days.or(rule.noncurrent_kept), |xml, _| {
                xml.each("NoncurrentDays", rule.noncurrent_days)
                    .each("NewerNoncurrentVersions", rule.noncurrent_kept)
            })
            .list(UPLOADS, rule.upload_days, |xml, days| xml.put("DaysAfterInitiation", days))
    });
    (&mut xml).into()
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let rules = &call.bucket().lifecycle;
    if rules.is_empty() {
        return Err(unset(Code::NoSuchLifecycleConfiguration));
    }

    let minimum = call.bucket().transition_minimum.as_deref().unwrap_or(MINIMUM_DEFAULT);
    Ok(to_xml(rules).with(MINIMUM, minimum))
}

pub async fn put(call: &mut Call) -> Result<Response> {
    let rules = call.document.all("Rule").map(|rule| parse(rule, format!("{:016x}", call.store.io.draw())));
    let rules = rules.collect::<Result<Vec<_>>>()?;
    if !(1..=RULES_MAX).contains(&rules.len()) || to_xml(&rules).answer.body.len() > BYTES_MAX {
        return Err(Error::malformed(format!(
            "A lifecycle has 1 to {RULES_MAX} rules, in {BYTES_MAX} bytes."
        )));
    } else if BTreeSet::from_iter(rules.iter().map(|rule| &rule.id)).len() < rules.len() {
        return Err(Error::invalid("Two rules have one ID."));
    }

    if rules.iter().any(|rule| rule.noncurrent_kept.is_some() && rule.noncurrent_days.is_none()) {
        call.store.require_level_4("NewerNoncurrentVersions without NoncurrentDays").await?;
    }

    let minimum = match call.head.header(MINIMUM) {
        None | Some("" | MINIMUM_DEFAULT) => None,
        Some(other @ "varies_by_storage_class") => call.store.has_level_4().await?.then_some(other),
        Some(other) => return Err(Error::invalid(format!("{MINIMUM} cannot be {other:?}."))),
    };

    let change = |bucket: &mut Bucket| {
        bucket.lifecycle.clone_from(&rules);
        bucket.transition_minimum = minimum.map(str::to_owned);
    };
    let response = set(call, 200, &change).await?;
    Ok(response.with(MINIMUM, minimum.unwrap_or(MINIMUM_DEFAULT)))
}

pub async fn delete(call: &mut Call) -> Result<Response> {
    set(call, 204, &|bucket| bucket.lifecycle.clear()).await
}

/// `x-amz-expiration`, for a current version.
pub fn with_expiration(response: Response, bucket: &Bucket, key: &str, version: &Version) -> Response {
    let text = |(time, rule): (u64, &str)| {
        format!("expiry-date=\"{}\", rule-id=\"{}\"", clock::http(time), encode(rule))
    };
    response.with_some("x-amz-expiration", expiration(bucket, key, version).map(text))
}
