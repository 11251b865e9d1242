//! Octavia's records. A balancer's parts are made by the service's own routes, since their text reaches
//! hosts. Each then gets the id that it had, before anything refers to it.

use crate::record::{Import, Record, check_new, need, refuse};
use cloud_api::import::Kind;
use cloud_proxies::Call;
use cloud_state::balancer::{
    Balancer, By, Listener, Member, Monitor, PORT_OWNER, Placement, Policy, Pool, Quota, Resource, Rule,
    Settings,
};
use cloud_state::compute::Imported;
use cloud_state::network::{GroupRule, Port, PortsBy, RulesBy, Withheld};
use cloud_state::{Halt, Owned, State};
use http_core::{Fault, Method};
use serde_json::{Value, json};

const COMMON: &str = "name description admin_state_up tags";
const OVN: &str = "ovn";
/// Begins the name of a port that OVN has made for a balancer's address.
const OVN_PORT: &str = "ovn-lb-vip-";

/// True if a user has put a balancer's port into this security group.
fn is_users_group(state: &State, group: &str, balancer: &str, is_ovn: bool) -> bool {
    // Amphorae get a group that repeats their listeners. OVN's port gets the default one, and ignores it.
    let automatic = if is_ovn { "default".to_owned() } else { format!("lb-{balancer}") };
    state.network.groups.get(group).is_some_and(|group| group.name != automatic)
}

/// The security groups that users have given to a balancer's address.
fn users_groups(state: &State, r: Record<'_>, port: &Port) -> Vec<String> {
    let is_users = |group: &&String| is_users_group(state, group, r.str("id"), r.str("provider") == OVN);

    let mut groups = r.texts("vip_sg_ids");
    groups.extend(port.groups.iter().filter(is_users).cloned());
    groups.sort();
    groups.dedup();
    groups
}

/// A balancer keeps the name of its provider, since a change of that makes Terraform replace it.
fn provider(import: &mut Import<'_>, r: Record<'_>) -> String {
    let name = r.nonempty("provider").unwrap_or_else(|| "amphora".to_owned());
    match name.as_str() {
        "amphora" | "amphorav2" | "octavia" => name,
        OVN => {
            import.note(
                "Its provider ovn acts like amphora here: members see its address, not their clients'. Open \
                 their groups to its subnet.",
            );
            name
        }
        _ => {
            import.note(format!("Its provider {name:.64} becomes amphora."));
            "amphora".to_owned()
        }
    }
}

pub fn balancer(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let id = r.uuid("id")?;
    check_new(&import.state.balancer.balancers, &id)?;
    if r.list("additional_vips").next().is_some() {
        return refuse("It has several addresses, and a balancer here has one. Make one for each.");
    }

    let port = need(&import.state.network.ports, "port", r.str("vip_port_id"))?.for_cloud();
    let address = r.parse("vip_address")?;
    let Some(fixed) = port.ips.iter().find(|fixed| fixed.address == address) else {
        return refuse("Its port lacks its address.");
    };
    let settings = Balancer {
        address,
        port: port.id.clone(),
        network: port.network.clone(),
        subnet: fixed.subnet.clone(),
        provider: provider(import, r),
        is_port_borrowed: !["octavia-lb-", OVN_PORT].iter().any(|made| port.name.starts_with(made)),
    };

    let groups = users_groups(import.state, r, &port);
    if !groups.is_empty() {
        import.note(format!(
            "It comes disabled, because the security groups of its address (vip_sg_ids) do not come: {:.400}. \
             Give its listeners allowed_cidrs, and enable it.",
            groups.join(", ")
        ));
    }
    for key in ["flavor_id", "availability_zone"] {
        import.note_lost(r, key, "Remove that from Terraform's files, or it replaces the balancer.");
    }
    import.note_lost(r, "vip_qos_policy_id", "Its bandwidth is not limited here.");

    let state = &mut *import.state;
    let created = r.created()?;
    state.balancer.balancers.put(Resource {
        id: id.clone(),
        project: r.text("project_id"),
        balancer: id.clone(),
        parent: id.clone(),
        name: r.text("name"),
        description: r.text("description"),
        tags: r.texts("tags"),
        is_up: r.flag("admin_state_up", true) && groups.is_empty(),
        created,
        updated: r.time("updated_at")?.unwrap_or(created),
        revisions: [1; 2],
        settings,
    });
    state.balancer.placements.put(Placement {
        id: id.clone(),
        host: String::new(),
        ports: vec![port.id.clone()],
        revision: 1,
        is_withdrawn: false,
    });
    state.network.withheld.put(Withheld { id: id.clone() });
    state.network.ports.put(Port {
        device: id,
        owner: PORT_OWNER.to_owned(),
        up: true,
        security: false,
        groups: Vec::new(),
        pairs: Vec::new(),
        qos_policy: None,
        ..port
    });
    Ok(())
}

/// True for a balancer that has come and is enabled, although security groups guard the source's.
pub fn is_more_open_than_source(state: &State, r: Record<'_>) -> bool {
    let all = &state.balancer;
    let Some(balancer) = all.balancers.get(r.str("id")).filter(|balancer| balancer.is_up) else {
        return false;
    };

    // Release 0.4 stored each provider as amphora, so only this record tells that the members are behind OVN.
    let was_ovn = r.str("provider") == OVN && balancer.settings.provider != OVN;
    let is_exposed = |member: &Resource<Member>| member.is_up && chooses_clients(state, member);
    !r.texts("vip_sg_ids").is_empty() || was_ovn && all.members.by(By::Balancer(&balancer.id)).any(is_exposed)
}

/// True for the port of an enabled balancer, if users' security groups guard that port at the source.
pub fn is_port_open_only_here(state: &State, r: Record<'_>) -> bool {
    let Some(port) = state.network.ports.get(r.str("id")).filter(|port| port.owner == PORT_OWNER) else {
        return false;
    };
    let Some(balancer) = state.balancer.balancers.get(&port.device) else { return false };

    let is_ovn = balancer.settings.provider == OVN || port.name.starts_with(OVN_PORT);
    let is_users = |group: &String| is_users_group(state, group, &balancer.id, is_ovn);
    balancer.is_up && r.texts("security_groups").iter().any(is_users)
}

/// True until the handover. No host has such a balancer, so its rows can change without a new revision.
fn is_waiting(state: &State, balancer: &str) -> bool {
    let note = state.compute.imported.get(&Imported::key_of(Kind::Balancer.as_str(), balancer));
    note.is_some_and(|note| note.is_waiting)
}

/// Disables the listener of an L7 policy or rule that was refused: without that, it would serve requests that
/// the source rejects. Returns the sentence that the refusal gets.
pub fn close_listener(state: &mut State, kind: Kind, refused: &Value) -> Option<String> {
    let all = &state.balancer;
    let id = match kind {
        Kind::L7Policy => refused["listener_id"].as_str()?,
        Kind::L7Rule => Policy::table(all).get(refused["l7policy_id"].as_str()?)?.parent.as_str(),
        _ => return None,
    };
    let listener = Listener::table(all).get(id)?.for_cloud();
    if !is_waiting(state, &listener.balancer) {
        return Some(format!(" Listener {} serves other requests without it. Check that.", listener.id));
    }

    let sentence =
        format!(" Listener {} is disabled, since it would serve other requests without it.", listener.id);
    Listener::table_mut(&mut state.balancer).put(Resource { is_up: false, ..listener });
    Some(sentence)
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
    fields.extend(more.as_object().cloned().unwrap_or_default());

    let call = Call::new(&cloud_balancer::SERVICE, Method::Post, &format!("/v2/lbaas/{path}"));
    let made: Value = match call.resource(key, fields.into()).change(import.ctx, import.state) {
        Ok(body) => body.field(key)?,
        Err(Halt::Fault(fault)) => return Err(fault),
        Err(_) => return refuse("The service of load balancers has not answered."),
    };

    let table = T::table_mut(&mut import.state.balancer);
    let row = need(table, "new record", made["id"].as_str().unwrap_or_default())?.for_cloud();
    table.remove_for_cloud(&row.id);

    let created = r.created()?;
    table.put(Resource { id, created, updated: r.time("updated_at")?.unwrap_or(created), ..row });
    Ok(())
}

/// The id of the first in a list such as `loadbalancers`.
fn first(r: Record<'_>, key: &str) -> String {
    r.list(key).next().map(|item| item.text("id")).unwrap_or_default()
}

pub fn pool(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    // Without its CA and its own certificate it would trust any member.
    if r.flag("tls_enabled", false) {
        return refuse("Its settings of TLS do not come, nor do Barbican's secrets. Make it again here.");
    }

    let more = json!({"loadbalancer_id": first(r, "loadbalancers")});
    part::<Pool>(import, r, ("pools", "pool"), "protocol lb_algorithm session_persistence tls_enabled", more)
}

pub fn listener(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "protocol protocol_port connection_limit default_pool_id allowed_cidrs insert_headers \
        timeout_client_data timeout_member_connect timeout_member_data timeout_tcp_inspect";

    if r.str("protocol") == "TERMINATED_HTTPS" {
        return refuse(
            "Its certificates are in Barbican, whose secrets do not come. Store them here, and make it again.",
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

/// True if the security groups of a member's port admit only some clients to it.
fn chooses_clients(state: &State, row: &Resource<Member>) -> bool {
    let Some(balancer) = state.balancer.balancers.get(&row.balancer) else { return false };
    let Some(pool) = state.balancer.pools.get(&row.parent) else { return false };

    let all = &state.network;
    let member = &row.settings;
    let subnet = member.subnet.as_deref().and_then(|id| all.subnets.get(id));
    let network = subnet.map_or(balancer.settings.network.as_str(), |subnet| subnet.network.as_str());
    let Some(port) = all.ports.by(PortsBy::Ip(network, member.address)).next() else { return false };

    // A rule has its protocol's name or its number.
    let transport = if pool.settings.protocol.word() == "UDP" { ["udp", "17"] } else { ["tcp", "6"] };
    let admits_everybody = |rule: &GroupRule| {
        let is_from_anywhere = rule.remote.is_none() && rule.prefix.is_none_or(|net| net.prefix_len() == 0);
        let has_transport = rule.protocol.as_deref().is_none_or(|protocol| transport.contains(&protocol));
        let ports = rule.min.unwrap_or(0)..=rule.max.unwrap_or(u16::MAX);
        let is_for_member =
            rule.is_v6 == member.address.is_ipv6() && has_transport && ports.contains(&member.port);
        rule.ingress && is_from_anywhere && is_for_member
    };
    let is_open = port.groups.iter().any(|group| all.rules.by(RulesBy::Group(group)).any(admits_everybody));
    port.security && !is_open
}

/// True if a member's security groups choose its clients at the source. Behind OVN they see each client, and
/// here they see only the balancer.
fn loses_its_guard(state: &State, member: &Resource<Member>) -> bool {
    let balancer = state.balancer.balancers.get(&member.balancer);
    balancer.is_some_and(|balancer| balancer.settings.provider == OVN) && chooses_clients(state, member)
}

/// True for a member that has come and is enabled, although its groups choose its clients at the source.
pub fn is_member_open_only_here(state: &State, r: Record<'_>) -> bool {
    let member = state.balancer.members.get(r.str("id"));
    member.is_some_and(|member| member.is_up && loses_its_guard(state, member))
}

pub fn member(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "address protocol_port subnet_id weight backup monitor_address monitor_port";
    let path = format!("pools/{}/members", r.uuid("pool_id")?);
    part::<Member>(import, r, (&path, "member"), FIELDS, Value::Null)?;

    let state = &mut *import.state;
    let member = need(Member::table(&state.balancer), "new record", r.str("id"))?.for_cloud();
    if loses_its_guard(state, &member) {
        Member::table_mut(&mut state.balancer).put(Resource { is_up: false, ..member });
        import.note(
            "It comes disabled, because its security groups admit only some clients, and see only the balancer \
             here. Give the listeners allowed_cidrs, and enable it.",
        );
    }
    Ok(())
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

pub fn l7_rule(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let path = format!("l7policies/{}/rules", r.uuid("l7policy_id")?);
    part::<Rule>(import, r, (&path, "rule"), "type compare_type value key invert", Value::Null)
}

pub fn quota(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const LIMITS: [&str; 7] =
        ["load_balancer", "listener", "pool", "member", "health_monitor", "l7policy", "l7rule"];
    let spelled =
        |name: &str| name.replace("loadbalancer", "load_balancer").replace("healthmonitor", "health_monitor");

    let limits = r.limits(|name| LIMITS.contains(&spelled(name).as_str()));
    let limits = limits.into_iter().map(|(name, limit)| (spelled(&name), limit)).collect();
    import.state.balancer.quotas.put(Quota { project: r.id("id")?, limits });
    Ok(())
}
