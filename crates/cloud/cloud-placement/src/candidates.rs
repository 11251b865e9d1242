//! `GET /allocation_candidates`: hosts that have capacity, with what they have and what is taken.

use crate::filters::{self, has_capacity};
use crate::providers::{fresh, hosts, traits_of};
use crate::resources::{CLASSES, capacity, of, parse_resources};
use cloud_compute as compute;
use cloud_state::{Ctx, Reply, State};
use http_core::Fault;
use http_core::query::invalid;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The keys of the query, each with the microversion that brought it.
const KEYS: &[(u16, &str)] = &[
    (0, "resources"),
    (0, "limit"),
    (0, "required"),
    (0, "member_of"),
    (0, "in_tree"),
    (0, "root_required"),
    (25, "group_policy"),
    (36, "same_subtree"),
];

/// A key, and the suffix that names its request group: `resources1`, `required_NET`.
fn split_suffix(key: &str) -> (&str, &str) {
    let is_suffix =
        |s: &str| s.len() <= 64 && s.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-".contains(&b));
    let split = |name: &'static str| Some((name, key.strip_prefix(name).filter(|s| is_suffix(s))?));
    ["resources", "required", "member_of", "in_tree"].into_iter().find_map(split).unwrap_or((key, ""))
}

/// A host has no nested providers, so it must satisfy all request groups by itself.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let request = ctx.request;
    filters::only_keys(ctx, KEYS, |key| split_suffix(key).0)?;

    let mut found: Vec<_> = hosts(state).filter(|h| h.is_up()).collect();
    let mut resources = BTreeMap::<String, u64>::new();
    let mut groups = BTreeSet::new();
    for (key, text) in request.queries() {
        match split_suffix(&key) {
            ("resources", group) if groups.insert(group.to_owned()) => {
                for (class, amount) in parse_resources(&request.query(&key).unwrap_or(text))? {
                    let sum = resources.entry(class).or_default();
                    *sum = sum.saturating_add(amount);
                }
            }
            ("resources", _) => {}
            (name, _) => filters::retain(state, &mut found, name, &text)?,
        }
    }

    if resources.is_empty() {
        return Err(Fault::bad_request("'resources' is a required property").into());
    }

    let are_several = groups.iter().filter(|group| !group.is_empty()).count() > 1;
    match request.query("group_policy").as_deref() {
        Some("isolate") if are_several => found.clear(),
        Some("isolate" | "none") => {}
        None if !are_several => {}
        other => return Err(invalid("group_policy", other.unwrap_or_default(), "none or isolate").into()),
    }

    let limit = match request.query("limit").map(|l| l.parse::<usize>()) {
        None => usize::MAX,
        Some(Ok(n @ 1..)) => n,
        Some(_) => return Err(Fault::bad_request("Invalid query string parameters: limit").into()),
    };

    let mut requests = Vec::new();
    let mut summaries = Map::new();
    for h in found {
        let used = compute::used(&state.compute, &h.name);
        if requests.len() >= limit || !has_capacity(h, &used, &resources) {
            continue;
        }

        let mut one = match ctx.is_from(12) {
            true => json!({"allocations": {&h.uuid: {"resources": resources}}}),
            false => {
                json!({"allocations": [{"resource_provider": {"uuid": h.uuid}, "resources": resources}]})
            }
        };

        if ctx.is_from(34) {
            one["mappings"] = groups.iter().map(|group| (group.clone(), json!([h.uuid]))).collect();
        }
        requests.push(one);

        // (Before 1.27 only of the classes that were asked for.)
        let shown = CLASSES.iter().filter(|c| ctx.is_from(27) || resources.contains_key(**c));
        let resource_summary =
            |c: &&str| ((*c).to_owned(), json!({"capacity": capacity(h, c), "used": of(&used, c)}));
        let mut summary = json!({"resources": shown.map(resource_summary).collect::<Map<_, _>>()});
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
