//! Load balancers: an address, with its port.

use crate::kind::{ResourceKind, children, invalid, missing, of_path};
use crate::policy::WRITE;
use crate::resource::{self, Answer, conclude, ids, set_common, store};
use crate::status::{Statuses, summary};
use crate::{about, listeners, policy, pools};
use cloud_api::balancer::{self as api, Operating};
use cloud_api::{Accepted, NoContent};
use cloud_network::balancer_ports;
use cloud_route::Query;
use cloud_state::balancer::{Balancer, By, ChosenZone, FilesBy, Listener, Placement, Pool, Resource};
use cloud_state::network::Port;
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, Owned, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;

impl ResourceKind for Balancer {
    type View = api::Balancer;
    const TITLE: &str = "Load Balancer";
    const QUOTA: &str = "load_balancer";
    const MAX: usize = 1;

    fn view(ctx: &Ctx<'_>, state: &State, row: &Resource<Self>, standard: api::Standard) -> api::Balancer {
        let all = &state.balancer;
        let Balancer { address, port, network, subnet, provider, .. } = row.settings.clone();
        let placement = all.placements.get(&row.id).filter(|_| policy::READ_GLOBAL.allows(ctx));
        api::Balancer {
            standard,
            vip_address: address.to_string(),
            vip_port_id: port.into(),
            vip_subnet_id: subnet.into(),
            vip_network_id: network.into(),
            vip_qos_policy_id: (),
            additional_vips: Vec::new(),
            provider,
            flavor_id: (),
            availability_zone: all.zones.get(&row.id).map(|chosen| chosen.zone.clone()),
            listeners: ids(children::<Listener>(all, &row.id)),
            pools: ids(children::<Pool>(all, &row.id)),
            status_reason: Statuses::of(state, &row.id).fault().map(str::to_owned),
            host: placement.map(|placement| placement.host.clone()),
        }
    }

    fn operating(statuses: &Statuses<'_>, row: &Resource<Self>) -> Operating {
        let listeners = children::<Listener>(statuses.all, &row.id);
        if statuses.has_failed_members() {
            summary(listeners.map(|l| statuses.operating(l)))
        } else {
            Operating::Online
        }
    }
}

/// The port of a new balancer's address. Octavia answers 400 for what it does not find.
fn port(
    ctx: &Ctx<'_>,
    state: &mut State,
    owner: (&str, &str),
    new: &api::NewBalancer,
) -> Result<Port, Fault> {
    let network_and_subnet = (new.vip_network_id.as_deref(), new.vip_subnet_id.as_deref());
    let port = match &new.vip_port_id {
        Some(id) => balancer_ports::borrow(ctx, state, owner, id),
        None if network_and_subnet == (None, None) => {
            Err(invalid("VIP must contain one of: vip_port_id, vip_network_id, vip_subnet_id."))
        }
        None => balancer_ports::find_subnet(ctx, state, network_and_subnet, new.vip_address)
            .map(|subnet| (subnet.network.clone(), subnet.id.clone()))
            .and_then(|(network, subnet)| {
                balancer_ports::create(ctx, state, owner, (&network, &subnet), new.vip_address)
            }),
    };
    port.map_err(|fault| if fault.status == 404 { invalid(fault.message) } else { fault })
}

pub fn create(ctx: &Ctx<'_>, state: &mut State, body: api::CreateBalancer) -> Answer<201, Balancer> {
    state.check_level(CloudLevel::V3, "load balancers")?;
    let new = body.loadbalancer;
    let id = ctx.new_uuid();
    let project = new.project_id.as_deref().or(new.tenant_id.as_deref()).or(ctx.caller().project());
    let project = resource::required("project_id", project)?;
    WRITE.check_on(ctx, &Target::project(project))?;
    let provider = about::provider(new.provider.as_deref())?;
    if let Some(zone) = new.availability_zone.clone().flatten().filter(|zone| !zone.is_empty()) {
        state.check_level(CloudLevel::V4, "zones of load balancers")?;
        about::check_zone(state, &zone)?;
        state.balancer.zones.put(ChosenZone { balancer: id.clone(), zone });
    }

    let port = port(ctx, state, (project, &id), &new)?;
    let fitting = port.ips.iter().filter(|fixed| {
        new.vip_address.is_none_or(|address| address == fixed.address)
            && new.vip_subnet_id.as_ref().is_none_or(|id| *id == fixed.subnet)
            && new.vip_network_id.as_ref().is_none_or(|id| *id == port.network)
    });
    let fixed = fitting.min_by_key(|fixed| fixed.address.is_ipv6()).cloned();
    let fixed = fixed.ok_or_else(|| invalid(format!("Port {} has no such address.", port.id)))?;
    let settings = Balancer {
        address: fixed.address,
        port: port.id.clone(),
        network: port.network,
        subnet: fixed.subnet,
        provider,
        is_port_borrowed: new.vip_port_id.is_some(),
    };
    let mut row = resource::blank(ctx, id.clone(), project, settings);
    set_common(&mut row, new.settings.common);
    store(ctx, state, row.duplicate())?;
    let host = String::new();
    let ports = vec![port.id];
    state.balancer.placements.put(Placement {
        id: id.clone(),
        host,
        ports,
        revision: 0,
        is_withdrawn: false,
    });
    for pool in new.pools {
        pools::insert(ctx, state, &row, pool)?;
    }
    for listener in new.listeners {
        listeners::insert(ctx, state, &row, listener)?;
    }
    conclude::<_, Balancer>(ctx, state, &id)
}

pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateBalancer) -> Answer<200, Balancer> {
    let mut row = of_path::<Balancer>(ctx, state)?.to_change(ctx, WRITE)?;
    set_common(&mut row, body.loadbalancer.common);
    let id = store(ctx, state, row)?;
    conclude::<_, Balancer>(ctx, state, &id)
}

pub fn delete(
    ctx: &Ctx<'_>,
    state: &mut State,
    Query(query): Query<api::Deletion>,
) -> Result<NoContent, Halt> {
    let row = of_path::<Balancer>(ctx, state)?.to_change(ctx, WRITE)?;
    let all = &mut state.balancer;
    let id = &row.id;
    let parts = By::Balancer(&row.id);
    if !query.cascade && all.listeners.totals(parts).count + all.pools.totals(parts).count > 0 {
        return Err(invalid(format!("Cannot delete Load Balancer {id} with children")).into());
    }

    let placement = all.placements.get(id).cloned().ok_or_else(|| missing::<Balancer>(id))?;
    all.rules.remove_by_for_cloud(parts);
    all.policies.remove_by_for_cloud(parts);
    all.monitors.remove_by_for_cloud(parts);
    all.members.remove_by_for_cloud(parts);
    all.pools.remove_by_for_cloud(parts);
    all.listeners.remove_by_for_cloud(parts);
    all.files.remove_by(FilesBy::Balancer(id));
    all.observed.remove(id);
    all.placements.remove(id);
    all.zones.remove(id);

    for port in &placement.ports {
        let is_borrowed = row.settings.is_port_borrowed && *port == row.settings.port;
        balancer_ports::release(ctx, state, port, is_borrowed, placement.revision + 1);
    }
    state.balancer.balancers.delete(row);
    Ok(NoContent::EMPTY)
}

/// The balancer is made anew, on another host if one can take it.
pub fn fail_over(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = ctx.param("id");
    let placement = state.balancer.placements.get(id).cloned().ok_or_else(|| missing::<Balancer>(id))?;
    cloud_network::withdraw_balancer(state, placement);
    Ok(Accepted::EMPTY)
}
