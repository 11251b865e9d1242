//! `/os-floating-ips`, and the actions that give a server's ports floating and fixed addresses.

use crate::networks;
use crate::upstream::{self, Call, network, project};
use cloud_api::compute::proxies::{
    self as api, AddFixedIp, AddFloatingIp, CreateFloatingIp, FloatingIpResponse, RemoveAddress,
};
use cloud_api::{Accepted, Success};
use cloud_state::compute::Server;
use cloud_state::{Ctx, Halt, State};
use core::net::IpAddr;
use http_core::{Fault, Method};
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize)]
struct FloatingIp {
    id: String,
    floating_ip_address: String,
    floating_network_id: String,
    fixed_ip_address: Option<String>,
    port_id: Option<String>,
}

#[derive(Deserialize)]
struct Port {
    id: String,
    network_id: String,
    fixed_ips: Vec<FixedIp>,
}

#[derive(Deserialize)]
struct FixedIp {
    subnet_id: String,
    ip_address: IpAddr,
}

fn view(state: &State, ip: FloatingIp) -> api::FloatingIp {
    let name = state.network.networks.get(&ip.floating_network_id).map_or("", |network| &network.name);
    let port = ip.port_id.and_then(|id| state.network.ports.get(&id));
    api::FloatingIp {
        id: ip.id,
        ip: ip.floating_ip_address,
        pool: networks::pool_name(&ip.floating_network_id, name),
        fixed_ip: ip.fixed_ip_address,
        instance_id: port.map(|port| port.device.clone()).filter(|device| !device.is_empty()),
    }
}

/// A call about the floating address that the path names.
fn call(ctx: &Ctx<'_>, method: Method) -> Result<Call, Fault> {
    Ok(network(method, &format!("floatingips/{}", upstream::id(ctx, "Floating IP")?)))
}

/// `GET /os-floating-ips`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::FloatingIps>, Halt> {
    let call = network(Method::Get, "floatingips").query("tenant_id", Some(project(ctx)?));
    let all: Vec<FloatingIp> = call.read(ctx, state)?.field("floatingips")?;
    Ok(Success::new(api::FloatingIps { floating_ips: all.into_iter().map(|ip| view(state, ip)).collect() }))
}

/// `GET /os-floating-ips/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<FloatingIpResponse>, Halt> {
    let ip = call(ctx, Method::Get)?.read(ctx, state)?.field("floatingip")?;
    Ok(Success::new(FloatingIpResponse { floating_ip: view(state, ip) }))
}

/// `POST /os-floating-ips`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: Option<CreateFloatingIp>,
) -> Result<Success<FloatingIpResponse>, Halt> {
    let mut pools = networks::external(ctx, state)?;
    if let Some(pool) = body.and_then(|body| body.pool).filter(|pool| !pool.is_empty()) {
        pools.retain(|network| network.id == pool || network.name == pool);
    }

    let fields = match &pools[..] {
        [] => return Err(Fault::not_found("Floating IP pool not found.").into()),
        [pool] => json!({"floating_network_id": pool.id}),
        _ => return Err(Fault::bad_request("Several floating IP pools fit. Name one by its ID.").into()),
    };
    let body = network(Method::Post, "floatingips").resource("floatingip", fields).change(ctx, state)?;
    Ok(Success::new(FloatingIpResponse { floating_ip: view(state, body.field("floatingip")?) }))
}

/// `DELETE /os-floating-ips/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    call(ctx, Method::Delete)?.change(ctx, state)?;
    Ok(Accepted::EMPTY)
}

fn parse(address: &str) -> Result<IpAddr, Fault> {
    address.parse().map_err(|_| Fault::bad_request(format!("'{address}' is not an IP address.")))
}

fn find_by_address(ctx: &Ctx<'_>, state: &State, address: &str) -> Result<FloatingIp, Halt> {
    let call = network(Method::Get, "floatingips").query("floating_ip_address", Some(parse(address)?));
    let mut found: Vec<FloatingIp> = call.read(ctx, state)?.field("floatingips")?;
    if found.len() > 1 {
        return Err(Fault::conflict(format!("Several floating IPs have the address {address}.")).into());
    }
    Ok(found.pop().ok_or_else(|| Fault::not_found(format!("Floating IP {address} not found.")))?)
}

fn ports(ctx: &Ctx<'_>, state: &State, server: &Server) -> Result<Vec<Port>, Halt> {
    let call = network(Method::Get, "ports").query("device_id", Some(&server.id));
    let mut ports: Vec<Port> = call.read(ctx, state)?.field("ports")?;
    let position = |port: &Port| server.nics.iter().position(|nic| nic.port == port.id);
    ports.retain(|port| position(port).is_some());
    ports.sort_by_key(position);
    Ok(ports)
}

fn associate(ctx: &Ctx<'_>, state: &mut State, ip: &FloatingIp, fields: &Value) -> Result<Accepted, Halt> {
    let call = network(Method::Put, &format!("floatingips/{}", ip.id));
    match call.body("application/json", &json!({"floatingip": fields})).change(ctx, state) {
        // Neutron says 404 where no router leads to the port. Terraform would take the server for deleted.
        Err(Halt::Fault(fault)) if fault.status == 404 => Err(Fault { status: 400, ..fault }.into()),
        result => result.map(|_| Accepted::EMPTY),
    }
}

/// `addFloatingIp`. Without `fixed_address` it leads to the server's first IPv4 address.
pub fn add_floating(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: Server,
    args: AddFloatingIp,
) -> Result<Accepted, Halt> {
    let ip = find_by_address(ctx, state, &args.address)?;
    let ports = ports(ctx, state, &server)?;
    let requested = args.fixed_address.as_deref().map(parse).transpose()?;
    let mut fixed = ports.iter().flat_map(|port| port.fixed_ips.iter().map(|ip| (&port.id, ip.ip_address)));
    let found = fixed.find(|(_, address)| address.is_ipv4() && requested.is_none_or(|w| w == *address));
    let (port, address) =
        found.ok_or_else(|| Fault::bad_request("The server has no such fixed IPv4 address."))?;
    associate(ctx, state, &ip, &json!({"port_id": port, "fixed_ip_address": address}))
}

/// `removeFloatingIp`.
pub fn remove_floating(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: Server,
    RemoveAddress { address }: RemoveAddress,
) -> Result<Accepted, Halt> {
    let ip = find_by_address(ctx, state, &address)?;
    if !server.nics.iter().any(|nic| Some(&nic.port) == ip.port_id.as_ref()) {
        let message = format!("Floating IP {address} is not associated with instance {}.", server.id);
        return Err(Fault::conflict(message).into());
    }
    associate(ctx, state, &ip, &json!({"port_id": null}))
}

/// Replaces a port's addresses by those that it has, and a new one in the subnet `more`.
fn set_fixed(ctx: &Ctx<'_>, state: &mut State, port: &Port, more: Option<&str>) -> Result<Accepted, Halt> {
    let kept =
        port.fixed_ips.iter().map(|ip| json!({"subnet_id": ip.subnet_id, "ip_address": ip.ip_address}));
    let all: Value = kept.chain(more.map(|subnet| json!({"subnet_id": subnet}))).collect();
    let call =
        network(Method::Put, &format!("ports/{}", port.id)).resource("port", json!({"fixed_ips": all}));
    call.change(ctx, state).map(|_| Accepted::EMPTY)
}

/// `addFixedIp`: the server's first port in the network gets an address of the first subnet that has one.
pub fn add_fixed(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: Server,
    args: AddFixedIp,
) -> Result<Accepted, Halt> {
    let mut result = Err(Fault::bad_request(format!("The server has no port in {}.", args.network)).into());
    if let Some(port) = ports(ctx, state, &server)?.iter().find(|port| port.network_id == args.network) {
        for subnet in networks::find(ctx, state, &args.network)?.subnets {
            result = result.or_else(|_| set_fixed(ctx, state, port, Some(&subnet)));
        }
    }

    result
}

/// `removeFixedIp`.
pub fn remove_fixed(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: Server,
    args: RemoveAddress,
) -> Result<Accepted, Halt> {
    let address = parse(&args.address)?;
    let has_it = |port: &Port| port.fixed_ips.iter().any(|ip| ip.ip_address == address);
    let port = ports(ctx, state, &server)?.into_iter().find(has_it);
    let mut port =
        port.ok_or_else(|| Fault::bad_request(format!("The server has no fixed IP {address}.")))?;
    port.fixed_ips.retain(|ip| ip.ip_address != address);
    set_fixed(ctx, state, &port, None)
}
