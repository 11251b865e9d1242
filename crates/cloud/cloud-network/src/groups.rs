//! Security groups and their rules.
//!
//! A project's group `default` is there from the beginning: everybody sees it, and the first change that
//! needs it stores it. Its ids come from the project's, so it is the same before and after.

use crate::eye::Eye;
use crate::ids::uuid;
use crate::input::{self, bad, fault, switch};
use crate::lists::{self, Kind};
use crate::{quotas, rule_match, sharing};
use cloud_state::compute::Server;
use cloud_state::network::{Group, GroupRule, GroupsBy, Meta, Port, PortsBy, RulesBy, Tables};
use cloud_state::vault::mac;
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};
use types::Utime;

pub const KIND: Kind = Kind {
    one: "security_group",
    many: "security_groups",
    attributes: &[
        "id",
        "name",
        "stateful",
        "tenant_id",
        "project_id",
        "description",
        "shared",
        "security_group_rules",
        "tags",
        "created_at",
        "updated_at",
        "revision_number",
    ],
};
pub const RULE: Kind = Kind {
    one: "security_group_rule",
    many: "security_group_rules",
    attributes: &[
        "id",
        "tenant_id",
        "project_id",
        "security_group_id",
        "ethertype",
        "direction",
        "protocol",
        "port_range_min",
        "port_range_max",
        "remote_ip_prefix",
        "remote_address_group_id",
        "normalized_cidr",
        "remote_group_id",
        "description",
        "created_at",
        "updated_at",
        "revision_number",
    ],
};

fn rule(id: String, group: &Group, ingress: bool, is_v6: bool, now: Utime) -> GroupRule {
    GroupRule {
        id,
        project: group.project.clone(),
        group: group.id.clone(),
        is_v6,
        ingress,
        protocol: None,
        min: None,
        max: None,
        prefix: None,
        remote: None,
        description: None,
        meta: Meta::new(now, ""),
    }
}

/// The group `default` of a project, with its four rules.
fn default_of(project: &str, now: Utime) -> (Group, Vec<GroupRule>) {
    let id = |what: &str| uuid(&mac(b"default security group", &[project.as_bytes(), what.as_bytes()]));
    let group = Group {
        id: id("group"),
        project: project.to_owned(),
        name: "default".to_owned(),
        stateful: true,
        meta: Meta::new(now, "Default security group"),
    };
    let rules =
        [("out 4", false, false), ("out 6", false, true), ("in 4", true, false), ("in 6", true, true)];
    let rules = rules.map(|(name, ingress, is_v6)| GroupRule {
        remote: ingress.then(|| group.id.clone()),
        ..rule(id(name), &group, ingress, is_v6, now)
    });
    (group, rules.into())
}
/// Stores the group `default` if it is not, and gives its id.
pub fn ensure_default(all: &mut Tables, project: &str, now: Utime) -> String {
    if let Some(g) = all.groups.by(GroupsBy::Name(project, "default")).next() {
        return g.id.clone();
    }
    let (group, rules) = default_of(project, now);
    let id = group.id.clone();
    all.groups.put(group);
    rules.into_iter().for_each(|r| all.rules.put(r));
    id
}
/// The same for the caller's project, if he has one.
fn ensure_own(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye) {
    if !eye.project().is_empty() {
        ensure_default(all, eye.project(), ctx.now);
    }
}
/// The tables as a reader shall see them: his own group `default` is there.
fn seen(ctx: &Ctx<'_>, state: &State, eye: &Eye) -> Tables {
    let mut all = state.network.clone();
    ensure_own(ctx, &mut all, eye);
    all
}

pub fn find<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s Group, Fault> {
    let found = all.groups.get(id).filter(|g| eye.group(all, g));
    found.ok_or_else(|| fault(404, "SecurityGroupNotFound", format!("Security group {id} does not exist")))
}
pub fn rules<'s>(all: &'s Tables, group: &str) -> impl Iterator<Item = &'s GroupRule> + use<'s> {
    all.rules.by(RulesBy::Group(group))
}

fn rule_json(r: &GroupRule) -> Value {
    let (prefix, cidr) = (r.prefix.map(|p| p.to_string()), r.prefix.map(|p| p.trunc().to_string()));
    let out = json!({
        "id": r.id, "security_group_id": r.group, "ethertype": if r.is_v6 { "IPv6" } else { "IPv4" },
        "direction": if r.ingress { "ingress" } else { "egress" }, "protocol": r.protocol,
        "port_range_min": r.min, "port_range_max": r.max, "remote_ip_prefix": prefix,
        "remote_address_group_id": null, "normalized_cidr": cidr, "remote_group_id": r.remote,
    });
    let mut out = r.meta.show(&r.project, out);
    out["description"] = json!(r.description);
    if let Value::Object(o) = &mut out {
        o.remove("tags");
    }
    out
}
pub fn json(all: &Tables, g: &Group) -> Value {
    let rules = rules(all, &g.id).map(|r| {
        let mut rule = rule_json(r);
        rule["tags"] = json!([]);
        rule
    });
    let rules: Vec<Value> = rules.collect();
    let out = json!({
        "id": g.id, "name": g.name, "stateful": g.stateful, "shared": false, "security_group_rules": rules,
    });
    g.meta.show(&g.project, out)
}

fn json_for(all: &Tables, eye: &Eye, g: &Group) -> Value {
    let mut out = json(all, g);
    out["shared"] = eye.is_granted(all, &g.id).into();
    out
}

/// `GET /v2.0/security-groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    let granted = sharing::granted(&all, eye.project()).filter_map(|id| all.groups.get(id));
    let keys = granted.map(|g| GroupsBy::Name(&g.project, &g.name)).chain([GroupsBy::Project(eye.project())]);
    let rows = eye.select(&all.groups, keys);
    lists::list_rows(ctx, &KIND, &[], &rows, |g| eye.group(&all, g).then(|| json_for(&all, &eye, g)))
}
/// `GET /v2.0/security-groups/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    lists::show(ctx, &KIND, json_for(&all, &eye, find(&all, &eye, ctx.param("id"))?))
}
/// `GET /v2.0/security-group-rules`.
pub fn list_rules(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    let in_own = all.groups.by(GroupsBy::Project(eye.project())).map(|g| RulesBy::Group(&g.id));
    let rows = eye.select(&all.rules, in_own.chain([RulesBy::Project(eye.project())]));
    lists::list_rows(ctx, &RULE, &[], &rows, |r| eye.rule(&all, r).then(|| rule_json(r)))
}
fn find_rule<'s>(all: &'s Tables, eye: &Eye, id: &str) -> Result<&'s GroupRule, Fault> {
    let found = all.rules.get(id).filter(|r| eye.rule(all, r));
    found.ok_or_else(|| {
        fault(404, "SecurityGroupRuleNotFound", format!("Security group rule {id} does not exist"))
    })
}
/// `GET /v2.0/security-group-rules/{id}`.
pub fn show_rule(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    lists::show(ctx, &RULE, rule_json(find_rule(&all, &eye, ctx.param("id"))?))
}

fn no_default() -> Fault {
    fault(409, "SecurityGroupDefaultAlreadyExists", "Default security group already exists.")
}

/// `POST /v2.0/security-groups`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &KIND)?;
    let all = &mut state.network;
    let mut made = Vec::new();
    for body in &bodies {
        let f = Fields(body);
        let project = input::project(ctx, f)?;
        ensure_default(all, &project, ctx.now);
        let name = input::name(f)?.unwrap_or_default();
        if name == "default" {
            return Err(no_default().into());
        }
        quotas::check(all, &project, "security_group", 1)?;
        quotas::check(all, &project, "security_group_rule", 2)?;
        if switch(f, "stateful")? == Some(false) {
            return Err(Fault::absent("stateless security groups").kind("HTTPNotImplemented").into());
        }
        let description = input::description(f)?.unwrap_or_default();
        let group = Group {
            id: uuid(&ctx.random()),
            project,
            name: name.to_owned(),
            stateful: true,
            meta: Meta::new(ctx.now, description),
        };
        for is_v6 in [false, true] {
            all.rules.put(rule(uuid(&ctx.random()), &group, false, is_v6, ctx.now));
        }
        made.push(json(all, &group));
        all.groups.put(group);
    }
    lists::made(&KIND, is_many, made)
}
/// `PUT /v2.0/security-groups/{id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    ensure_own(ctx, all, &eye);
    let mut group = find(all, &eye, ctx.param("id"))?.clone();
    let body = input::change(ctx, &KIND, &["stateful"])?;
    if let Some(name) = input::name(Fields(&body))?.filter(|n| *n != group.name) {
        if group.name == "default" {
            let says = "Updating default security group not allowed.";
            return Err(fault(409, "SecurityGroupCannotUpdateDefault", says).into());
        }
        if name == "default" {
            return Err(no_default().into());
        }
        name.clone_into(&mut group.name);
    }
    if let Some(d) = input::description(Fields(&body))? {
        d.clone_into(&mut group.meta.description);
    }
    group.meta.touch(ctx.now);
    let value = json_for(all, &eye, &group);
    all.groups.put(group);
    Ok(lists::told(200, &KIND, value))
}
/// `DELETE /v2.0/security-groups/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    ensure_own(ctx, all, &eye);
    let group = find(all, &eye, ctx.param("id"))?.clone();
    let id = &group.id;
    if group.name == "default" && !eye.is_admin {
        let says = "Insufficient rights for removing default security group.";
        return Err(fault(409, "SecurityGroupCannotRemoveDefault", says).into());
    }
    // A port that goes with a deleted server holds no group: clients do not wait for the host. Without the
    // group it only lets less through.
    let servers = &state.compute.servers;
    let is_going = |p: &Port| p.of_server && servers.get(&p.device).is_some_and(Server::is_going);
    if !all.ports.by(PortsBy::Group(id)).all(is_going) {
        return Err(fault(409, "SecurityGroupInUse", format!("Security Group {id} in use.")).into());
    }
    for mut p in all.ports.by(PortsBy::Group(id)).cloned().collect::<Vec<_>>() {
        p.groups.retain(|g| g != id);
        p.meta.touch(ctx.now);
        all.ports.put(p);
    }
    // (A rule that let this group in lets nobody in: it goes, too.)
    let with = rules(all, id).chain(all.rules.by(RulesBy::Remote(id))).map(|r| r.id.clone());
    let with: Vec<String> = with.collect();
    for rule in &with {
        all.rules.remove(rule);
    }
    all.groups.remove(id);
    sharing::forget(all, id);
    Ok(Answer::empty(204))
}

fn read_rule(ctx: &Ctx<'_>, all: &Tables, eye: &Eye, f: Fields<'_>) -> Result<GroupRule, Fault> {
    let group = find(all, eye, f.need_text("security_group_id", 1..=64)?)?;
    if !eye.owns(&group.project) {
        return Err(input::forbidden("create_security_group_rule"));
    }
    let ingress = match f.need_text("direction", 1..=16)? {
        "ingress" => true,
        "egress" => false,
        other => {
            return Err(bad(format!(
                "Invalid input for direction. Reason: '{other}' is not in ['ingress', 'egress']."
            )));
        }
    };
    let is_v6 = rule_match::is_ipv6(f)?;
    let protocol = rule_match::protocol(f, is_v6)?;
    let (min, max) = rule_match::port_range(f, protocol.as_deref())?;
    let prefix = rule_match::prefix(f, is_v6)?;
    let remote = f.text("remote_group_id", 1..=64)?;
    if f.get("remote_address_group_id").is_some() {
        return Err(Fault::absent("address groups").kind("HTTPNotImplemented"));
    }
    if remote.is_some() && prefix.is_some() {
        let says =
            "Only one of remote_ip_prefix or remote_group_id or remote_address_group_id may be provided.";
        return Err(fault(400, "SecurityGroupMultipleRemoteEntites", says));
    }
    let remote = remote.map(|id| find(all, eye, id)).transpose()?.map(|g| g.id.clone());
    let base = rule(uuid(&ctx.random()), group, ingress, is_v6, ctx.now);
    let description = Some(input::description(f)?.unwrap_or_default().to_owned());
    Ok(GroupRule { protocol, min, max, prefix, remote, description, ..base })
}

/// `POST /v2.0/security-group-rules`.
pub fn create_rule(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &RULE)?;
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    ensure_own(ctx, all, &eye);
    let new = bodies.iter().map(|body| read_rule(ctx, all, &eye, Fields(body)));
    let new: Vec<GroupRule> = new.collect::<Result<_, _>>()?;
    if new.iter().enumerate().any(|(n, a)| new[..n].iter().any(|b| rule_match::is_duplicate(a, b))) {
        let says = "Duplicate Security Group Rule in POST.";
        return Err(fault(409, "DuplicateSecurityGroupRuleInPost", says).into());
    }
    let mut one = |rule: GroupRule| {
        if let Some(other) = rules(all, &rule.group).find(|r| rule_match::is_duplicate(r, &rule)) {
            let says = format!("Security group rule already exists. Rule id is {}.", other.id);
            return Err(fault(409, "SecurityGroupRuleExists", says));
        }
        quotas::check(all, &rule.project, "security_group_rule", 1)?;
        if let Some(mut group) = all.groups.get(&rule.group).cloned() {
            group.meta.touch(ctx.now);
            all.groups.put(group);
        }
        let value = rule_json(&rule);
        all.rules.put(rule);
        Ok(value)
    };
    let made = new.into_iter().map(&mut one).collect::<Result<_, Fault>>()?;
    lists::made(&RULE, is_many, made)
}
/// `DELETE /v2.0/security-group-rules/{id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    ensure_own(ctx, all, &eye);
    let rule = find_rule(all, &eye, ctx.param("id"))?.clone();
    if let Some(mut group) = all.groups.get(&rule.group).cloned() {
        group.meta.touch(ctx.now);
        all.groups.put(group);
    }
    all.rules.remove(&rule.id);
    Ok(Answer::empty(204))
}
