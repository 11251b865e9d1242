//! Query strings as Nova reads them: unknown keys, spans of time, and pages.

use cloud_api::Render;
use cloud_api::compute::servers::{Link, Relation};
use cloud_state::{Ctx, Timestamp, list};
use http_core::query::timestamp;
use http_core::{Cut, Fault, Paging};
use serde_json::Value;
use std::ops::RangeInclusive;

/// Items of a page (`[api] max_limit`).
pub const PAGE_MAX: usize = 1000;

/// Refuses other keys than these from this microversion on. Before it, Nova ignores them.
pub fn only_keys(ctx: &Ctx<'_>, from: u16, known: &[&str]) -> Result<(), Fault> {
    let unknown = ctx.request.queries().find(|(key, _)| ctx.is_from(from) && !known.contains(&key.as_str()));
    unknown.map_or(Ok(()), |(key, _)| Err(unknown_key(&key)))
}

pub fn unknown_key(key: &str) -> Fault {
    let why = format!("Additional properties are not allowed ('{key:.100}' was unexpected)");
    Fault::bad_request(format!("Invalid input for query parameters. {why}"))
}

/// The span of `changes-since` and, from 2.66 on, `changes-before`. `None` without either.
pub fn changes(ctx: &Ctx<'_>) -> Result<Option<RangeInclusive<Timestamp>>, Fault> {
    let bound = |key: &str| ctx.request.query(key).map(|text| timestamp(key, &text)).transpose();
    let since = bound("changes-since")?;
    let before = if ctx.is_from(66) { bound("changes-before")? } else { None };
    if since.is_none() && before.is_none() {
        return Ok(None);
    }

    let span =
        since.map(Timestamp::from).unwrap_or_default()..=before.map_or(Timestamp::MAX, Timestamp::from);
    if span.is_empty() {
        let message = "The value of changes-since must be less than or equal to changes-before.";
        return Err(Fault::bad_request(message));
    }

    Ok(Some(span))
}

/// `limit` and `marker` of a list that has them from this microversion on.
pub fn paging(ctx: &Ctx<'_>, from: u16) -> Result<Paging, Fault> {
    if ctx.is_from(from) {
        Paging::of(ctx.request, PAGE_MAX)
    } else {
        Ok(Paging { limit: usize::MAX, marker: None })
    }
}

pub fn unknown_marker(ctx: &Ctx<'_>) -> Fault {
    Fault::bad_request(format!("marker [{}] not found", ctx.request.query("marker").unwrap_or_default()))
}

/// The link to the next page, if there is one.
pub fn next_link<T>(ctx: &Ctx<'_>, page: &Cut<T>, id: impl Fn(&T) -> &str) -> Option<Vec<Link>> {
    let last = page.items.last().filter(|_| page.more)?;
    Some(vec![Link { rel: Relation::Next, href: ctx.next_url(id(last)) }])
}

/// Puts that link under `key`.
pub fn link_next<T>(ctx: &Ctx<'_>, body: &mut Value, key: &str, page: &Cut<T>, id: impl Fn(&T) -> &str) {
    if let Some(links) = next_link(ctx, page, id) {
        body[key] = Vec::<Link>::render(links, ctx.minor());
    }
}

/// The page of a list that has `offset` and `limit`. A limit of 0 is none there.
pub fn by_offset<T>(ctx: &Ctx<'_>, all: impl Iterator<Item = T>) -> Result<Vec<T>, Fault> {
    let limit = Paging::of(ctx.request, PAGE_MAX)?.limit;
    Ok(all.skip(list::offset(ctx.request)?).take(if limit == 0 { PAGE_MAX } else { limit }).collect())
}
