//! The list of networks, under their picture.
//!
//! Each network is a horizontal line, the external ones first. Its servers hang below it. A router is a
//! vertical line at the left, with a dot on each of its networks.

use super::item::{Item, all, get, tone};
use super::lan;
use super::networks::{self, NETWORKS};
use super::resource::Outcome;
use super::session::Session;
use crate::{Action, Html, ListQuery, Visit};
use askama::Template;
use cloud_api::compute::servers::Server;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::routers::Router;
use cloud_api::network::subnets::Subnet;
use http_core::Fault;

const NETWORKS_MAX: usize = 8;
const ROUTERS_MAX: usize = 3;
/// Servers of one network.
const SERVERS_MAX: usize = 5;
/// Characters of a name that fit into a box.
const LABEL_MAX: usize = 15;
/// Distances, in pixels.
const COLUMN: usize = 156;
const BAND: usize = 112;
const MARGIN: usize = 16;

struct Bus {
    y: usize,
    url: String,
    name: String,
    detail: String,
    class: &'static str,
}

/// A server or a router. `x` is the middle of its box, and `buses` has the `y` of each of its networks.
struct Node {
    x: usize,
    y: usize,
    buses: Vec<usize>,
    url: String,
    name: String,
    detail: String,
    class: &'static str,
}

impl Node {
    fn new<T: Item>(item: &T, status: &str, column: usize, buses: Vec<usize>, detail: &str) -> Node {
        Node {
            x: MARGIN + column * COLUMN + COLUMN / 2,
            y: buses.iter().min().map_or(0, |y| y + 18),
            buses,
            url: T::resource().url_of(item.key()),
            name: shorten(&item.name(), LABEL_MAX),
            detail: shorten(detail, LABEL_MAX + 3),
            class: tone(status).class(),
        }
    }
}

#[derive(Template)]
#[template(path = "topology.html")]
struct Picture {
    width: usize,
    height: usize,
    /// Where the networks' names begin: right of the routers' lines.
    label_x: usize,
    buses: Vec<Bus>,
    nodes: Vec<Node>,
    is_partial: bool,
}

fn shorten(text: &str, max: usize) -> String {
    match text.chars().count() > max {
        true => text.chars().take(max - 1).chain(['…']).collect(),
        false => text.to_owned(),
    }
}

async fn picture(s: &Session, mut shown: Vec<Network>) -> Result<Picture, Fault> {
    let routers = all::<Router>(s).await?;
    let mut is_partial = shown.len() > NETWORKS_MAX || routers.len() > ROUTERS_MAX;
    shown.sort_by_key(|network| (!network.external, network.standard.project_id != s.project_id()));
    shown.truncate(NETWORKS_MAX);
    let y_of = |id: &str| shown.iter().position(|network| network.key() == id).map(|at| 36 + at * BAND);

    let mut nodes = Vec::new();
    for router in routers.iter().take(ROUTERS_MAX) {
        let ports = networks::interfaces(s, router).await?;
        let gateway = router.external_gateway_info.as_ref().map(|gateway| gateway.network_id.as_str());
        let joined = ports.iter().map(|port| port.network_id.as_str()).chain(gateway);
        let buses: Vec<usize> = joined.filter_map(y_of).collect();
        if !buses.is_empty() {
            nodes.push(Node::new(router, router.status.as_str(), nodes.len(), buses, "Router"));
        }
    }

    let first_column = nodes.len();
    let ports_max = (4 * SERVERS_MAX).to_string();
    let mut buses = Vec::new();
    for network in &shown {
        let y = y_of(&network.id).unwrap_or(0);
        let of_network = ("network_id", network.key());

        let query = [of_network, ("project_id", s.project_id()), ("limit", ports_max.as_str())];
        let mut ports = s.api.list::<Port>(&query).await?;
        ports.retain(|port| port.device_owner.starts_with("compute:"));
        is_partial |= ports.len() > SERVERS_MAX;
        for (n, port) in ports.iter().take(SERVERS_MAX).enumerate() {
            if let Ok(server) = get::<Server>(s, &port.device_id).await {
                let address = networks::address_of(port);
                nodes.push(Node::new(&server, server.status.as_str(), first_column + n, vec![y], &address));
            }
        }

        let subnets = s.api.list::<Subnet>(&[of_network, ("limit", "3")]).await?;
        let mut details: Vec<&str> = subnets.iter().map(|subnet| subnet.cidr.as_str()).collect();
        details.extend(network.external.then_some("external"));
        buses.push(Bus {
            y,
            url: NETWORKS.url_of(&network.id),
            name: shorten(&network.name(), 2 * LABEL_MAX),
            detail: details.join(" · "),
            class: if network.external { "idle" } else { "" },
        });
    }

    let width =
        nodes.iter().map(|node| node.x + COLUMN / 2).fold((first_column + 3) * COLUMN, usize::max) + MARGIN;
    Ok(Picture {
        width,
        height: shown.len() * BAND,
        label_x: MARGIN + first_column * COLUMN + 6,
        buses,
        nodes,
        is_partial,
    })
}

pub async fn page(s: &Session, visit: &Visit) -> Outcome {
    let search = ListQuery::of(visit).search.to_lowercase();
    let mut found = all::<Network>(s).await?;
    found.retain(|network| network.name().to_lowercase().contains(&search));

    let mut page = NETWORKS.list_page();
    if s.is_admin {
        page = page.action(Action::link(lan::TITLE, NETWORKS.url_of("lan")));
    }
    if !found.is_empty() {
        page = page.with(Html::of(&picture(s, found).await?));
    }
    Ok(page.with(NETWORKS.list_table(s, visit).await?).into())
}
