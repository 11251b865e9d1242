//! Common to all files of this folder: projects, bodies, lists, links.

use crate::filters::{self, Filtered};
use cloud_api::{Enveloped, Invalid, Link, Minor, Relation};
use cloud_route::Input;
use cloud_state::index::IndexKey;
use cloud_state::list::Candidates;
use cloud_state::service::{Content, Signature};
use cloud_state::storage::DEFAULT_BACKEND;
use cloud_state::table::Table;
use cloud_state::vault::mac;
use cloud_state::{Ctx, State, list, uuid_of};
use http_core::{Cut, Fault, Fields, Paging};
use serde_json::{Map, Value};

pub use cloud_api::volume::fields::invalid;

/// The zone of backups, groups and shared services. A volume has that of its backend.
pub const ZONE: &str = cloud_state::storage::DEFAULT_ZONE;
/// Items of a page.
const PAGE_MAX: usize = 1000;

/// The id of a backend's service; compute compares it.
pub fn service_id(backend: &str) -> String {
    match backend {
        DEFAULT_BACKEND => "6c6f6c69-676f-4000-8000-000000000001".to_owned(),
        name => uuid_of(&mac(b"service", &[name.as_bytes()])),
    }
}

/// The project that the token is for.
pub fn project(ctx: &Ctx<'_>) -> Result<String, Fault> {
    let none = || Fault::forbidden("Volumes belong to projects; this token is for none.");
    ctx.caller().project().map(str::to_owned).ok_or_else(none)
}

/// The project whose resources a list has. `None`: an administrator wants those of all.
pub fn listed_project<'c>(ctx: &'c Ctx<'_>) -> Result<Option<&'c str>, Fault> {
    let is_all = ctx.caller().is_admin() && ctx.request.switch("all_tenants")?;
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

/// Cinder's wording for a body or a query that does not fit its form.
pub fn refusal(Invalid { field, value, reason, .. }: Invalid) -> Fault {
    match field {
        Some(field) => {
            Fault::bad_request(format!("Invalid input for field/attribute {field}. Value: {value}. {reason}"))
        }
        None => Fault::bad_request(reason),
    }
}

/// Refuses a body that lacks a field.
pub fn required<T>(value: Option<T>, name: &str) -> Result<T, Fault> {
    value.ok_or_else(|| Fault::bad_request(format!("'{name}' is a required property")))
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

/// The fields of a typed body, without the key around them.
pub struct Body<B>(pub B);

impl<B: Enveloped> Input for Body<B> {
    fn read(ctx: &Ctx<'_>, refusal: cloud_route::Refusal) -> Result<Body<B>, Fault> {
        let fields = body(ctx, B::KEY)?;
        if fields.is_empty() && !B::MAY_BE_EMPTY {
            return Err(Fault::bad_request(format!(
                "Invalid input for field/attribute {}: it is empty",
                B::KEY
            )));
        }

        B::parse(&fields.into(), ctx.minor()).map(Body).map_err(refusal)
    }

    fn describe(minor: Minor, signature: &mut Signature) {
        signature.request = Some(Content::json(B::body_schema(minor)));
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

/// Links to a resource: `collection` is the part of the path.
pub fn links_of(ctx: &Ctx<'_>, project: &str, collection: &str, id: &str) -> Vec<Link> {
    vec![
        Link { rel: Relation::Itself, href: format!("{}/v3/{project}/{collection}/{id}", ctx.root) },
        Link { rel: Relation::Bookmark, href: format!("{}/{project}/{collection}/{id}", ctx.root) },
    ]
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
    let marker = ctx.request.query("marker").and_then(|id| match all {
        // Whatever the caller sees may mark a place, also if this list does not have it.
        Candidates::Ranked(rows) if ctx.caller().is_admin() => rows.table().get(&id),
        _ => all.get(&id),
    });
    let Some(Cut { items, .. }) = list::page(ctx.request, all, &matches, marker, PAGE_MAX)? else {
        return Err(lost(what, &ctx.request.query("marker").unwrap_or_default()));
    };

    let is_full = items.len() == Paging::of(ctx.request, PAGE_MAX)?.limit;
    let next = |last: &&T| vec![Link { rel: Relation::Next, href: ctx.next_url(last.id()) }];
    let links = items.last().filter(|_| is_full).map(next);
    Ok((items.into_iter().map(show).collect(), links))
}

/// A [`page`], with the count of all if the query wants it.
pub struct CountedPage<V> {
    pub items: Vec<V>,
    pub links: Option<Vec<Link>>,
    pub count: Option<u64>,
}

pub fn counted_page<T: Filtered, V>(
    ctx: &Ctx<'_>,
    state: &State,
    what: &str,
    all: &Candidates<'_, T>,
    show: impl Fn(&T) -> V,
) -> Result<CountedPage<V>, Fault> {
    let (items, links) = page(ctx, state, what, all, show)?;

    let mut count = None;
    if ctx.is_from(45) && ctx.request.switch("with_count")? {
        let matches = filters::parse::<T>(ctx, &state.volume)?;
        count = Some(all.iter().filter(|t| matches(t)).count() as u64);
    }

    Ok(CountedPage { items, links, count })
}
