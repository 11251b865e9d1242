//! Ports, and what is made of them: trunks, routers and floating addresses. None is on a host yet.

use super::{qos_of, routes};
use crate::compute::check_server_is_absent;
use crate::record::{Import, Record, check_new, need, refuse};
use cloud_network::checks;
use cloud_state::balancer::PORT_OWNER;
use cloud_state::network::{
    Fixed, Floating, Gateway, INTERFACE, Pair, Port, PortForwarding, PortsBy, Router, Tables, Target, Trunk,
    TrunkRole, Withheld,
};
use cloud_state::{Owned, State};
use core::net::{IpAddr, SocketAddrV4};
use http_core::Fault;
use ipnet::IpNet;

fn mac(r: Record<'_>) -> Result<String, Fault> {
    checks::mac("mac_address", r.str("mac_address"))
}

fn owner(stocks: &str) -> &str {
    match stocks {
        "network:router_interface_distributed" | "network:ha_router_replicated_interface" => INTERFACE,
        // These only keep their addresses from others, while the source's agents still answer at them.
        "network:distributed" | "network:router_centralized_snat" | "network:floatingip_agent_gateway" => {
            "network:dhcp"
        }
        owner => owner,
    }
}

fn fixed_ip(all: &Tables, network: &str, r: Record<'_>) -> Result<Fixed, Fault> {
    let subnet = need(&all.subnets, "subnet", r.str("subnet_id"))?;
    let address = r.parse("ip_address")?;
    if subnet.network != network || !subnet.cidr.contains::<&IpAddr>(&address) {
        return refuse(format!("Its address {address} is not in its network."));
    }

    match all.ports.by(PortsBy::Ip(network, address)).next() {
        Some(other) => refuse(format!("Port {} has its address {address}. Delete that one.", other.id)),
        None => Ok(Fixed { subnet: subnet.id.clone(), address }),
    }
}

pub fn port(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &import.state.network;
    let network = need(&all.networks, "network", r.str("network_id"))?.id.clone();
    if !matches!(r.str("binding:vnic_type"), "" | "normal") {
        return refuse(format!(
            "Its card is of the type {:.30}. Give its server a normal port.",
            r.str("binding:vnic_type")
        ));
    }

    let pair = |pair: Record<'_>| {
        let net =
            pair.parse("ip_address").or_else(|_| pair.parse::<IpAddr>("ip_address").map(IpNet::from))?;
        Ok(Pair { mac: mac(pair)?, net })
    };

    let owner = owner(r.str("device_owner"));
    let device = r.str("device_id");
    let mut row = Port {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        name: r.text("name"),
        mac: mac(r)?,
        up: r.flag("admin_state_up", true),
        device: if owner == "network:dhcp" { "reserved_dhcp_port" } else { device }.to_owned(),
        owner: owner.to_owned(),
        ips: r.each("fixed_ips", |ip| fixed_ip(all, &network, ip))?,
        pairs: r.each("allowed_address_pairs", pair)?,
        security: r.flag("port_security_enabled", !owner.starts_with("network:")),
        groups: r.texts("security_groups"),
        host: String::new(),
        migrating_to: None,
        wired: false,
        of_server: false,
        vnic: "normal".to_owned(),
        profile: Default::default(),
        qos_policy: qos_of(all, r)?,
        dhcp_options: Vec::new(),
        trunk: None,
        dns_name: String::new(),
        meta: r.meta()?,
        network,
    };

    check_new(&all.ports, &row.id)?;
    check_server_is_absent(import.state, device)?;
    row.groups.iter().try_for_each(|id| need(&all.groups, "security group", id).map(drop))?;
    if let Some(other) = all.ports.by(PortsBy::Mac(&row.network, &row.mac)).next() {
        return refuse(format!("Port {} has its MAC address. Delete that one.", other.id));
    }

    let extras = [
        ("DHCP options", checks::set_dhcp_options(&mut row, r.at("extra_dhcp_opts").take())),
        ("DNS name", checks::set_name(all, &mut row, r.str("dns_name"))),
    ];
    for (what, fault) in extras.into_iter().filter_map(|(what, result)| Some((what, result.err()?))) {
        import.note(format!("It comes without its {what}: {}", fault.message));
    }

    import.state.network.ports.put(row);
    Ok(())
}

/// True for a port that has come, and is unfiltered although the source's is not. A balancer's port
/// never is filtered here.
pub fn is_unfiltered_only_here(state: &State, r: Record<'_>) -> bool {
    let port = state.network.ports.get(r.str("id")).filter(|port| port.owner != PORT_OWNER);
    port.is_some_and(|port| !port.security) && r.flag("port_security_enabled", false)
}

pub fn trunk(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let id = r.uuid("id")?;
    let parent = r.uuid("port_id")?;
    check_new(&all.trunks, &id)?;

    let mut ports = r.each("sub_ports", |sub| {
        let tag = sub.parse("segmentation_id")?;
        if sub.str("segmentation_type") != "vlan" || !(1..=4094).contains(&tag) {
            return refuse("One of its subports has no VLAN tag.");
        }
        Ok((sub.text("port_id"), Some(tag)))
    })?;

    ports.push((parent.clone(), None));
    for (port, vlan) in ports {
        let trunk = Some(TrunkRole { trunk: id.clone(), parent: parent.clone(), vlan });
        all.ports.put(Port { trunk, ..need(&all.ports, "port", &port)?.for_cloud() });
    }

    let project = r.text("project_id");
    let name = r.text("name");
    let up = r.flag("admin_state_up", true);
    all.trunks.put(Trunk { id, project, name, parent, up, meta: r.meta()? });
    Ok(())
}

/// The port that the network service keeps for a router or a floating address.
fn own_port<'t>(all: &'t Tables, device: &str, owner: &str) -> Result<&'t Port, Fault> {
    let found = all.ports.by(PortsBy::Device(device)).find(|port| port.owner == owner);
    found.map_or_else(|| refuse("Its port in the external network has not come."), Ok)
}

pub fn router(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let id = r.uuid("id")?;
    check_new(&all.routers, &id)?;
    if r.list("external_gateways").count() > 1 {
        return refuse("It has several gateways, and a router here has one. Remove the others.");
    }

    let gateway = r.at("external_gateway_info").present().map(|info| {
        let port = own_port(all, &id, "network:router_gateway")?;
        Ok(Gateway {
            network: port.network.clone(),
            port: port.id.clone(),
            snat: info.flag("enable_snat", true),
        })
    });

    let row = Router {
        gateway: gateway.transpose()?,
        project: r.text("project_id"),
        name: r.text("name"),
        up: r.flag("admin_state_up", true),
        routes: routes(r, "routes")?,
        host: String::new(),
        meta: r.meta()?,
        id,
    };

    all.withheld.put(Withheld { id: row.id.clone() });
    all.routers.put(row);
    Ok(())
}

/// With its forwarded ports in `port_forwardings`.
pub fn floating_ip(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let id = r.uuid("id")?;
    check_new(&all.floating, &id)?;

    let holder = own_port(all, &id, "network:floatingip")?;
    let router = || need(&all.routers, "router", r.str("router_id")).map(|router| router.id.clone());
    let port = |id: &str| need(&all.ports, "port", id).map(|port| port.id.clone());
    let target = r.nonempty("port_id").map(|id| {
        Ok::<_, Fault>(Target { port: port(&id)?, fixed: r.parse("fixed_ip_address")?, router: router()? })
    });

    let forwardings = r.each("port_forwardings", |f| {
        if f.at("external_port").present().is_none() || !matches!(f.str("protocol"), "tcp" | "udp") {
            return refuse(
                "It forwards a range of ports, or another protocol than TCP and UDP. Remove that.",
            );
        }

        Ok(PortForwarding {
            id: f.uuid("id")?,
            floating: id.clone(),
            is_udp: f.str("protocol") == "udp",
            external: SocketAddrV4::new(r.parse("floating_ip_address")?, f.parse("external_port")?),
            port: port(f.str("internal_port_id"))?,
            internal: SocketAddrV4::new(f.parse("internal_ip_address")?, f.parse("internal_port")?),
            router: router()?,
            description: f.text("description"),
        })
    })?;

    let row = Floating {
        project: r.text("project_id"),
        network: holder.network.clone(),
        address: r.parse("floating_ip_address")?,
        holder: holder.id.clone(),
        target: target.transpose()?,
        meta: r.meta()?,
        id,
    };

    let id = row.id.clone();
    forwardings.into_iter().for_each(|forwarding| all.forwardings.put(forwarding));
    all.floating.put(row);
    import.note_lost(r, "qos_policy_id", "Set that policy on its port.");

    let name = r.str("dns_name");
    match checks::set_floating_name(import.ctx, import.state, &id, name, r.str("dns_domain")) {
        Err(fault) => import.note(format!("It comes without its DNS name: {}", fault.message)),
        Ok(()) if name.is_empty() => {}
        Ok(()) => import.note("The DNS records that Neutron has made for it will not be deleted with it."),
    }

    Ok(())
}
