//! The rules that new security groups get. A change leaves the existing groups alone.

use crate::input::{fault, invalid};
use crate::lists::{self, Listing, Shown};
use crate::rule_match;
use crate::standard::{Creation, create_all};
use cloud_api::network::{Create, Resource, groups as api};
use cloud_api::{Json, NoContent};
use cloud_state::network::{DefaultRule, DefaultRules, Group, GroupRule, Meta, Tables};
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, State, uuid_of};
use http_core::Fault;
use levels::CloudLevel;
use types::Utime;

/// As a remote group, it stands for the new group itself.
const PARENT: &str = "PARENT";
const RULES_MAX: usize = 100;
/// Neutron's own: a name, whether it is for ingress, and whether for IPv6.
const BUILT_IN: [(&str, bool, bool); 4] =
    [("out 4", false, false), ("out 6", false, true), ("in 4", true, false), ("in 6", true, true)];

fn built_in_id(name: &str) -> String {
    uuid_of(&mac(b"default security group rule", &[name.as_bytes()]))
}

fn current(all: &Tables) -> Vec<DefaultRule> {
    let built_in = |(name, ingress, is_v6)| {
        let blank = rule_match::blank(built_in_id(name), ingress, is_v6, Utime::default());
        let rule = GroupRule { remote: ingress.then(|| PARENT.to_owned()), ..blank };
        DefaultRule { rule, in_default: true, in_others: !ingress }
    };

    all.default_rules
        .get(DefaultRules::KEY)
        .map_or_else(|| BUILT_IN.map(built_in).into(), |row| row.rules.clone())
}

/// The first rules of a group. `id` makes a rule's id, out of a text that is the same for all groups.
pub fn for_group(all: &Tables, group: &Group, now: Utime, id: impl Fn(&str) -> String) -> Vec<GroupRule> {
    let is_used = |d: &DefaultRule| if group.name == "default" { d.in_default } else { d.in_others };
    let copy = |DefaultRule { rule, .. }| GroupRule {
        id: id(BUILT_IN.iter().map(|b| b.0).find(|name| built_in_id(name) == rule.id).unwrap_or(&rule.id)),
        project: group.project.clone(),
        group: group.id.clone(),
        remote: rule.remote.as_ref().map(|_| group.id.clone()),
        meta: Meta::new(now, ""),
        ..rule
    };
    current(all).into_iter().filter(is_used).map(copy).collect()
}

fn json(d: &DefaultRule) -> Json {
    api::DefaultRule {
        id: d.rule.id.clone(),
        selector: rule_match::selector(&d.rule),
        used_in_default_sg: d.in_default,
        used_in_non_default_sg: d.in_others,
    }
    .json()
}

/// The position of the rule that the path names.
fn position(ctx: &Ctx<'_>, rules: &[DefaultRule]) -> Result<usize, Fault> {
    let id = ctx.param("id");
    rules.iter().position(|d| d.rule.id == id).ok_or_else(|| {
        fault(
            404,
            "DefaultSecurityGroupRuleNotFound",
            format!("Default Security Group rule {id} does not exist"),
        )
    })
}

/// `GET /v2.0/default-security-group-rules`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::DefaultRule> {
    lists::of_items(ctx, &[], current(&state.network).iter().map(json))
}

/// `GET /v2.0/default-security-group-rules/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::DefaultRule> {
    let rules = current(&state.network);
    lists::show(ctx, json(&rules[position(ctx, &rules)?]))
}

/// `POST /v2.0/default-security-group-rules`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Create<api::NewDefaultRule>,
) -> Creation<api::DefaultRule> {
    state.check_level(CloudLevel::V3, "default rules of security groups")?;
    let mut rules = current(&state.network);
    let made = create_all(body, |new| {
        let in_default = new.used_in_default_sg == Some(true);
        let in_others = new.used_in_non_default_sg != Some(false);
        let rule = rule_match::read(ctx, new.settings)?;
        if rule.remote.as_deref().is_some_and(|remote| remote != PARENT) {
            return Err(invalid(format!("the remote_group_id of a default rule can only be {PARENT}")));
        }

        let meets = |d: &&DefaultRule| d.in_default && in_default || d.in_others && in_others;
        if let Some(other) = rules.iter().filter(meets).find(|d| rule_match::is_duplicate(&d.rule, &rule)) {
            let message =
                format!("Default Security group rule already exists. Rule id is {}.", other.rule.id);
            return Err(fault(409, "DefaultSecurityGroupRuleExists", message));
        }
        if rules.len() >= RULES_MAX {
            return Err(fault(409, "OverQuota", format!("There can be at most {RULES_MAX} default rules.")));
        }

        let rule = DefaultRule { rule, in_default, in_others };
        let rendered = json(&rule);
        rules.push(rule);
        Ok(rendered)
    })?;

    state.network.default_rules.put(DefaultRules { rules });
    Ok(made)
}

/// `DELETE /v2.0/default-security-group-rules/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut rules = current(&state.network);
    rules.remove(position(ctx, &rules)?);
    state.check_level(CloudLevel::V3, "default rules of security groups")?;
    state.network.default_rules.put(DefaultRules { rules });
    Ok(NoContent::EMPTY)
}
