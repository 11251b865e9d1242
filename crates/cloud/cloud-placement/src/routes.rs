//! The paths of placement, their rules, and what is small.

use crate::providers::{self, fresh};
use crate::resources::{CLASSES, TRAITS};
use crate::{VERSIONS, candidates, filters};
use cloud_state::rights::Grant::{Admin, Service};
use cloud_state::rights::{OWNER, Rule, Target};
use cloud_state::service::May::{self, Everybody};
use cloud_state::service::{Absent, Entry, change, read};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::Method::{Delete, Post, Put};
use http_core::query::invalid;
use http_core::{Answer, Fault, Route};
use serde_json::{Value, json};
use std::collections::BTreeSet;

fn refusal(rule: &str) -> Fault {
    Fault::forbidden(format!("Policy does not allow placement:{rule} to be performed."))
}

cloud_state::rules! {
    refusal;
    READ = "read", &[Admin, Service];
    WRITE = "write", &[Admin, Service];
    USAGES = "usages", OWNER;
}

const fn under(rule: Rule) -> May {
    May::Rule(rule, |_, _| Target::default())
}

fn queried_project(ctx: &Ctx<'_>, _: &State) -> Target {
    Target { project: ctx.request.query("project_id"), ..Target::default() }
}

const fn get(path: &'static str, run: fn(&Ctx<'_>, &State) -> Reply) -> Route<Entry> {
    read(path, under(READ), run)
}

/// Allocations and inventories follow from servers and hosts. To take others would be a lie.
fn view(_: &Ctx<'_>, _: &mut State) -> Reply {
    Err(Halt::Fault(Fault::absent("providers and allocations that others write")))
}

/// The other calls that write.
pub const ABSENT: &[Absent] = &[
    ("/resource_providers/{uuid}/inventories", "inventories that others write"),
    ("/resource_providers/{uuid}/traits", "traits that others write"),
    ("/resource_classes", "custom resource classes"),
    ("/traits", "custom traits"),
    ("/reshaper", "the reshaper"),
];

/// `GET /`.
fn versions(_: &Ctx<'_>, _: &State) -> Reply {
    let one = json!({
        "id": "v1.0", "max_version": VERSIONS.max.to_string(), "min_version": VERSIONS.min.to_string(),
        "status": "CURRENT", "links": [{"rel": "self", "href": ""}],
    });
    Ok(Answer::json(200, &json!({"versions": [one]})))
}

fn all_traits(state: &State) -> BTreeSet<&str> {
    let own = providers::hosts(state).flat_map(providers::traits_of);
    TRAITS.iter().copied().chain(own).collect()
}

/// `GET /traits`.
fn traits(ctx: &Ctx<'_>, state: &State) -> Reply {
    filters::only_keys(ctx, &[(0, "name"), (0, "associated")], |key| key)?;
    let name = ctx.request.query("name");
    let associated = ctx.request.boolean("associated")?;
    let malformed = |text: &str| invalid("name", text, "in:NAME,NAME or startswith:PREFIX");
    let wanted = name.as_deref().map(|text| {
        text.split_once(':')
            .filter(|(how, _)| matches!(*how, "in" | "startswith"))
            .ok_or_else(|| malformed(text))
    });
    let wanted = wanted.transpose()?;

    // A trait is known because hosts have it.
    let are_associated = providers::hosts(state).next().is_some();
    let fits = |t: &&str| match wanted {
        _ if associated.is_some_and(|associated| associated != are_associated) => false,
        Some(("in", names)) => names.split(',').any(|n| n == *t),
        Some((_, start)) => t.starts_with(start),
        None => true,
    };
    Ok(fresh(ctx, &json!({"traits": all_traits(state).into_iter().filter(fits).collect::<Value>()})))
}

/// `GET /traits/{name}`.
fn one_trait(ctx: &Ctx<'_>, state: &State) -> Reply {
    let name = ctx.param("name");
    match all_traits(state).contains(name) {
        true => Ok(Answer::empty(204)),
        false => Err(Fault::not_found(format!("No such trait {name}")).into()),
    }
}

fn class(name: &str) -> Value {
    json!({"name": name, "links": [{"rel": "self", "href": format!("/resource_classes/{name}")}]})
}

/// `GET /resource_classes`.
fn classes(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(fresh(ctx, &json!({"resource_classes": CLASSES.iter().map(|c| class(c)).collect::<Value>()})))
}

/// `GET /resource_classes/{name}`.
fn one_class(ctx: &Ctx<'_>, _: &State) -> Reply {
    let name = ctx.param("name");
    match CLASSES.contains(&name) {
        true => Ok(fresh(ctx, &class(name))),
        false => Err(Fault::not_found(format!("No such resource class {name}")).into()),
    }
}

pub const ROUTES: &[Route<Entry>] = &[
    read("/", Everybody, versions),
    get("/resource_providers", providers::list),
    change(Post, "/resource_providers", under(WRITE), view),
    get("/resource_providers/{uuid}", providers::show),
    change(Put, "/resource_providers/{uuid}", under(WRITE), view),
    change(Delete, "/resource_providers/{uuid}", under(WRITE), view),
    get("/resource_providers/{uuid}/inventories", providers::inventories),
    change(Put, "/resource_providers/{uuid}/inventories", under(WRITE), view),
    get("/resource_providers/{uuid}/inventories/{class}", providers::inventory),
    get("/resource_providers/{uuid}/usages", providers::usages),
    get("/resource_providers/{uuid}/aggregates", providers::member_of),
    change(Put, "/resource_providers/{uuid}/aggregates", under(WRITE), view),
    get("/resource_providers/{uuid}/traits", providers::traits),
    change(Put, "/resource_providers/{uuid}/traits", under(WRITE), view),
    get("/resource_providers/{uuid}/allocations", providers::allocations),
    get("/allocations/{consumer}", providers::consumer),
    change(Put, "/allocations/{consumer}", under(WRITE), view),
    change(Delete, "/allocations/{consumer}", under(WRITE), view),
    change(Post, "/allocations", under(WRITE), view),
    get("/allocation_candidates", candidates::list),
    read("/usages", May::Rule(USAGES, queried_project), providers::total),
    get("/traits", traits),
    get("/traits/{name}", one_trait),
    get("/resource_classes", classes),
    get("/resource_classes/{name}", one_class),
];
