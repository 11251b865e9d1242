//! The forms that make a load balancer, and change its members.

use super::balancers::BALANCERS;
use super::floating_choice::FloatingChoice;
use super::item::{Item, all, name_or_id};
use super::networks;
use super::resource::{Outcome, name_field, submit};
use super::session::Session;
use crate::{Cell, Field, Form, Visit};
use cloud_api::IdOf;
use cloud_api::balancer::{Balancer, Pool};
use cloud_api::compute::servers::Server;
use cloud_api::network::ports::Port;
use cloud_api::network::subnets::Subnet;
use cloud_client::{BalancerSpec, MemberSpec, MonitorSpec};
use http_core::Fault;

const PROTOCOLS: [(&str, &str); 4] =
    [("HTTP", "HTTP"), ("HTTPS", "HTTPS, which the members decrypt"), ("TCP", "TCP"), ("UDP", "UDP")];
const ALGORITHMS: [(&str, &str); 3] = [
    ("ROUND_ROBIN", "Each member in turn"),
    ("LEAST_CONNECTIONS", "The member with the fewest connections"),
    ("SOURCE_IP", "The same member for each client address"),
];
const MONITORS: [(&str, &str); 2] =
    [("port", "Probe the members' port"), ("request", "Request a path by HTTP")];

/// An address of one of the project's servers, which can be a member.
struct Candidate {
    /// Its value in a form. Two subnets may have the same address.
    key: String,
    server: String,
    subnet: IdOf<Subnet>,
    address: String,
}

impl Candidate {
    fn choice(&self) -> (&str, String) {
        (&self.key, format!("{} ({})", self.server, self.address))
    }
}

async fn candidates(s: &Session) -> Result<Vec<Candidate>, Fault> {
    let ports = s.api.list::<Port>(&[("project_id", s.project_id())]).await?;

    let mut candidates = Vec::new();
    for server in all::<Server>(s).await? {
        for fixed in
            ports.iter().filter(|port| port.device_id == server.key()).flat_map(|port| &port.fixed_ips)
        {
            let address = fixed.ip_address.to_string();
            let key = format!("{}/{address}", fixed.subnet_id);
            candidates.push(Candidate {
                key,
                server: server.name(),
                subnet: fixed.subnet_id.clone(),
                address,
            });
        }
    }
    Ok(candidates)
}

fn member<'a>(candidates: &'a [Candidate], key: &str, port: u16) -> Result<MemberSpec<'a>, Fault> {
    let found = candidates.iter().find(|candidate| candidate.key == key);
    let found = found.ok_or_else(|| Fault::conflict("A chosen server no longer has its address."))?;
    Ok(MemberSpec { name: &found.server, subnet: &found.subnet, address: &found.address, port })
}

fn members_hint(candidates: &[Candidate]) -> &'static str {
    match candidates {
        [] => "No server of this project has a network yet.",
        _ => "Their security groups must admit the balancer's network on the members' port.",
    }
}

fn member_port_field() -> Field {
    Field::number("member_port", "Members' port", 1).about(&["members' port"])
}

/// The value of a field with a port. `label` begins the refusal, which then shows at that field.
fn port(form: &Form, name: &str, label: &str) -> Result<u16, Fault> {
    form.get(name).parse().map_err(|_| Fault::bad_request(format!("{label} is at most {}.", u16::MAX)))
}

fn monitor(form: &Form) -> Option<MonitorSpec<'_>> {
    let path = form.given("path");
    Some(match (form.given("monitor")?, form.get("protocol")) {
        ("request", "HTTPS") => MonitorSpec { kind: "HTTPS", path },
        ("request", _) => MonitorSpec { kind: "HTTP", path },
        (_, "UDP") => MonitorSpec { kind: "UDP-CONNECT", path: None },
        _ => MonitorSpec { kind: "TCP", path: None },
    })
}

pub async fn create(s: &Session, visit: &Visit) -> Outcome {
    let subnets = networks::subnet_choices(s).await?;
    let candidates = candidates(s).await?;
    let floating = FloatingChoice::load(s).await?;

    let subnet_hint = match subnets[..] {
        [] => "There is none yet. Create one under Networks.",
        _ => "The balancer gets an address in it.",
    };
    let fields = [
        name_field().about(&["for name"]),
        Field::select("subnet", "Network", subnets).hint(subnet_hint),
        Field::select("protocol", "Protocol", PROTOCOLS).about(&["protocol "]),
        Field::number("port", "Port", 1).value(80).hint("Clients connect to it.").about(&["the port is"]),
        Field::checks("members", "Members", candidates.iter().map(Candidate::choice))
            .hint(members_hint(&candidates))
            .about(&["chosen server"]),
        member_port_field().optional().hint("Empty uses the balancer's port."),
        Field::select("algorithm", "Distribution", ALGORITHMS),
        Field::select("monitor", "Health monitor", MONITORS)
            .optional()
            .value("port")
            .hint("A member that fails it gets no new connections."),
        Field::text("path", "Path to request").optional().hint("For a monitor by HTTP. Empty requests /."),
        floating.field().optional().about(&["floating"]),
    ];

    let (page, form) = BALANCERS.create_form(visit, fields);
    submit(page, form, async |f| {
        let listener_port = port(f, "port", "The port")?;
        let member_port = match f.given("member_port") {
            Some(_) => port(f, "member_port", "The members' port")?,
            None => listener_port,
        };
        if f.given("path").is_some() && f.get("monitor") != "request" {
            return Err(Fault::bad_request("A path needs a health monitor that requests it."));
        }

        let members = f.all("members").iter().map(|key| member(&candidates, key, member_port));
        let new = BalancerSpec {
            name: f.get("name"),
            subnet: f.get("subnet").into(),
            protocol: f.get("protocol"),
            port: listener_port,
            algorithm: f.get("algorithm"),
            members: members.collect::<Result<_, _>>()?,
            monitor: monitor(f),
        };
        let balancer = s.api.create_balancer(&new).await?;

        if let Some(address) = f.given("address")
            && let Err(cause) = floating.connect(s, address, &balancer.vip_port_id).await
        {
            return Err(take_back(s, &balancer, &cause).await);
        }
        Ok(BALANCERS.url_of(balancer.key()))
    })
    .await
}

/// Deletes a new balancer that has not got its floating IP, and words the refusal.
async fn take_back(s: &Session, balancer: &Balancer, cause: &Fault) -> Fault {
    let outcome = match s.api.delete_balancer(&balancer.key().into()).await {
        Ok(()) => "No load balancer was made",
        Err(_) => "The load balancer is under Load balancers, but only has its own address",
    };
    Fault::new(cause.status, format!("{outcome}: the floating IP was refused. {}", cause.message))
}

pub async fn add_member(s: &Session, visit: &Visit, balancer: &Balancer, pool: &IdOf<Pool>) -> Outcome {
    let candidates = candidates(s).await?;
    let members = s.api.pool_members(pool).await?;
    let is_new = |candidate: &&Candidate| members.iter().all(|member| member.address != candidate.address);

    let fields = [
        Field::select("server", "Server", candidates.iter().map(Candidate::choice))
            .value(candidates.iter().find(is_new).map_or("", |candidate| &candidate.key))
            .hint(members_hint(&candidates)),
        member_port_field().value(members.first().map_or(80, |member| member.protocol_port)),
    ];
    let (page, form) = BALANCERS.item_form(visit, balancer, "Add member", fields);
    submit(page, form, async |f| {
        let port = port(f, "member_port", "The members' port")?;
        s.api.add_pool_member(pool, &member(&candidates, f.get("server"), port)?).await?;
        Ok(BALANCERS.url_of(balancer.key()))
    })
    .await
}

pub async fn remove_member(
    s: &Session,
    visit: &Visit,
    balancer: &Balancer,
    pool: &IdOf<Pool>,
    id: &str,
) -> Outcome {
    let member = s.api.pool_members(pool).await?.into_iter().find(|member| member.standard.status.id == id);
    let member =
        member.ok_or_else(|| Fault::not_found("The pool does not have this member, or no longer."))?;
    let name = name_or_id(&member.standard.status.name, &member.address);

    let (page, form) = BALANCERS.item_form(visit, balancer, "Remove member", []);
    let subject = Cell::text(format!("{name}, port {}", member.protocol_port));
    submit(page, form.confirm("It gets no new connections. Its server stays.", vec![subject]), async |_| {
        s.api.remove_pool_member(pool, &id.into()).await?;
        Ok(BALANCERS.url_of(balancer.key()))
    })
    .await
}
