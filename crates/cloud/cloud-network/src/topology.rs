//! "Get me a network": a project's network, with subnets from the default pools and a router to the default
//! external network.

use crate::input::{self, bad_of, fault};
use crate::visibility::Visibility;
use crate::{network_deletion, networks, routers, subnets};
use cloud_api::network::networks::NewNetwork;
use cloud_api::network::routers::{GatewaySettings, InterfaceRequest, NewRouter};
use cloud_api::network::subnets::NewSubnet;
use cloud_api::network::topology as api;
use cloud_api::network::{One, Owner, Resource};
use cloud_api::{NoContent, Success};
use cloud_state::network::{NetworksBy, Tables, Topology};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;

/// Stock's first client sent the word `None` for the caller's own project.
pub fn named_project<'c>(ctx: &'c Ctx<'_>) -> Option<&'c str> {
    Some(ctx.param("project_id")).filter(|named| *named != "None").or(ctx.caller().project())
}

/// The default external network, and the IP versions that have a default pool.
fn defaults(all: &Tables, visibility: &Visibility) -> Result<(String, Vec<u8>), Fault> {
    let failure = |reason| fault(409, "AutoAllocationFailure", format!("Deployment error: {reason}."));
    let external = all.networks.by(NetworksBy::Public).find(|n| n.external && n.is_default);
    let external = external.ok_or_else(|| failure("No default router:external network"))?;
    let pools = all.pools.iter().filter(|p| p.is_default && visibility.pool(all, p));
    let versions: Vec<u8> = pools.map(|p| if p.is_v6() { 6 } else { 4 }).collect();
    if versions.is_empty() {
        return Err(failure("No default subnetpools defined"));
    }

    Ok((external.id.clone(), versions))
}

fn allocate(
    ctx: &Ctx<'_>,
    state: &mut State,
    visibility: &Visibility,
    project: &str,
) -> Result<String, Fault> {
    let (external, versions) = defaults(&state.network, visibility)?;
    let owner = || Owner { project_id: Some(project.to_owned()), tenant_id: None };
    let name = |what: &str| Some(format!("auto_allocated_{what}"));
    let mut network = NewNetwork { owner: owner(), ..NewNetwork::default() };
    network.settings.naming.name = name("network");

    let network = networks::create_one(ctx, state, visibility, network)?.id.to_string();
    let all = &mut state.network;
    let mut router = NewRouter { owner: owner(), ..NewRouter::default() };
    let gateway = GatewaySettings { network_id: external, ..GatewaySettings::default() };
    (router.settings.naming.name, router.settings.external_gateway_info) =
        (name("router"), Some(Some(Some(gateway))));

    let router = routers::create_one(ctx, all, visibility, router)?.id;
    for version in versions {
        let mut subnet = NewSubnet { owner: owner(), network_id: network.clone(), ..NewSubnet::default() };
        (subnet.ip_version, subnet.use_default_subnetpool) = (Some(version.into()), Some(true));
        subnet.settings.naming.name = name(&format!("subnet_v{version}"));
        let subnet_id = Some(subnets::create_one(ctx, all, visibility, subnet)?.id.to_string());
        routers::attach(ctx, all, visibility, &router, &InterfaceRequest { subnet_id, port_id: None })?;
    }

    all.topologies.put(Topology { project: project.to_owned(), network: network.clone(), router });
    Ok(network)
}

/// `GET /v2.0/auto-allocated-topology/{project_id}`: the first call makes it, unless `fields` is `dry-run`.
pub fn show(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<One<api::Topology>>, Halt> {
    let visibility = Visibility::of(ctx);
    let project = input::owner(ctx, named_project(ctx))?;
    let id = match (ctx.request.query("fields").as_deref(), state.network.topologies.get(&project)) {
        (Some("dry-run"), _) => defaults(&state.network, &visibility).map(|_| "dry-run=pass".to_owned())?,
        (Some(_), _) => return Err(bad_of("auto_allocate", "Unrecognized field").into()),
        (None, Some(topology)) => topology.network.clone(),
        (None, None) => {
            state.check_level(CloudLevel::V2, "auto-allocated topologies")?;
            allocate(ctx, state, &visibility, &project)?
        }
    };
    Ok(Success::new(api::Topology { id, project_id: project.clone(), tenant_id: project }.json()))
}

/// `DELETE /v2.0/auto-allocated-topology/{project_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let all = &mut state.network;
    let visibility = Visibility::of(ctx);
    let Some(Topology { network, router, .. }) =
        all.topologies.get(&input::owner(ctx, named_project(ctx))?).cloned()
    else {
        return Ok(NoContent::EMPTY);
    };

    if all.routers.get(&router).is_some() {
        let ports = routers::interfaces(all, &router).filter(|p| p.network == network);
        for port in ports.map(|p| p.id.clone()).collect::<Vec<_>>() {
            routers::detach(
                ctx,
                all,
                &visibility,
                &router,
                &InterfaceRequest { subnet_id: None, port_id: Some(port) },
            )?;
        }

        routers::remove(ctx, all, &router)?;
    }

    network_deletion::remove(ctx, all, &network)?;
    Ok(NoContent::EMPTY)
}
