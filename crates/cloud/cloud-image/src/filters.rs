//! The filters of `GET /v2/images`. A key that is no attribute names a property.

use cloud_state::Timestamp;
use cloud_state::image::{Image, Visibility};
use http_core::query::{Comparison, boolean, invalid, parse_bool, unsigned};
use http_core::{Fault, Request};
use serde_json::Value;

/// Keys that the list itself reads. Glance overrides `deleted`.
const NOT_FILTERS: &[&str] = &[
    "limit",
    "marker",
    "offset",
    "sort",
    "sort_key",
    "sort_dir",
    "visibility",
    "member_status",
    "os_hidden",
    "deleted",
];
const FILTERS_MAX: usize = 256;

type Filter = Box<dyn Fn(&Image) -> bool>;

/// The values behind `in:`. One with a comma stands in double quotes.
fn split_values(key: &str, list: &str) -> Result<Vec<String>, Fault> {
    let mut values = Vec::new();
    let mut value = String::new();
    let mut is_quoted = false;
    let malformed = || invalid(key, list, "quotes around whole values");
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' if chars.peek() == Some(&'"') => value.extend(chars.next()),
            '"' if is_quoted && chars.peek().is_none_or(|next| *next == ',') => is_quoted = false,
            '"' if !is_quoted && value.is_empty() => is_quoted = true,
            '"' => return Err(malformed()),
            ',' if !is_quoted => values.push(std::mem::take(&mut value)),
            c => value.push(c),
        }
    }

    values.push(value);
    if is_quoted { Err(malformed()) } else { Ok(values) }
}

/// `x`, `eq:x` or `in:x,y`. Other text before a colon belongs to the value, as in the name `debian:12`.
fn one_of(key: &str, text: &str, field: fn(&Image) -> Option<&str>) -> Result<Filter, Fault> {
    let values = match text.split_once(':') {
        Some(("in", list)) => split_values(key, list)?,
        Some(("eq", value)) => vec![value.to_owned()],
        _ => vec![text.to_owned()],
    };
    Ok(Box::new(move |i| field(i).is_some_and(|have| values.iter().any(|v| v == have))))
}

/// `size=1`, `size_min=1` or `size_max=1`, and the same for the other numbers. `None` for other keys.
fn number(key: &str, text: &str) -> Result<Option<Filter>, Fault> {
    let (name, operator) = match key.rsplit_once('_') {
        Some((name, "min")) => (name, Comparison::Gte),
        Some((name, "max")) => (name, Comparison::Lte),
        _ => (key, Comparison::Eq),
    };

    let field: fn(&Image) -> Option<u64> = match name {
        "size" => |i| i.content.as_ref().map(|c| c.size),
        "virtual_size" => Image::virtual_size,
        "min_disk" => |i| Some(i.min_disk),
        "min_ram" => |i| Some(i.min_ram),
        _ => return Ok(None),
    };

    let bound = unsigned(key, text)?;
    Ok(Some(Box::new(move |i| field(i).is_some_and(|have| operator.holds(have, bound)))))
}

fn time(key: &str, text: &str, field: fn(&Image) -> Timestamp) -> Result<Filter, Fault> {
    let (operator, bound) = Comparison::with_time(key, text)?;
    Ok(Box::new(move |i| operator.holds(field(i).whole_seconds(), bound.into())))
}

fn filter(key: String, text: String) -> Result<Filter, Fault> {
    if let Some(filter) = number(&key, &text)? {
        return Ok(filter);
    }

    let filter: Filter = match key.as_str() {
        "id" => one_of(&key, &text, |i| Some(&i.id))?,
        "name" => one_of(&key, &text, |i| i.name.as_deref())?,
        "status" => one_of(&key, &text, |i| Some(i.status.word()))?,
        "disk_format" => one_of(&key, &text, |i| i.disk_format.as_deref())?,
        "container_format" => one_of(&key, &text, |i| i.container_format.as_deref())?,
        "created_at" => time(&key, &text, |i| i.created)?,
        "updated_at" => time(&key, &text, |i| i.updated)?,
        "owner" => Box::new(move |i| i.owner == text),
        "checksum" => Box::new(move |i| i.content.as_ref().is_some_and(|c| c.checksum == text)),
        "os_hash_algo" => {
            Box::new(move |i| i.content.as_ref().is_some_and(|c| !c.sha512.is_empty()) && text == "sha512")
        }
        "os_hash_value" => Box::new(move |i| i.content.as_ref().is_some_and(|c| c.sha512 == text)),
        "tag" => Box::new(move |i| i.tags.contains(text.trim())),
        "protected" => {
            let wanted = boolean(&key, &text)?;
            Box::new(move |i| i.protected == wanted)
        }
        // Of version 1, where `None` means all.
        "is_public" => {
            let wanted = parse_bool(&text);
            Box::new(move |i| wanted.is_none_or(|w| w == (i.visibility == Visibility::Public)))
        }
        "changes-since" => {
            return Err(Fault::bad_request("The \"changes-since\" filter is no longer available on v2."));
        }
        _ => Box::new(move |i| i.properties.get(&key).and_then(Value::as_str) == Some(&text)),
    };
    Ok(filter)
}

/// A test for all filters of a request. A bad value is refused, whichever images there are.
pub fn parse(request: &Request) -> Result<impl Fn(&Image) -> bool + use<>, Fault> {
    let pairs = request.queries().filter(|(key, _)| !NOT_FILTERS.contains(&key.as_str()));
    let filters = pairs.map(|(key, text)| filter(key, text)).collect::<Result<Vec<_>, _>>()?;
    if filters.len() > FILTERS_MAX {
        return Err(Fault::bad_request(format!("A list takes {FILTERS_MAX} filters at most.")));
    }
    Ok(move |image: &Image| filters.iter().all(|f| f(image)))
}
