//! Load balancers, with their listeners and their members' health. `balancer_forms` has their forms.

use super::balancer_forms;
use super::item::{Calls, Item, get, name_or_id};
use super::networks::NETWORKS;
use super::resource::{Listing, Operation, Outcome, Resource, no_page};
use super::session::Session;
use crate::format::{escape, humanize};
use crate::{Block, Cell, Column, Row, Section, Table, Tone, Visit};
use cloud_api::balancer::{Balancer, Certificate, Listener, Member, Operating, Pool, Provisioning, Status};
use cloud_api::network::floating::FloatingIp;
use cloud_client::Resource as _;
use http_core::Fault;

pub static BALANCERS: Resource = Resource {
    title: "Load balancers",
    noun: ("load balancer", "load balancers"),
    url: "/dashboard/balancers",
    calls: Calls { delete: |s, id| s.api.delete_balancer(&id.into()), ..Calls::of::<Balancer>() },
    listing: Listing::Own,
    columns: &[Column("Name", "name"), Column("Status", "status"), Column("Address", "address")],
    create: "Create load balancer",
    empty: "No load balancers yet. Create one to spread connections over several servers.",
    operations: &[Operation::delete(
        "Its listeners and pools go with it. Its servers and its floating IP stay.",
    )],
};

impl Item for Balancer {
    fn resource() -> &'static Resource {
        &BALANCERS
    }

    fn key(&self) -> &str {
        &self.standard.status.id
    }

    fn name(&self) -> String {
        name(&self.standard.status)
    }

    fn status(&self) -> Option<Cell> {
        Some(health(&self.standard.status))
    }

    fn row(&self) -> Row {
        Row::new(
            self.key(),
            [BALANCERS.link(self), health(&self.standard.status), Cell::code(&self.vip_address)],
        )
    }
}

fn name(status: &Status) -> String {
    name_or_id(&status.name, &status.id)
}

/// The operating status of what its host has applied, else how far that is.
fn health(status: &Status) -> Cell {
    if status.provisioning_status != Provisioning::Active {
        let tone = if status.provisioning_status == Provisioning::Error { Tone::Bad } else { Tone::Busy };
        return Cell::badge(humanize(status.provisioning_status.as_str()), tone);
    }

    let tone = match status.operating_status {
        Operating::Online => Tone::Ok,
        Operating::Error => Tone::Bad,
        Operating::Degraded | Operating::Draining => Tone::Warn,
        Operating::Offline | Operating::NoMonitor => Tone::Idle,
    };
    Cell::badge(humanize(status.operating_status.as_str()), tone)
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["new"] => balancer_forms::create(s, visit).await,
        [id, rest @ ..] if !BALANCERS.has(path) => {
            let balancer = &get::<Balancer>(s, id).await?;
            match *rest {
                [] => show(s, balancer).await,
                ["rename"] => BALANCERS.rename(s, visit, balancer, &balancer.standard.status.name).await,
                ["pools", pool, "add"] => balancer_forms::add_member(s, visit, balancer, &pool.into()).await,
                ["pools", pool, "remove", member] => {
                    balancer_forms::remove_member(s, visit, balancer, &pool.into(), member).await
                }
                _ => Err(no_page()),
            }
        }
        _ => BALANCERS.serve(s, visit, path).await,
    }
}

fn listener_row(listener: &Listener, pools: &[Pool]) -> Row {
    let status = &listener.standard.status;
    let port = format!("{} {}", listener.protocol.word(), listener.protocol_port);

    let pool = pools.iter().find(|pool| listener.default_pool_id == Some(pool.id()));
    let pool = pool.map(|pool| name(&pool.standard.status)).unwrap_or_default();

    Row::new(&status.id, [Cell::text(name(status)), health(status), Cell::code(port), Cell::text(pool)])
}

fn certificate_row(listener: &Listener, certificate: &Certificate) -> Row {
    let status = &listener.standard.status;
    let names = Cell::list(certificate.names.iter().map(Cell::code));
    let expires = Cell::time(&http_core::time::zulu(certificate.expires_at));
    Row::new(format!("{} {}", status.id, certificate.secret_ref), [Cell::text(name(status)), names, expires])
}

/// `None` if no listener ends TLS.
fn certificates_section(listeners: &[Listener]) -> Option<Section> {
    let mut rows = Vec::new();
    for listener in listeners {
        rows.extend(listener.tls_certificates.iter().flatten().map(|one| certificate_row(listener, one)));
    }

    let columns = ["Listener", "Names", "Expires"].map(|c| Column(c, ""));
    (!rows.is_empty()).then(|| Section::new("Certificates").with(Table::new("certificates", &columns, rows)))
}

fn member_row(member: &Member) -> Row {
    let status = &member.standard.status;
    let [port, weight] = [member.protocol_port, member.weight].map(|number| Cell::text(number.to_string()));
    Row::new(
        &status.id,
        [Cell::text(name(status)), health(status), Cell::code(&member.address), port, weight],
    )
}

async fn show(s: &Session, balancer: &Balancer) -> Outcome {
    let id = balancer.key();
    let listeners = s.api.list::<Listener>(&[("loadbalancer_id", id)]).await?;
    let pools = s.api.list::<Pool>(&[("loadbalancer_id", id)]).await?;
    let floating = s.api.list::<FloatingIp>(&[("port_id", balancer.vip_port_id.as_str())]).await?;
    let stats = s.api.balancer_stats(&balancer.id()).await?;

    let mut page = BALANCERS.item_page(balancer);
    if let Some(reason) = &balancer.status_reason {
        page = page.with(Block::Notice(Tone::Bad, reason.clone()));
    }
    let facts = vec![
        ("Address", Cell::code(&balancer.vip_address)),
        ("Floating IP", Cell::list(floating.iter().map(|address| Cell::code(address.name())))),
        ("Network", NETWORKS.link_to(s, &balancer.vip_network_id).await),
        ("Open connections", Cell::number(stats.active_connections)),
        ("All connections", Cell::number(stats.total_connections)),
        ("Received", Cell::bytes(stats.bytes_in)),
        ("Sent", Cell::bytes(stats.bytes_out)),
        ("ID", Cell::code(id)),
    ];
    let columns = ["Name", "Status", "Port", "Pool"].map(|c| Column(c, ""));
    let rows = listeners.iter().map(|listener| listener_row(listener, &pools));
    page = page
        .menu([BALANCERS.form_button("Rename", balancer, "rename"), BALANCERS.delete_button(id)])
        .with(Block::Facts(facts))
        .with(Section::new("Listeners").with(Table::new("listeners", &columns, rows)));

    if let Some(section) = certificates_section(&listeners) {
        page = page.with(section);
    }
    for pool in &pools {
        page = page.with(pool_section(s, balancer, pool).await?);
    }
    Ok(page.into())
}

async fn pool_section(s: &Session, balancer: &Balancer, pool: &Pool) -> Result<Section, Fault> {
    let status = &pool.standard.status;
    let button = |label, form: &str| {
        BALANCERS.form_button(label, balancer, &format!("pools/{}/{form}", escape(&status.id)))
    };
    let row = |member: &Member| {
        let remove = format!("remove/{}", escape(&member.standard.status.id));
        member_row(member).action(button("Remove", &remove))
    };

    let members = s.api.pool_members(&pool.id()).await?;
    let columns = ["Member", "Health", "Address", "Port", "Weight"].map(|c| Column(c, ""));
    Ok(Section::new(format!("Pool {}", name(status))).action(button("Add member", "add")).with(Table::new(
        "members",
        &columns,
        members.iter().map(row),
    )))
}
