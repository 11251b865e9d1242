//! [`Search`]: one search for names, addresses, tags and ids, in all that the user's token can list.

use super::Extension;
use super::access::{FLOATING, KEYS};
use super::item::{Item, all, name_or_id};
use super::networks::{NETWORKS, ROUTERS};
use super::resource::Outcome;
use super::servers::SERVERS;
use super::session::Session;
use crate::format::{count, escape};
use crate::{Block, Cell, Column, Html, Page, Row, Table, Tone, Visit};
use askama::Template;
use cloud_api::balancer::Balancer;
use cloud_api::compute::keypairs::KeyPairSummary;
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::groups::Group;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::routers::Router;
use cloud_api::network::subnets::Subnet;
use cloud_api::volume::backups::Backup;
use cloud_api::volume::snapshots::Snapshot;
use cloud_api::volume::volumes::Volume;
use http_core::Fault;

pub const URL: &str = "/dashboard/search";
const RESULTS_MAX: usize = 200;
/// A shorter part of an id would match by chance.
const ID_PREFIX_MIN: usize = 8;

/// What an item can be found by beside its name: a label such as `Tag`, and a text.
pub type Term = (&'static str, String);

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<form role="search" class="search" aria-label="This search"><input type="search" name="q" value="{{ text }}" dir="auto" placeholder="A name, an address, a tag or an ID" aria-label="Search for" autofocus><button class="button primary">Search</button></form>"#
)]
struct SearchForm<'a> {
    text: &'a str,
}

struct Hit {
    /// Its name or one of its terms is the whole text.
    is_exact: bool,
    row: Row,
}

/// The text, and what has been found so far.
pub struct Search {
    /// In lower case.
    text: String,
    hits: Vec<Hit>,
}

fn tags(tags: &[String]) -> Vec<Term> {
    tags.iter().map(|tag| ("Tag", tag.clone())).collect()
}

impl Search {
    /// Adds an item, if it matches. `link` has its name.
    pub fn consider(&mut self, kind: &str, link: Cell, id: &str, mut terms: Vec<Term>) {
        let name = link.plain().to_lowercase();
        terms.retain(|(_, term)| term.to_lowercase().contains(&self.text));
        if self.text.len() >= ID_PREFIX_MIN && id.starts_with(&self.text) && id != name {
            terms.push(("ID", id.to_owned()));
        }
        if terms.is_empty() && !name.contains(&self.text) {
            return;
        }

        let is_exact = name == self.text || terms.iter().any(|(_, term)| term.to_lowercase() == self.text);
        let matches =
            Cell::list(terms.iter().map(|(label, term)| Cell::text(format!("{label} {term:.100}"))));
        self.hits.push(Hit { is_exact, row: Row::new(id, [link, Cell::text(kind), matches]) });
    }

    /// The addresses, tags and notes of a server.
    pub fn terms_of(server: &Server) -> Vec<Term> {
        let mut terms = tags(&server.tags);
        terms.extend(server.addresses.values().flatten().map(|address| ("Address", address.addr.clone())));
        terms.extend(server.description.clone().map(|notes| ("Notes", notes)));
        terms
    }

    fn consider_all<T: Item>(&mut self, kind: &str, items: &[T], terms: impl Fn(&T) -> Vec<Term>) {
        for item in items {
            self.consider(kind, T::resource().link(item), item.key(), terms(item));
        }
    }

    async fn compute(&mut self, s: &Session, ports: &[Port]) -> Result<(), Fault> {
        // Only few ports can match, so the servers need no index of them.
        let ports = Vec::from_iter(ports.iter().filter(|port| port.mac_address.contains(&self.text)));
        self.consider_all("Server", &all::<Server>(s).await?, |server| {
            let own = ports.iter().filter(|port| port.device_id == server.id.as_str());
            let macs = own.map(|port| ("MAC address", port.mac_address.clone()));
            Search::terms_of(server).into_iter().chain(macs).collect()
        });
        self.consider_all("Image", &all::<Image>(s).await?, |image| tags(&image.tags));

        // Keys and floating IPs have no pages of their own.
        for key in all::<KeyPairSummary>(s).await? {
            let link = Cell::link(&key.name, format!("{}?q={}", KEYS.url, escape(&key.name)));
            self.consider("Key", link, "", Vec::new());
        }
        Ok(())
    }

    async fn disks(&mut self, s: &Session) -> Result<(), Fault> {
        self.consider_all("Volume", &all::<Volume>(s).await?, |_| Vec::new());
        self.consider_all("Snapshot", &all::<Snapshot>(s).await?, |_| Vec::new());
        self.consider_all("Cinder backup", &all::<Backup>(s).await?, |_| Vec::new());
        Ok(())
    }

    async fn network(&mut self, s: &Session, ports: &[Port]) -> Result<(), Fault> {
        let networks = all::<Network>(s).await?;
        self.consider_all("Network", &networks, |network| tags(&network.standard.tags));
        for subnet in s.api.list::<Subnet>(&[]).await? {
            if networks.iter().any(|network| network.id == subnet.network_id) {
                let link =
                    Cell::link(name_or_id(&subnet.name, &subnet.cidr), NETWORKS.url_of(&subnet.network_id));
                let terms = [tags(&subnet.standard.tags), vec![("Range", subnet.cidr)]].concat();
                self.consider("Subnet", link, &subnet.id, terms);
            }
        }

        self.consider_all("Router", &all::<Router>(s).await?, |router| tags(&router.standard.tags));
        self.consider_all("Security group", &all::<Group>(s).await?, |group| tags(&group.standard.tags));
        for address in all::<FloatingIp>(s).await? {
            let link = Cell::link(address.name(), format!("{}?q={}", FLOATING.url, escape(&address.name())));
            self.consider("Floating IP", link, &address.id, tags(&address.standard.tags));
        }

        // A server and a load balancer show the addresses of their ports themselves.
        let balancers = all::<Balancer>(s).await?;
        self.consider_all("Load balancer", &balancers, |balancer| {
            [tags(&balancer.standard.tags), vec![("Address", balancer.vip_address.clone())]].concat()
        });
        for port in
            ports.iter().filter(|port| balancers.iter().all(|balancer| balancer.vip_port_id != port.id))
        {
            self.consider_port(port);
        }
        Ok(())
    }

    fn consider_port(&mut self, port: &Port) {
        let mut terms = tags(&port.standard.tags);
        let url = if port.device_owner.starts_with("compute:") {
            SERVERS.url_of(&port.device_id)
        } else {
            terms.extend(port.fixed_ips.iter().map(|fixed| ("Address", fixed.ip_address.to_string())));
            terms.push(("MAC address", port.mac_address.clone()));
            match port.device_owner.starts_with("network:router") {
                true => ROUTERS.url_of(&port.device_id),
                false => NETWORKS.url_of(&port.network_id),
            }
        };
        self.consider("Port", Cell::link(name_or_id(&port.name, "Unnamed port"), url), &port.id, terms);
    }
}

pub async fn page(s: &Session, visit: &Visit, extension: Option<&dyn Extension>) -> Outcome {
    let text = visit.value("q").trim();
    let mut page = Page::new("Search").with(Html::of(&SearchForm { text }));
    if text.is_empty() {
        return Ok(page.into());
    }

    let mut search = Search { text: text.to_lowercase(), hits: Vec::new() };
    let ports = s.api.list::<Port>(&[("project_id", s.project_id())]).await.map_err(Fault::from);
    let known = ports.as_deref().unwrap_or_default();
    let mut outcomes =
        vec![search.compute(s, known).await, search.disks(s).await, search.network(s, known).await];
    if let Some(extension) = extension {
        outcomes.push(extension.search(s, &mut search).await);
    }

    // One service that refuses must not hide what the others have.
    if let Some(fault) = outcomes.into_iter().find_map(Result::err).or(ports.err()) {
        page =
            page.with(Block::Notice(Tone::Warn, format!("Not everything was searched. {}", fault.message)));
    }

    let mut hits = search.hits;
    hits.sort_by_key(|hit| !hit.is_exact);
    if hits.len() > RESULTS_MAX {
        let text = format!("These are the first {RESULTS_MAX} of {} results.", count(hits.len() as u64));
        page = page.with(Block::Text(text));
    }

    let columns = ["Name", "Kind", "Match"].map(|name| Column(name, ""));
    let rows = hits.into_iter().take(RESULTS_MAX).map(|hit| hit.row);
    Ok(page
        .with(Table::new("results", &columns, rows).empty("Nothing has this name, address, tag or ID."))
        .into())
}
