//! Lists as this service gives them: filters, chosen fields, order, and pages in both directions.

use super::input::{bad, bad_of};
use crate::ctx::{Ctx, Reply};
use http_core::{Answer, Fault};
use serde_json::{Map, Value, json};
use std::cmp::Ordering;

/// A kind of thing, with the names of all its fields.
#[derive(Debug)]
pub struct Kind {
    pub one: &'static str,
    pub many: &'static str,
    pub attributes: &'static [&'static str],
}

/// Keys of a query that are no filters.
const ORDERS: &[&str] = &["fields", "limit", "marker", "page_reverse", "sort_key", "sort_dir"];
const TAGS: &[&str] = &["tags", "tags-any", "not-tags", "not-tags-any"];

fn equals(value: &Value, text: &str) -> bool {
    match value {
        Value::Null => text.is_empty() || text == "None",
        Value::Bool(b) => matches!(text.to_lowercase().as_str(), "true" | "1" | "yes" | "on") == *b,
        Value::String(s) => s == text,
        Value::Array(all) => all.iter().any(|v| equals(v, text)),
        // (`fixed_ips=ip_address=10.0.0.1`.)
        Value::Object(o) => text.split_once('=').is_some_and(|(k, v)| match k.strip_suffix("_substr") {
            Some(k) => o.get(k).and_then(Value::as_str).is_some_and(|s| s.contains(v)),
            None => o.get(k).is_some_and(|s| equals(s, v)),
        }),
        Value::Number(n) => n.to_string() == text,
    }
}

fn has_tags(item: &Value, how: &str, wanted: &str) -> bool {
    let has = |t: &str| equals(&item["tags"], t);
    match how {
        "tags" => wanted.split(',').all(has),
        "tags-any" => wanted.split(',').any(has),
        "not-tags" => !wanted.split(',').all(has),
        _ => !wanted.split(',').any(has),
    }
}

/// Items that fit to all keys of the query, each by one of its values.
fn filtered(kind: &Kind, query: &[(String, String)], mut items: Vec<Value>) -> Result<Vec<Value>, Fault> {
    for (n, (key, _)) in query.iter().enumerate() {
        if ORDERS.contains(&key.as_str()) || query[..n].iter().any(|(k, _)| k == key) {
            continue;
        }
        let values = values(query, key);
        if TAGS.contains(&key.as_str()) {
            items.retain(|i| values.iter().all(|v| has_tags(i, key, v)));
        } else if kind.attributes.contains(&key.as_str()) {
            items.retain(|i| values.iter().any(|v| i.get(key).is_some_and(|have| equals(have, v))));
        } else {
            return Err(bad(format!("['{key}'] is invalid attribute for filtering")));
        }
    }
    Ok(items)
}

fn order(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => {
            a.as_f64().partial_cmp(&b.as_f64()).unwrap_or(Ordering::Equal)
        }
        (Value::String(a), Value::String(b)) => a.cmp(b),
        (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
        (a, b) => a.to_string().cmp(&b.to_string()),
    }
}

fn values<'q>(query: &'q [(String, String)], name: &str) -> Vec<&'q str> {
    query.iter().filter(|(k, _)| k == name).map(|(_, v)| v.as_str()).collect()
}

fn sorted(kind: &Kind, query: &[(String, String)], mut items: Vec<Value>) -> Result<Vec<Value>, Fault> {
    let (keys, directions) = (values(query, "sort_key"), values(query, "sort_dir"));
    if let Some(key) = keys.iter().find(|k| !kind.attributes.contains(k)) {
        return Err(bad(format!("['{key}'] is invalid attribute for sort keys")));
    }
    if keys.is_empty() {
        return Ok(items);
    }
    items.sort_by(|a, b| {
        let by = keys.iter().enumerate().map(|(n, key)| {
            let by = order(&a[*key], &b[*key]);
            if directions.get(n) == Some(&"desc") { by.reverse() } else { by }
        });
        by.fold(Ordering::Equal, Ordering::then)
    });
    Ok(items)
}

/// The address of a page beside this one.
fn page(ctx: &Ctx<'_>, marker: &Value, back: bool) -> String {
    let marker = marker.as_str().unwrap_or_default();
    let next = ctx.request.next_page(marker);
    let next: String = match next.split_once('?') {
        Some((path, query)) => {
            let kept: Vec<&str> = query.split('&').filter(|p| !p.starts_with("page_reverse=")).collect();
            format!("{path}?{}", kept.join("&"))
        }
        None => next,
    };
    format!("{}{next}{}", ctx.request.host, if back { "&page_reverse=True" } else { "" })
}

fn fields(ctx: &Ctx<'_>) -> Vec<String> {
    ctx.request.queries().filter(|(k, v)| k == "fields" && !v.is_empty()).map(|(_, v)| v).collect()
}
fn chosen(fields: &[String], item: Value) -> Value {
    match item {
        Value::Object(o) if !fields.is_empty() => {
            Value::Object(o.into_iter().filter(|(k, _)| fields.contains(k)).collect())
        }
        item => item,
    }
}

/// `{"networks": [...]}` of those that the query asks for.
pub fn list(ctx: &Ctx<'_>, kind: &Kind, items: Vec<Value>) -> Reply {
    let query: Vec<(String, String)> = ctx.request.queries().collect();
    let items = sorted(kind, &query, filtered(kind, &query, items)?)?;
    let limit = match ctx.request.query("limit").filter(|l| !l.is_empty()) {
        None => 0,
        Some(text) => text.parse::<usize>().map_err(|_| {
            bad_of("limit", format!("Limit must be an integer 0 or greater and not '{text}'."))
        })?,
    };
    let is_back = ctx.request.query("page_reverse").is_some_and(|v| v.eq_ignore_ascii_case("true"));
    let marker = ctx.request.query("marker");
    // (A marker that is nowhere counts for nothing, as with stock.)
    let at = marker.and_then(|m| items.iter().position(|i| i["id"] == m.as_str()));
    let (from, to) = match (at, is_back) {
        (Some(at), false) => (at + 1, items.len()),
        (Some(at), true) => (0, at),
        (None, _) => (0, items.len()),
    };
    let (from, to) = match limit {
        0 => (from, to),
        _ if is_back => (from.max(to.saturating_sub(limit)), to),
        _ => (from, to.min(from.saturating_add(limit))),
    };
    let mut body = Map::new();
    let shown = &items[from..to];
    let mut links = Vec::new();
    if limit > 0
        && let (Some(first), Some(last)) = (shown.first(), shown.last())
    {
        if shown.len() >= limit || is_back {
            links.push(json!({"rel": "next", "href": page(ctx, &last["id"], false)}));
        }
        if shown.len() >= limit || !is_back {
            links.push(json!({"rel": "previous", "href": page(ctx, &first["id"], true)}));
        }
    }
    let fields = fields(ctx);
    let items: Vec<Value> = items.into_iter().take(to).skip(from).map(|i| chosen(&fields, i)).collect();
    body.insert(kind.many.to_owned(), items.into());
    if !links.is_empty() {
        body.insert(format!("{}_links", kind.many), links.into());
    }
    Ok(Answer::json(200, &Value::Object(body)))
}

/// `{"network": {...}}`.
pub fn show(ctx: &Ctx<'_>, kind: &Kind, item: Value) -> Reply {
    Ok(told(200, kind, chosen(&fields(ctx), item)))
}
/// The same after a change.
pub fn told(status: u16, kind: &Kind, item: Value) -> Answer {
    let mut body = Map::new();
    body.insert(kind.one.to_owned(), item);
    Answer::json(status, &Value::Object(body))
}
/// The answer to a request that made things: one, or as many as were asked for.
pub fn made(kind: &Kind, is_many: bool, mut items: Vec<Value>) -> Reply {
    if !is_many && let Some(one) = items.pop() {
        return Ok(told(201, kind, one));
    }
    let mut body = Map::new();
    body.insert(kind.many.to_owned(), items.into());
    Ok(Answer::json(201, &Value::Object(body)))
}
