//! Security groups and their rules.
//!
//! A project's group `default` is there from the beginning: everybody sees it, and the first change that
//! needs it stores it. Its ids come from the project's, so it is the same before and after.

use super::eye::Eye;
use super::ids::uuid;
use super::input::{self, bad, fault, switch};
use super::lists::{self, Kind};
use super::quotas;
use super::rows::{Group, GroupRule, Meta, Tables};
use crate::ctx::{Ctx, Reply};
use crate::state::State;
use crate::vault::mac;
use http_core::{Answer, Fault, Fields};
use ipnet::IpNet;
use serde_json::{Map, Value, json};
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

/// Names of protocols, with their numbers.
pub const PROTOCOLS: &[(&str, u8)] = &[
    ("icmp", 1),
    ("igmp", 2),
    ("ipip", 4),
    ("tcp", 6),
    ("egp", 8),
    ("udp", 17),
    ("dccp", 33),
    ("ipv6-encap", 41),
    ("ipv6-route", 43),
    ("ipv6-frag", 44),
    ("rsvp", 46),
    ("gre", 47),
    ("esp", 50),
    ("ah", 51),
    ("icmpv6", 58),
    ("ipv6-icmp", 58),
    ("ipv6-nonxt", 59),
    ("ipv6-opts", 60),
    ("ospf", 89),
    ("vrrp", 112),
    ("pgm", 113),
    ("sctp", 132),
    ("udplite", 136),
];
/// A protocol's number.
pub fn protocol(text: &str) -> Option<u8> {
    PROTOCOLS.iter().find(|(n, _)| *n == text).map(|(_, n)| *n).or_else(|| text.parse().ok())
}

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
    if let Some(g) = all.groups.by(&format!("name/{project}/default")).next() {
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
    let found = all.groups.get(id).filter(|g| eye.group(g));
    found.ok_or_else(|| fault(404, "SecurityGroupNotFound", format!("Security group {id} does not exist")))
}
pub fn rules<'s>(all: &'s Tables, group: &str) -> impl Iterator<Item = &'s GroupRule> + use<'s> {
    all.rules.by(&format!("group/{group}"))
}

fn rule_json(r: &GroupRule) -> Value {
    let cidr = r.prefix.map(|p| p.to_string());
    let out = json!({
        "id": r.id, "security_group_id": r.group, "ethertype": if r.is_v6 { "IPv6" } else { "IPv4" },
        "direction": if r.ingress { "ingress" } else { "egress" }, "protocol": r.protocol,
        "port_range_min": r.min, "port_range_max": r.max, "remote_ip_prefix": cidr,
        "remote_address_group_id": null, "normalized_cidr": cidr, "remote_group_id": r.remote,
    });
    let mut out = r.meta.show(&r.project, out);
    out["description"] = json!(r.description);
    if let Value::Object(o) = &mut out {
        o.remove("tags");
    }
    out
}
fn json(all: &Tables, g: &Group) -> Value {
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

/// `GET /v2.0/security-groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    lists::list(ctx, &KIND, all.groups.iter().filter(|g| eye.group(g)).map(|g| json(&all, g)).collect())
}
/// `GET /v2.0/security-groups/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    lists::show(ctx, &KIND, json(&all, find(&all, &eye, ctx.param("id"))?))
}
/// `GET /v2.0/security-group-rules`.
pub fn list_rules(ctx: &Ctx<'_>, state: &State) -> Reply {
    let eye = Eye::of(ctx);
    let all = seen(ctx, state, &eye);
    lists::list(ctx, &RULE, all.rules.iter().filter(|r| eye.rule(&all, r)).map(rule_json).collect())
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
    let value = json(all, &group);
    all.groups.put(group);
    Ok(lists::told(200, &KIND, value))
}
/// `DELETE /v2.0/security-groups/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    let group = find(all, &eye, ctx.param("id"))?.clone();
    let id = &group.id;
    if group.name == "default" && !eye.is_admin {
        let says = "Insufficient rights for removing default security group.";
        return Err(fault(409, "SecurityGroupCannotRemoveDefault", says).into());
    }
    if all.ports.by(&format!("group/{id}")).next().is_some() {
        return Err(fault(409, "SecurityGroupInUse", format!("Security Group {id} in use.")).into());
    }
    // (A rule that let this group in lets nobody in: it goes, too.)
    let with = rules(all, id).chain(all.rules.by(&format!("remote/{id}"))).map(|r| r.id.clone());
    let with: Vec<String> = with.collect();
    for rule in &with {
        all.rules.remove(rule);
    }
    all.groups.remove(id);
    Ok(Answer::empty(204))
}

fn conflict(says: impl Into<String>) -> Fault {
    fault(400, "SecurityGroupRuleParameterConflict", says)
}

/// Two ends of a range, which for ICMP are type and code.
fn port_range(f: Fields<'_>, protocol: Option<&str>) -> Result<(Option<u16>, Option<u16>), Fault> {
    let (min, max) = (input::number(f, "port_range_min")?, input::number(f, "port_range_max")?);
    if min.is_none() && max.is_none() {
        return Ok((None, None));
    }
    let Some(number) = protocol.and_then(self::protocol) else {
        let says = "Must also specify protocol if port range is given.";
        return Err(fault(400, "SecurityGroupProtocolRequiredWithPorts", says));
    };
    let narrow = |n: Option<i64>| n.and_then(|n| u16::try_from(n).ok());
    match number {
        1 | 58 => {
            for (value, field, name) in [(min, "port_range_min", "type"), (max, "port_range_max", "code")] {
                if let Some(n) = value.filter(|n| !(0..=255).contains(n)) {
                    let says = format!("Invalid value for ICMP {name} ({field}) {n}. It must be 0 to 255.");
                    return Err(fault(400, "SecurityGroupInvalidIcmpValue", says));
                }
            }
            if let (None, Some(code)) = (min, max) {
                let says = format!(
                    "ICMP code (port-range-max) {code} is provided but ICMP type (port-range-min) is missing."
                );
                return Err(fault(400, "SecurityGroupMissingIcmpType", says));
            }
        }
        6 | 17 | 33 | 132 | 136 => {
            if let Some(n) = [min, max].into_iter().flatten().find(|n| !(1..=65_535).contains(n)) {
                return Err(fault(
                    400,
                    "SecurityGroupInvalidPortValue",
                    format!("Invalid value for port {n}"),
                ));
            }
            if min.zip(max).is_none_or(|(min, max)| min > max) {
                let says = "For TCP/UDP protocols, port_range_min must be <= port_range_max";
                return Err(fault(400, "SecurityGroupInvalidPortRange", says));
            }
        }
        _ => {
            let says =
                format!("Invalid port range for protocol {}: it has no ports.", protocol.unwrap_or_default());
            return Err(fault(400, "SecurityGroupInvalidProtocolForPort", says));
        }
    }
    Ok((narrow(min), narrow(max)))
}

fn read_rule(ctx: &Ctx<'_>, all: &Tables, eye: &Eye, f: Fields<'_>) -> Result<GroupRule, Fault> {
    let group = find(all, eye, f.need_text("security_group_id", 1..=64)?)?;
    let ingress = match f.need_text("direction", 1..=16)? {
        "ingress" => true,
        "egress" => false,
        other => {
            return Err(bad(format!(
                "Invalid input for direction. Reason: '{other}' is not in ['ingress', 'egress']."
            )));
        }
    };
    let is_v6 = match f.text("ethertype", 0..=32)? {
        Some(e) if e.eq_ignore_ascii_case("ipv6") => true,
        None => false,
        Some(e) if e.eq_ignore_ascii_case("ipv4") => false,
        Some(other) => {
            let says = format!(
                "Security group rule for ethertype '{other}' not supported. Allowed values are ['IPv4', 'IPv6']."
            );
            return Err(fault(400, "SecurityGroupRuleInvalidEtherType", says));
        }
    };
    let protocol = match f.get("protocol") {
        None => None,
        Some(Value::Number(n)) => Some(n.to_string()),
        Some(Value::String(s)) => Some(s.to_lowercase()),
        Some(other) => {
            return Err(bad(format!("Invalid input for protocol. Reason: {other} is no protocol.")));
        }
    };
    let protocol = protocol.filter(|p| p != "any" && !p.is_empty());
    if let Some(p) = protocol.as_ref().filter(|p| self::protocol(p).is_none()) {
        let names: Vec<&str> = PROTOCOLS.iter().map(|(n, _)| *n).collect();
        let says = format!(
            "Security group rule protocol {p} not supported. Only protocol values {names:?} and integer representations [0 to 255] are supported."
        );
        return Err(fault(400, "SecurityGroupRuleInvalidProtocol", says));
    }
    let (min, max) = port_range(f, protocol.as_deref())?;
    let prefix = match f.text("remote_ip_prefix", 0..=64)?.filter(|t| !t.is_empty()) {
        None => None,
        Some(text) => {
            let net = input::net("remote_ip_prefix", &text.into());
            let net: IpNet = net
                .map_err(|_| fault(400, "InvalidCIDR", format!("Invalid CIDR {text} given as IP prefix.")))?;
            if net.addr().is_ipv6() != is_v6 {
                let kind = if is_v6 { "IPv6" } else { "IPv4" };
                return Err(conflict(format!("Conflicting value ethertype {kind} for CIDR {text}")));
            }
            Some(net)
        }
    };
    let remote = f.text("remote_group_id", 1..=64)?;
    if f.get("remote_address_group_id").is_some() {
        return Err(Fault::absent("address groups").kind("HTTPNotImplemented"));
    }
    if remote.is_some() && prefix.is_some() {
        let says = "Only remote_ip_prefix or remote_group_id may be provided.";
        return Err(fault(400, "SecurityGroupRemoteGroupAndRemoteIpPrefix", says));
    }
    let remote = remote.map(|id| find(all, eye, id)).transpose()?.map(|g| g.id.clone());
    let base = rule(uuid(&ctx.random()), group, ingress, is_v6, ctx.now);
    let description = Some(input::description(f)?.unwrap_or_default().to_owned());
    Ok(GroupRule { protocol, min, max, prefix, remote, description, ..base })
}
/// Whether both let the same through.
fn is_same(a: &GroupRule, b: &GroupRule) -> bool {
    let number = |r: &GroupRule| r.protocol.as_deref().and_then(protocol);
    // (All addresses and no prefix are the same.)
    let prefix = |r: &GroupRule| r.prefix.filter(|p| p.prefix_len() > 0);
    (a.ingress, a.is_v6, a.min, a.max, &a.remote) == (b.ingress, b.is_v6, b.min, b.max, &b.remote)
        && number(a) == number(b)
        && prefix(a) == prefix(b)
}

/// `POST /v2.0/security-group-rules`.
pub fn create_rule(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (bodies, is_many) = input::bodies(ctx, &RULE)?;
    let (all, eye) = (&mut state.network, Eye::of(ctx));
    ensure_own(ctx, all, &eye);
    let mut one = |body: &Map<String, Value>| {
        let rule = read_rule(ctx, all, &eye, Fields(body))?;
        if let Some(other) = rules(all, &rule.group).find(|r| is_same(r, &rule)) {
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
    let made = bodies.iter().map(&mut one).collect::<Result<_, Fault>>()?;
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
