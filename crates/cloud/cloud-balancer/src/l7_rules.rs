//! L7 rules: tests of a request. A policy applies if all its rules match.

use crate::kind::{ResourceKind, find, invalid, of_path};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, required, set, set_common, store};
use cloud_api::balancer as api;
use cloud_state::balancer::{By, Policy, Resource, Rule};
use cloud_state::{Ctx, State, ToChange};
use hostnet_core::balancer::settings::{Comparison, RuleType, is_token};
use http_core::Fault;

impl ResourceKind for Rule {
    type View = api::Rule;
    const TITLE: &str = "L7Rule";
    const QUOTA: &str = "l7rule";
    const MAX: usize = api::RULES_MAX;

    fn view(_: &Ctx<'_>, _: &State, row: &Resource<Self>, standard: api::Standard) -> api::Rule {
        let Rule { kind, comparison, key, value, is_inverted } = row.settings.clone();
        api::Rule { standard, kind, compare_type: comparison, key, value, invert: is_inverted }
    }
}

fn put(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut row: Resource<Rule>,
    new: api::RuleSettings,
) -> Result<String, Fault> {
    set_common(&mut row, new.common);
    let own = &mut row.settings;
    own.kind = new.kind.unwrap_or(own.kind);
    own.comparison = new.compare_type.unwrap_or(own.comparison);
    set(&mut own.value, new.value.map(Some), String::new());
    set(&mut own.key, new.key.map(|key| Some(key.filter(|key| !key.is_empty()))), None);
    set(&mut own.is_inverted, new.invert, false);

    if own
        .key
        .as_deref()
        .map_or(matches!(own.kind, RuleType::Header | RuleType::Cookie), |key| !is_token(key))
    {
        return Err(invalid("A header or cookie needs a key of letters, digits, '-', '_' and '.'."));
    }

    if own.value.chars().any(char::is_control) {
        return Err(invalid("A rule's value has no control characters."));
    }
    if own.comparison == Comparison::Regex
        && let Err(e) = regex_lite::RegexBuilder::new(&own.value).size_limit(1 << 16).build()
    {
        return Err(invalid(format!("The value is no regular expression: {e}.")));
    }

    store(ctx, state, row)
}

pub fn insert(
    ctx: &Ctx<'_>,
    state: &mut State,
    policy: &Resource<Policy>,
    new: api::NewRule,
) -> Result<String, Fault> {
    if state.balancer.rules.totals(By::Parent(&policy.id)).count >= api::POLICY_RULES_MAX {
        return Err(invalid(format!("An L7 policy has at most {} rules.", api::POLICY_RULES_MAX)));
    }

    let settings = Rule {
        kind: required("type", new.settings.kind)?,
        comparison: required("compare_type", new.settings.compare_type)?,
        key: None,
        value: required("value", new.settings.value.clone())?,
        is_inverted: false,
    };
    put(ctx, state, resource::new(ctx, policy, settings), new.settings)
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreateRule) -> Answer<201, Rule> {
    let id = insert(ctx, state, &find(state, ctx.param("parent"))?.to_change(ctx, WRITE)?, body.rule)?;
    conclude::<_, Rule>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateRule) -> Answer<200, Rule> {
    let id = put(ctx, state, of_path(ctx, state)?.to_change(ctx, WRITE)?, body.rule)?;
    conclude::<_, Rule>(ctx, state, &id)
}
