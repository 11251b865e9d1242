//! Lists. As in Octavia, each field of a resource is a filter and a sort key, and the oldest comes first.

use crate::kind::{ResourceKind, find, render};
use crate::policy::{READ, READ_GLOBAL};
use cloud_api::network::{Page, Resource as View};
use cloud_api::{Json, Success, Wire};
use cloud_state::balancer::{By, Resource};
use cloud_state::list::{self, Key};
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, State};
use http_core::query::{TagFilter, parse_bool};
use http_core::{Cut, Fault, Paging};
use serde_json::json;

pub const PAGE_MAX: usize = 1000;
/// Keys of a query that are no filters.
const CONTROLS: [&str; 6] = ["limit", "marker", "sort", "sort_key", "sort_dir", "fields"];
const OF_BALANCER: [&str; 2] = ["loadbalancer_id", "load_balancer_id"];

fn query_values(ctx: &Ctx<'_>, key: &str) -> Vec<String> {
    ctx.request.query_all(key).iter().flat_map(|list| list.split(',')).map(str::to_owned).collect()
}

/// The fields that the client has selected; none for all.
pub fn fields(ctx: &Ctx<'_>) -> Vec<String> {
    query_values(ctx, "fields")
}

pub fn selected(fields: &[String], mut json: Json) -> Json {
    if let Some(object) = json.as_object_mut().filter(|_| !fields.is_empty()) {
        object.retain(|name, _| fields.contains(name));
    }
    json
}

/// The body of a page. `marker` is the field that names an item.
pub fn page<V: View>(ctx: &Ctx<'_>, cut: Cut<Json>, marker: &str) -> Success<Page<V>> {
    let last = cut.items.last().filter(|_| cut.more).and_then(|item| item[marker].as_str());
    let links: Vec<_> = last.map(|id| json!({"rel": "next", "href": ctx.next_url(id)})).into_iter().collect();
    let fields = fields(ctx);
    let items: Vec<_> = cut.items.into_iter().map(|item| selected(&fields, item)).collect();
    Success::new(json!({V::MANY: items, format!("{}_links", V::MANY): links}))
}

/// Sort keys, each with true for ascending.
fn order(ctx: &Ctx<'_>, known: &Json) -> Result<Vec<(String, bool)>, Fault> {
    let direction = ctx.request.query("sort_dir").unwrap_or_else(|| "asc".to_owned());
    let mut keys = [query_values(ctx, "sort"), query_values(ctx, "sort_key")].concat();
    keys.extend((keys.is_empty() && direction != "asc").then(|| "created_at".to_owned()));

    let one = |key: &String| match key.split_once(':').unwrap_or((key, &direction)) {
        (key, _) if known.get(key).is_none() => {
            Err(Fault::bad_request(format!("Sort key '{key}' is invalid.")))
        }
        (key, direction @ ("asc" | "desc")) => Ok((key.to_owned(), direction == "asc")),
        (_, direction) => Err(Fault::bad_request(format!("Sort direction '{direction}' is invalid."))),
    };
    keys.iter().take(8).map(one).collect()
}

fn equals(value: &Json, wanted: &str) -> bool {
    match value {
        Json::String(text) => text == wanted,
        Json::Bool(flag) => parse_bool(wanted) == Some(*flag),
        Json::Array(items) => items.iter().any(|item| equals(item.get("id").unwrap_or(item), wanted)),
        number => number.as_f64().is_some_and(|number| wanted.parse() == Ok(number)),
    }
}

/// The query's filters on fields.
fn filters(ctx: &Ctx<'_>, known: &Json) -> Result<Vec<(String, String)>, Fault> {
    let is_special =
        |key: &str| CONTROLS.iter().chain(&TagFilter::KEYS).chain(&OF_BALANCER).any(|k| *k == key);
    let filter = |(key, value): (String, String)| {
        // `pool_id` finds those whose `pools` have it.
        let plural = key.strip_suffix("_id").map(|kind| format!("{kind}s"));
        let alias = (key == "enabled").then(|| "admin_state_up".to_owned());
        let field = [Some(key.clone()), plural, alias].into_iter().flatten().find(|f| known.get(f).is_some());
        Ok((field.ok_or_else(|| Fault::bad_request(format!("Filter argument '{key}' is invalid.")))?, value))
    };
    ctx.request.queries().filter(|(key, _)| !is_special(key)).map(filter).collect()
}

fn of_rows<T: ResourceKind>(
    ctx: &Ctx<'_>,
    state: &State,
    key: By<'_>,
) -> Result<Success<Page<T::View>>, Halt> {
    let table = T::table(&state.balancer);
    let known = T::View::schema(0)["properties"].take();
    let order = order(ctx, &known)?;
    let filters = filters(ctx, &known)?;
    let tags = TagFilter::of(ctx.request);
    let paging = Paging::of(ctx.request, PAGE_MAX)?;
    let is_visible = |row: &&Resource<T>| READ.admits(ctx.caller(), &Target::project(&row.project));

    let marker = paging.marker.as_ref().map(|id| {
        table
            .get(id)
            .filter(is_visible)
            .ok_or_else(|| Fault::bad_request(format!("Marker '{id}' is invalid.")))
    });

    let marker = marker.transpose()?;
    let balancer = OF_BALANCER.iter().find_map(|key| ctx.request.query(key));
    let rows = match (key, &balancer) {
        (By::All | By::Project(_), Some(id)) => table.select([By::Balancer(id)]),
        _ => table.select([key]),
    };

    let name = ctx.request.query("name");
    let matching = |row| {
        let row: &Resource<T> = Some(row).filter(is_visible)?;
        let is_named = name.as_ref().is_none_or(|name| row.name == *name);
        let is_tagged = tags.matches(|tag| row.tags.iter().any(|own| own == tag));
        (is_named && is_tagged && balancer.as_ref().is_none_or(|id| row.balancer == *id)).then_some(())?;
        let json = render(ctx, state, row);
        filters.iter().all(|(field, wanted)| equals(&json[field], wanted)).then_some((row, json))
    };

    let items: Box<dyn Iterator<Item = _>> = if order.is_empty() {
        Box::new(rows.seek(marker.map(|m| (m.created.as_micros(), m.id.as_str())), true).filter_map(matching))
    } else {
        let keys = |(row, json): &(&Resource<T>, Json)| {
            let chosen = order.iter().map(|(key, _)| Key::from(&json[key]));
            chosen.chain([row.created.as_micros().into(), row.id.as_str().into()]).collect()
        };
        let directions: Vec<_> = order.iter().map(|(_, is_up)| *is_up).chain([order[0].1; 2]).collect();
        let marker = marker.map(|row| (row, render(ctx, state, row)));
        let all = rows.seek(None, true).filter_map(matching);
        Box::new(list::first_by(keys, &directions, all, marker.as_ref(), paging.limit + 1).into_iter())
    };
    Ok(page(ctx, list::cut(items.map(|(_, json)| json), paging.limit), "id"))
}

/// Those of the project in the query, else the caller's. An administrator gets those of all projects.
pub fn list<T: ResourceKind>(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<T::View>>, Halt> {
    let named = ctx.request.query("project_id").or_else(|| ctx.request.query("tenant_id"));
    if named.is_none() && READ_GLOBAL.allows(ctx) {
        return of_rows::<T>(ctx, state, By::All);
    }

    let project = named.as_deref().or(ctx.caller().project()).unwrap_or_default();
    READ.check_on(ctx, &Target::project(project))?;
    of_rows::<T>(ctx, state, By::Project(project))
}

/// Those of the `P` in the path.
pub fn list_of<P: ResourceKind, T: ResourceKind>(
    ctx: &Ctx<'_>,
    state: &State,
) -> Result<Success<Page<T::View>>, Halt> {
    of_rows::<T>(ctx, state, By::Parent(&find::<P>(state, ctx.param("parent"))?.id))
}
