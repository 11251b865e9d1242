//! The fields of a record that its kind's function did not take. Each is empty, is listed here as harmless,
//! or is named in a note.

use crate::record::Taken;
use cloud_api::import::Kind;
use serde_json::Value;
use std::collections::BTreeSet;

/// A note names at most so many fields.
const NAMES_MAX: usize = 30;

/// The fields of a kind that need not come, each group with its reason.
///
/// Spaces separate them. `a.b` is the field `b` of the object `a`, or of each item of the list `a`. With
/// `=value` a field is harmless only while it has that value.
fn harmless(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Domain | Kind::Project | Kind::Role | Kind::Group => &[
            // The list that it came from says so.
            "is_domain",
        ],
        Kind::User => &[
            // They are kept as extra attributes, as Keystone keeps them.
            "email description federated",
        ],
        Kind::Assignment => &[
            // It is the only scope of the system.
            "scope.system.all=true",
        ],
        Kind::ApplicationCredential => &[
            // They repeat the roles' own records.
            "roles.name roles.domain_id roles.description roles.options",
        ],
        Kind::NetworkQuota => &[
            // What they count does not come, and has its own findings.
            "limits.firewall_group limits.firewall_policy limits.firewall_rule limits.vpnservice \
             limits.ikepolicy limits.ipsecpolicy limits.ipsec_site_connection limits.endpoint_group \
             limits.address_group",
        ],
        Kind::Flavor => &[
            // It repeats the name.
            "original_name",
        ],
        Kind::Aggregate => &[
            // It repeats the metadata.
            "availability_zone",
            // No list has a deleted one.
            "deleted=false",
        ],
        Kind::Image => &[
            // They say where the source has the data. The import has found it in the pool.
            "rbd direct_url locations stores os_glance_importing_to_stores os_glance_failed_import",
            // They are links.
            "self file schema",
        ],
        Kind::ImageMember => &[
            // It is a link.
            "schema",
        ],
        Kind::QosPolicy | Kind::AddressScope | Kind::SubnetPool | Kind::SecurityGroup => &[
            // It depends on who asks. The RBAC policies bring it. The client adds those that Train lacks.
            "shared",
            // They repeat other fields or records.
            "rules.qos_policy_id ip_version security_group_rules",
        ],
        Kind::Network => &[
            // It depends on who asks. The RBAC policies bring it.
            "shared",
            // They follow from its subnets and its segment.
            "subnets ipv4_address_scope ipv6_address_scope l2_adjacency=true",
            // They say how the source's agents serve it.
            "status availability_zones",
            // These features are off.
            "qinq=false",
        ],
        Kind::Subnet => &[
            // They follow from its prefix and its network.
            "ip_version router:external",
            // These features are off.
            "dns_publish_fixed_ip=false",
        ],
        Kind::SecurityGroupRule => &[
            // They follow from its prefix and its group.
            "normalized_cidr belongs_to_default_sg project_id",
        ],
        Kind::RbacPolicy => &[
            // It repeats `target_tenant`.
            "target_project",
        ],
        Kind::Port => &[
            // They say how a host of the source has plugged it in.
            "status data_plane_status binding:host_id binding:vif_type binding:vif_details \
             binding:profile.os_vif_delegation",
            // They follow from its addresses, its network, its QoS policy and its trunk.
            "ip_allocation dns_assignment qos_network_policy_id resource_request trunk_details",
            // They concern only passed-through cards, which are refused.
            "propagate_uplink_status trusted",
            // These features are off.
            "mac_learning_enabled=false",
        ],
        Kind::Trunk => &[
            // It says how a host of the source has plugged it in.
            "status",
        ],
        Kind::Router => &[
            // They repeat its gateway port.
            "external_gateway_info.network_id external_gateway_info.external_fixed_ips external_gateways gw_port_id",
            // They say how the source's agents serve it. Here each router runs on one host, and fails over.
            "status availability_zones distributed ha",
            // These features are off.
            "enable_ndp_proxy=false enable_default_route_bfd=false enable_default_route_ecmp=false",
        ],
        Kind::FloatingIp => &[
            // They follow from its ports and its network.
            "status floating_network_id router_id port_details qos_network_policy_id",
            // They repeat the single ports. Real ranges are refused.
            "port_forwardings.external_port_range port_forwardings.internal_port_range",
        ],
        Kind::Balancer => &[
            // They repeat its port and its parts.
            "vip_subnet_id vip_network_id vip_vnic_type=normal listeners pools",
            // This cloud finds them out for itself.
            "provisioning_status operating_status",
        ],
        Kind::BalancerPool
        | Kind::Listener
        | Kind::Member
        | Kind::Monitor
        | Kind::L7Policy
        | Kind::L7Rule => &[
            // They repeat its balancer and the other parts.
            "project_id listeners members healthmonitor_id l7policies rules",
            // This cloud finds them out for itself.
            "provisioning_status operating_status",
            // Octavia fills them in always. They act only with TLS, and a part with that stays behind.
            "tls_ciphers tls_versions alpn_protocols",
            // These features are off.
            "client_authentication=NONE hsts_include_subdomains=false hsts_preload=false vnic_type=normal",
        ],
        Kind::VolumeType => &[
            // It repeats `os-volume-type-access:is_public`.
            "is_public",
        ],
        Kind::Volume => &[
            // They say where the source has the data. The import has found it in a pool.
            "os-vol-host-attr:host os-vol-mig-status-attr:name_id cluster_name service_uuid provider_id \
             shared_targets",
            // They repeat other fields.
            "attachments.id attachments.volume_id volume_type_id os-vol-mig-status-attr:migstat",
            // Each volume here is so.
            "replication_status=disabled replication_status=not-capable consumes_quota=true",
        ],
        Kind::Snapshot => &[
            // Each snapshot that comes is so.
            "os-extended-snapshot-attributes:progress consumes_quota=true",
        ],
        Kind::Backup => &[
            // They say where the source has the data. The import has found it in the pool.
            "container object_count exported.service_metadata",
            // They follow from its exported record, its chain and its time.
            "os-backup-project-attr:project_id user_id is_incremental has_dependent_backups data_timestamp",
        ],
        Kind::Server => &[
            // They say where and how it runs at the source.
            "hostId host_status progress updated OS-EXT-SRV-ATTR:host OS-EXT-SRV-ATTR:hypervisor_hostname \
             OS-EXT-STS:power_state OS-EXT-STS:vm_state OS-SRV-USG:terminated_at",
            // They repeat its ports, its group, its zone and its flavor.
            "security_groups server_groups pinned_availability_zone flavor.name flavor.os-flavor-access:is_public",
            // They are links.
            "image.links flavor.links",
        ],
        Kind::Region
        | Kind::ImpliedRole
        | Kind::Membership
        | Kind::Credential
        | Kind::ComputeQuota
        | Kind::VolumeQuota
        | Kind::BalancerQuota
        | Kind::KeyPair
        | Kind::ServerGroup
        | Kind::QosSpecs => &[],
    }
}

/// The same for every kind.
const HARMLESS_EVERYWHERE: &[&str] = &[
    // They are the source's own links and row numbers.
    "links standard_attr_id",
    // It is the old name of `project_id`.
    "tenant_id",
    // They come wherever this cloud's API shows such times.
    "created_at updated_at",
];

fn is_harmless(kind: Kind, path: &str, value: &Value) -> bool {
    let has_value = |usual: &str| match value {
        Value::String(text) => text == usual,
        Value::Bool(flag) => usual.parse() == Ok(*flag),
        _ => false,
    };

    let groups = harmless(kind).iter().chain(HARMLESS_EVERYWHERE);
    groups.flat_map(|group| group.split_whitespace()).any(|entry| match entry.split_once('=') {
        Some((name, usual)) => name == path && has_value(usual),
        None => entry == path,
    })
}

fn collect(kind: Kind, taken: &Taken, path: &str, value: &Value, found: &mut BTreeSet<String>) {
    let is_empty = value.is_null() || value == "";
    if is_empty || taken.contains(value) || is_harmless(kind, path, value) {
        return;
    }

    match value {
        Value::Object(fields) => {
            for (key, inner) in fields {
                let inner_path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                collect(kind, taken, &inner_path, inner, found);
            }
        }
        Value::Array(items) => {
            for item in items {
                collect(kind, taken, path, item, found);
            }
        }
        _ => {
            found.insert(format!("{path:.100}"));
        }
    }
}

/// The note about a record's leftovers, if it has any. It shows no values, because one could be a secret.
pub fn note(kind: Kind, record: &Value, taken: &Taken) -> Option<String> {
    let mut found = BTreeSet::new();
    collect(kind, taken, "", record, &mut found);

    let names = Vec::from_iter(found.iter().take(NAMES_MAX).map(String::as_str)).join(", ");
    match found.len() {
        0 => None,
        1 => Some(format!("Its field {names} has no effect here.")),
        2..=NAMES_MAX => Some(format!("Its fields {names} have no effect here.")),
        count => Some(format!("Its fields {names} and {} more have no effect here.", count - NAMES_MAX)),
    }
}
