//! "Get me a network": a project's network, with subnets from the default pools and a router to the default
//! external network.

use crate::eye::Eye;
use crate::input::{self, bad_of, fault};
use crate::{network_deletion, networks, routers, subnets};
use cloud_api::network::topology as api;
use cloud_api::network::{One, Resource};
use cloud_api::{NoContent, Success};
use cloud_state::network::{NetworksBy, Tables, Topology};
use cloud_state::{Ctx, Halt, State};
use http_core::{Fault, Fields};
use levels::CloudLevel;
use serde_json::{Map, Value, json};

/// Stock's first client sent the word `None` for the caller's own project.
pub fn named_project<'c>(ctx: &'c Ctx<'_>) -> Option<&'c str> {
    Some(ctx.param("project_id")).filter(|named| *named != "None").or(ctx.caller().project())
}

/// The default external network, and the IP versions that have a default pool.
fn defaults(all: &Tables, eye: &Eye) -> Result<(String, Vec<u8>), Fault> {
    let failure = |reason| fault(409, "AutoAllocationFailure", format!("Deployment error: {reason}."));
    let external = all.networks.by(NetworksBy::Public).find(|n| n.external && n.is_default);
    let external = external.ok_or_else(|| failure("No default router:external network"))?;
    let pools = all.pools.iter().filter(|p| p.is_default && eye.pool(all, p));
    let versions: Vec<u8> = pools.map(|p| if p.is_v6() { 6 } else { 4 }).collect();
    if versions.is_empty() {
        return Err(failure("No default subnetpools defined"));
    }
    Ok((external.id.clone(), versions))
}

fn allocate(ctx: &Ctx<'_>, all: &mut Tables, eye: &Eye, project: &str) -> Result<String, Fault> {
    let (external, versions) = defaults(all, eye)?;
    let body = |name: &str, more: Value| {
        let mut body: Map<String, Value> = serde_json::from_value(more).unwrap_or_default();
        body.extend([
            ("name".into(), format!("auto_allocated_{name}").into()),
            ("project_id".into(), project.into()),
        ]);
        body
    };
    let id = |made: Value| made["id"].as_str().unwrap_or_default().to_owned();
    let network = id(networks::create_one(ctx, all, eye, &body("network", json!({})))?);
    let gateway = json!({"external_gateway_info": {"network_id": external}});
    let router = id(routers::create_one(ctx, all, eye, &body("router", gateway))?);
    for version in versions {
        let subnet = json!({"network_id": network, "ip_version": version, "use_default_subnetpool": true});
        let subnet = id(subnets::create_one(ctx, all, eye, &body(&format!("subnet_v{version}"), subnet))?);
        routers::attach(
            ctx,
            all,
            eye,
            &router,
            Fields(&Map::from_iter([("subnet_id".into(), subnet.into())])),
        )?;
    }
    all.topologies.put(Topology { project: project.to_owned(), network: network.clone(), router });
    Ok(network)
}

/// `GET /v2.0/auto-allocated-topology/{project_id}`: the first call makes it, unless `fields` is `dry-run`.
pub fn show(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<One<api::Topology>>, Halt> {
    let eye = Eye::of(ctx);
    let project = input::owner(ctx, named_project(ctx))?;
    let id = match (ctx.request.query("fields").as_deref(), state.network.topologies.get(&project)) {
        (Some("dry-run"), _) => defaults(&state.network, &eye).map(|_| "dry-run=pass".to_owned())?,
        (Some(_), _) => return Err(bad_of("auto_allocate", "Unrecognized field").into()),
        (None, Some(topology)) => topology.network.clone(),
        (None, None) => {
            state.check_level(CloudLevel::V2, "auto-allocated topologies")?;
            allocate(ctx, &mut state.network, &eye, &project)?
        }
    };
    Ok(Success::new(api::Topology { id, project_id: project.clone(), tenant_id: project }.json()))
}

/// `DELETE /v2.0/auto-allocated-topology/{project_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let (all, eye) = (&mut state.network, Eye::of(ctx));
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
                &eye,
                &router,
                Fields(&Map::from_iter([("port_id".into(), port.into())])),
            )?;
        }
        routers::remove(all, &eye, &router)?;
    }
    network_deletion::remove(all, &eye, &network)?;
    Ok(NoContent::EMPTY)
}
