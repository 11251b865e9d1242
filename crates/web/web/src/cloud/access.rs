//! What lets people and packets reach a server: security groups, floating IPs and keys.

use super::item::{Calls, Item, all, badge, choices, get, name_or_id};
use super::networks;
use super::resource::{Listing, Operation, Outcome, Resource, name_field, no_page, submit};
use super::session::Session;
use crate::format::escape;
use crate::{Action, Block, Cell, Column, Field, Form, Page, Row, Table, Tone, Visit};
use cloud_api::compute::keypairs::KeyPairSummary;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::forwarding::PortForwarding;
use cloud_api::network::groups::{Group, Rule, Selector};
use cloud_api::network::networks::Network;
use cloud_api::network::qos::Direction;
use cloud_api::{Decode, IdOf};
use cloud_client::{Remote, RuleSpec};
use http_core::Fault;

pub static GROUPS: Resource = Resource {
    title: "Security groups",
    noun: ("security group", "security groups"),
    url: "/dashboard/groups",
    calls: Calls::of::<Group>(),
    listing: Listing::Own,
    columns: &[Column("Name", "name"), Column("Description", "description"), Column("Rules", "rules")],
    create: "Create security group",
    empty: "No security groups yet. Create one, and add a rule for each port that may be reached.",
    operations: &[Operation::delete("Its rules go with it. No server may be in it.")],
};

pub static FLOATING: Resource = Resource {
    title: "Floating IPs",
    noun: ("floating IP", "floating IPs"),
    url: "/dashboard/floating",
    calls: Calls::of::<FloatingIp>(),
    listing: Listing::Own,
    columns: &[Column("Address", "address"), Column("Status", "status"), Column("Leads to", "target")],
    create: "Allocate floating IP",
    empty: "No floating IPs yet. Add one on a server's page, to reach it from outside.",
    operations: &[Operation::delete("The floating IP is released, and another project may get it next.")],
};

pub static KEYS: Resource = Resource {
    title: "Keys",
    noun: ("key", "keys"),
    url: "/dashboard/keys",
    calls: Calls::of::<KeyPairSummary>(),
    listing: Listing::Visible,
    columns: &[Column("Name", "name"), Column("Type", "type"), Column("Fingerprint", "")],
    create: "Add key",
    empty: "No keys yet. Add your public SSH key, to log in to new servers.",
    operations: &[Operation::delete("Servers that have the key keep it.")],
};

impl Item for Group {
    fn resource() -> &'static Resource {
        &GROUPS
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        name_or_id(&self.name, &self.id)
    }

    fn status(&self) -> Option<Cell> {
        None
    }

    fn row(&self) -> Row {
        let rules = Cell::number(self.security_group_rules.len() as u64);
        Row::new(&self.id, [GROUPS.link(self), Cell::text(&self.standard.description), rules])
    }
}

impl Item for FloatingIp {
    fn resource() -> &'static Resource {
        &FLOATING
    }

    fn key(&self) -> &str {
        &self.id
    }

    fn name(&self) -> String {
        self.floating_ip_address.to_string()
    }

    fn status(&self) -> Option<Cell> {
        Some(badge(self.status.as_str()))
    }

    fn row(&self) -> Row {
        let row = Row::new(&self.id, [Cell::code(self.name()), badge(self.status.as_str()), targets(self)]);
        match self.port_id {
            Some(_) => row.action(FLOATING.form_button("Disconnect", self, "disconnect")),
            None => row,
        }
    }
}

impl Item for KeyPairSummary {
    fn resource() -> &'static Resource {
        &KEYS
    }

    fn key(&self) -> &str {
        &self.name
    }

    fn name(&self) -> String {
        self.name.clone()
    }

    fn status(&self) -> Option<Cell> {
        None
    }

    fn row(&self) -> Row {
        Row::new(
            &self.name,
            [Cell::text(&self.name), Cell::text(&self.key_type), Cell::code(&self.fingerprint)],
        )
    }
}

/// Where a floating IP leads: to one address, or port by port.
fn targets(address: &FloatingIp) -> Cell {
    if address.port_forwardings.is_empty() {
        return Cell::code(address.fixed_ip_address.map(|fixed| fixed.to_string()).unwrap_or_default());
    }

    let forwardings = address.port_forwardings.iter().filter_map(|json| PortForwarding::decode(json, 0).ok());
    Cell::list(forwardings.map(|f| {
        let protocol = f.protocol.as_str().to_uppercase();
        Cell::code(format!("{protocol} {} → {}:{}", f.external_port, f.internal_ip_address, f.internal_port))
    }))
}

pub fn external_hint(external: &[Network]) -> &'static str {
    if external.is_empty() { "There is no external network. An administrator makes one." } else { "" }
}

pub async fn route(s: &Session, visit: &Visit, path: &[&str]) -> Outcome {
    match path {
        ["groups", "new"] => create_group(s, visit).await,
        ["groups", rest @ ..] if GROUPS.has(rest) => GROUPS.serve(s, visit, rest).await,
        ["groups", id] => show_group(s, &get::<Group>(s, id).await?).await,
        ["groups", id, "rule"] => add_rule(s, visit, &get::<Group>(s, id).await?).await,
        ["groups", id, "rule", rule] => {
            delete_rule(s, visit, &get::<Group>(s, id).await?, &(*rule).into()).await
        }
        ["floating", "new"] => allocate(s, visit).await,
        ["floating", id, "disconnect"] => disconnect(s, visit, &get::<FloatingIp>(s, id).await?).await,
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
        let id = s.api.create_security_group(f.get("name"), f.get("description")).await?;
        Ok(GROUPS.url_of(&id))
    })
    .await
}

/// Direction, protocol, ports, and the other side.
async fn describe(s: &Session, rule: &Selector) -> [Cell; 4] {
    let ports = match (rule.port_range_min, rule.port_range_max) {
        (None, _) => "Any".to_owned(),
        (Some(min), Some(max)) if min != max => format!("{min}-{max}"),
        (Some(port), _) => port.to_string(),
    };

    let remote = match (&rule.remote_group_id, &rule.remote_ip_prefix) {
        (Some(group), _) => Cell::list([GROUPS.link_to(s, group).await, Cell::text(&rule.ethertype)]),
        (None, Some(prefix)) => Cell::code(prefix),
        (None, None) => Cell::text(format!("Any {} address", rule.ethertype)),
    };

    let direction = if rule.direction == Direction::Ingress { "Incoming" } else { "Outgoing" };
    let protocol = rule.protocol.as_deref().map_or("Any".to_owned(), str::to_uppercase);
    [Cell::text(direction), Cell::text(protocol), Cell::text(ports), remote]
}

async fn show_group(s: &Session, group: &Group) -> Outcome {
    let mut rows = Vec::new();
    for rule in &group.security_group_rules {
        let delete = GROUPS.form_button("Delete", group, &format!("rule/{}", escape(&rule.id)));
        rows.push(Row::new(&rule.id, describe(s, &rule.selector).await).action(delete.danger()));
    }

    let table =
        Table::new("rules", &["Direction", "Protocol", "Ports", "Other side"].map(|c| Column(c, "")), rows);
    let page = GROUPS
        .item_page(group)
        .action(GROUPS.form_button("Add rule", group, "rule").primary())
        .menu([GROUPS.delete_button(group.key())])
        .with(Block::Text("Traffic passes only if a rule allows it. Replies always pass.".into()))
        .with(table);
    Ok(page.into())
}

async fn add_rule(s: &Session, visit: &Visit, group: &Group) -> Outcome {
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
            .hint("An address range, or the name or ID of a security group.")
            .about(&["remote", "cidr", "prefix", "this name"]),
    ];

    let (page, form) = GROUPS.item_form(visit, group, "Add rule", fields);
    submit(page, form, async |f| {
        let direction = Direction::ALL.iter().find(|direction| direction.as_str() == f.get("direction"));
        let direction = *direction.ok_or_else(|| Fault::bad_request("There is no such direction."))?;
        let ports = f.given("port").map(|ports| ports.split_once('-').unwrap_or((ports, ports)));

        let groups = all::<Group>(s).await?;
        let other = f.get("remote");
        let is_meant = |group: &&Group| group.key() == other || group.name() == other;
        let meant: Vec<&Group> = groups.iter().filter(is_meant).collect();
        let remote = match meant[..] {
            [] => Remote::Prefix(other),
            [group] => Remote::Group(&group.id),
            _ => {
                let ids: Vec<&str> = meant.iter().map(|group| group.key()).collect();
                let ids = ids.join(", ");
                let message =
                    format!("Several security groups have this name. Enter one of their IDs: {ids}.");
                return Err(Fault::bad_request(message));
            }
        };

        let rule = RuleSpec {
            group: &group.id,
            description: None,
            direction,
            protocol: Some(f.get("protocol")).filter(|protocol| *protocol != "any"),
            ports: ports.map(|(first, last)| (first.trim(), last.trim())),
            remote: Some(remote),
        };
        s.api.create_rule(&rule).await?;
        Ok(GROUPS.url_of(group.key()))
    })
    .await
}

async fn delete_rule(s: &Session, visit: &Visit, group: &Group, id: &IdOf<Rule>) -> Outcome {
    let rule = Cell::list(describe(s, &s.api.show(id).await?.selector).await);
    let (page, form) = GROUPS.item_form(visit, group, "Delete rule", []);
    submit(page, form.confirm("This traffic is no longer allowed.", vec![rule]).danger(), async |_| {
        s.api.delete(id).await?;
        Ok(GROUPS.url_of(group.key()))
    })
    .await
}

async fn allocate(s: &Session, visit: &Visit) -> Outcome {
    let external = networks::external(s).await?;
    let field = Field::select("network", "From", choices(&external)).hint(external_hint(&external));
    let (page, form) = FLOATING.create_form(visit, [field]);
    submit(page, form, async |f| {
        s.api.create_floating_ip(&f.get("network").into(), None).await?;
        Ok(FLOATING.url.to_owned())
    })
    .await
}

async fn disconnect(s: &Session, visit: &Visit, address: &FloatingIp) -> Outcome {
    let form = Form::new(visit, "Disconnect", []).cancel(FLOATING.url);
    let form = form.confirm(
        "The project keeps the floating IP, but it leads nowhere.",
        vec![Cell::code(address.name())],
    );
    submit(Page::new("Disconnect floating IP").under(FLOATING.title, FLOATING.url), form, async |_| {
        s.api.associate_floating_ip(&address.id, None).await?;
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
        private =
            s.api.create_key_pair(f.get("name"), f.given("public_key").map(str::trim)).await?.private_key;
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
