//! Neutron's networks, and the policies about them.

pub mod ports;

use crate::record::{Import, Record, check_new, need, refuse};
use cloud_network::checks;
use cloud_state::Owned;
use cloud_state::network::{
    ALL_PROJECTS, Access, BandwidthRule, Group, GroupRule, GroupsBy, Mode, Network, NetworksBy, ObjectType,
    Pool, PortsBy, QosPolicy, Quota, Range, RbacPolicy, RulesBy, Scope, StaticRoute, Subnet, Tables, Wire,
};
use http_core::Fault;
use ipnet::IpNet;

/// Only what differs from this cloud's defaults.
pub fn quota(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let mut limits = r.limits(|name| checks::QUOTAS.iter().any(|(known, _)| *known == name));
    limits.retain(|name, limit| checks::QUOTAS.iter().any(|(known, usual)| known == name && usual != limit));
    if !limits.is_empty() {
        import.state.network.quotas.put(Quota { project: r.id("id")?, limits });
    }
    Ok(())
}

pub fn qos_policy(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let mut rules = Vec::new();
    for rule in r.list("rules") {
        match rule.str("type") {
            "bandwidth_limit" => rules.push(BandwidthRule {
                id: rule.uuid("id")?,
                ingress: rule.str("direction") == "ingress",
                kbps: rule.or_zero("max_kbps")?,
                burst_kbits: rule.or_zero("max_burst_kbps")?,
            }),
            other => {
                rule.take();
                import
                    .note(format!("It comes without its {other:.40} rule: only bandwidth is limited here."));
            }
        }
    }

    let row = QosPolicy {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        name: r.text("name"),
        shared: false,
        is_default: r.flag("is_default", false),
        rules,
        meta: r.meta()?,
    };

    check_new(&import.state.network.qos, &row.id)?;
    import.state.network.qos.put(row);
    Ok(())
}

fn qos_of(all: &Tables, r: Record<'_>) -> Result<Option<String>, Fault> {
    r.nonempty("qos_policy_id").map(|id| need(&all.qos, "QoS policy", &id).map(|_| id.clone())).transpose()
}

pub fn address_scope(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let id = r.uuid("id")?;
    let project = r.text("project_id");
    let name = r.text("name");
    let scopes = &mut import.state.network.scopes;
    check_new(scopes, &id)?;
    scopes.put(Scope { id, project, name, version: r.parse("ip_version")?, shared: false });
    Ok(())
}

pub fn subnet_pool(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let row = Pool {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        name: r.text("name"),
        prefixes: r.parsed("prefixes")?,
        default_length: r.parse("default_prefixlen")?,
        min_length: r.parse("min_prefixlen")?,
        max_length: r.parse("max_prefixlen")?,
        shared: false,
        is_default: r.flag("is_default", false),
        quota: r.optional("default_quota")?,
        scope: r.nonempty("address_scope_id"),
        meta: r.meta()?,
    };
    check_new(&all.pools, &row.id)?;

    let bits = row.prefixes.first().map(IpNet::max_prefix_len);
    if Some(row.default_length.max(row.min_length).max(row.max_length)) > bits {
        return refuse("Its lengths do not fit its prefixes.");
    }

    row.scope.as_deref().map(|id| need(&all.scopes, "address scope", id)).transpose()?;
    all.pools.put(row);
    Ok(())
}

fn wire(import: &mut Import<'_>, r: Record<'_>) -> Result<Wire, Fault> {
    let all = &import.state.network;
    let physical = r.text("provider:physical_network");
    let number = |max: u32| {
        let number = r.parse("provider:segmentation_id")?;
        if (1..=max).contains(&number) {
            Ok(number)
        } else {
            refuse(format!("Its segment {number} is out of range."))
        }
    };

    let (wire, other) = match r.str("provider:network_type") {
        "vxlan" | "geneve" | "gre" => {
            let vni = number((1 << 24) - 1)?;
            (Wire::Vxlan(vni), all.networks.by(NetworksBy::Vxlan(vni)).next())
        }
        "vlan" => {
            let tag = u16::try_from(number(4094)?).unwrap_or_default();
            (Wire::Vlan(physical.clone(), tag), all.networks.by(NetworksBy::Vlan(&physical, tag)).next())
        }
        "flat" => {
            let wire = Wire::Flat(physical.clone());
            (wire.clone(), all.networks.iter().find(|other| other.wire == wire))
        }
        "local" => (Wire::Local, None),
        "" => return refuse("It has several segments, and a network here has one. Split it."),
        other => return refuse(format!("This cloud has no networks of the type {other:.30}.")),
    };

    if let Some(other) = other {
        return refuse(format!("Network {} has its segment. Delete that one.", other.id));
    }

    if wire.physical().is_some() && !all.hosts.iter().any(|host| host.bridges.contains_key(&physical)) {
        import.note(format!(
            "No host has a bridge to its physical network {physical}. Add one before the handover."
        ));
    }

    Ok(wire)
}

/// Stock's `shared` depends on who asks, so the RBAC policies set that.
pub fn network(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    check_new(&import.state.network.networks, r.str("id"))?;
    let wire = wire(import, r)?;
    let external = r.flag("router:external", false);
    if r.flag("vlan_transparent", false) {
        import.note("It drops its guests' own VLAN tags here. Use a trunk.");
    }
    let row = Network {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        name: r.text("name"),
        up: r.flag("admin_state_up", true),
        shared: false,
        external,
        is_default: r.flag("is_default", false),
        port_security: r.flag("port_security_enabled", true),
        mtu: r.optional::<u16>("mtu")?.filter(|mtu| *mtu >= 68).unwrap_or(1500).into(),
        wire,
        is_restricted: external,
        qos_policy: qos_of(&import.state.network, r)?,
        dns_domain: checks::parse_domain(r.str("dns_domain"))?,
        meta: r.meta()?,
    };

    let mtu_max = import.ctx.local.options.mtu.max(&row.wire);
    if row.mtu > mtu_max {
        import.note(format!(
            "Its MTU is {}, and this cloud's wires carry {mtu_max}. Larger packets get lost: raise \
             global_physnet_mtu in cloud.conf if the hosts allow it, or lower the network's MTU.",
            row.mtu
        ));
    }
    import.state.network.networks.put(row);
    Ok(())
}

fn routes(r: Record<'_>, key: &str) -> Result<Vec<StaticRoute>, Fault> {
    r.each(key, |route| {
        Ok(StaticRoute { destination: route.parse("destination")?, nexthop: route.parse("nexthop")? })
    })
}

pub fn subnet(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let mode =
        |key| [Mode::Slaac, Mode::Stateless, Mode::Stateful].into_iter().find(|m| m.name() == r.str(key));
    if r.str("subnetpool_id") == "prefix_delegation" {
        return refuse("This cloud has no prefix delegation. Give it a fixed prefix.");
    }

    let row = Subnet {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        network: need(&all.networks, "network", r.str("network_id"))?.id.clone(),
        name: r.text("name"),
        cidr: r.parse::<IpNet>("cidr")?.trunc(),
        gateway: r.optional("gateway_ip")?,
        dhcp: r.flag("enable_dhcp", true),
        ra_mode: mode("ipv6_ra_mode"),
        address_mode: mode("ipv6_address_mode"),
        ranges: r
            .each("allocation_pools", |p| Ok(Range { start: p.parse("start")?, end: p.parse("end")? }))?,
        dns: r.parsed("dns_nameservers")?,
        host_routes: routes(r, "host_routes")?,
        pool: r.nonempty("subnetpool_id"),
        service_types: r.texts("service_types"),
        meta: r.meta()?,
    };
    check_new(&all.subnets, &row.id)?;

    let fits = |p: &Range| p.start <= p.end && row.cidr.contains(&p.start) && row.cidr.contains(&p.end);
    if !row.ranges.iter().all(fits) || row.gateway.is_some_and(|gateway| gateway.is_ipv6() != row.is_v6()) {
        return refuse("Its allocation pools or its gateway do not fit its prefix.");
    }

    row.pool.as_deref().map(|id| need(&all.pools, "subnet pool", id)).transpose()?;
    all.subnets.put(row);
    Ok(())
}

pub fn security_group(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let all = &mut import.state.network;
    let id = r.uuid("id")?;
    let project = r.text("project_id");
    let name = r.text("name");
    check_new(&all.groups, &id)?;

    // A project gets one as soon as somebody looks.
    let own = all.groups.by(GroupsBy::Name(&project, "default")).next().filter(|_| name == "default");
    if let Some(own) = own.map(|group| group.id.clone()) {
        if all.ports.totals(PortsBy::Group(&own)).count > 0 {
            return refuse(format!("Its project has the default group {own} here, with ports. Delete them."));
        }
        all.rules.remove_by_for_cloud(RulesBy::Group(&own));
        all.rules.remove_by_for_cloud(RulesBy::Remote(&own));
        all.groups.remove_for_cloud(&own);
    }

    all.groups.put(Group { id, project, name, stateful: r.flag("stateful", true), meta: r.meta()? });
    Ok(())
}

pub fn security_group_rule(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    const FIELDS: &str = "direction ethertype protocol port_range_min port_range_max remote_ip_prefix remote_group_id description";
    if r.nonempty("remote_address_group_id").is_some() {
        return refuse("This cloud has no address groups. Make a rule for each of the group's addresses.");
    }

    let all = &mut import.state.network;
    let rule = checks::rule(import.ctx, &r.only(FIELDS).into())?;
    let group = need(&all.groups, "security group", r.str("security_group_id"))?;
    rule.remote.as_deref().map(|id| need(&all.groups, "remote group", id)).transpose()?;

    let id = r.uuid("id")?;
    let project = group.project.clone();
    let group = group.id.clone();
    check_new(&all.rules, &id)?;
    all.rules.put(GroupRule { id, project, group, meta: r.meta()?, ..rule });
    Ok(())
}

pub fn rbac_policy(import: &mut Import<'_>, r: Record<'_>) -> Result<(), Fault> {
    let object_type = match r.str("object_type") {
        "network" => ObjectType::Network,
        "qos_policy" => ObjectType::QosPolicy,
        "security_group" => ObjectType::SecurityGroup,
        "address_scope" => ObjectType::AddressScope,
        "subnetpool" => ObjectType::SubnetPool,
        other => return refuse(format!("This cloud has nothing of the kind {other:.30}.")),
    };

    let access = match r.str("action") {
        "access_as_external" => Access::External,
        "access_as_shared" => Access::Shared,
        other => return refuse(format!("This cloud does not know its action {other:.30}.")),
    };

    let row = RbacPolicy {
        id: r.uuid("id")?,
        project: r.text("project_id"),
        object_type,
        object: r.uuid("object_id")?,
        access,
        target: r.nonempty("target_tenant").unwrap_or_else(|| r.text("target_project")),
    };

    let all = &mut import.state.network;
    check_new(&all.rbac, &row.id)?;
    let for_all = row.target == ALL_PROJECTS;

    macro_rules! open {
        ($table:ident, $field:ident = $value:expr) => {{
            let mut object = need(&all.$table, "object", &row.object)?.for_cloud();
            if for_all {
                object.$field = $value;
                all.$table.put(object);
            }
        }};
    }

    match (object_type, row.access) {
        (_, Access::External) => open!(networks, is_restricted = false),
        (ObjectType::Network, _) => open!(networks, shared = true),
        (ObjectType::QosPolicy, _) => open!(qos, shared = true),
        (ObjectType::AddressScope, _) => open!(scopes, shared = true),
        (ObjectType::SubnetPool, _) => open!(pools, shared = true),
        (ObjectType::SecurityGroup, _) => drop(need(&all.groups, "object", &row.object)?),
    }

    all.rbac.put(row);
    Ok(())
}
