//! `GET /allocation_candidates`: hosts that have room, with what they have and what is taken.

use super::providers::{fresh, has_room, hosts, is_member, traits_of};
use super::resources::{CLASSES, capacity, fits, of, wanted};
use crate::compute;
use crate::ctx::{Ctx, Reply};
use crate::state::State;
use http_core::Fault;
use serde_json::{Map, Value, json};

/// See the module's documentation.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let request = ctx.request;
    let Some(resources) = request.query("resources") else {
        return Err(Fault::bad_request("'resources' is a required property").into());
    };
    let resources = wanted(&resources)?;
    let limit = match request.query("limit").map(|l| l.parse::<usize>()) {
        None => usize::MAX,
        Some(Ok(n @ 1..)) => n,
        Some(_) => return Err(Fault::bad_request("Invalid query string parameters: limit").into()),
    };
    let is_wanted = |h: &compute::Host| {
        request.queries().all(|(key, value)| match key.as_str() {
            "required" | "root_required" => fits(h, &value),
            "member_of" => is_member(state, h, &value),
            "in_tree" => h.uuid == value,
            _ => true,
        })
    };
    let (mut requests, mut summaries) = (Vec::new(), Map::new());
    for h in hosts(state).filter(|h| h.is_up() && is_wanted(h)) {
        let used = compute::used(&state.compute, &h.name);
        if requests.len() >= limit || !has_room(h, &used, &resources) {
            continue;
        }
        let mut one = match ctx.is_from(12) {
            true => json!({"allocations": {&h.uuid: {"resources": resources}}}),
            false => {
                json!({"allocations": [{"resource_provider": {"uuid": h.uuid}, "resources": resources}]})
            }
        };
        if ctx.is_from(34) {
            one["mappings"] = json!({"": [h.uuid]});
        }
        requests.push(one);
        // (Before 1.27 only of the classes that were asked for.)
        let shown = CLASSES.iter().filter(|c| ctx.is_from(27) || resources.contains_key(**c));
        let room = |c: &&str| ((*c).to_owned(), json!({"capacity": capacity(h, c), "used": of(&used, c)}));
        let mut summary = json!({"resources": shown.map(room).collect::<Map<_, _>>()});
        if ctx.is_from(17) {
            summary["traits"] = json!(traits_of(h));
        }
        if ctx.is_from(29) {
            summary["parent_provider_uuid"] = Value::Null;
            summary["root_provider_uuid"] = h.uuid.as_str().into();
        }
        summaries.insert(h.uuid.clone(), summary);
    }
    Ok(fresh(ctx, &json!({"allocation_requests": requests, "provider_summaries": summaries})))
}
