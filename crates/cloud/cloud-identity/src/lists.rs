//! Lists as Keystone gives them: exact and inexact filters, and pages.

use cloud_api::Render;
use cloud_api::identity::{ListLinks, SelfLink};
use cloud_state::table::Table;
use cloud_state::{Ctx, Reply, list};
use http_core::query::parse_bool;
use http_core::{Answer, Cut, Fault, Paging};
use serde_json::{Value, json};

/// One pair of the query: `name=x`, `name__istartswith=x`.
struct Filter<'a> {
    field: &'a str,
    compare: fn(&str, &str) -> bool,
    ignores_case: bool,
    value: String,
}

impl<'a> Filter<'a> {
    /// `None` for an unknown field or comparator, which Keystone ignores.
    fn parse(fields: &[&'a str], key: &str, value: String) -> Option<Filter<'a>> {
        let (field, comparator) = key.split_once("__").unwrap_or((key, "equals"));
        let field = *fields.iter().find(|f| **f == field)?;
        let compare: fn(&str, &str) -> bool = match comparator.strip_prefix('i').unwrap_or(comparator) {
            "equals" => |have, wanted| have == wanted,
            "contains" => |have, wanted| have.contains(wanted),
            "startswith" => |have, wanted| have.starts_with(wanted),
            "endswith" => |have, wanted| have.ends_with(wanted),
            _ => return None,
        };

        Some(Filter { field, compare, ignores_case: comparator.starts_with('i'), value })
    }

    /// A directory compares the names of its users and groups without regard to case.
    fn matches(&self, item: &Value, is_of_directory: bool) -> bool {
        let ignores_case = self.ignores_case || (is_of_directory && self.field == "name");
        match &item[self.field] {
            Value::Bool(have) => *have == parse_bool(&self.value).unwrap_or(true),
            Value::String(have) if ignores_case => {
                (self.compare)(&have.to_lowercase(), &self.value.to_lowercase())
            }
            Value::String(have) => (self.compare)(have, &self.value),
            _ => false,
        }
    }
}

fn id(item: &Value) -> &str {
    item["id"].as_str().unwrap_or_default()
}

/// `{"users": [...], "links": ...}` of the items that the query asks for by these fields.
///
/// Pages are in the order of the ids, so a marker may have been deleted. Items without ids come in one page.
pub fn collection(ctx: &Ctx<'_>, name: &str, fields: &[&str], items: Vec<Value>) -> Reply {
    respond(name, page_of_values(ctx, fields, items)?)
}

/// The page of a typed list, by the same rules.
pub fn page<T: Render<Value = T>>(
    ctx: &Ctx<'_>,
    fields: &[&str],
    items: impl Iterator<Item = T>,
) -> Result<Page, Fault> {
    page_of_values(ctx, fields, items.map(|item| T::render(item, 0)).collect())
}

/// The items of a page, and its links.
pub type Page = (Vec<Value>, ListLinks);

/// The link to a resource at this path of the service.
pub fn link(ctx: &Ctx<'_>, path: &str) -> SelfLink {
    SelfLink { url: format!("{}{path}", ctx.root) }
}

/// The links of a list that has one page.
pub fn only_page(url: String) -> ListLinks {
    ListLinks { next: None, url, previous: () }
}

fn page_of_values(ctx: &Ctx<'_>, fields: &[&str], mut items: Vec<Value>) -> Result<Page, Fault> {
    let mut paging = paging(ctx)?;
    if items.iter().any(|item| id(item).is_empty()) {
        paging = Paging { limit: usize::MAX, marker: None };
    }

    if paging.limit < usize::MAX || paging.marker.is_some() {
        items.retain(|item| paging.marker.as_deref().is_none_or(|marker| id(item) > marker));
        items.sort_by(|a, b| id(a).cmp(id(b)));
    }

    Ok(filtered(ctx, fields, items.into_iter().map(|item| (item, false)), paging.limit))
}

/// The same for the records of a table, from the marker on. `render` gives nothing for one that is not
/// listed.
pub fn page_of_table<R>(
    ctx: &Ctx<'_>,
    fields: &[&str],
    table: &Table<R>,
    render: impl Fn(&R) -> Option<Value>,
) -> Result<Page, Fault> {
    page_of_actors(ctx, fields, table, |_| false, render)
}

/// The same for users or groups, of which some may come from a directory.
pub fn page_of_actors<R>(
    ctx: &Ctx<'_>,
    fields: &[&str],
    table: &Table<R>,
    is_of_directory: impl Fn(&R) -> bool,
    render: impl Fn(&R) -> Option<Value>,
) -> Result<Page, Fault> {
    let Paging { limit, marker } = paging(ctx)?;
    let rows = table.select_all().seek(marker.as_deref().map(|id| (0, id)), true);
    let items = rows.filter_map(|row| Some((render(row)?, is_of_directory(row))));
    Ok(filtered(ctx, fields, items, limit))
}

/// A limit of 0 is none.
fn paging(ctx: &Ctx<'_>) -> Result<Paging, Fault> {
    let paging = Paging::of(ctx.request, usize::MAX)?;
    Ok(if paging.limit == 0 { Paging { limit: usize::MAX, ..paging } } else { paging })
}

/// Each item comes with whether it is of a directory.
fn filtered(
    ctx: &Ctx<'_>,
    fields: &[&str],
    items: impl Iterator<Item = (Value, bool)>,
    limit: usize,
) -> Page {
    let filters: Vec<_> = ctx.request.queries().filter_map(|(k, v)| Filter::parse(fields, &k, v)).collect();
    let passing =
        items.filter(|(item, is_of_directory)| filters.iter().all(|f| f.matches(item, *is_of_directory)));
    let Cut { items, more } = list::cut(passing.map(|(item, _)| item), limit);
    let next = items.last().filter(|_| more).map(|last| ctx.next_url(id(last)));
    (items, ListLinks { next, ..only_page(ctx.url()) })
}

/// The response of a list that has no type.
pub fn respond(name: &str, (items, links): Page) -> Reply {
    let mut body = json!({});
    body[name] = items.into();
    body["links"] = ListLinks::render(links, 0);
    Ok(Answer::json(200, &body))
}
