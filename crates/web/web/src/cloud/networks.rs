//! Networks with their subnets and ports, and routers.

use super::json::Json;
use super::resource::{Listing, Operation, Outcome, Resource, choices, name_field, no_page, status, submit};
use super::session::Session;
use crate::format::{escape, words};
use crate::{Block, Cell, Column, Field, Form, PAGE_ROWS, Row, Section, Table, Visit};
use http_core::{Fault, Method};
use serde_json::{Value, json};

pub const PORTS: &str = "/network/v2.0/ports";
const SUBNETS: &str = "/network/v2.0/subnets";
/// The API shows an administrator the items of all projects.
pub const OWN: Listing = Listing::Here("project_id={project}&", |_, _| true);

pub static NETWORKS: Resource = Resource {
    title: "Networks",
    noun: ("network", "networks"),
    url: "/dashboard/networks",
    api: "/network/v2.0/networks",
    keys: ("network", "networks"),
    listing: Listing::Here("", |s, n| n.text("project_id") == s.project_id || reach(n) != "Private"),
    columns: &[
        Column("Name", "name"),
        Column("Status", "status"),
        Column("Reach", "reach"),
        Column("Subnets", "subnets"),
    ],
    row: |n| {
        let subnets = Cell::number(n.items("subnets").len() as u64);
        Row::new(n.id(), [NETWORKS.link(n), status(n), Cell::text(reach(n)), subnets])
    },
    create: "Create network",
    empty: "No networks yet. Create one for your servers.",
    operations: &[Operation::delete("Its subnets go with it. It must have no servers or routers.")],
};

pub static ROUTERS: Resource = Resource {
    title: "Routers",
    noun: ("router", "routers"),
    url: "/dashboard/routers",
    api: "/network/v2.0/routers",
    keys: ("router", "routers"),
    listing: OWN,
    columns: &[Column("Name", "name"), Column("Status", "status"), Column("External address", "address")],
    row: |router| Row::new(router.id(), [ROUTERS.link(router), status(router), external_address(router)]),
    create: "Create router",
    empty: "No routers yet. Create one to join networks with each other and with the outside.",
    operations: &[Operation::delete("Its subnets must be disconnected first.")],
};

fn reach(network: &Value) -> &'static str {
    match (network["router:external"] == true, network["shared"] == true) {
        (true, _) => "External",
        (_, true) => "Shared",
        _ => "Private",
    }
}

fn external_address(router: &Value) -> Cell {
    let addresses = router["external_gateway_info"].items("external_fixed_ips");
    Cell::list(addresses.iter().map(|address| Cell::code(address.text("ip_address"))))
}

pub async fn ports(s: &Session, query: &str) -> Result<Vec<Value>, Fault> {
    s.list(&format!("{PORTS}?{query}"), "ports").await
}

pub async fn subnets(s: &Session, query: &str) -> Result<Vec<Value>, Fault> {
    s.list(&format!("{SUBNETS}?{query}"), "subnets").await
}

pub async fn external(s: &Session) -> Result<Vec<Value>, Fault> {
    NETWORKS.query(s, "router:external=true").await
}

/// A port's first address.
pub fn address_of(port: &Value) -> &str {
    port["fixed_ips"][0].text("ip_address")
}

/// The URL of the server, router or balancer that has a port, and which of them it is.
pub fn device_of(port: &Value) -> Cell {
    let (owner, id) = (port.text("device_owner"), escape(port.text("device_id")));
    match owner.split_once(':') {
        Some(("compute", _)) => Cell::link("Server", format!("/dashboard/servers/{id}")),
        Some((_, "load_balancer")) => Cell::link("Load balancer", format!("/dashboard/balancers/{id}")),
        Some((_, role)) if role.contains("router") => Cell::link("Router", format!("{}/{id}", ROUTERS.url)),
        other => Cell::text(words(other.map_or(owner, |(_, role)| role))),
    }
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["networks", "new"] => create_network(s, visit).await,
        ["networks", rest @ ..] if NETWORKS.has(rest) => NETWORKS.serve(s, visit, rest).await,
        ["networks", id] => show_network(s, &NETWORKS.get(s, id).await?).await,
        ["networks", id, "rename"] => NETWORKS.rename(s, visit, &NETWORKS.get(s, id).await?).await,
        ["networks", id, "subnet"] => {
            let (page, form) =
                NETWORKS.item_form(visit, &NETWORKS.get(s, id).await?, "Add subnet", subnet_fields());
            submit(page, form, async |f| add_subnet(s, id, f).await).await
        }
        ["networks", id, "subnet", subnet] => {
            delete_subnet(s, visit, &NETWORKS.get(s, id).await?, subnet).await
        }
        ["routers", "new"] => create_router(s, visit).await,
        ["routers", rest @ ..] if ROUTERS.has(rest) => ROUTERS.serve(s, visit, rest).await,
        ["routers", id] => show_router(s, &ROUTERS.get(s, id).await?).await,
        ["routers", id, "rename"] => ROUTERS.rename(s, visit, &ROUTERS.get(s, id).await?).await,
        ["routers", id, "connect"] => connect(s, visit, &ROUTERS.get(s, id).await?).await,
        ["routers", id, "disconnect", port] => disconnect(s, visit, &ROUTERS.get(s, id).await?, port).await,
        _ => Err(no_page()),
    }
}

fn subnet_fields() -> [Field; 2] {
    [
        Field::text("cidr", "Address range")
            .value("10.0.0.0/24")
            .hint("IPv4 or IPv6. Servers get theirs by DHCP."),
        Field::text("dns", "Name servers")
            .optional()
            .hint("Addresses, with spaces between.")
            .about(&["nameserver"]),
    ]
}

async fn add_subnet(s: &Session, network: &str, f: &Form) -> Result<String, Fault> {
    let servers: Vec<&str> = f.get("dns").split([' ', ',']).filter(|server| !server.is_empty()).collect();
    let mut subnet =
        json!({"network_id": network, "cidr": f.get("cidr"), "ip_version": 4, "dns_nameservers": servers});
    if f.get("cidr").contains(':') {
        subnet["ip_version"] = 6.into();
        (subnet["ipv6_address_mode"], subnet["ipv6_ra_mode"]) = ("slaac".into(), "slaac".into());
    }
    s.send(Method::Post, SUBNETS, json!({"subnet": subnet})).await?;
    Ok(NETWORKS.url_of(network))
}

async fn create_network(s: &Session, visit: &Visit) -> Outcome {
    let (page, form) =
        NETWORKS.create_form(visit, [name_field().about(&["for name"])].into_iter().chain(subnet_fields()));
    submit(page, form, async |f| {
        let network = NETWORKS.post(s, json!({"name": f.get("name")})).await?;
        let added = add_subnet(s, network.id(), f).await;
        if added.is_err() {
            // The next attempt makes a new network. If this one stays, the list shows it without a subnet.
            let _ = s.send(Method::Delete, &NETWORKS.api_of(network.id()), Value::Null).await;
        }
        added
    })
    .await
}

async fn delete_subnet(s: &Session, visit: &Visit, network: &Value, id: &str) -> Outcome {
    let path = format!("{SUBNETS}/{}", escape(id));
    let range = Cell::code(s.get(&path).await?["subnet"].text("cidr"));
    let (page, form) = NETWORKS.item_form(visit, network, "Delete subnet", []);
    submit(page, form.confirm("None of its addresses may be in use.", vec![range]).danger(), async |_| {
        s.send(Method::Delete, &path, Value::Null).await?;
        Ok(NETWORKS.url_of(network.id()))
    })
    .await
}

async fn show_network(s: &Session, network: &Value) -> Outcome {
    let query = format!("network_id={}&limit={PAGE_ROWS}", escape(network.id()));
    let subnet = |subnet: &Value| {
        let servers = subnet.items("dns_nameservers").iter().filter_map(Value::as_str).map(Cell::code);
        let cells =
            [Cell::code(subnet.text("cidr")), Cell::code(subnet.text("gateway_ip")), Cell::list(servers)];
        let delete = NETWORKS.form_button("Delete", network, &format!("subnet/{}", escape(subnet.id())));
        let row = Row::new(subnet.id(), cells);
        if s.may_change(subnet.text("project_id")) { row.action(delete.danger()) } else { row }
    };
    let port = |port: &Value| {
        let cells = [
            Cell::code(address_of(port)),
            status(port),
            device_of(port),
            Cell::code(port.text("mac_address")),
        ];
        Row::new(port.id(), cells)
    };
    let (subnets, ports) = (subnets(s, &query).await?, ports(s, &query).await?);
    let title =
        if ports.len() < PAGE_ROWS { "Ports".to_owned() } else { format!("The first {PAGE_ROWS} ports") };
    let columns = ["Range", "Gateway", "Name servers"].map(|c| Column(c, ""));
    let mut table = Table::new("subnets", &columns, subnets.iter().map(subnet));
    let is_changeable = s.may_change(network.text("project_id"));
    // An external network names its subnets to all projects, but shows them only if it is shared.
    if !is_changeable && !network.items("subnets").is_empty() {
        table = table.empty("Its subnets are hidden: the network belongs to another project.");
    }
    let ports = Table::new(
        "ports",
        &["Address", "Status", "Used by", "MAC"].map(|c| Column(c, "")),
        ports.iter().map(port),
    );
    let facts = vec![
        ("Reach", Cell::text(reach(network))),
        ("MTU", Cell::text(network["mtu"].to_string())),
        ("ID", Cell::code(network.id())),
    ];
    let mut page = NETWORKS.item_page(network).with(Block::Facts(facts));
    let mut subnets = Section::new("Subnets").with(table);
    if is_changeable {
        let rename = NETWORKS.form_button("Rename", network, "rename");
        page = page.menu([rename, NETWORKS.delete_button(network.id())]);
        subnets = subnets.action(NETWORKS.form_button("Add subnet", network, "subnet"));
    }
    Ok(page.with(subnets).with(Section::new(title).with(ports)).into())
}

async fn create_router(s: &Session, visit: &Visit) -> Outcome {
    let external = external(s).await?;
    let gateway = Field::select("network", "Gateway to", choices(&external)).optional();
    let (page, form) =
        ROUTERS.create_form(visit, [name_field(), gateway.value(external.first().map_or("", Json::id))]);
    submit(page, form, async |f| {
        let gateway = f.given("network").map(|network| json!({"network_id": network}));
        let router =
            ROUTERS.post(s, json!({"name": f.get("name"), "external_gateway_info": gateway})).await?;
        Ok(ROUTERS.url_of(router.id()))
    })
    .await
}

/// A router's ports, without its gateway.
pub async fn interfaces(s: &Session, router: &Value) -> Result<Vec<Value>, Fault> {
    let mut ports = ports(s, &format!("device_id={}", escape(router.id()))).await?;
    ports.retain(|port| port.text("device_owner").contains("interface"));
    Ok(ports)
}

async fn show_router(s: &Session, router: &Value) -> Outcome {
    let mut rows = Vec::new();
    for port in interfaces(s, router).await? {
        let cells = [NETWORKS.link_to(s, port.text("network_id")).await, Cell::code(address_of(&port))];
        let disconnect =
            ROUTERS.form_button("Disconnect", router, &format!("disconnect/{}", escape(port.id())));
        rows.push(Row::new(port.id(), cells).action(disconnect));
    }
    let table = Table::new("subnets", &[Column("Network", ""), Column("Address", "")], rows);
    let facts = vec![
        ("Gateway to", NETWORKS.link_to(s, router["external_gateway_info"].text("network_id")).await),
        ("External address", external_address(router)),
        ("ID", Cell::code(router.id())),
    ];
    let page = ROUTERS
        .item_page(router)
        .menu([ROUTERS.form_button("Rename", router, "rename"), ROUTERS.delete_button(router.id())])
        .with(Block::Facts(facts))
        .with(
            Section::new("Subnets")
                .action(ROUTERS.form_button("Connect subnet", router, "connect"))
                .with(table),
        );
    Ok(page.into())
}

async fn connect(s: &Session, visit: &Visit, router: &Value) -> Outcome {
    let (networks, subnets) = (NETWORKS.all(s).await?, subnets(s, "project_id={project}").await?);
    let label = |subnet: &Value| {
        let network = networks.iter().find(|network| network.id() == subnet.text("network_id"));
        format!("{} of {}", subnet.text("cidr"), network.map_or(subnet.text("network_id"), Json::name))
    };
    let field = Field::select("subnet", "Subnet", subnets.iter().map(|subnet| (subnet.id(), label(subnet))));
    let (page, form) = ROUTERS.item_form(visit, router, "Connect subnet", [field]);
    submit(page, form, async |f| change(s, router, "add", json!({"subnet_id": f.get("subnet")})).await).await
}

async fn disconnect(s: &Session, visit: &Visit, router: &Value, port: &str) -> Outcome {
    let address = Cell::code(address_of(&s.get(&format!("{PORTS}/{}", escape(port))).await?["port"]));
    let (page, form) = ROUTERS.item_form(visit, router, "Disconnect subnet", []);
    let form = form.confirm("The subnet's servers lose this gateway.", vec![address]);
    submit(page, form, async |_| change(s, router, "remove", json!({"port_id": port})).await).await
}

async fn change(s: &Session, router: &Value, verb: &str, interface: Value) -> Result<String, Fault> {
    s.send(Method::Put, &format!("{}/{verb}_router_interface", ROUTERS.api_of(router.id())), interface)
        .await?;
    Ok(ROUTERS.url_of(router.id()))
}
