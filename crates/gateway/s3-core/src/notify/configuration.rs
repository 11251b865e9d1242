//! A bucket's notification configuration. As in RADOS Gateway, `?notification=ID` reads or deletes one entry.

use super::topic;
use crate::call::Call;
use crate::error::{Code, Error, Result};
use crate::ops::settings;
use crate::response::Response;
use crate::xml::{Element, Xml};
use s3_store::notify::{EVENT_TYPES, Notification, selects};
use std::collections::BTreeSet;

const NOTIFICATIONS_MAX: usize = 100;
const ID_BYTES_MAX: usize = 255;
/// Of all notifications in a bucket's record.
const STORED_BYTES_MAX: usize = 64 << 10;
/// Of a notification that names none, as in RADOS Gateway.
const DEFAULT_EVENTS: [&str; 2] = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"];

/// The names and values in one part of an entry's filter.
fn filter_rules(entry: &Element, part: &'static str) -> Result<Vec<(String, String)>> {
    let Some(part) = entry.child("Filter").and_then(|filter| filter.child(part)) else {
        return Ok(Vec::new());
    };
    let parse = |rule: &Element| Ok((rule.need("Name")?.text.clone(), rule.need("Value")?.text.clone()));
    part.all("FilterRule").map(parse).collect()
}

fn parse_events(entry: &Element) -> Result<Vec<String>> {
    let events = Vec::from_iter(entry.all("Event").map(|event| event.text.trim().to_owned()));
    let is_known = |pattern: &str| EVENT_TYPES.iter().any(|event_type| selects(pattern, event_type));
    if let Some(unknown) = events.iter().find(|pattern| !is_known(pattern)) {
        return Err(Error::invalid(format!("The event {unknown:?} is not supported for notifications.")));
    }
    Ok(if events.is_empty() { DEFAULT_EVENTS.map(str::to_owned).into() } else { events })
}

pub fn parse(entry: &Element) -> Result<Notification> {
    let mut notification = Notification {
        id: entry.trimmed_text("Id").unwrap_or_default().to_owned(),
        topic_arn: entry.need("Topic")?.text.trim().to_owned(),
        events: parse_events(entry)?,
        tags: filter_rules(entry, "S3Tags")?,
        ..Notification::default()
    };
    if notification.id.len() > ID_BYTES_MAX {
        return Err(Error::invalid(format!("A notification's id may have {ID_BYTES_MAX} bytes.")));
    }

    for (name, value) in filter_rules(entry, "S3Key")? {
        let field = match name.to_ascii_lowercase().as_str() {
            "prefix" => &mut notification.prefix,
            "suffix" => &mut notification.suffix,
            "regex" => return Err(Error::not_implemented("A filter by regex")),
            _ => return Err(Error::invalid(format!("A rule of S3Key is prefix or suffix, not {name:?}."))),
        };
        if field.replace(value).is_some() {
            return Err(Error::invalid(format!("A filter has {name} twice.")));
        }
    }

    for (name, value) in filter_rules(entry, "S3Metadata")? {
        let header = name.to_ascii_lowercase();
        if !header.starts_with("x-amz-meta-") {
            return Err(Error::invalid(format!(
                "A rule of S3Metadata begins with x-amz-meta-, unlike {name:?}."
            )));
        }
        notification.metadata.push((header, value));
    }
    Ok(notification)
}

async fn check_topic(call: &Call, arn: &str) -> Result<()> {
    let owner = call.store.user(&call.bucket().owner).await?;
    let name = topic::own_name(arn, &owner).map_err(|error| Error::invalid(error.message))?;
    let name = name.ok_or_else(|| Error::denied("A bucket can notify only the topics of its owner."))?;

    // A key that is limited to one bucket must not fill the topics of the others.
    if call.who.actor.is_some() {
        call.check_in_account("sns", "Publish", &topic::arn(&owner, name))?;
    }

    let skips_validation = call.head.header("x-amz-skip-destination-validation");
    let must_exist = !skips_validation.is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if must_exist && call.store.topic(&owner.id, name).await?.is_none() {
        return Err(Error::invalid(topic::not_found(name).message));
    }
    Ok(())
}

/// Replaces all entries, as S3 does.
pub async fn put(call: &mut Call) -> Result<Response> {
    let entries = &call.document.children;
    if let Some(other) = entries.iter().find(|entry| entry.name != "TopicConfiguration") {
        return Err(Error::not_implemented(&other.name));
    }
    if call.head.given("notification").is_some() {
        return Err(Error::invalid("PUT replaces all notifications, so ?notification takes no id."));
    }
    if entries.len() > NOTIFICATIONS_MAX {
        return Err(Error::invalid(format!("A bucket may have {NOTIFICATIONS_MAX} notifications.")));
    }
    if !entries.is_empty() {
        call.store.require_level_4("A notification").await?;
    }

    let mut notifications = entries.iter().map(parse).collect::<Result<Vec<_>>>()?;
    let mut ids = BTreeSet::new();
    for notification in &mut notifications {
        check_topic(call, &notification.topic_arn).await?;
        if notification.id.is_empty() {
            notification.id = format!("{:016x}", call.store.io.draw());
        }
        if !ids.insert(notification.id.clone()) {
            return Err(Error::invalid(format!("Two notifications have the id {:?}.", notification.id)));
        }
    }

    if serde_json::to_vec(&notifications).expect("keys are text").len() > STORED_BYTES_MAX {
        return Err(Error::invalid(format!("A bucket's notifications may have {STORED_BYTES_MAX} bytes.")));
    }
    settings::set(call, 200, &|bucket| bucket.notifications.clone_from(&notifications)).await
}

/// The parts of a notification's filter that have rules.
pub fn filter_parts(notification: &Notification) -> Vec<(&'static str, Vec<(String, String)>)> {
    let ends = [("prefix", &notification.prefix), ("suffix", &notification.suffix)];
    let key_rules = ends.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value.clone()?)));
    let mut parts = vec![
        ("S3Key", Vec::from_iter(key_rules)),
        ("S3Metadata", notification.metadata.clone()),
        ("S3Tags", notification.tags.clone()),
    ];
    parts.retain(|(_, rules)| !rules.is_empty());
    parts
}

fn write_entry<'a>(xml: &'a mut Xml, notification: &Notification) -> &'a mut Xml {
    xml.put("Id", &notification.id).put("Topic", &notification.topic_arn).each("Event", &notification.events);

    let parts = filter_parts(notification);
    if parts.is_empty() {
        return xml;
    }
    xml.nest("Filter", |xml| {
        for (part, rules) in parts {
            xml.nest(part, |xml| {
                xml.list("FilterRule", rules, |xml, (name, value)| xml.put("Name", name).put("Value", value))
            });
        }
        xml
    })
}

pub async fn get(call: &mut Call) -> Result<Response> {
    let id = call.head.given("notification");
    let all = call.bucket().notifications.iter();
    let selected = Vec::from_iter(all.filter(|entry| id.is_none_or(|id| entry.id == id)));
    if id.is_some() && selected.is_empty() {
        return Err(Error::new(Code::NoSuchKey, "The bucket has no notification with this id."));
    }
    Ok(Xml::new("NotificationConfiguration").list("TopicConfiguration", selected, write_entry).into())
}

pub async fn delete(call: &mut Call) -> Result<Response> {
    let id = call.head.given("notification");
    let stays = |entry: &Notification| id.is_some_and(|id| entry.id != id);
    settings::set(call, 200, &|bucket| bucket.notifications.retain(stays)).await
}
