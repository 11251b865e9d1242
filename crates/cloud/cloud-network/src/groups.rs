//! Security groups and their rules.
//!
//! A project's group `default` is there from the beginning: everybody sees it, and the first change that
//! needs it stores it. Its ids come from the project's, so it is the same before and after.

use crate::input::{self, fault};
use crate::lists::{self, Listing, Shown};
use crate::standard::{Creation, create_all, rename, standard, time};
use crate::visibility::Visibility;
use crate::{default_rules, policy as rule, quotas, rule_match, sharing};
use cloud_api::network::{Create, Resource, Update, groups as api};
use cloud_api::{Json, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::compute::Server;
use cloud_state::network::{Group, GroupRule, GroupsBy, Meta, Port, PortsBy, RulesBy, Tables};
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, Owned, State, ToChange, uuid_of};
use http_core::Fault;
use levels::CloudLevel;
use types::Utime;

/// The group `default` of a project, with its rules.
fn default_of(all: &Tables, project: &str, now: Utime) -> (Group, Vec<GroupRule>) {
    let id = |what: &str| uuid_of(&mac(b"default security group", &[project.as_bytes(), what.as_bytes()]));
    let group = Group {
        id: id("group"),
        project: project.to_owned(),
        name: "default".to_owned(),
        stateful: true,
        meta: Meta::new(now, "Default security group"),
    };
    let rules = default_rules::for_group(all, &group, now, id);
    (group, rules)
}

/// Stores the group `default` if it is not, and gives its id.
pub fn ensure_default(all: &mut Tables, project: &str, now: Utime) -> String {
    if let Some(g) = all.groups.by(GroupsBy::Name(project, "default")).next() {
        return g.id.clone();
    }

    let (group, rules) = default_of(all, project, now);
    let id = group.id.clone();
    all.groups.put(group);
    rules.into_iter().for_each(|r| all.rules.put(r));
    id
}

/// The same for the caller's project, if he has one.
fn ensure_own(ctx: &Ctx<'_>, all: &mut Tables, visibility: &Visibility) {
    if !visibility.project().is_empty() {
        ensure_default(all, visibility.project(), ctx.now);
    }
}

/// The tables as a reader shall see them: his own group `default` is there.
fn with_default_group(ctx: &Ctx<'_>, state: &State, visibility: &Visibility) -> Tables {
    let mut all = state.network.clone();
    ensure_own(ctx, &mut all, visibility);
    all
}

pub fn find<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s Group, Fault> {
    let found = all.groups.get(id).filter(|g| visibility.group(all, g));
    found.ok_or_else(|| fault(404, "SecurityGroupNotFound", format!("Security group {id} does not exist")))
}

pub fn rules<'s>(all: &'s Tables, group: &str) -> impl Iterator<Item = &'s GroupRule> + use<'s> {
    all.rules.by(RulesBy::Group(group))
}

/// A port's connections are tracked or not, so its groups must agree.
pub fn check_alike(all: &Tables, ids: &[String]) -> Result<(), Fault> {
    let has = |stateful: bool| ids.iter().filter_map(|id| all.groups.get(id)).any(|g| g.stateful == stateful);
    if has(true) && has(false) {
        let message =
            "Cannot apply both stateful and stateless security groups on the same port at the same time.";
        return Err(fault(409, "SecurityGroupConflict", message));
    }

    Ok(())
}

fn shown_rule(r: &GroupRule) -> api::Rule {
    api::Rule {
        id: r.id.as_str().into(),
        security_group_id: r.group.as_str().into(),
        selector: rule_match::selector(r),
        normalized_cidr: r.prefix.map(|p| p.trunc().to_string()),
        tags: None,
        created_at: time(r.meta.created),
        updated_at: time(r.meta.updated),
        revision_number: r.meta.revision,
        tenant_id: r.project.clone(),
        project_id: r.project.clone(),
    }
}

fn rule_json(r: &GroupRule) -> Json {
    shown_rule(r).json()
}

fn json(all: &Tables, visibility: &Visibility, g: &Group) -> Json {
    let rules = rules(all, &g.id).map(|r| api::Rule { tags: Some(Vec::new()), ..shown_rule(r) });
    api::Group {
        id: g.id.as_str().into(),
        name: g.name.clone(),
        stateful: g.stateful,
        shared: visibility.is_granted(all, &g.id),
        security_group_rules: rules.collect(),
        standard: standard(&g.meta, &g.project),
    }
    .json()
}

/// `GET /v2.0/security-groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Group> {
    let visibility = Visibility::of(ctx);
    let all = with_default_group(ctx, state, &visibility);
    let granted = sharing::granted(&all, visibility.project()).filter_map(|id| all.groups.get(id));
    let keys =
        granted.map(|g| GroupsBy::Name(&g.project, &g.name)).chain([GroupsBy::Project(visibility.project())]);
    let rows = visibility.select(&all.groups, keys);
    lists::of_rows(ctx, &[], &rows, |g| visibility.group(&all, g).then(|| json(&all, &visibility, g)))
}

/// `GET /v2.0/security-groups/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Group> {
    let visibility = Visibility::of(ctx);
    let all = with_default_group(ctx, state, &visibility);
    lists::show(ctx, json(&all, &visibility, find(&all, &visibility, ctx.param("id"))?))
}

/// `GET /v2.0/security-group-rules`.
pub fn list_rules(ctx: &Ctx<'_>, state: &State) -> Listing<api::Rule> {
    let visibility = Visibility::of(ctx);
    let all = with_default_group(ctx, state, &visibility);
    let in_own = all.groups.by(GroupsBy::Project(visibility.project())).map(|g| RulesBy::Group(&g.id));
    let rows = visibility.select(&all.rules, in_own.chain([RulesBy::Project(visibility.project())]));
    lists::of_rows(ctx, &[], &rows, |r| visibility.rule(&all, r).then(|| rule_json(r)))
}

fn find_rule<'s>(all: &'s Tables, visibility: &Visibility, id: &str) -> Result<&'s GroupRule, Fault> {
    let found = all.rules.get(id).filter(|r| visibility.rule(all, r));
    found.ok_or_else(|| {
        fault(404, "SecurityGroupRuleNotFound", format!("Security group rule {id} does not exist"))
    })
}

/// `GET /v2.0/security-group-rules/{id}`.
pub fn show_rule(ctx: &Ctx<'_>, state: &State) -> Shown<api::Rule> {
    let visibility = Visibility::of(ctx);
    let all = with_default_group(ctx, state, &visibility);
    lists::show(ctx, rule_json(find_rule(&all, &visibility, ctx.param("id"))?))
}

fn no_default() -> Fault {
    fault(409, "SecurityGroupDefaultAlreadyExists", "Default security group already exists.")
}

fn check_level(state: &State, new: &api::GroupSettings) -> Result<(), Fault> {
    if new.stateful == Some(false) {
        state.check_level(CloudLevel::V3, "stateless security groups")
    } else {
        Ok(())
    }
}

/// `POST /v2.0/security-groups`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewGroup>) -> Creation<api::Group> {
    create_all(body, |api::NewGroup { settings, owner }| {
        check_level(state, &settings)?;
        let all = &mut state.network;
        let project = input::project(ctx, &owner)?;
        ensure_default(all, &project, ctx.now);

        let stateful = settings.stateful != Some(false);
        let meta = Meta::new(ctx.now, "");
        let mut group = Group { id: ctx.new_uuid(), project, name: String::new(), stateful, meta };
        rename(settings.naming, &mut group.name, &mut group.meta);
        if group.name == "default" {
            return Err(no_default());
        }

        let rules = default_rules::for_group(all, &group, ctx.now, |_| ctx.new_uuid());
        quotas::check(all, &group.project, "security_group", 1)?;
        quotas::check(all, &group.project, "security_group_rule", rules.len() as i64)?;
        rules.into_iter().for_each(|rule| all.rules.put(rule));

        let rendered = json(all, &Visibility::of(ctx), &group);
        all.groups.put(group);
        Ok(rendered)
    })
}

/// `PUT /v2.0/security-groups/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Deferred<Update<api::GroupSettings>>,
) -> Shown<api::Group> {
    if let Ok(Update(new)) = &body.0 {
        check_level(state, new)?;
    }

    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    ensure_own(ctx, all, &visibility);

    let mut group = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::UPDATE_SECURITY_GROUP)?;
    let Update(new) = body.0?;
    if let Some(stateful) = new.stateful.filter(|stateful| *stateful != group.stateful) {
        if all.ports.totals(PortsBy::Group(&group.id)).count > 0 {
            let message = format!("Security Group {} in use: its statefulness cannot change.", group.id);
            return Err(fault(409, "SecurityGroupInUse", message).into());
        }
        group.stateful = stateful;
    }

    if let Some(name) = new.naming.name.as_ref().filter(|n| **n != group.name) {
        if group.name == "default" {
            let message = "Updating default security group not allowed.";
            return Err(fault(409, "SecurityGroupCannotUpdateDefault", message).into());
        }
        if name == "default" {
            return Err(no_default().into());
        }
    }

    rename(new.naming, &mut group.name, &mut group.meta);
    group.meta.touch(ctx.now);
    let value = json(all, &visibility, &group);
    all.groups.put(group);
    Ok(Success::new(value))
}

/// `DELETE /v2.0/security-groups/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    ensure_own(ctx, all, &visibility);

    let group = find(all, &visibility, ctx.param("id"))?.to_change(ctx, rule::DELETE_SECURITY_GROUP)?;
    let id = &group.id;
    if group.name == "default" && !visibility.is_admin {
        let message = "Insufficient rights for removing default security group.";
        return Err(fault(409, "SecurityGroupCannotRemoveDefault", message).into());
    }

    // A port that goes with a deleted server holds no group: clients do not wait for the host. Without the
    // group it only lets less through.
    let servers = &state.compute.servers;
    let is_going = |p: &Port| p.of_server && servers.get(&p.device).is_some_and(Server::is_going);
    if !all.ports.by(PortsBy::Group(id)).all(is_going) {
        return Err(fault(409, "SecurityGroupInUse", format!("Security Group {id} in use.")).into());
    }

    for mut p in all.ports.by(PortsBy::Group(id)).map(Owned::for_cloud).collect::<Vec<_>>() {
        p.groups.retain(|g| g != id);
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }

    // (A rule that let this group in lets nobody in: it goes, too.)
    let with = rules(all, id).chain(all.rules.by(RulesBy::Remote(id))).map(|r| r.id.clone());
    let with: Vec<String> = with.collect();
    for rule in &with {
        all.rules.remove_for_cloud(rule);
    }

    sharing::forget(all, id);
    all.groups.delete(group);
    Ok(NoContent::EMPTY)
}

fn read_rule(
    ctx: &Ctx<'_>,
    all: &Tables,
    visibility: &Visibility,
    new: api::NewRule,
) -> Result<GroupRule, Fault> {
    let group = find(all, visibility, &new.security_group_id)?;
    rule::CREATE_SECURITY_GROUP_RULE.check_on(ctx, &group.target())?;

    let rule = rule_match::read(ctx, new.settings)?;
    rule.remote.as_deref().map(|id| find(all, visibility, id)).transpose()?;
    let project = input::project_or(ctx, &new.owner, &group.project)?;
    Ok(GroupRule { project, group: group.id.clone(), ..rule })
}

/// `POST /v2.0/security-group-rules`.
pub fn create_rule(ctx: &Ctx<'_>, state: &mut State, body: Create<api::NewRule>) -> Creation<api::Rule> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    ensure_own(ctx, all, &visibility);

    let new = body.items.into_iter().map(|new| read_rule(ctx, all, &visibility, new));
    let new: Vec<GroupRule> = new.collect::<Result<_, _>>()?;
    if new.iter().enumerate().any(|(n, a)| new[..n].iter().any(|b| rule_match::is_duplicate(a, b))) {
        let message = "Duplicate Security Group Rule in POST.";
        return Err(fault(409, "DuplicateSecurityGroupRuleInPost", message).into());
    }

    create_all(Create { items: new, is_bulk: body.is_bulk }, |rule| {
        if let Some(other) = rules(all, &rule.group).find(|r| rule_match::is_duplicate(r, &rule)) {
            let message = format!("Security group rule already exists. Rule id is {}.", other.id);
            return Err(fault(409, "SecurityGroupRuleExists", message));
        }

        quotas::check(all, &rule.project, "security_group_rule", 1)?;
        if let Some(mut group) = all.groups.get(&rule.group).map(Owned::for_cloud) {
            group.meta.touch(ctx.now);
            all.groups.put(group);
        }

        let value = rule_json(&rule);
        all.rules.put(rule);
        Ok(value)
    })
}

/// `DELETE /v2.0/security-group-rules/{id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    ensure_own(ctx, all, &visibility);

    let rule = find_rule(all, &visibility, ctx.param("id"))?;
    let rule = rule.to_change(ctx, rule::DELETE_SECURITY_GROUP_RULE)?;

    if let Some(mut group) = all.groups.get(&rule.group).map(Owned::for_cloud) {
        group.meta.touch(ctx.now);
        all.groups.put(group);
    }
    all.rules.delete(rule);
    Ok(NoContent::EMPTY)
}
