//! Versions, providers, zones, and the lists that are always empty.

use crate::kind::invalid;
use crate::lists;
use cloud_api::balancer as api;
use cloud_api::network::{Page, Resource};
use cloud_api::{Link, Relation, Success};
use cloud_state::{Ctx, Halt, State, list};
use http_core::{Cut, Fault, Paging};
use std::collections::BTreeSet;

/// 2.22 brought PROXYV2. Clients choose their features by the last version of the list.
const NEWEST: u16 = 22;
/// Names for the one implementation, in the order of their list. The first is the default.
const PROVIDERS: [&str; 4] = ["amphora", "amphorav2", "octavia", "ovn"];
/// Members see the balancer's address, which users of `ovn` do not expect.
const DESCRIPTION: &str = "nftables and HAProxy with source NAT";

pub fn versions(ctx: &Ctx<'_>, _: &State) -> Result<Success<api::Versions>, Halt> {
    let version = |minor| api::Version {
        id: format!("v2.{minor}"),
        status: if minor == NEWEST { "CURRENT" } else { "SUPPORTED" }.to_owned(),
        updated: "2020-09-04T00:00:00Z".to_owned(),
        links: vec![Link { rel: Relation::Itself, href: format!("{}/v2", ctx.root) }],
    };
    Ok(Success::new(api::Versions { versions: (0..=NEWEST).map(version).collect() }))
}

/// The provider of a new balancer.
pub fn provider(named: Option<&str>) -> Result<String, Fault> {
    match named.filter(|name| !name.is_empty()).unwrap_or(PROVIDERS[0]) {
        name if PROVIDERS.contains(&name) => Ok(name.to_owned()),
        name => Err(invalid(format!("Provider '{name}' is not enabled. Use 'amphora'."))),
    }
}

pub fn providers(ctx: &Ctx<'_>, _: &State) -> Result<Success<Page<api::Provider>>, Halt> {
    let paging = Paging::of(ctx.request, lists::PAGE_MAX)?;
    let names = PROVIDERS.into_iter().filter(|name| paging.marker.as_deref() < Some(name));
    let item = |name: &str| api::Provider { name: name.into(), description: DESCRIPTION.into() }.json();
    Ok(lists::page(ctx, list::cut(names.map(item), paging.limit), "name"))
}

fn zone_names(state: &State) -> BTreeSet<&str> {
    state.compute.hosts.iter().map(|host| cloud_network::host_zone(state, &host.name)).collect()
}

/// Refuses a zone that has no compute host.
pub fn check_zone(state: &State, zone: &str) -> Result<(), Fault> {
    if zone_names(state).contains(zone) {
        return Ok(());
    }
    Err(invalid(format!("Invalid availability zone '{zone}': no compute host is in it.")))
}

pub fn zones(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::Zone>>, Halt> {
    let paging = Paging::of(ctx.request, lists::PAGE_MAX)?;
    let wanted = ctx.request.query("name");
    let is_listed = |name: &&str| {
        paging.marker.as_deref() < Some(*name) && wanted.as_deref().is_none_or(|wanted| wanted == *name)
    };

    let item = |name: &str| {
        let description = String::new();
        api::Zone { name: name.into(), description, enabled: true, availability_zone_profile_id: () }.json()
    };
    let items = zone_names(state).into_iter().filter(is_listed).map(item);
    Ok(lists::page(ctx, list::cut(items, paging.limit), "name"))
}

pub fn none<V: Resource>(ctx: &Ctx<'_>, _: &State) -> Result<Success<Page<V>>, Halt> {
    Ok(lists::page(ctx, Cut { items: Vec::new(), more: false }, "id"))
}
