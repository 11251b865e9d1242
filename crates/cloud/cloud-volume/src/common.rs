//! Common to all files of this folder: rights over a resource, bodies, lists, links.

use crate::filters::{self, Filtered};
use cloud_api::{Invalid, Link, Relation, Render};
use cloud_state::index::IndexKey;
use cloud_state::list::Candidates;
use cloud_state::storage::DEFAULT_BACKEND;
use cloud_state::table::Table;
use cloud_state::vault::mac;
use cloud_state::volume::Metadata;
use cloud_state::{Ctx, Reply, State, list, uuid_of};
use http_core::query::parse_bool;
use http_core::{Answer, Cut, Fault, Fields, Paging};
use serde_json::{Map, Value};

/// The zone of backups, groups and shared services. A volume has that of its backend.
pub const ZONE: &str = cloud_state::storage::DEFAULT_ZONE;
/// Items of a page.
const PAGE_MAX: usize = 1000;
/// Longest name, description, and value of metadata.
pub const TEXT_MAX: usize = 255;

/// The id of a backend's service; compute compares it.
pub fn service_id(backend: &str) -> String {
    match backend {
        DEFAULT_BACKEND => "6c6f6c69-676f-4000-8000-000000000001".to_owned(),
        name => uuid_of(&mac(b"service", &[name.as_bytes()])),
    }
}

pub fn is_admin(ctx: &Ctx<'_>) -> bool {
    ctx.caller().has("admin")
}

pub fn need_admin(ctx: &Ctx<'_>, what: &str) -> Result<(), Fault> {
    if is_admin(ctx) {
        return Ok(());
    }
    Err(Fault::forbidden(format!("Policy doesn't allow {what} to be performed.")))
}

/// The project that the token is for.
pub fn project(ctx: &Ctx<'_>) -> Result<String, Fault> {
    let none = || Fault::forbidden("Volumes belong to projects; this token is for none.");
    ctx.caller().project().map(str::to_owned).ok_or_else(none)
}

/// Administrators see all, others what belongs to the project of their token.
pub fn sees(ctx: &Ctx<'_>, project: &str) -> bool {
    is_admin(ctx) || ctx.caller().project() == Some(project)
}

/// The project whose resources a list has. `None`: an administrator wants those of all.
pub fn listed_project<'c>(ctx: &'c Ctx<'_>) -> Result<Option<&'c str>, Fault> {
    let is_all = is_admin(ctx) && ctx.request.switch("all_tenants")?;
    Ok((!is_all).then(|| ctx.caller().project().unwrap_or_default()))
}

/// The records of a table that a list may have, by the index keys of one project and of all.
pub fn listable<'c, 's, R, K: IndexKey<R>>(
    ctx: &'c Ctx<'_>,
    table: &'s Table<R>,
    of_project: fn(&'c str) -> K,
    of_all: K,
) -> Result<Candidates<'s, R>, Fault> {
    Ok(Candidates::Ranked(table.select([listed_project(ctx)?.map_or(of_all, of_project)])))
}

pub fn lost(what: &str, id: &str) -> Fault {
    Fault::not_found(format!("{what} {id} could not be found."))
}

pub fn invalid(what: impl std::fmt::Display) -> Fault {
    Fault::bad_request(format!("Invalid input received: {what}"))
}

/// Cinder's wording for a body or a query that does not fit its form.
pub fn refusal(Invalid { field, value, reason, .. }: Invalid) -> Fault {
    match field {
        Some(field) => {
            Fault::bad_request(format!("Invalid input for field/attribute {field}. Value: {value}. {reason}"))
        }
        None => Fault::bad_request(reason),
    }
}

/// Refuses a zone that is none of these.
pub fn check_zone<'a>(zone: Option<&str>, known: impl IntoIterator<Item = &'a str>) -> Result<(), Fault> {
    match zone.filter(|zone| !zone.is_empty() && known.into_iter().all(|known| known != *zone)) {
        None => Ok(()),
        Some(zone) => Err(Fault::bad_request(format!("Availability zone '{zone}' is invalid."))),
    }
}

/// The object under `name` in the body. It must be there.
pub fn body(ctx: &Ctx<'_>, name: &str) -> Result<Map<String, Value>, Fault> {
    let mut all = whole(ctx)?;
    match all.remove(name) {
        Some(Value::Object(o)) => Ok(o),
        Some(_) => {
            Err(Fault::bad_request(format!("Invalid input for field/attribute {name}: it is no object")))
        }
        None => Err(Fault::bad_request(format!("'{name}' is a required property"))),
    }
}

/// The whole body.
pub fn whole(ctx: &Ctx<'_>) -> Result<Map<String, Value>, Fault> {
    let kind = ctx.request.header("content-type").unwrap_or("application/json");
    if !kind.starts_with("application/json") {
        return Err(Fault::new(415, "Unsupported Content-Type"));
    }
    Fields::whole(ctx.request).map_err(|_| Fault::bad_request("Malformed request body"))
}

/// A whole number, which some clients write as text.
pub fn number(f: Fields<'_>, name: &str) -> Result<Option<u64>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let number = match value {
        Value::String(s) if s.bytes().all(|b| b.is_ascii_digit()) => s.parse().ok(),
        other => other.as_u64(),
    };
    let message = || Fault::bad_request(format!("Invalid input for field/attribute {name}. Value: {value}."));
    number.filter(|n| (1..=i32::MAX as u64).contains(n)).ok_or_else(message).map(Some)
}

/// True and false, as Python's clients write them, too.
pub fn flag(f: Fields<'_>, name: &str) -> Result<Option<bool>, Fault> {
    let wrong = || Fault::bad_request(format!("Invalid input for field/attribute {name}: it is no boolean"));
    match f.get(name) {
        None => Ok(None),
        Some(Value::Bool(b)) => Ok(Some(*b)),
        Some(Value::String(s)) => parse_bool(s).map(Some).ok_or_else(wrong),
        Some(_) => Err(wrong()),
    }
}

/// A name or description; older clients put `display_` before it.
pub fn display_text(f: Fields<'_>, name: &str) -> Result<Option<String>, Fault> {
    let old = format!("display_{name}");
    let text = match f.text(name, 0..=TEXT_MAX)? {
        Some(text) => Some(text),
        None => f.text(&old, 0..=TEXT_MAX)?,
    };
    Ok(text.map(|t| t.trim().to_owned()))
}

/// A name or description after an update: null clears it, and an absent field keeps it.
pub fn updated_display_text(f: Fields<'_>, name: &str, old: Option<String>) -> Result<Option<String>, Fault> {
    let is_named = f.0.contains_key(name) || f.0.contains_key(&format!("display_{name}"));
    if is_named { display_text(f, name) } else { Ok(old) }
}

/// Metadata: text under names.
pub fn metadata(f: Fields<'_>, name: &str) -> Result<Option<Metadata>, Fault> {
    let Some(all) = f.object(name)? else { return Ok(None) };
    checked(all.0).map(Some)
}

/// The same for an object that is nothing else.
pub fn checked(all: &Map<String, Value>) -> Result<Metadata, Fault> {
    const COUNT_MAX: usize = 128;
    if all.len() > COUNT_MAX {
        return Err(invalid(format!("more than {COUNT_MAX} properties")));
    }

    let pair = |(key, value): (&String, &Value)| {
        let fits = |t: &str| t.chars().count() <= TEXT_MAX;
        let value = value.as_str().filter(|v| fits(v));
        match value {
            Some(value) if !key.is_empty() && fits(key) => Ok((key.clone(), value.to_owned())),
            _ => Err(invalid(format!("property {key:.50} must be text of at most {TEXT_MAX} characters"))),
        }
    };
    all.iter().map(pair).collect()
}

/// Links to a resource: `collection` is the part of the path.
pub fn links_of(ctx: &Ctx<'_>, project: &str, collection: &str, id: &str) -> Vec<Link> {
    vec![
        Link { rel: Relation::Itself, href: format!("{}/v3/{project}/{collection}/{id}", ctx.root) },
        Link { rel: Relation::Bookmark, href: format!("{}/{project}/{collection}/{id}", ctx.root) },
    ]
}

/// The same as JSON.
pub fn links(ctx: &Ctx<'_>, project: &str, collection: &str, id: &str) -> Value {
    Vec::<Link>::render(links_of(ctx, project, collection, id), ctx.minor())
}

/// The page that the query wants, filtered and sorted, and the link to the next one. As in Cinder, each full
/// page has that link, also the last. `what` is in the message when the marker is unknown.
pub fn page<T: Filtered, V>(
    ctx: &Ctx<'_>,
    state: &State,
    what: &str,
    all: &Candidates<'_, T>,
    show: impl Fn(&T) -> V,
) -> Result<(Vec<V>, Option<Vec<Link>>), Fault> {
    let matches = filters::parse::<T>(ctx, &state.volume)?;
    let marker = ctx.request.query("marker").and_then(|id| all.get(&id));
    let Some(Cut { items, .. }) = list::page(ctx.request, all, &matches, marker, PAGE_MAX)? else {
        return Err(lost(what, &ctx.request.query("marker").unwrap_or_default()));
    };

    let is_full = items.len() == Paging::of(ctx.request, PAGE_MAX)?.limit;
    let next = |last: &&T| vec![Link { rel: Relation::Next, href: ctx.next_url(last.id()) }];
    let links = items.last().filter(|_| is_full).map(next);
    Ok((items.into_iter().map(show).collect(), links))
}

/// `{"volumes": [...]}`: a [`page`], with the count of all if the query wants it.
pub fn answer_list<T: Filtered>(
    ctx: &Ctx<'_>,
    state: &State,
    name: &str,
    what: &str,
    all: Candidates<'_, T>,
    show: impl Fn(&T) -> Value,
) -> Reply {
    let (items, links) = page(ctx, state, what, &all, show)?;
    let mut body = Map::new();
    body.insert(name.to_owned(), items.into());
    if let Some(links) = links {
        body.insert(format!("{name}_links"), Vec::<Link>::render(links, ctx.minor()));
    }

    if ctx.is_from(45) && ctx.request.switch("with_count")? {
        let matches = filters::parse::<T>(ctx, &state.volume)?;
        body.insert("count".into(), all.iter().filter(|t| matches(t)).count().into());
    }

    Ok(Answer::json(200, &Value::Object(body)))
}
