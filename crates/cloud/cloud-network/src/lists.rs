//! Lists as this service gives them: filtered, with chosen fields, order, and pages in both directions.

use crate::filters::Filters;
use crate::input::{bad, bad_of};
use cloud_api::network::Resource;
use cloud_state::table::Selection;
use cloud_state::{Ctx, Reply};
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

impl Kind {
    /// Of a typed resource, with the fields that a list can be filtered and sorted by.
    pub const fn of<R: Resource>(attributes: &'static [&'static str]) -> Kind {
        Kind { one: R::ONE, many: R::MANY, attributes }
    }
}

fn order(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Null, _) | (_, Value::Null) => b.is_null().cmp(&a.is_null()),
        (Value::Number(a), Value::Number(b)) => {
            a.as_f64().partial_cmp(&b.as_f64()).unwrap_or(Ordering::Equal)
        }
        (Value::String(a), Value::String(b)) => a.cmp(b),
        (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
        (a, b) => a.to_string().cmp(&b.to_string()),
    }
}

/// The values of a key that are not empty.
fn values(ctx: &Ctx<'_>, key: &str) -> Vec<String> {
    ctx.request.query_all(key).into_iter().filter(|v| !v.is_empty()).collect()
}

fn sort(ctx: &Ctx<'_>, kind: &Kind, items: &mut [Value]) -> Result<(), Fault> {
    let (keys, directions) = (values(ctx, "sort_key"), values(ctx, "sort_dir"));
    if let Some(key) = keys.iter().find(|k| !kind.attributes.contains(&k.as_str())) {
        return Err(bad(format!("['{key}'] is invalid attribute for sort keys")));
    }
    if directions.len() > keys.len() || keys.len() > kind.attributes.len() {
        return Err(bad("The number of sort_keys and sort_dirs must be same, with each key once"));
    }
    if let Some(direction) = directions.iter().find(|d| !matches!(d.as_str(), "asc" | "desc")) {
        return Err(bad(format!(
            "['{direction}'] is invalid value for sort_dirs, valid value is 'asc' and 'desc'"
        )));
    }
    items.sort_by(|a, b| {
        let mut by = keys.iter().enumerate().map(|(n, key)| {
            let by = order(&a[key], &b[key]);
            if directions.get(n).is_some_and(|d| d == "desc") { by.reverse() } else { by }
        });
        by.find(|by| by.is_ne()).unwrap_or(Ordering::Equal)
    });
    Ok(())
}

/// The marker of an item: its id, or what stands for it in kinds that have none.
fn marker_of(item: &Value) -> &str {
    ["id", "alias", "network_id", "project_id", "name", "type"]
        .iter()
        .find_map(|k| item[k].as_str())
        .unwrap_or_default()
}

/// The address of a page beside this one.
fn page(ctx: &Ctx<'_>, item: &Value, back: bool) -> String {
    let next = ctx.request.next_page(marker_of(item));
    let next: String = match next.split_once('?') {
        Some((path, query)) => {
            let kept: Vec<&str> = query.split('&').filter(|p| !p.starts_with("page_reverse=")).collect();
            format!("{path}?{}", kept.join("&"))
        }
        None => next,
    };
    format!("{}{next}{}", ctx.request.host, if back { "&page_reverse=True" } else { "" })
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
    list_with_hidden(ctx, kind, &[], items)
}
/// The same, of items with attributes that are there for filters alone.
pub fn list_with_hidden(ctx: &Ctx<'_>, kind: &Kind, hidden: &[&str], items: Vec<Value>) -> Reply {
    Ok(Answer::json(200, &body(ctx, kind, &filters(ctx, kind, hidden)?, hidden, items)?))
}
/// The body of [`list`].
pub fn page_of(ctx: &Ctx<'_>, kind: &Kind, items: Vec<Value>) -> Result<Value, Fault> {
    body(ctx, kind, &filters(ctx, kind, &[])?, &[], items)
}
/// [`page_of_rows`] as a response.
pub fn list_rows<R>(
    ctx: &Ctx<'_>,
    kind: &Kind,
    hidden: &[&str],
    rows: &Selection<'_, R>,
    render: impl Fn(&R) -> Option<Value>,
) -> Reply {
    Ok(Answer::json(200, &page_of_rows(ctx, kind, hidden, rows, render)?))
}
/// A list's body, of records in the order of their ids. `render` gives nothing for one that the caller may
/// not see. Without sort keys, only the page and the rejected records within it are rendered.
pub fn page_of_rows<R>(
    ctx: &Ctx<'_>,
    kind: &Kind,
    hidden: &[&str],
    rows: &Selection<'_, R>,
    render: impl Fn(&R) -> Option<Value>,
) -> Result<Value, Fault> {
    let filters = filters(ctx, kind, hidden)?;
    let (after, ascending, limit) = match values(ctx, "sort_key").is_empty() {
        true => (ctx.request.query("marker"), !is_reverse(ctx), limit(ctx)?),
        false => (None, true, 0),
    };
    let after = after.filter(|id| rows.table().get(id).and_then(&render).is_some());
    let marker = ctx.request.query("marker").and_then(|id| render(rows.table().get(&id)?));
    let found = rows.seek(after.as_deref().map(|id| (0, id)), ascending).filter_map(&render);
    let found = found.filter(|item| filters.matches(item));
    let mut items: Vec<Value> =
        found.take(if limit == 0 { usize::MAX } else { limit }).chain(marker).collect();
    items.sort_by(|a, b| marker_of(a).cmp(marker_of(b)));
    items.dedup_by(|a, b| marker_of(a) == marker_of(b));
    body(ctx, kind, &filters, hidden, items)
}
/// [`lenient_page_of`] as a response.
pub fn list_leniently(ctx: &Ctx<'_>, kind: &Kind, items: Vec<Value>) -> Reply {
    Ok(Answer::json(200, &lenient_page_of(ctx, kind, items)?))
}
/// A list's body, for the collections at which Neutron ignores unknown filters.
pub fn lenient_page_of(ctx: &Ctx<'_>, kind: &Kind, items: Vec<Value>) -> Result<Value, Fault> {
    let is_attribute = |key: &str| kind.attributes.contains(&key);
    body(ctx, kind, &Filters::parse(ctx.request, is_attribute, true)?, &[], items)
}

fn filters(ctx: &Ctx<'_>, kind: &Kind, hidden: &[&str]) -> Result<Filters, Fault> {
    Filters::parse(ctx.request, |key| kind.attributes.contains(&key) || hidden.contains(&key), false)
}
/// 0 for none.
fn limit(ctx: &Ctx<'_>) -> Result<usize, Fault> {
    let Some(text) = ctx.request.query("limit").filter(|l| !l.is_empty()) else { return Ok(0) };
    text.parse()
        .map_err(|_| bad_of("limit", format!("Limit must be an integer 0 or greater and not '{text}'.")))
}
fn is_reverse(ctx: &Ctx<'_>) -> bool {
    ctx.request.query("page_reverse").is_some_and(|v| v.eq_ignore_ascii_case("true"))
}

fn body(
    ctx: &Ctx<'_>,
    kind: &Kind,
    filters: &Filters,
    hidden: &[&str],
    mut items: Vec<Value>,
) -> Result<Value, Fault> {
    let marker = ctx.request.query("marker");
    let is_marker = |item: &Value| marker.as_deref() == Some(marker_of(item));
    // The marker keeps its place although it may have stopped matching. It is never in the page.
    items.retain(|item| is_marker(item) || filters.matches(item));
    sort(ctx, kind, &mut items)?;
    let (limit, is_back) = (limit(ctx)?, is_reverse(ctx));
    // (A marker that is nowhere counts for nothing, as with stock.)
    let at = items.iter().position(is_marker);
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
            links.push(json!({"rel": "next", "href": page(ctx, last, false)}));
        }
        if shown.len() >= limit || !is_back {
            links.push(json!({"rel": "previous", "href": page(ctx, first, true)}));
        }
    }
    let fields = values(ctx, "fields");
    let show = |mut item: Value| {
        if let Some(attributes) = item.as_object_mut() {
            attributes.retain(|key, _| !hidden.contains(&key.as_str()));
        }
        chosen(&fields, item)
    };
    let items: Vec<Value> = items.into_iter().take(to).skip(from).map(show).collect();
    body.insert(kind.many.to_owned(), items.into());
    if !links.is_empty() {
        body.insert(format!("{}_links", kind.many), links.into());
    }
    Ok(Value::Object(body))
}

/// The fields of a resource that the query selects.
pub fn selected(ctx: &Ctx<'_>, item: Value) -> Value {
    chosen(&values(ctx, "fields"), item)
}

/// `{"network": {...}}`.
pub fn show(ctx: &Ctx<'_>, kind: &Kind, item: Value) -> Reply {
    Ok(told(200, kind, selected(ctx, item)))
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
