//! What an OpenStack has beside the records that come. Each thing is read only to be named in a finding.

use crate::source::{BALANCER, COMPUTE, IDENTITY, IMAGE, NETWORK, Service, Source, VOLUME, each};
use import_core::openstack::{are_usual_default_rules, close_firewalled};
use import_core::{Finding, Plan, field};
use serde_json::{Value, json};

/// A list of the source: what it has, its service, path and key, and what the operator can do.
type List = (&'static str, Service, &'static str, &'static str, &'static str);

const NOT_SUPPORTED: &str = "This cloud has none.";

/// Users' things. Each is refused.
const RESOURCES: &[List] = &[
    ("trust", IDENTITY, "/OS-TRUST/trusts", "trusts", "Make it again here, if its service stays."),
    (
        "identity provider",
        IDENTITY,
        "/OS-FEDERATION/identity_providers",
        "identity_providers",
        "Set [openid] in cloud.conf.",
    ),
    ("limit", IDENTITY, "/registered_limits", "registered_limits", "Register it again here."),
    (
        "volume group",
        VOLUME,
        "/groups?all_tenants=1",
        "groups",
        "Its volumes come. Make the group again here.",
    ),
    ("address group", NETWORK, "/v2.0/address-groups", "address_groups", NOT_SUPPORTED),
    ("VPN", NETWORK, "/v2.0/vpn/vpnservices", "vpnservices", "This cloud has none. Run it in a server."),
    (
        "firewall policy",
        NETWORK,
        "/v2.0/fwaas/firewall_policies",
        "firewall_policies",
        "Use security groups.",
    ),
    (
        "BGP speaker",
        NETWORK,
        "/v2.0/bgp-speakers",
        "bgp_speakers",
        "This cloud announces no routes. Give its peers static routes.",
    ),
    ("BGP VPN", NETWORK, "/v2.0/bgpvpn/bgpvpns", "bgpvpns", NOT_SUPPORTED),
    ("local IP", NETWORK, "/v2.0/local_ips", "local_ips", NOT_SUPPORTED),
    ("NDP proxy", NETWORK, "/v2.0/ndp_proxies", "ndp_proxies", NOT_SUPPORTED),
    ("tap service", NETWORK, "/v2.0/taas/tap_services", "tap_services", NOT_SUPPORTED),
    ("port chain", NETWORK, "/v2.0/sfc/port_chains", "port_chains", NOT_SUPPORTED),
];

/// The operator's settings. Each list that has some gets one note.
const SETTINGS: &[List] = &[
    (
        "network segment ranges",
        NETWORK,
        "/v2.0/network_segment_ranges",
        "network_segment_ranges",
        "New networks get their segments from this cloud's own ranges.",
    ),
    ("network logs", NETWORK, "/v2.0/log/logs", "logs", NOT_SUPPORTED),
    ("metering labels", NETWORK, "/v2.0/metering/metering-labels", "metering_labels", NOT_SUPPORTED),
    ("network flavors", NETWORK, "/v2.0/flavors", "flavors", NOT_SUPPORTED),
    ("balancer flavors", BALANCER, "/v2/lbaas/flavors", "flavors", NOT_SUPPORTED),
    (
        "balancer zones",
        BALANCER,
        "/v2/lbaas/availabilityzones",
        "availability_zones",
        "Here the zones of compute hosts serve instead.",
    ),
    ("projects' limits", IDENTITY, "/limits", "limits", "Set them again here."),
    ("metadata definitions", IMAGE, "/v2/metadefs/namespaces", "namespaces", "Load them again here."),
];

/// A note names at most so many things.
const NAMES_MAX: usize = 20;

fn note(what: &str, message: String) -> Finding {
    Finding { is_refusal: false, subject: what.to_owned(), message }
}

fn note_settings(what: &str, records: &[Value], remedy: &str) -> Finding {
    let name = |record| {
        ["name", "namespace", "id"].map(|key| field(record, key)).into_iter().find(|name| !name.is_empty())
    };
    let names = Vec::from_iter(records.iter().filter_map(name).take(NAMES_MAX)).join(", ");
    note(what, format!("The source has {}, and they do not come: {names}. {remedy}", records.len()))
}

async fn settings(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    // A source's policy may keep a setting from its administrator, and that must not stop the import.
    let read = async |&(what, service, path, key, remedy): &List| {
        Ok(match source.list(service, path, key).await {
            Ok(records) if records.is_empty() => None,
            Ok(records) => Some(note_settings(what, &records, remedy)),
            Err(e) => Some(note(what, format!("They do not come, and cannot be listed: {e:#}"))),
        })
    };
    plan.findings.extend(each("reading settings", SETTINGS, read).await?.into_iter().flatten());

    let rules =
        source.pages(NETWORK, "/v2.0/default-security-group-rules", "default_security_group_rules").await?;
    if let Some(rules) = rules.filter(|rules| !are_usual_default_rules(rules)) {
        let remedy =
            "New security groups get this cloud's default rules, which may allow more. Set them again here.";
        plan.findings.push(note_settings("default security group rules", &rules, remedy));
    }
    Ok(())
}

fn catalog(source: &Source, plan: &mut Plan) {
    let known = [
        IDENTITY.0,
        IMAGE.0,
        NETWORK.0,
        BALANCER.0,
        VOLUME.0,
        COMPUTE.0,
        &["placement", "volumev2", "volume"],
    ];
    for kind in source.services().filter(|kind| known.iter().all(|kinds| !kinds.contains(kind))) {
        let remedy = match kind {
            "key-manager" => "Its secrets do not come. Store them again in this cloud's own key manager.",
            _ => "Nothing of it comes. To keep it, add it to this cloud's catalog.",
        };
        plan.findings.push(Finding::new(false, "service", &json!({"name": kind}), remedy));
    }

    for (kind, region) in &source.unused_endpoints {
        let cause = if source.region.as_ref() == Some(region) { "that interface" } else { "that region" };
        let message = format!(
            "Nothing of it comes from the region {region}, since clouds.yaml does not name {cause}. To keep it, add \
             its endpoints to this cloud's catalog."
        );
        plan.findings.push(Finding::new(false, "service", &json!({"name": kind}), message));
    }
}

/// Adds the findings to a plan that has the source's ports and routers.
pub async fn name_all(source: &Source, plan: &mut Plan) -> anyhow::Result<()> {
    let read = async |&(what, service, path, key, remedy): &List| {
        let records = source.list(service, path, key).await?;
        Ok(Vec::from_iter(records.iter().map(|record| Finding::new(true, what, record, remedy))))
    };
    plan.findings.extend(each("reading what stays", RESOURCES, read).await?.into_iter().flatten());

    close_firewalled(plan, &source.list(NETWORK, "/v2.0/fwaas/firewall_groups", "firewall_groups").await?);
    settings(source, plan).await?;
    catalog(source, plan);
    Ok(())
}
