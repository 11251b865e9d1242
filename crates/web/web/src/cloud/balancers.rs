//! Load balancers, with their listeners and their members' health.

use super::json::Json;
use super::networks::{NETWORKS, OWN};
use super::resource::{Operation, Outcome, Resource, no_page};
use super::session::Session;
use crate::format::words;
use crate::{Block, Cell, Column, Row, Section, Table, Tone, Visit};
use serde_json::Value;

pub static BALANCERS: Resource = Resource {
    title: "Load balancers",
    noun: ("load balancer", "load balancers"),
    url: "/dashboard/balancers",
    api: "/load-balancer/v2/lbaas/loadbalancers",
    keys: ("loadbalancer", "loadbalancers"),
    listing: OWN,
    columns: &[Column("Name", "name"), Column("Status", "status"), Column("Address", "address")],
    row: |b| Row::new(b.id(), [BALANCERS.link(b), health(b), Cell::code(b.text("vip_address"))]),
    create: "",
    empty: "No load balancers yet. Kubernetes makes them, and so does `openstack loadbalancer create`.",
    operations: &[Operation::delete("Its listeners and pools must be deleted first.")],
};

/// The operating status of what its host has applied, else how far that is.
fn health(item: &Value) -> Cell {
    let status = match item.text("provisioning_status") {
        "ACTIVE" => item.text("operating_status"),
        other => other,
    };
    let tone = match status {
        "ONLINE" => Tone::Ok,
        "ERROR" => Tone::Bad,
        "DEGRADED" | "DRAINING" => Tone::Warn,
        "OFFLINE" | "NO_MONITOR" => Tone::Idle,
        _ => Tone::Busy,
    };
    Cell::badge(words(status), tone)
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        rest if BALANCERS.has(rest) => BALANCERS.serve(s, visit, rest).await,
        [id] => show(s, &BALANCERS.get(s, id).await?).await,
        [id, "rename"] => BALANCERS.rename(s, visit, &BALANCERS.get(s, id).await?).await,
        _ => Err(no_page()),
    }
}

async fn show(s: &Session, balancer: &Value) -> Outcome {
    let (id, parts) = (balancer.id(), BALANCERS.api.trim_end_matches("loadbalancers"));
    let all = async |kind: &str| s.list(&format!("{parts}{kind}?loadbalancer_id={id}"), kind).await;
    let (listeners, pools) = (all("listeners").await?, all("pools").await?);
    let stats = s.get(&format!("{}/stats", BALANCERS.api_of(id))).await?["stats"].take();
    let mut page = BALANCERS.item_page(balancer).state(health(balancer));
    if let Some(reason) = balancer["status_reason"].as_str() {
        page = page.with(Block::Notice(Tone::Bad, reason.to_owned()));
    }
    let facts = vec![
        ("Address", Cell::code(balancer.text("vip_address"))),
        ("Network", NETWORKS.link_to(s, balancer.text("vip_network_id")).await),
        ("Open connections", Cell::number(stats.number("active_connections"))),
        ("All connections", Cell::number(stats.number("total_connections"))),
        ("Received", Cell::bytes(stats.number("bytes_in"))),
        ("Sent", Cell::bytes(stats.number("bytes_out"))),
        ("ID", Cell::code(id)),
    ];
    let listener = |l: &Value| {
        let pool = pools.iter().find(|pool| pool.id() == l.text("default_pool_id")).map_or("", Json::name);
        let port = format!("{} {}", l.text("protocol"), l["protocol_port"]);
        Row::new(l.id(), [Cell::text(l.name()), health(l), Cell::code(port), Cell::text(pool)])
    };
    let columns = ["Name", "Status", "Port", "Pool"].map(|c| Column(c, ""));
    page = page
        .menu([BALANCERS.form_button("Rename", balancer, "rename"), BALANCERS.delete_button(id)])
        .with(Block::Facts(facts))
        .with(Section::new("Listeners").with(Table::new(
            "listeners",
            &columns,
            listeners.iter().map(listener),
        )));
    let member = |m: &Value| {
        let [port, weight] = ["protocol_port", "weight"].map(|key| Cell::text(m[key].to_string()));
        Row::new(m.id(), [Cell::text(m.name()), health(m), Cell::code(m.text("address")), port, weight])
    };
    let columns = ["Member", "Health", "Address", "Port", "Weight"].map(|c| Column(c, ""));
    for pool in &pools {
        let members = s.list(&format!("{parts}pools/{}/members", pool.id()), "members").await?;
        let table = Table::new("members", &columns, members.iter().map(member));
        page = page.with(Section::new(format!("Pool {}", pool.name())).with(table));
    }
    Ok(page.into())
}
