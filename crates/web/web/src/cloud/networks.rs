//! Networks with their subnets and ports, and routers.

use super::item::{Calls, Item, all, badge, choices, get, name_or_id};
use super::resource::{Listing, Operation, Outcome, Resource, name_field, no_page, submit};
use super::session::Session;
use crate::format::{escape, humanize};
use crate::{Block, Cell, Column, Field, Form, PAGE_ROWS, Row, Section, Table, Visit};
use cloud_api::IdOf;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_api::network::routers::Router;
use cloud_api::network::subnets::Subnet;
use cloud_client::{RouterInterface, SubnetSpec};
use http_core::Fault;

pub static NETWORKS: Resource = Resource {
    title: "Networks",
    noun: ("network", "networks"),
    url: "/dashboard/networks",
    calls: Calls::of::<Network>(),
    listing: Listing::Visible,
    columns: &[
        Column("Name", "name"),
        Column("Status", "status"),
        Column("Reach", "reach"),
        Column("Subnets", "subnets"),
    ],
    create: "Create network",
    empty: "No networks yet. Create one for your servers.",
    operations: &[Operation::delete("Its subnets go with it. It must have no servers or routers.")],
};

pub static ROUTERS: Resource = Resource {
    title: "Routers",
    noun: ("router", "routers"),
    url: "/dashboard/routers",
    calls: Calls::of::<Router>(),
    listing: Listing::Own,
    columns: &[Column("Name", "name"), Column("Status", "status"), Column("External address", "address")],
    create: "Create router",
    empty: "No routers yet. Create one to join networks with each other and with the outside.",
    operations: &[Operation::delete("Its subnets must be disconnected first.")],
};

impl Item for Network {
    fn resource() -> &'static Resource {
        &NETWORKS
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        name_or_id(&self.name, &self.id)
    }

    fn status(&self) -> Option<Cell> {
        Some(badge(&self.status))
    }

    fn row(&self) -> Row {
        let subnets = Cell::number(self.subnets.len() as u64);
        Row::new(&self.id, [NETWORKS.link(self), badge(&self.status), Cell::text(reach(self)), subnets])
    }

    /// The API shows an administrator the private networks of all projects.
    fn is_listed(&self, s: &Session) -> bool {
        self.standard.project_id == s.project_id() || self.external || self.shared
    }
}

impl Item for Router {
    fn resource() -> &'static Resource {
        &ROUTERS
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        name_or_id(&self.name, &self.id)
    }

    fn status(&self) -> Option<Cell> {
        Some(badge(self.status.as_str()))
    }

    fn row(&self) -> Row {
        Row::new(&self.id, [ROUTERS.link(self), badge(self.status.as_str()), external_address(self)])
    }
}

fn reach(network: &Network) -> &'static str {
    match (network.external, network.shared) {
        (true, _) => "External",
        (_, true) => "Shared",
        _ => "Private",
    }
}

fn external_address(router: &Router) -> Cell {
    let addresses = router.external_gateway_info.iter().flat_map(|gateway| &gateway.external_fixed_ips);
    Cell::list(addresses.map(|address| Cell::code(address.ip_address.to_string())))
}

pub async fn external(s: &Session) -> Result<Vec<Network>, Fault> {
    Ok(s.api.list::<Network>(&[("router:external", "true")]).await?)
}

/// A port's first address.
pub fn address_of(port: &Port) -> String {
    port.fixed_ips.first().map(|fixed| fixed.ip_address.to_string()).unwrap_or_default()
}

/// The URL of the server, router or balancer that has a port, and which of them it is.
fn device_of(port: &Port) -> Cell {
    let owner = port.device_owner.as_str();
    let id = escape(&port.device_id);
    match owner.split_once(':') {
        Some(("compute", _)) => Cell::link("Server", format!("/dashboard/servers/{id}")),
        Some((_, "load_balancer")) => Cell::link("Load balancer", format!("/dashboard/balancers/{id}")),
        Some((_, role)) if role.contains("router") => Cell::link("Router", format!("{}/{id}", ROUTERS.url)),
        other => Cell::text(humanize(other.map_or(owner, |(_, role)| role))),
    }
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["networks", "new"] => create_network(s, visit).await,
        ["networks", rest @ ..] if NETWORKS.has(rest) => NETWORKS.serve(s, visit, rest).await,
        ["networks", id, form @ ..] => route_network(s, visit, &get::<Network>(s, id).await?, form).await,
        ["routers", "new"] => create_router(s, visit).await,
        ["routers", rest @ ..] if ROUTERS.has(rest) => ROUTERS.serve(s, visit, rest).await,
        ["routers", id, form @ ..] => route_router(s, visit, &get::<Router>(s, id).await?, form).await,
        _ => Err(no_page()),
    }
}

async fn route_network(s: &Session, visit: &Visit, network: &Network, form: &[&str]) -> Outcome {
    match form {
        [] => show_network(s, network).await,
        ["rename"] => NETWORKS.rename(s, visit, network, &network.name).await,
        ["subnet"] => {
            let (page, form) = NETWORKS.item_form(visit, network, "Add subnet", subnet_fields());
            submit(page, form, async |f| add_subnet(s, &subnet_of(&network.id, f)).await).await
        }
        ["subnet", subnet] => delete_subnet(s, visit, network, &(*subnet).into()).await,
        ["port", port] => delete_port(s, visit, network, &(*port).into()).await,
        _ => Err(no_page()),
    }
}

async fn route_router(s: &Session, visit: &Visit, router: &Router, form: &[&str]) -> Outcome {
    match form {
        [] => show_router(s, router).await,
        ["rename"] => ROUTERS.rename(s, visit, router, &router.name).await,
        ["connect"] => connect(s, visit, router).await,
        ["disconnect", port] => disconnect(s, visit, router, &(*port).into()).await,
        _ => Err(no_page()),
    }
}

pub fn name_servers_field() -> Field {
    Field::text("dns", "Name servers")
        .optional()
        .hint("Addresses, with spaces between.")
        .about(&["nameserver"])
}

fn subnet_fields() -> [Field; 2] {
    let range = Field::text("cidr", "Address range").value("10.0.0.0/24");
    [range.hint("IPv4 or IPv6. Servers get theirs by DHCP."), name_servers_field()]
}

/// The subnet that a form's fields `cidr` and `dns` describe.
pub fn subnet_of<'f>(network: &IdOf<Network>, f: &'f Form) -> SubnetSpec<'f> {
    let servers = f.get("dns").split([' ', ',']).filter(|server| !server.is_empty());
    SubnetSpec {
        network: network.clone(),
        cidr: f.get("cidr"),
        dns_nameservers: servers.map(str::to_owned).collect(),
        ..SubnetSpec::default()
    }
}

async fn add_subnet(s: &Session, subnet: &SubnetSpec<'_>) -> Result<String, Fault> {
    s.api.create_subnet(subnet).await?;
    Ok(NETWORKS.url_of(&subnet.network))
}

/// Gives a new network its first subnet, and returns the URL of its page.
pub async fn complete(s: &Session, subnet: &SubnetSpec<'_>) -> Result<String, Fault> {
    let added = add_subnet(s, subnet).await;
    if added.is_err() {
        // The next attempt makes a new network. If this one stays, the list shows it without a subnet.
        let _ = s.api.delete(&subnet.network).await;
    }
    added
}

async fn create_network(s: &Session, visit: &Visit) -> Outcome {
    let (page, form) =
        NETWORKS.create_form(visit, [name_field().about(&["for name"])].into_iter().chain(subnet_fields()));
    submit(page, form, async |f| {
        let network = s.api.create_network(f.get("name")).await?;
        complete(s, &subnet_of(&network, f)).await
    })
    .await
}

/// Where a network is on the site's wires. Only administrators are told.
fn wire(network: &Network) -> Option<String> {
    let provider = network.provider.as_ref()?;
    let physical = provider.physical_network.as_ref()?;
    Some(match provider.segmentation_id {
        Some(id) => format!("{physical}, VLAN {id}"),
        None => format!("{physical}, untagged"),
    })
}

async fn delete_subnet(s: &Session, visit: &Visit, network: &Network, id: &IdOf<Subnet>) -> Outcome {
    let range = Cell::code(s.api.show(id).await?.cidr);
    let (page, form) = NETWORKS.item_form(visit, network, "Delete subnet", []);
    submit(page, form.confirm("None of its addresses may be in use.", vec![range]).danger(), async |_| {
        s.api.delete(id).await?;
        Ok(NETWORKS.url_of(&network.id))
    })
    .await
}

/// True for a port that only holds its addresses, as that of a deleted server from an import does.
fn is_unused(port: &Port) -> bool {
    port.device_id.is_empty() && port.device_owner.is_empty()
}

async fn delete_port(s: &Session, visit: &Visit, network: &Network, id: &IdOf<Port>) -> Outcome {
    let port = s.api.show(id).await?;
    if !is_unused(&port) {
        return Err(Fault::conflict("This port is in use."));
    }

    let addresses = Cell::list([Cell::code(address_of(&port)), Cell::code(&port.mac_address)]);
    let (page, form) = NETWORKS.item_form(visit, network, "Delete port", []);
    let warning = "No server has this port. Its addresses become free for others. A floating IP that leads to it is \
                   disconnected, and its port forwardings are deleted.";
    submit(page, form.confirm(warning, vec![addresses]).danger(), async |_| {
        s.api.delete(id).await?;
        Ok(NETWORKS.url_of(&network.id))
    })
    .await
}

async fn show_network(s: &Session, network: &Network) -> Outcome {
    let subnet = |subnet: &Subnet| {
        let gateway = subnet.gateway_ip.map(|address| address.to_string()).unwrap_or_default();
        let servers = subnet.dns_nameservers.iter().map(|address| Cell::code(address.to_string()));
        let row = Row::new(&subnet.id, [Cell::code(&subnet.cidr), Cell::code(gateway), Cell::list(servers)]);

        let delete = NETWORKS.form_button("Delete", network, &format!("subnet/{}", escape(&subnet.id)));
        if s.may_change(&subnet.standard.project_id) { row.action(delete.danger()) } else { row }
    };
    let port = |port: &Port| {
        let cells = [
            Cell::code(address_of(port)),
            badge(port.status.as_str()),
            device_of(port),
            Cell::code(&port.mac_address),
        ];
        let row = Row::new(&port.id, cells);

        let delete = NETWORKS.form_button("Delete", network, &format!("port/{}", escape(&port.id)));
        let is_deletable = is_unused(port) && s.may_change(&port.standard.project_id);
        if is_deletable { row.action(delete.danger()) } else { row }
    };

    let limit = PAGE_ROWS.to_string();
    let query = [("network_id", network.key()), ("limit", limit.as_str())];
    let subnets = s.api.list::<Subnet>(&query).await?;
    let ports = s.api.list::<Port>(&query).await?;

    let title =
        if ports.len() < PAGE_ROWS { "Ports".to_owned() } else { format!("The first {PAGE_ROWS} ports") };
    let columns = ["Range", "Gateway", "Name servers"].map(|c| Column(c, ""));
    let mut table = Table::new("subnets", &columns, subnets.iter().map(subnet));
    let is_changeable = s.may_change(&network.standard.project_id);
    // An external network names its subnets to all projects, but shows them only if it is shared.
    if !is_changeable && !network.subnets.is_empty() {
        table = table.empty("Its subnets are hidden: the network belongs to another project.");
    }
    let ports = Table::new(
        "ports",
        &["Address", "Status", "Used by", "MAC"].map(|c| Column(c, "")),
        ports.iter().map(port),
    );
    let mut facts = vec![("Reach", Cell::text(reach(network)))];
    facts.extend(wire(network).map(|wire| ("Physical network", Cell::text(wire))));
    facts.extend([("MTU", Cell::text(network.mtu.to_string())), ("ID", Cell::code(&network.id))]);
    let mut page = NETWORKS.item_page(network).with(Block::Facts(facts));
    let mut subnets = Section::new("Subnets").with(table);
    if is_changeable {
        let rename = NETWORKS.form_button("Rename", network, "rename");
        page = page.menu([rename, NETWORKS.delete_button(&network.id)]);
        subnets = subnets.action(NETWORKS.form_button("Add subnet", network, "subnet"));
    }
    Ok(page.with(subnets).with(Section::new(title).with(ports)).into())
}

async fn create_router(s: &Session, visit: &Visit) -> Outcome {
    let external = external(s).await?;
    let gateway = Field::select("network", "Gateway to", choices(&external)).optional();
    let (page, form) =
        ROUTERS.create_form(visit, [name_field(), gateway.value(external.first().map_or("", Item::key))]);
    submit(page, form, async |f| {
        let gateway = f.given("network").map(IdOf::from);
        let id = s.api.create_router(f.get("name"), gateway.as_ref()).await?;
        Ok(ROUTERS.url_of(&id))
    })
    .await
}

/// A router's ports, without its gateway.
pub async fn interfaces(s: &Session, router: &Router) -> Result<Vec<Port>, Fault> {
    let mut ports = s.api.list::<Port>(&[("device_id", router.key())]).await?;
    ports.retain(|port| port.device_owner.contains("interface"));
    Ok(ports)
}

async fn show_router(s: &Session, router: &Router) -> Outcome {
    let mut rows = Vec::new();
    for port in interfaces(s, router).await? {
        let cells = [NETWORKS.link_to(s, &port.network_id).await, Cell::code(address_of(&port))];
        let disconnect =
            ROUTERS.form_button("Disconnect", router, &format!("disconnect/{}", escape(&port.id)));
        rows.push(Row::new(&port.id, cells).action(disconnect));
    }
    let table = Table::new("subnets", &[Column("Network", ""), Column("Address", "")], rows);

    let gateway = router.external_gateway_info.as_ref().map_or("", |gateway| &gateway.network_id);
    let facts = vec![
        ("Gateway to", NETWORKS.link_to(s, gateway).await),
        ("External address", external_address(router)),
        ("ID", Cell::code(&router.id)),
    ];
    let page = ROUTERS
        .item_page(router)
        .menu([ROUTERS.form_button("Rename", router, "rename"), ROUTERS.delete_button(&router.id)])
        .with(Block::Facts(facts))
        .with(
            Section::new("Subnets")
                .action(ROUTERS.form_button("Connect subnet", router, "connect"))
                .with(table),
        );
    Ok(page.into())
}

/// The project's subnets, for a field.
pub async fn subnet_choices(s: &Session) -> Result<Vec<(String, String)>, Fault> {
    let networks = all::<Network>(s).await?;
    let subnets = s.api.list::<Subnet>(&[("project_id", s.project_id())]).await?;

    let label = |subnet: &Subnet| {
        let network = networks.iter().find(|network| network.id == subnet.network_id);
        format!("{} of {}", subnet.cidr, network.map_or(subnet.network_id.to_string(), Item::name))
    };
    Ok(subnets.iter().map(|subnet| (subnet.id.to_string(), label(subnet))).collect())
}

async fn connect(s: &Session, visit: &Visit, router: &Router) -> Outcome {
    let field = Field::select("subnet", "Subnet", subnet_choices(s).await?);
    let (page, form) = ROUTERS.item_form(visit, router, "Connect subnet", [field]);
    submit(page, form, async |f| {
        s.api.add_router_interface(&router.id, RouterInterface::Subnet(&f.get("subnet").into())).await?;
        Ok(ROUTERS.url_of(&router.id))
    })
    .await
}

async fn disconnect(s: &Session, visit: &Visit, router: &Router, port: &IdOf<Port>) -> Outcome {
    let address = Cell::code(address_of(&s.api.show(port).await?));
    let (page, form) = ROUTERS.item_form(visit, router, "Disconnect subnet", []);
    let form = form.confirm("The subnet's servers lose this gateway.", vec![address]);
    submit(page, form, async |_| {
        s.api.remove_router_interface(&router.id, RouterInterface::Port(port)).await?;
        Ok(ROUTERS.url_of(&router.id))
    })
    .await
}
