//! Pools: members, and how one of them is chosen.

use crate::kind::{ResourceKind, children, find, invalid, missing, monitor_of, of_path, parts, pools_of};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, ids, of_body, required, set_common, store};
use crate::status::{Statuses, summary};
use crate::{files, members, monitors, tls, tree};
use cloud_api::NoContent;
use cloud_api::balancer::{self as api, IdOnly, Operating};
use cloud_state::balancer::{Balancer, By, Listener, Member, Policy, Pool, Resource, Tables};
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use hostnet_core::balancer::settings::{Action, Algorithm, Persistence, PersistenceType, Protocol, is_token};
use http_core::Fault;

impl ResourceKind for Pool {
    type View = api::Pool;
    const TITLE: &str = "Pool";
    const QUOTA: &str = "pool";
    const MAX: usize = api::POOLS_MAX;

    fn view(_: &Ctx<'_>, state: &State, row: &Resource<Self>, standard: api::Standard) -> api::Pool {
        let all = &state.balancer;
        let own = &row.settings;
        let persistence = |p: &Persistence| api::Persistence {
            kind: p.kind,
            cookie_name: p.cookie_name.clone(),
            persistence_timeout: p.timeout,
            persistence_granularity: p.granularity.map(|mask| mask.to_string()),
        };

        let tls = own.tls.clone().unwrap_or_default();
        api::Pool {
            standard,
            protocol: own.protocol,
            lb_algorithm: own.algorithm,
            session_persistence: own.persistence.as_ref().map(persistence),
            loadbalancers: vec![IdOnly { id: row.balancer.clone() }],
            listeners: ids(users(all, row)),
            members: ids(children::<Member>(all, &row.id)),
            healthmonitor_id: monitor_of(all, &row.id).map(|monitor| monitor.id.clone()),
            tls_enabled: tls.is_enabled,
            tls_container_ref: tls::reference(&tls.common.certificate),
            ca_tls_container_ref: tls::reference(&tls.common.ca),
            crl_container_ref: tls::reference(&tls.common.crl),
            negotiated: tls::negotiated(&tls.common, tls.is_enabled, own.protocol),
        }
    }

    fn operating(statuses: &Statuses<'_>, row: &Resource<Self>) -> Operating {
        if users(statuses.all, row).any(|listener| listener.is_up) {
            health(statuses, row)
        } else {
            Operating::Offline
        }
    }
}

/// The status of a pool that is in use.
pub fn health(statuses: &Statuses<'_>, pool: &Resource<Pool>) -> Operating {
    summary(children::<Member>(statuses.all, &pool.id).map(|member| statuses.operating(member)))
}

/// The listeners that lead to a pool.
fn users<'t>(all: &'t Tables, pool: &'t Resource<Pool>) -> impl Iterator<Item = &'t Resource<Listener>> {
    parts(all, &pool.balancer).filter(|listener| pools_of(all, listener).any(|p| p.id == pool.id))
}

/// Refuses a pool that is not of this balancer.
pub fn check_in(state: &State, balancer: &str, id: &str) -> Result<(), Fault> {
    let found = state.balancer.pools.get(id).filter(|pool| pool.balancer == balancer);
    found.map(drop).ok_or_else(|| missing::<Pool>(id))
}

fn persistence(
    pool: &Pool,
    is_v6: bool,
    new: api::PersistenceSettings,
) -> Result<Option<Persistence>, Fault> {
    let Some(kind) = new.kind else { return Ok(None) };
    let cookie_name = new.cookie_name.filter(|name| !name.is_empty());
    let granularity = new.persistence_granularity;
    if cookie_name.is_some() != (kind == PersistenceType::AppCookie) {
        return Err(invalid("APP_COOKIE needs a cookie_name, and no other session_persistence has one."));
    }
    if !cookie_name.as_deref().is_none_or(is_token) {
        return Err(invalid("A cookie_name has letters, digits, '-', '_' and '.'."));
    }

    if kind != PersistenceType::SourceIp
        && matches!(pool.protocol, Protocol::Tcp | Protocol::Udp | Protocol::Https)
    {
        return Err(invalid(format!("A pool of the protocol {} sees no cookies.", pool.protocol.word())));
    }
    if granularity.is_some_and(|mask| pool.protocol != Protocol::Udp || mask.is_ipv6() != is_v6) {
        return Err(invalid("persistence_granularity is for UDP, in the IP version of the load balancer."));
    }

    Ok(Some(Persistence {
        kind,
        cookie_name,
        timeout: new.persistence_timeout.map(resource::narrow),
        granularity,
    }))
}

fn change(
    ctx: &Ctx<'_>,
    state: &mut State,
    row: &mut Resource<Pool>,
    new: api::PoolSettings,
) -> Result<(), Halt> {
    set_common(row, new.common);
    let is_v6 = find::<Balancer>(state, &row.balancer)?.settings.address.is_ipv6();
    let own = &mut row.settings;
    own.algorithm = new.lb_algorithm.unwrap_or(own.algorithm);
    if (own.protocol, own.algorithm) == (Protocol::Udp, Algorithm::LeastConnections) {
        return Err(Fault::absent("LEAST_CONNECTIONS for UDP").into());
    }

    if let Some(new) = new.session_persistence {
        own.persistence = new.map(|new| persistence(own, is_v6, new)).transpose()?.flatten();
    }

    tls::change_pool(ctx, state, row, new.tls)
}

pub fn insert(
    ctx: &Ctx<'_>,
    state: &mut State,
    balancer: &Resource<Balancer>,
    new: api::NewPool,
) -> Result<String, Halt> {
    let protocol = required("protocol", new.protocol)?;
    if protocol == Protocol::TerminatedHttps {
        return Err(invalid("Only a listener has the protocol TERMINATED_HTTPS.").into());
    }

    let algorithm = required("lb_algorithm", new.settings.lb_algorithm)?;
    let mut row = resource::new(ctx, balancer, Pool { protocol, algorithm, persistence: None, tls: None });
    change(ctx, state, &mut row, new.settings)?;

    let id = store(ctx, state, row.duplicate())?;
    files::check_count(&state.balancer, &balancer.id)?;
    members::insert_all(ctx, state, &row, new.members)?;
    new.healthmonitor.map(|monitor| monitors::insert(ctx, state, &row, monitor)).transpose()?;
    Ok(id)
}

/// A pool within another body. With only a name it is the balancer's pool of that name.
pub fn named_or_new(
    ctx: &Ctx<'_>,
    state: &mut State,
    balancer: &Resource<Balancer>,
    new: api::NewPool,
) -> Result<String, Halt> {
    let Some(Some(name)) = new.settings.common.name.as_ref().filter(|_| new.protocol.is_none()) else {
        return insert(ctx, state, balancer, new);
    };
    match &ids(parts::<Pool>(&state.balancer, &balancer.id).filter(|pool| pool.name == *name))[..] {
        [IdOnly { id }] => Ok(id.clone()),
        _ => Err(invalid(format!("Exactly one pool must have the name '{name}'.")).into()),
    }
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreatePool) -> Answer<201, Pool> {
    let new = body.pool;
    let listener =
        new.listener_id.as_deref().map(|id| of_body::<Listener>(ctx, state, "listener_id", Some(id)));
    let listener = listener.transpose()?;
    let named = new.loadbalancer_id.as_deref().or(listener.as_ref().map(|l| l.balancer.as_str()));
    let balancer = of_body(ctx, state, "loadbalancer_id or listener_id", named)?;
    let id = insert(ctx, state, &balancer, new)?;

    if let Some(mut listener) = listener {
        check_in(state, &listener.balancer, &id)?;
        if listener.settings.default_pool.replace(id.clone()).is_some() {
            return Err(
                Fault::conflict(format!("Listener {} already has a default pool.", listener.id)).into()
            );
        }
        store(ctx, state, listener)?;
    }

    conclude::<_, Pool>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdatePool) -> Answer<200, Pool> {
    let mut row = of_path(ctx, state)?.to_change(ctx, WRITE)?;
    change(ctx, state, &mut row, body.pool)?;
    let id = store(ctx, state, row)?;
    conclude::<_, Pool>(ctx, state, &id)
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let mut row = of_path::<Pool>(ctx, state)?.to_change(ctx, WRITE)?;
    let action = Action::Pool(row.id.clone());
    if let Some(policy) =
        parts::<Policy>(&state.balancer, &row.balancer).find(|p| p.settings.action == action)
    {
        return Err(Fault::conflict(format!("Pool {} is in use by L7 policy {}", row.id, policy.id)).into());
    }

    for mut listener in users(&state.balancer, &row).map(Owned::for_cloud).collect::<Vec<_>>() {
        listener.settings.default_pool = None;
        store(ctx, state, listener)?;
    }

    state.balancer.members.remove_by_for_cloud(By::Parent(&row.id));
    state.balancer.monitors.remove_by_for_cloud(By::Parent(&row.id));
    state.balancer.pools.delete(row.duplicate());
    tree::commit(ctx, state, &row.balancer)?;
    Ok(NoContent::EMPTY)
}
