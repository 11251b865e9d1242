//! The list of networks, under their picture.
//!
//! Each network is a horizontal line, the external ones first. Its servers hang below it. A router is a
//! vertical line at the left, with a dot on each of its networks.

use super::json::Json;
use super::networks::{self, NETWORKS, ROUTERS};
use super::resource::{Outcome, Resource, tone};
use super::servers::SERVERS;
use super::session::Session;
use crate::format::escape;
use crate::{Html, ListQuery, Visit};
use askama::Template;
use http_core::Fault;
use serde_json::Value;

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
    fn new(resource: &Resource, item: &Value, column: usize, buses: Vec<usize>, detail: &str) -> Node {
        Node {
            x: MARGIN + column * COLUMN + COLUMN / 2,
            y: buses.iter().min().map_or(0, |y| y + 18),
            buses,
            url: resource.url_of(item.id()),
            name: shorten(item.name(), LABEL_MAX),
            detail: shorten(detail, LABEL_MAX + 3),
            class: tone(item.text("status")).class(),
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

async fn picture(s: &Session, mut all: Vec<Value>) -> Result<Picture, Fault> {
    let routers = ROUTERS.all(s).await?;
    let mut is_partial = all.len() > NETWORKS_MAX || routers.len() > ROUTERS_MAX;
    all.sort_by_key(|network| {
        (network["router:external"] != true, network.text("project_id") != s.project_id)
    });
    all.truncate(NETWORKS_MAX);
    let y_of = |id: &str| all.iter().position(|network| network.id() == id).map(|at| 36 + at * BAND);
    let (mut buses, mut nodes) = (Vec::new(), Vec::new());
    for router in routers.iter().take(ROUTERS_MAX) {
        let ports = networks::interfaces(s, router).await?;
        let joined = ports.iter().chain([&router["external_gateway_info"]]);
        let buses: Vec<usize> = joined.filter_map(|port| y_of(port.text("network_id"))).collect();
        if !buses.is_empty() {
            nodes.push(Node::new(&ROUTERS, router, nodes.len(), buses, "Router"));
        }
    }
    let first_column = nodes.len();
    for network in &all {
        let (y, of_network) =
            (y_of(network.id()).unwrap_or(0), format!("network_id={}", escape(network.id())));
        let ports =
            networks::ports(s, &format!("{of_network}&project_id={{project}}&limit={}", 4 * SERVERS_MAX))
                .await?;
        let ports: Vec<_> =
            ports.iter().filter(|port| port.text("device_owner").starts_with("compute:")).collect();
        is_partial |= ports.len() > SERVERS_MAX;
        for (n, port) in ports.into_iter().take(SERVERS_MAX).enumerate() {
            if let Ok(server) = SERVERS.get(s, port.text("device_id")).await {
                nodes.push(Node::new(
                    &SERVERS,
                    &server,
                    first_column + n,
                    vec![y],
                    networks::address_of(port),
                ));
            }
        }
        let subnets = networks::subnets(s, &format!("{of_network}&limit=3")).await?;
        let mut details: Vec<&str> = subnets.iter().map(|subnet| subnet.text("cidr")).collect();
        let is_external = network["router:external"] == true;
        details.extend(is_external.then_some("external"));
        let (url, name) = (NETWORKS.url_of(network.id()), shorten(network.name(), 2 * LABEL_MAX));
        buses.push(Bus {
            y,
            url,
            name,
            detail: details.join(" · "),
            class: if is_external { "idle" } else { "" },
        });
    }
    let width =
        nodes.iter().map(|node| node.x + COLUMN / 2).fold((first_column + 3) * COLUMN, usize::max) + MARGIN;
    Ok(Picture {
        width,
        height: all.len() * BAND,
        label_x: MARGIN + first_column * COLUMN + 6,
        buses,
        nodes,
        is_partial,
    })
}

pub async fn page(s: &Session, visit: &Visit) -> Outcome {
    let (mut page, mut all) = (NETWORKS.list_page(), NETWORKS.all(s).await?);
    let search = ListQuery::of(visit).search.to_lowercase();
    all.retain(|network| network.name().to_lowercase().contains(&search));
    if !all.is_empty() {
        page = page.with(Html::of(&picture(s, all).await?));
    }
    Ok(page.with(NETWORKS.list_table(s, visit).await?).into())
}
