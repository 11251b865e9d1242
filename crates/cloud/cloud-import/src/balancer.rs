//! Octavia's records. A balancer's parts are made by the service's own routes, since their text reaches
//! hosts. Each then gets the id that it had, before anything refers to it.

use crate::record::{Import, Record, check_new, need, refuse};
use cloud_proxies::Call;
use cloud_state::Halt;
use cloud_state::balancer::{
    Balancer, Listener, Member, Monitor, PORT_OWNER, Placement, Policy, Pool, Quota, Resource, Rule, Settings,
};
use cloud_state::network::{Port, Withheld};
use http_core::{Fault, Method};
use serde_json::{Value, json};

const COMMON: &str = "name description admin_state_up tags";

pub fn balancer(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let (state, id) = (&mut *import.state, r.uuid("id")?);
    check_new(&state.balancer.balancers, &id)?;
    if r.list("additional_vips").next().is_some() {
        return refuse("It has several addresses, and a balancer here has one. Make one for each.");
    }
    let (port, address) =
        (need(&state.network.ports, "port", r.str("vip_port_id"))?.clone(), r.parse("vip_address")?);
    let Some(fixed) = port.ips.iter().find(|fixed| fixed.address == address) else {
        return refuse("Its port lacks its address.");
    };
    let settings = Balancer {
        address,
        port: port.id.clone(),
        network: port.network.clone(),
        subnet: fixed.subnet.clone(),
        provider: "amphora".to_owned(),
        is_port_borrowed: !["octavia-lb-", "ovn-lb-vip-"].iter().any(|made| port.name.starts_with(made)),
    };
    let created = r.created()?;
    state.balancer.balancers.put(Resource {
        id: id.clone(),
        project: r.text("project_id"),
        balancer: id.clone(),
        parent: id.clone(),
        name: r.text("name"),
        description: r.text("description"),
        tags: r.texts("tags"),
        is_up: r.flag("admin_state_up", true),
        created,
        updated: r.time("updated_at")?.unwrap_or(created),
        revisions: [1; 2],
        settings,
    });
    let (host, ports) = (String::new(), vec![port.id.clone()]);
    state.balancer.placements.put(Placement {
        id: id.clone(),
        host,
        ports,
        revision: 1,
        is_withdrawn: false,
    });
    state.network.withheld.put(Withheld { id: id.clone() });
    let (owner, groups, pairs) = (PORT_OWNER.to_owned(), Vec::new(), Vec::new());
    state.network.ports.put(Port {
        device: id,
        owner,
        up: true,
        security: false,
        groups,
        pairs,
        qos_policy: None,
        ..port
    });
    if r.str("provider") == "ovn" {
        import.note("Its members see its address here, not their clients'. Open their groups to its subnet.");
    }
    Ok(())
}

/// Makes a part of the fields with these names, and of `more`.
fn part<T: Settings>(
    import: &mut Import<'_>,
    r: Record<'_>,
    (path, key): (&str, &str),
    names: &str,
    more: Value,
) -> Result<(), Fault> {
    let id = r.uuid("id")?;
    check_new(T::table(&import.state.balancer), &id)?;
    let mut fields = r.only(&format!("{COMMON} {names}"));
    fields.extend(Record(&more).without(""));
    let call = Call::new(&cloud_balancer::SERVICE, Method::Post, &format!("/v2/lbaas/{path}"));
    let made: Value = match call.resource(key, fields.into()).change(import.ctx, import.state) {
        Ok(body) => body.field(key)?,
        Err(Halt::Fault(fault)) => return Err(fault),
        Err(_) => return refuse("The service of load balancers has not answered."),
    };
    let table = T::table_mut(&mut import.state.balancer);
    let row = need(table, "new record", Record(&made).str("id"))?.clone();
    table.remove(&row.id);
    let created = r.created()?;
    table.put(Resource { id, created, updated: r.time("updated_at")?.unwrap_or(created), ..row });
    Ok(())
}

/// The id of the first in a list such as `loadbalancers`.
fn first(r: Record<'_>, key: &str) -> String {
    r.list(key).next().map(|item| item.text("id")).unwrap_or_default()
}

pub fn pool(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let more = json!({"loadbalancer_id": first(r, "loadbalancers")});
    part::<Pool>(import, r, ("pools", "pool"), "protocol lb_algorithm session_persistence tls_enabled", more)
}

pub fn listener(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "protocol protocol_port connection_limit default_pool_id allowed_cidrs insert_headers \
        timeout_client_data timeout_member_connect timeout_member_data timeout_tcp_inspect";
    if r.str("protocol") == "TERMINATED_HTTPS" {
        return refuse(
            "No balancer here ends TLS. End it at the members, behind a listener of the protocol HTTPS.",
        );
    }
    part::<Listener>(
        import,
        r,
        ("listeners", "listener"),
        FIELDS,
        json!({"loadbalancer_id": first(r, "loadbalancers")}),
    )
}

pub fn member(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "address protocol_port subnet_id weight backup monitor_address monitor_port";
    part::<Member>(
        import,
        r,
        (&format!("pools/{}/members", r.uuid("pool_id")?), "member"),
        FIELDS,
        Value::Null,
    )
}

pub fn monitor(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "type delay timeout max_retries max_retries_down http_method url_path expected_codes http_version domain_name";
    part::<Monitor>(
        import,
        r,
        ("healthmonitors", "healthmonitor"),
        FIELDS,
        json!({"pool_id": first(r, "pools")}),
    )
}

pub fn l7_policy(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str =
        "listener_id action position redirect_pool_id redirect_url redirect_prefix redirect_http_code";
    part::<Policy>(import, r, ("l7policies", "l7policy"), FIELDS, Value::Null)
}

/// A policy holds where all its rules do. So without one of them it would take more requests than it did.
pub fn l7_rule(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let path = format!("l7policies/{}/rules", r.uuid("l7policy_id")?);
    let made = part::<Rule>(import, r, (&path, "rule"), "type compare_type value key invert", Value::Null);
    made.or_else(|fault| refuse(format!("{} Its policy is wider without it: check that.", fault.message)))
}

pub fn quota(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let spelled = |name: String| {
        name.replace("loadbalancer", "load_balancer").replace("healthmonitor", "health_monitor")
    };
    let limits = r.limits().into_iter().map(|(name, limit)| (spelled(name), limit)).collect();
    import.state.balancer.quotas.put(Quota { project: r.id("id")?, limits });
    Ok(())
}
