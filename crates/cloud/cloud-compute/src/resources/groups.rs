//! Server groups: servers that want to be on one host, or on several.

use super::quotas;
use crate::{input, policy as rule, query};
use cloud_state::compute::{Group, GroupsBy, ServersBy, Tables};
use cloud_state::{Ctx, Owned, Reply, State, Timestamp, ToChange};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

fn json(ctx: &Ctx<'_>, all: &Tables, g: &Group) -> Value {
    let members: Value = all.servers.by(ServersBy::Group(&g.id)).map(|s| s.id.as_str()).collect();
    let mut one = json!({"id": g.id, "name": g.name});
    if ctx.is_from(64) {
        one["policy"] = g.policy.as_str().into();
        one["rules"] = g.most.map_or_else(|| json!({}), |n| json!({"max_server_per_host": n}));
    } else {
        one["policies"] = json!([g.policy]);
        one["metadata"] = json!({});
    }

    one["members"] = members;
    if ctx.is_from(13) {
        one["project_id"] = g.project.as_str().into();
        one["user_id"] = g.user.as_str().into();
    }

    one
}

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Group, Fault> {
    let id = ctx.param("id");
    let sees = |g: &&Group| ctx.caller().sees(&g.project);
    let found = state.compute.groups.get(id).filter(sees);
    found.ok_or_else(|| Fault::not_found(format!("Instance group {id} could not be found.")))
}

/// `GET /os-server-groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let is_all = rule::SERVER_GROUPS_ALL_PROJECTS.allows(ctx) && ctx.request.query("all_projects").is_some();
    let own = GroupsBy::Project(ctx.caller().project().unwrap_or_default());
    let groups: Vec<&Group> = match is_all {
        true => state.compute.groups.iter().collect(),
        false => state.compute.groups.by(own).collect(),
    };
    query::only_keys(ctx, 75, &["all_projects", "limit", "offset"])?;

    let page = query::by_offset(ctx, groups.into_iter())?;
    let all: Value = page.into_iter().map(|g| json(ctx, &state.compute, g)).collect();
    Ok(Answer::json(200, &json!({"server_groups": all})))
}

/// `GET /os-server-groups/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(Answer::json(200, &json!({"server_group": json(ctx, &state.compute, find(ctx, state)?)})))
}

/// `POST /os-server-groups`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = input::body(ctx.request, "server_group")?;
    let f = Fields(&body);
    let is_new = ctx.is_from(64);
    input::only(f, if is_new { &["name", "policy", "rules"] } else { &["name", "policies"] })?;

    let policy = match is_new {
        true => f.need_text("policy", 1..=255)?.to_owned(),
        false => match f.list("policies", 1)?.unwrap_or_default() {
            [Value::String(p)] => p.clone(),
            _ => return Err(Fault::bad_request("Invalid input for field/attribute policies.").into()),
        },
    };

    let known: &[&str] = match ctx.is_from(15) {
        true => &["affinity", "anti-affinity", "soft-affinity", "soft-anti-affinity"],
        false => &["affinity", "anti-affinity"],
    };
    if !known.contains(&policy.as_str()) {
        return Err(input::invalid("policy", &policy.into(), &format!("It is not one of {known:?}")).into());
    }

    let rules = f.object("rules")?;
    if let Some(rules) = rules {
        input::only(rules, &["max_server_per_host"])?;
    }

    let most = rules.map(|r| input::count(r, "max_server_per_host", 1)).transpose()?.flatten();
    if most.is_some() && policy != "anti-affinity" {
        return Err(Fault::bad_request("Only anti-affinity policy supports rules.").into());
    }

    let project = ctx.caller().project().unwrap_or_default().to_owned();
    let user = ctx.caller().token.user.clone();
    if quotas::check(state, &project, &user, &[("server_groups", 1)]).is_err() {
        return Err(Fault::forbidden("Quota exceeded, too many server groups.").into());
    }

    let group = Group {
        id: ctx.new_uuid(),
        name: f.need_text("name", 1..=255)?.to_owned(),
        policy,
        most: most.and_then(|n| u32::try_from(n).ok()),
        project,
        user,
        created: Timestamp::from(ctx.now),
    };

    let answer = Answer::json(200, &json!({"server_group": json(ctx, &state.compute, &group)}));
    state.compute.groups.put(group);
    Ok(answer)
}

/// `DELETE /os-server-groups/{id}`. Its servers stay where they are.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let group = find(ctx, state)?.to_change(ctx, rule::SERVER_GROUPS_DELETE)?;
    for s in state.compute.servers.by(ServersBy::Group(&group.id)).map(Owned::for_cloud).collect::<Vec<_>>() {
        state.compute.save(cloud_state::compute::Server { group: None, ..s });
    }
    state.compute.groups.delete(group);
    Ok(Answer::empty(204))
}
