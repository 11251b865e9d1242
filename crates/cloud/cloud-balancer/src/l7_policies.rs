//! L7 policies: what an HTTP listener does with the requests that match some rules.

use crate::kind::{ResourceKind, children, find, invalid, of_path};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, ids, narrow, of_body, required, set_common, store};
use crate::{l7_rules, pools, tree};
use cloud_api::NoContent;
use cloud_api::balancer::{self as api, ActionType};
use cloud_state::balancer::{By, Listener, Policy, Resource, Rule, Tables};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use hostnet_core::balancer::settings::Action;
use http_core::Fault;

/// An action's type, its pool or URL, and its status code.
fn split(action: &Action) -> (ActionType, Option<&String>, Option<u16>) {
    match action {
        Action::Reject => (ActionType::Reject, None, None),
        Action::Pool(id) => (ActionType::Pool, Some(id), None),
        Action::Url(url, code) => (ActionType::Url, Some(url), Some(*code)),
        Action::Prefix(url, code) => (ActionType::Prefix, Some(url), Some(*code)),
    }
}

impl ResourceKind for Policy {
    type View = api::Policy;
    const TITLE: &str = "L7Policy";
    const QUOTA: &str = "l7policy";
    const MAX: usize = api::POLICIES_MAX;

    fn view(_: &Ctx<'_>, state: &State, row: &Resource<Self>, standard: api::Standard) -> api::Policy {
        let (action, target, redirect_http_code) = split(&row.settings.action);
        let target_of = |kind| target.filter(|_| action == kind).cloned();
        api::Policy {
            standard,
            listener_id: row.parent.clone(),
            action,
            position: row.settings.position,
            redirect_pool_id: target_of(ActionType::Pool),
            redirect_url: target_of(ActionType::Url),
            redirect_prefix: target_of(ActionType::Prefix),
            redirect_http_code,
            rules: ids(children::<Rule>(&state.balancer, &row.id)),
        }
    }
}

/// The action after a change. Without a type, a new target implies one.
fn action(state: &State, row: &Resource<Policy>, new: &api::PolicySettings) -> Result<Action, Fault> {
    let (old_kind, old_target, old_code) = split(&row.settings.action);
    let targets = [
        (ActionType::Pool, &new.redirect_pool_id),
        (ActionType::Url, &new.redirect_url),
        (ActionType::Prefix, &new.redirect_prefix),
    ];

    let mut named = targets.iter().filter_map(|(kind, target)| Some((*kind, target.as_ref()?)));
    let kind = new.action.or(named.clone().next().map(|(kind, _)| kind)).unwrap_or(old_kind);
    if named.clone().any(|(other, _)| other != kind) {
        return Err(invalid(format!("The action {} does not go with these redirect fields.", kind.as_str())));
    }

    let target = named.next().map(|(_, target)| target).or(old_target.filter(|_| kind == old_kind));
    let target = required("The target of the redirection", target.cloned());
    let code = new.redirect_http_code.map_or(old_code, |code| code.map(narrow)).unwrap_or(302);
    let url = |url: String| match ["http://", "https://"].iter().any(|scheme| url.starts_with(scheme)) {
        _ if (304..=306).contains(&code) => Err(invalid("redirect_http_code is 301, 302, 303, 307 or 308.")),
        true if url.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(url),
        _ => Err(invalid(format!("'{url}' is no URL of HTTP or HTTPS."))),
    };

    match kind {
        ActionType::Reject => Ok(Action::Reject),
        ActionType::Pool => {
            target.and_then(|id| pools::check_in(state, &row.balancer, &id).map(|()| Action::Pool(id)))
        }
        ActionType::Url => Ok(Action::Url(url(target?)?, code)),
        ActionType::Prefix => Ok(Action::Prefix(url(target?)?, code)),
    }
}

/// Numbers a listener's policies from 1, with `moved` at its position, or last.
fn arrange(
    ctx: &Ctx<'_>,
    state: &mut State,
    listener: &str,
    moved: Option<Resource<Policy>>,
) -> Result<(), Fault> {
    let others =
        children::<Policy>(&state.balancer, listener).filter(|p| moved.as_ref().is_none_or(|m| m.id != p.id));
    let mut all: Vec<_> = others.map(Owned::for_cloud).collect();
    all.sort_by_key(|policy| policy.settings.position);
    if let Some(moved) = moved {
        all.insert(all.len().min(moved.settings.position as usize - 1), moved);
    }

    for (mut policy, position) in all.into_iter().zip(1..) {
        policy.settings.position = position;
        store(ctx, state, policy)?;
    }

    Ok(())
}

fn put(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut row: Resource<Policy>,
    new: api::PolicySettings,
) -> Result<(), Fault> {
    row.settings = Policy {
        action: action(state, &row, &new)?,
        position: new.position.map_or(row.settings.position, narrow),
    };
    set_common(&mut row, new.common);
    arrange(ctx, state, &row.parent.clone(), Some(row))
}

pub fn insert(
    ctx: &Ctx<'_>,
    state: &mut State,
    listener: &Resource<Listener>,
    mut new: api::NewPolicy,
) -> Result<String, Halt> {
    if !listener.settings.protocol.is_http() {
        return Err(invalid("Only an HTTP or TERMINATED_HTTPS listener has L7 policies.").into());
    }

    required("action", new.settings.action)?;
    if let Some(pool) = new.redirect_pool {
        let balancer = find(state, &listener.balancer)?.to_change(ctx, WRITE)?;
        new.settings.redirect_pool_id = Some(pools::named_or_new(ctx, state, &balancer, pool)?);
    }

    let mut row = resource::new(ctx, listener, Policy { position: u32::MAX, action: Action::Reject });
    put(ctx, state, row.duplicate(), new.settings)?;
    for rule in new.rules {
        l7_rules::insert(ctx, state, &row, rule)?;
    }

    Ok(row.id)
}

pub fn remove(all: &mut Tables, policy: Resource<Policy>) {
    all.rules.remove_by_for_cloud(By::Parent(&policy.id));
    all.policies.delete(policy);
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreatePolicy) -> Answer<201, Policy> {
    let listener = of_body(ctx, state, "listener_id", body.l7policy.listener_id.as_deref())?;
    let id = insert(ctx, state, &listener, body.l7policy)?;
    conclude::<_, Policy>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdatePolicy) -> Answer<200, Policy> {
    put(ctx, state, of_path(ctx, state)?.to_change(ctx, WRITE)?, body.l7policy)?;
    conclude::<_, Policy>(ctx, state, ctx.param("id"))
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut row = of_path::<Policy>(ctx, state)?.to_change(ctx, WRITE)?;
    remove(&mut state.balancer, row.duplicate());
    arrange(ctx, state, &row.parent, None)?;
    tree::commit(ctx, state, &row.balancer)?;
    Ok(NoContent::EMPTY)
}
