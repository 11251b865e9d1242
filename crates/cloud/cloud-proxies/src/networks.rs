//! `/os-networks`, `/os-tenant-networks` and `/os-floating-ip-pools`: the networks that the caller sees.

use crate::upstream::{self, network};
use cloud_api::Success;
use cloud_api::compute::proxies as api;
use cloud_state::{Ctx, Halt, State};
use http_core::Method;
use serde::Deserialize;

#[derive(Deserialize)]
pub(crate) struct Network {
    pub id: String,
    pub name: String,
    pub subnets: Vec<String>,
}

/// The name of an external network as a pool of floating addresses.
pub(crate) fn pool_name(id: &str, name: &str) -> String {
    if name.is_empty() { id } else { name }.to_owned()
}

pub(crate) fn external(ctx: &Ctx<'_>, state: &State) -> Result<Vec<Network>, Halt> {
    let call = network(Method::Get, "networks").query("router:external", Some(true));
    Ok(call.read(ctx, state)?.field("networks")?)
}

/// `id` is a UUID.
pub(crate) fn find(ctx: &Ctx<'_>, state: &State, id: &str) -> Result<Network, Halt> {
    Ok(network(Method::Get, &format!("networks/{id}")).read(ctx, state)?.field("network")?)
}

fn view(network: Network) -> api::Network {
    api::Network { id: network.id, label: network.name, cidr: None }
}

/// `GET /os-networks`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Networks>, Halt> {
    let networks: Vec<Network> = network(Method::Get, "networks").read(ctx, state)?.field("networks")?;
    Ok(Success::new(api::Networks { networks: networks.into_iter().map(view).collect() }))
}

/// `GET /os-networks/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::NetworkResponse>, Halt> {
    Ok(Success::new(api::NetworkResponse { network: view(find(ctx, state, upstream::id(ctx, "Network")?)?) }))
}

/// `GET /os-floating-ip-pools`.
pub fn pools(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Pools>, Halt> {
    let pool = |network: &Network| api::Pool { name: pool_name(&network.id, &network.name) };
    Ok(Success::new(api::Pools { floating_ip_pools: external(ctx, state)?.iter().map(pool).collect() }))
}
