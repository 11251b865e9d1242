//! What lets people and packets reach a server: security groups, floating addresses and keys.

use super::json::Json;
use super::networks::{self, OWN};
use super::resource::{Listing, Operation, Outcome, Resource, choices, name_field, no_page, status, submit};
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Cell, Column, Field, Form, Page, Row, Table, Tone, Visit};
use http_core::Method;
use serde_json::{Value, json};

const RULES: &str = "/network/v2.0/security-group-rules";

pub static GROUPS: Resource = Resource {
    title: "Security groups",
    noun: ("security group", "security groups"),
    url: "/dashboard/groups",
    api: "/network/v2.0/security-groups",
    keys: ("security_group", "security_groups"),
    listing: OWN,
    columns: &[Column("Name", "name"), Column("Description", "description"), Column("Rules", "rules")],
    row: |group| {
        let rules = Cell::number(group.items("security_group_rules").len() as u64);
        Row::new(group.id(), [GROUPS.link(group), Cell::text(group.text("description")), rules])
    },
    create: "Create security group",
    empty: "No security groups yet. Create one, and add a rule for each port that may be reached.",
    operations: &[Operation::delete("Its rules go with it. No server may be in it.")],
};

pub static FLOATING: Resource = Resource {
    title: "Floating addresses",
    noun: ("floating address", "floating addresses"),
    url: "/dashboard/floating",
    api: "/network/v2.0/floatingips",
    keys: ("floatingip", "floatingips"),
    listing: OWN,
    columns: &[Column("Address", "address"), Column("Status", "status"), Column("Leads to", "target")],
    row: |address| {
        let cells = [Cell::code(address.name()), status(address), targets(address)];
        match address["port_id"].is_null() {
            true => Row::new(address.id(), cells),
            false => Row::new(address.id(), cells).action(FLOATING.form_button(
                "Disconnect",
                address,
                "disconnect",
            )),
        }
    },
    create: "Allocate address",
    empty: "No floating addresses yet. Add one on a server's page, to reach it from outside.",
    operations: &[Operation::delete("Another project may get the address next.")],
};

pub static KEYS: Resource = Resource {
    title: "Keys",
    noun: ("key", "keys"),
    url: "/dashboard/keys",
    api: "/compute/v2.1/os-keypairs",
    keys: ("keypair", "keypairs"),
    listing: Listing::Here("", |_, _| true),
    columns: &[Column("Name", "name"), Column("Type", "type"), Column("Fingerprint", "")],
    row: |key| {
        Row::new(
            key.id(),
            [Cell::text(key.name()), Cell::text(key.text("type")), Cell::code(key.text("fingerprint"))],
        )
    },
    create: "Add key",
    empty: "No keys yet. Add your public SSH key, to log in to new servers.",
    operations: &[Operation::delete("Servers that have the key keep it.")],
};

/// Where a floating address leads: to one address, or port by port.
fn targets(address: &Value) -> Cell {
    let forwarding = |f: &Value| {
        let (protocol, target) = (f.text("protocol").to_uppercase(), f.text("internal_ip_address"));
        Cell::code(format!("{protocol} {} → {target}:{}", f["external_port"], f["internal_port"]))
    };
    match address.items("port_forwardings") {
        [] => Cell::code(address.text("fixed_ip_address")),
        forwardings => Cell::list(forwardings.iter().map(forwarding)),
    }
}

pub fn external_hint(external: &[Value]) -> &'static str {
    if external.is_empty() { "There is no external network. An administrator makes one." } else { "" }
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["groups", "new"] => create_group(s, visit).await,
        ["groups", rest @ ..] if GROUPS.has(rest) => GROUPS.serve(s, visit, rest).await,
        ["groups", id] => show_group(s, &GROUPS.get(s, id).await?).await,
        ["groups", id, "rule"] => add_rule(s, visit, &GROUPS.get(s, id).await?).await,
        ["groups", id, "rule", rule] => delete_rule(s, visit, &GROUPS.get(s, id).await?, rule).await,
        ["floating", "new"] => allocate(s, visit).await,
        ["floating", id, "disconnect"] => disconnect(s, visit, &FLOATING.get(s, id).await?).await,
        ["floating", rest @ ..] => FLOATING.serve(s, visit, rest).await,
        ["keys", "new"] => add_key(s, visit).await,
        ["keys", rest @ ..] => KEYS.serve(s, visit, rest).await,
        _ => Err(no_page()),
    }
}

async fn create_group(s: &Session, visit: &Visit) -> Outcome {
    let (page, form) =
        GROUPS.create_form(visit, [name_field(), Field::text("description", "Description").optional()]);
    submit(page, form, async |f| {
        let group =
            GROUPS.post(s, json!({"name": f.get("name"), "description": f.get("description")})).await?;
        Ok(GROUPS.url_of(group.id()))
    })
    .await
}

/// Direction, protocol, ports, and the other side.
async fn describe(s: &Session, rule: &Value) -> [Cell; 4] {
    let (min, max) = (&rule["port_range_min"], &rule["port_range_max"]);
    let ports = match min.is_null() {
        true => "Any".to_owned(),
        false if min == max || max.is_null() => min.to_string(),
        false => format!("{min}-{max}"),
    };
    let remote =
        match ["remote_group_id", "remote_address_group_id", "remote_ip_prefix"].map(|key| rule.text(key)) {
            ["", "", ""] => Cell::text(format!("Any {} address", rule.text("ethertype"))),
            ["", "", remote] | ["", remote, _] => Cell::code(remote),
            [group, ..] => Cell::list([GROUPS.link_to(s, group).await, Cell::text(rule.text("ethertype"))]),
        };
    let direction = if rule["direction"] == "ingress" { "Incoming" } else { "Outgoing" };
    let protocol = rule["protocol"].as_str().map_or("Any".to_owned(), str::to_uppercase);
    [Cell::text(direction), Cell::text(protocol), Cell::text(ports), remote]
}

async fn show_group(s: &Session, group: &Value) -> Outcome {
    let mut rows = Vec::new();
    for rule in group.items("security_group_rules") {
        let delete = GROUPS.form_button("Delete", group, &format!("rule/{}", escape(rule.id())));
        rows.push(Row::new(rule.id(), describe(s, rule).await).action(delete.danger()));
    }
    let table =
        Table::new("rules", &["Direction", "Protocol", "Ports", "Other side"].map(|c| Column(c, "")), rows);
    let page = GROUPS
        .item_page(group)
        .action(GROUPS.form_button("Add rule", group, "rule").primary())
        .menu([GROUPS.delete_button(group.id())])
        .with(Block::Text("Traffic passes only if a rule allows it. Replies always pass.".into()))
        .with(table);
    Ok(page.into())
}

async fn add_rule(s: &Session, visit: &Visit, group: &Value) -> Outcome {
    let fields = [
        Field::select("direction", "Direction", [("ingress", "Incoming"), ("egress", "Outgoing")]),
        Field::select(
            "protocol",
            "Protocol",
            [("tcp", "TCP"), ("udp", "UDP"), ("icmp", "ICMP"), ("any", "Any")],
        ),
        Field::text("port", "Ports").optional().hint("Such as 22, or 8000-8080. Empty allows all."),
        Field::text("remote", "Other side")
            .value("0.0.0.0/0")
            .hint("An address range, or the name of a security group.")
            .about(&["remote", "cidr", "prefix"]),
    ];
    let (page, form) = GROUPS.item_form(visit, group, "Add rule", fields);
    submit(page, form, async |f| {
        let (remote, groups) = (f.get("remote"), GROUPS.all(s).await?);
        let mut rule =
            json!({"security_group_id": group.id(), "direction": f.get("direction"), "ethertype": "IPv4"});
        match groups.iter().find(|group| group.name() == remote) {
            Some(group) => rule["remote_group_id"] = group.id().into(),
            None if remote.contains(':') => {
                (rule["remote_ip_prefix"], rule["ethertype"]) = (remote.into(), "IPv6".into())
            }
            None => rule["remote_ip_prefix"] = remote.into(),
        }
        if f.get("protocol") != "any" {
            rule["protocol"] = f.get("protocol").into();
        }
        if let Some(ports) = f.given("port") {
            let (min, max) = ports.split_once('-').unwrap_or((ports, ports));
            (rule["port_range_min"], rule["port_range_max"]) = (min.trim().into(), max.trim().into());
        }
        s.send(Method::Post, RULES, json!({"security_group_rule": rule})).await?;
        Ok(GROUPS.url_of(group.id()))
    })
    .await
}

async fn delete_rule(s: &Session, visit: &Visit, group: &Value, id: &str) -> Outcome {
    let path = format!("{RULES}/{}", escape(id));
    let rule = Cell::list(describe(s, &s.get(&path).await?["security_group_rule"]).await);
    let (page, form) = GROUPS.item_form(visit, group, "Delete rule", []);
    submit(page, form.confirm("This traffic is no longer allowed.", vec![rule]).danger(), async |_| {
        s.send(Method::Delete, &path, Value::Null).await?;
        Ok(GROUPS.url_of(group.id()))
    })
    .await
}

async fn allocate(s: &Session, visit: &Visit) -> Outcome {
    let external = networks::external(s).await?;
    let field = Field::select("network", "From", choices(&external)).hint(external_hint(&external));
    let (page, form) = FLOATING.create_form(visit, [field]);
    submit(page, form, async |f| {
        FLOATING.post(s, json!({"floating_network_id": f.get("network")})).await?;
        Ok(FLOATING.url.to_owned())
    })
    .await
}

async fn disconnect(s: &Session, visit: &Visit, address: &Value) -> Outcome {
    let form = Form::new(visit, "Disconnect", []).cancel(FLOATING.url);
    let form = form
        .confirm("The project keeps the address, but it leads nowhere.", vec![Cell::code(address.name())]);
    submit(Page::new("Disconnect address").under(FLOATING.title, FLOATING.url), form, async |_| {
        FLOATING.put(s, address.id(), json!({"port_id": null})).await?;
        Ok(FLOATING.url.to_owned())
    })
    .await
}

async fn add_key(s: &Session, visit: &Visit) -> Outcome {
    let public = Field::area("public_key", "Public key")
        .optional()
        .hint("Such as the content of ~/.ssh/id_ed25519.pub. Empty makes a new pair.")
        .about(&["public", "fingerprint"]);
    let (page, form) = KEYS.create_form(visit, [name_field().about(&["name", "exists"]), public]);
    let mut private = None;
    let outcome = submit(page, form, async |f| {
        let key = json!({"name": f.get("name"), "public_key": f.given("public_key").map(str::trim)});
        private = KEYS.post(s, key).await?["private_key"].as_str().map(str::to_owned);
        Ok(KEYS.url.to_owned())
    });
    let outcome = outcome.await;
    let Some(private) = private else { return outcome };
    let page = Page::new("Your private key")
        .action(Action::link("Done", KEYS.url).primary())
        .with(Block::Notice(
            Tone::Warn,
            "Save it now, in a file that only you can read. It is shown once.".into(),
        ))
        .with(Block::Log("Private key", private));
    Ok(page.into())
}
