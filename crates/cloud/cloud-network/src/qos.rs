//! QoS policies and their limits of bandwidth. Administrators make them; projects apply those that they see.

use crate::input::{self, fault};
use crate::lists;
use crate::policy as rule;
use crate::sharing;
use crate::visibility::Visibility;
use cloud_api::network::qos as api;
use cloud_api::network::{One, Page, Resource};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_state::network::{
    BandwidthRule, Meta, NetworksBy, ObjectType, Port, PortsBy, QosBy, QosPolicy, Tables,
};
use cloud_state::{Ctx, Halt, State, ToChange};
use hostnet_core::plan::Limit;
use http_core::Fault;
use levels::CloudLevel;
use serde_json::json;
use types::Utime;

const BANDWIDTH_LIMIT: &str = "bandwidth_limit";

pub fn find<'t>(all: &'t Tables, visibility: &Visibility, id: &str) -> Result<&'t QosPolicy, Fault> {
    let found = all.qos.get(id).filter(|policy| visibility.qos(all, policy));
    found.ok_or_else(|| fault(404, "QosPolicyNotFound", format!("QoS policy {id} could not be found.")))
}

/// Applies a request's `qos_policy_id` to the field of a port or network.
pub fn assign(
    all: &Tables,
    visibility: &Visibility,
    new: Option<Option<String>>,
    field: &mut Option<String>,
) -> Result<(), Fault> {
    let Some(new) = new.filter(|new| new != field) else { return Ok(()) };

    // This is how an administrator imposes a limit.
    if let Some(old) = field.as_deref().filter(|old| find(all, visibility, old).is_err()) {
        let message = format!("Failed to remove provided policy {old} because you are not authorized.");
        return Err(fault(403, "PolicyRemoveAuthorizationError", message));
    }

    *field = new.map(|id| find(all, visibility, &id)).transpose()?.map(|policy| policy.id.clone());
    Ok(())
}

/// The id of the policy that holds for a port.
pub fn effective<'t>(all: &'t Tables, port: &'t Port) -> Option<&'t str> {
    port.qos_policy.as_deref().or_else(|| all.networks.get(&port.network)?.qos_policy.as_deref())
}

/// A port's limit in one direction.
pub fn limit(all: &Tables, port: &Port, ingress: bool) -> Option<Limit> {
    let rule = all.qos.get(effective(all, port)?)?.rules.iter().find(|rule| rule.ingress == ingress)?;
    (rule.kbps > 0).then_some(Limit { kbps: rule.kbps, burst_kbits: rule.burst_kbits })
}

fn rule(rule: &BandwidthRule) -> api::Rule {
    let direction = if rule.ingress { api::Direction::Ingress } else { api::Direction::Egress };
    api::Rule { id: rule.id.clone(), max_kbps: rule.kbps, max_burst_kbps: rule.burst_kbits, direction }
}

fn json(all: &Tables, visibility: &Visibility, p: &QosPolicy) -> Json {
    let rules = p.rules.iter().map(|r| api::PolicyRule {
        rule: rule(r),
        qos_policy_id: p.id.clone(),
        rule_type: BANDWIDTH_LIMIT.to_owned(),
    });

    api::Policy {
        id: p.id.clone(),
        project_id: p.project.clone(),
        tenant_id: p.project.clone(),
        name: p.name.clone(),
        description: p.meta.description.clone(),
        shared: p.shared || visibility.is_granted(all, &p.id),
        is_default: p.is_default && visibility.owns(&p.project),
        rules: rules.collect(),
        tags: p.meta.tags.clone(),
        revision_number: p.meta.revision,
        created_at: Utime { sec: p.meta.created, nsec: 0 },
        updated_at: Utime { sec: p.meta.updated, nsec: 0 },
    }
    .json()
}

/// `GET /v2.0/qos/policies`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::Policy>>, Halt> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let owners = sharing::granted(all, visibility.project())
        .filter_map(|id| all.qos.get(id))
        .map(|p| p.project.as_str());
    let keys = owners.chain([visibility.project()]).map(QosBy::Project).chain([QosBy::Shared]);
    let render = |p: &QosPolicy| visibility.qos(all, p).then(|| json(all, &visibility, p));
    lists::of_rows(ctx, &[], &visibility.select(&all.qos, keys), render)
}

fn named<'t>(ctx: &Ctx<'_>, state: &'t State) -> Result<&'t QosPolicy, Fault> {
    find(&state.network, &Visibility::of(ctx), ctx.param("id"))
}

/// `GET /v2.0/qos/policies/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<One<api::Policy>>, Halt> {
    lists::show(ctx, json(&state.network, &Visibility::of(ctx), named(ctx, state)?))
}

fn store(ctx: &Ctx<'_>, all: &mut Tables, mut p: QosPolicy, new: api::PolicySettings) -> Result<Json, Fault> {
    if p.shared && new.shared == Some(false) {
        sharing::unshare(all, ObjectType::QosPolicy, &p.id)?;
    }

    p.name = new.name.unwrap_or(p.name);
    p.meta.description = new.description.unwrap_or(p.meta.description);
    p.shared = new.shared.unwrap_or(p.shared);
    p.is_default = new.is_default.unwrap_or(p.is_default);

    if p.is_default && all.qos.by(QosBy::Default(&p.project)).any(|other| other.id != p.id) {
        let message = format!("A default QoS policy exists for project {}.", p.project);
        return Err(fault(409, "QoSPolicyDefaultAlreadyExists", message));
    }

    let rendered = json(all, &Visibility::of(ctx), &p);
    all.qos.put(p);
    Ok(rendered)
}

/// `POST /v2.0/qos/policies`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::CreatePolicy,
) -> Result<Created<One<api::Policy>>, Halt> {
    state.check_level(CloudLevel::V2, "QoS policies")?;
    let api::NewPolicy { settings, project_id, tenant_id } = body.policy;
    let policy = QosPolicy {
        id: ctx.new_uuid(),
        project: input::owner(ctx, project_id.or(tenant_id).as_deref())?,
        name: String::new(),
        shared: false,
        is_default: false,
        rules: Vec::new(),
        meta: Meta::new(ctx.now, ""),
    };
    Ok(Created::new(store(ctx, &mut state.network, policy, settings)?))
}

/// `PUT /v2.0/qos/policies/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::UpdatePolicy,
) -> Result<Success<One<api::Policy>>, Halt> {
    let mut policy = named(ctx, state)?.to_change(ctx, rule::UPDATE_POLICY)?;
    policy.meta.touch(ctx.now);
    Ok(Success::new(store(ctx, &mut state.network, policy, body.policy)?))
}

/// `DELETE /v2.0/qos/policies/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let policy = named(ctx, state)?.to_change(ctx, rule::DELETE_POLICY)?;
    let id = ctx.param("id");
    let all = &mut state.network;
    let network = all.networks.by(NetworksBy::Qos(id)).next().map(|n| format!("network {}", n.id));
    if let Some(user) =
        network.or_else(|| all.ports.by(PortsBy::Qos(id)).next().map(|p| format!("port {}", p.id)))
    {
        return Err(fault(409, "QosPolicyInUse", format!("QoS Policy {id} is used by {user}.")).into());
    }

    sharing::forget(all, id);
    all.qos.delete(policy);
    Ok(NoContent::EMPTY)
}

/// The position of the rule that the path names.
fn rule_index(ctx: &Ctx<'_>, policy: &QosPolicy) -> Result<usize, Fault> {
    let id = ctx.param("rule_id");
    policy.rules.iter().position(|rule| rule.id == id).ok_or_else(|| {
        fault(404, "QosRuleNotFound", format!("QoS rule {id} for policy {} could not be found.", policy.id))
    })
}

/// `GET /v2.0/qos/policies/{id}/bandwidth_limit_rules`.
pub fn list_rules(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::Rule>>, Halt> {
    let rules = named(ctx, state)?.rules.iter().map(|r| rule(r).json());
    lists::of_items(ctx, &[], rules)
}

/// `GET /v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}`.
pub fn show_rule(ctx: &Ctx<'_>, state: &State) -> Result<Success<One<api::Rule>>, Halt> {
    let policy = named(ctx, state)?;
    lists::show(ctx, rule(&policy.rules[rule_index(ctx, policy)?]).json())
}

/// Stores a policy with one more rule.
fn store_rule(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    mut policy: QosPolicy,
    mut r: BandwidthRule,
    new: &api::RuleSettings,
) -> Result<Json, Fault> {
    let number = |n: Option<u64>, old| n.and_then(|n| u32::try_from(n).ok()).unwrap_or(old);
    (r.kbps, r.burst_kbits) = (number(new.max_kbps, r.kbps), number(new.max_burst_kbps, r.burst_kbits));
    r.ingress = new.direction.map_or(r.ingress, |direction| direction == api::Direction::Ingress);

    if let Some(other) = policy.rules.iter().find(|other| other.ingress == r.ingress) {
        let message = format!(
            "Rule {BANDWIDTH_LIMIT} conflicts with rule {} which already exists in QoS Policy {}.",
            other.id, policy.id
        );
        return Err(fault(409, "QoSRulesConflict", message));
    }

    let rendered = rule(&r).json();
    policy.rules.push(r);
    policy.rules.sort_by(|a, b| a.id.cmp(&b.id));
    policy.meta.touch(ctx.now);
    all.qos.put(policy);
    Ok(rendered)
}

/// `POST /v2.0/qos/policies/{id}/bandwidth_limit_rules`.
pub fn create_rule(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetRule,
) -> Result<Created<One<api::Rule>>, Halt> {
    let policy = named(ctx, state)?.to_change(ctx, rule::CREATE_POLICY_BANDWIDTH_LIMIT_RULE)?;
    let new = body.bandwidth_limit_rule;
    input::required("max_kbps", new.max_kbps)?;
    let rule = BandwidthRule { id: ctx.new_uuid(), ingress: false, kbps: 0, burst_kbits: 0 };
    Ok(Created::new(store_rule(ctx, &mut state.network, policy, rule, &new)?))
}

/// `PUT /v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}`.
pub fn update_rule(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::SetRule,
) -> Result<Success<One<api::Rule>>, Halt> {
    let mut policy = named(ctx, state)?.to_change(ctx, rule::UPDATE_POLICY_BANDWIDTH_LIMIT_RULE)?;
    let rule = policy.rules.remove(rule_index(ctx, &policy)?);
    Ok(Success::new(store_rule(ctx, &mut state.network, policy, rule, &body.bandwidth_limit_rule)?))
}

/// `DELETE /v2.0/qos/policies/{id}/bandwidth_limit_rules/{rule_id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut policy = named(ctx, state)?.to_change(ctx, rule::DELETE_POLICY_BANDWIDTH_LIMIT_RULE)?;
    policy.rules.remove(rule_index(ctx, &policy)?);
    policy.meta.touch(ctx.now);
    state.network.qos.put(policy);
    Ok(NoContent::EMPTY)
}

/// `GET /v2.0/qos/rule-types`.
pub fn rule_types(ctx: &Ctx<'_>, _: &State) -> Result<Success<Page<api::RuleType>>, Halt> {
    let only = api::RuleType { name: BANDWIDTH_LIMIT.to_owned(), drivers: None };
    lists::lenient(ctx, [only])
}

/// `GET /v2.0/qos/rule-types/{name}`.
pub fn rule_type(ctx: &Ctx<'_>, _: &State) -> Result<Success<One<api::RuleType>>, Halt> {
    if ctx.param("name") != BANDWIDTH_LIMIT {
        let message = format!("This cloud has only the QoS rule type {BANDWIDTH_LIMIT}.");
        return Err(fault(404, "HTTPNotFound", message).into());
    }

    let parameter = |name: &str, of_type: &str, parameter_values| api::Parameter {
        parameter_name: name.to_owned(),
        parameter_type: of_type.to_owned(),
        parameter_values,
    };

    let range = || json!({"start": 0, "end": i32::MAX});
    let supported_parameters = vec![
        parameter("max_kbps", "range", range()),
        parameter("max_burst_kbps", "range", range()),
        parameter("direction", "choices", json!(["ingress", "egress"])),
    ];
    let drivers = Some(vec![api::Driver { name: "loligo".to_owned(), supported_parameters }]);
    lists::show(ctx, api::RuleType { name: BANDWIDTH_LIMIT.to_owned(), drivers }.json())
}
