//! Versions, providers, and the lists that are always empty.

use crate::kind::invalid;
use crate::lists;
use cloud_api::balancer as api;
use cloud_api::network::{Page, Resource};
use cloud_api::{Link, Relation, Success};
use cloud_state::{Ctx, Halt, State, list};
use http_core::{Cut, Fault, Paging};

/// 2.22 brought PROXYV2. Clients choose their features by the last version of the list.
const NEWEST: u16 = 22;
/// Clients expect of both that members see the balancer's address. The first is the default.
const PROVIDERS: [&str; 2] = ["amphora", "octavia"];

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
    let item =
        |name: &str| api::Provider { name: name.into(), description: "nftables and HAProxy".into() }.json();
    Ok(lists::page(ctx, list::cut(names.map(item), paging.limit), "name"))
}

pub fn none<V: Resource>(ctx: &Ctx<'_>, _: &State) -> Result<Success<Page<V>>, Halt> {
    Ok(lists::page(ctx, Cut { items: Vec::new(), more: false }, "id"))
}
