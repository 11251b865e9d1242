//! Neutron's dialect of lists: chosen fields, and pages in both directions. `cloud_state::list` orders them.

use crate::filters::Filters;
use crate::input::{bad, bad_of};
use cloud_api::network::{Neighbour, One, Page, PageLink, Resource};
use cloud_api::{Json, Render, Success};
use cloud_state::list::{Key, first_by};
use cloud_state::table::Selection;
use cloud_state::{Ctx, Halt};
use http_core::Fault;
use std::cell::LazyCell;

/// The response of a list.
pub type Listing<R> = Result<Success<Page<R>>, Halt>;
/// The response with one resource.
pub type Shown<R> = Result<Success<One<R>>, Halt>;

/// The lists whose marker must exist. Neutron's others begin again, so that a client gets items twice.
const KNOWN_MARKERS: [&str; 7] =
    ["networks", "subnets", "ports", "routers", "floatingips", "security_groups", "security_group_rules"];

/// The values of a key that are not empty.
fn values(ctx: &Ctx<'_>, key: &str) -> Vec<String> {
    ctx.request.query_all(key).into_iter().filter(|v| !v.is_empty()).collect()
}

/// The marker of an item: its id, or what stands for it in kinds that have none.
fn marker_of(item: &Json) -> &str {
    ["id", "alias", "network_id", "project_id", "name", "type"]
        .iter()
        .find_map(|k| item[k].as_str())
        .unwrap_or_default()
}

/// What a request asks of a list.
struct Query<'a> {
    filters: Filters,
    /// Attributes that items have for filters alone.
    hidden: &'a [&'a str],
    /// Each attribute with true for ascending.
    order: Vec<(String, bool)>,
    limit: Option<usize>,
    /// The page ends before the marker.
    is_reverse: bool,
    marker: Option<String>,
}

impl<'a> Query<'a> {
    fn of<R: Resource>(ctx: &Ctx<'_>, hidden: &'a [&'a str], is_lenient: bool) -> Result<Query<'a>, Fault> {
        let attributes = LazyCell::new(R::attributes);
        let is_attribute = |key: &str| attributes.iter().any(|name| name == key) || hidden.contains(&key);
        let filters = Filters::parse(ctx.request, is_attribute, is_lenient)?;
        let keys = values(ctx, "sort_key");
        let directions = values(ctx, "sort_dir");
        if let Some(key) = keys.iter().find(|key| !is_attribute(key)) {
            return Err(bad(format!("['{key}'] is invalid attribute for sort keys")));
        }

        if directions.len() > keys.len() || !keys.is_empty() && keys.len() > attributes.len() {
            return Err(bad("The number of sort_keys and sort_dirs must be same, with each key once"));
        }
        if let Some(direction) = directions.iter().find(|d| !matches!(d.as_str(), "asc" | "desc")) {
            return Err(bad(format!(
                "['{direction}'] is invalid value for sort_dirs, valid value is 'asc' and 'desc'"
            )));
        }

        let ascending = directions.iter().map(|direction| direction == "asc").chain(std::iter::repeat(true));
        let limit = ctx.request.query("limit").filter(|text| !text.is_empty()).map(|text| {
            let wrong =
                |_| bad_of("limit", format!("Limit must be an integer 0 or greater and not '{text}'."));
            text.parse::<usize>().map_err(wrong)
        });

        Ok(Query {
            filters,
            hidden,
            order: keys.into_iter().zip(ascending).collect(),
            limit: limit.transpose()?.filter(|limit| *limit > 0),
            is_reverse: ctx.request.query("page_reverse").is_some_and(|v| v.eq_ignore_ascii_case("true")),
            marker: ctx.request.query("marker"),
        })
    }

    /// The items from the marker on, in the direction of paging. Ties keep the order that `items` has.
    fn sorted(&self, items: Vec<Json>) -> Vec<Json> {
        let items: Vec<(u64, Json)> = (0..).zip(items).collect();
        // The marker keeps its place although it may have stopped matching. One that is nowhere counts for
        // nothing, as with stock.
        let marker = items.iter().find(|(_, item)| self.marker.as_deref() == Some(marker_of(item))).cloned();
        let keys = |(position, item): &(u64, Json)| {
            self.order.iter().map(|(name, _)| Key::from(&item[name])).chain([Key::from(*position)]).collect()
        };

        let ascending = self.order.iter().map(|(_, up)| *up).chain([true]).map(|up| up != self.is_reverse);
        let matching = items.into_iter().filter(|(_, item)| self.filters.matches(item));
        let count = self.limit.unwrap_or(usize::MAX);
        let page = first_by(keys, &ascending.collect::<Vec<_>>(), matching, marker.as_ref(), count);
        page.into_iter().map(|(_, item)| item).collect()
    }

    /// The response. `items` are in the direction of paging.
    fn page<R: Resource>(&self, ctx: &Ctx<'_>, mut items: Vec<Json>) -> Success<Page<R>> {
        if self.is_reverse {
            items.reverse();
        }
        let mut links = Vec::new();

        // An empty page behind a marker leads back to the list's end.
        if let Some(limit) = self.limit.filter(|_| !items.is_empty() || self.marker.is_some()) {
            let is_full = items.len() >= limit;
            links.extend((is_full || self.is_reverse).then(|| link(ctx, items.last(), Neighbour::Next)));
            links
                .extend((is_full || !self.is_reverse).then(|| link(ctx, items.first(), Neighbour::Previous)));
        }

        let fields = values(ctx, "fields");
        let items = items.into_iter().map(|item| chosen(&fields, self.hidden, item));
        let mut body = Json::from_iter([(R::MANY, items.collect::<Json>())]);
        if !links.is_empty() {
            body[format!("{}_links", R::MANY)] = Vec::<PageLink>::render(links, 0);
        }

        Success::new(body)
    }
}

fn link(ctx: &Ctx<'_>, item: Option<&Json>, rel: Neighbour) -> PageLink {
    let next = ctx.request.next_page(item.map_or("", marker_of));
    let (path, query) = next.split_once('?').unwrap_or((&next, ""));
    let kept = query.split('&').filter(|pair| !pair.starts_with("page_reverse=") && *pair != "marker=");
    let query: Vec<&str> = kept.chain((rel == Neighbour::Previous).then_some("page_reverse=True")).collect();
    PageLink { rel, href: format!("{}{path}?{}", ctx.request.host, query.join("&")) }
}

fn chosen(fields: &[String], hidden: &[&str], mut item: Json) -> Json {
    if let Some(all) = item.as_object_mut().filter(|_| !fields.is_empty() || !hidden.is_empty()) {
        all.retain(|key, _| !hidden.contains(&key.as_str()) && (fields.is_empty() || fields.contains(key)));
    }
    item
}

/// A list of a few items. `hidden` are attributes that they have for filters alone.
pub fn of_items<R: Resource>(
    ctx: &Ctx<'_>,
    hidden: &[&str],
    items: impl IntoIterator<Item = Json>,
) -> Listing<R> {
    let query = Query::of::<R>(ctx, hidden, false)?;
    Ok(query.page(ctx, query.sorted(items.into_iter().collect())))
}

/// The same for the collections at which Neutron ignores unknown filters.
pub fn lenient<R: Resource>(ctx: &Ctx<'_>, items: impl IntoIterator<Item = R>) -> Listing<R> {
    let query = Query::of::<R>(ctx, &[], true)?;
    Ok(query.page(ctx, query.sorted(items.into_iter().map(R::json).collect())))
}

/// A list of records, by default in the order of their ids. `render` gives nothing for one that the caller
/// may not see. Without sort keys, only the page and the rejected records within it are rendered.
pub fn of_rows<R: Resource, T>(
    ctx: &Ctx<'_>,
    hidden: &[&str],
    rows: &Selection<'_, T>,
    render: impl Fn(&T) -> Option<Json>,
) -> Listing<R> {
    let query = Query::of::<R>(ctx, hidden, false)?;
    let marker = query.marker.as_deref().and_then(|id| Some((id, render(rows.table().get(id)?)?)));
    if let Some(id) = query.marker.as_deref().filter(|id| !id.is_empty())
        && marker.is_none()
        && query.limit.is_some()
        && KNOWN_MARKERS.contains(&R::MANY)
    {
        return Err(Fault::not_found(format!("The marker {id:.100} could not be found.")).into());
    }

    if query.order.is_empty() {
        let rest = rows.seek(marker.map(|(id, _)| (0, id)), !query.is_reverse).filter_map(&render);
        let page = rest.filter(|item| query.filters.matches(item)).take(query.limit.unwrap_or(usize::MAX));
        return Ok(query.page(ctx, page.collect()));
    }

    let mut items: Vec<Json> = rows.seek(None, true).filter_map(&render).collect();
    if let Some((id, marker)) = marker
        && let Err(at) = items.binary_search_by(|item| marker_of(item).cmp(id))
    {
        items.insert(at, marker);
    }

    Ok(query.page(ctx, query.sorted(items)))
}

/// `{"network": {...}}`, with the fields that the query selects.
pub fn show<R: Resource>(ctx: &Ctx<'_>, item: Json) -> Shown<R> {
    Ok(Success::new(chosen(&values(ctx, "fields"), &[], item)))
}
