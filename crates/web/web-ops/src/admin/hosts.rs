//! Compute hosts with their maintenance, and a server as its operator sees it.

use super::common::{Outcome, below};
use crate::storage::cluster::usage;
use crate::storage::servers::{host_link, server_link, storage_of};
use crate::storage::{self, Cluster};
use http_core::{Fault, Method};
use observer::Server;
use serde_json::{Value, json};
use web::cloud::{Json, Session, no_page, status, submit};
use web::format::{self, escape};
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Response, Row, Section, Table, Tone, Visit};

pub const URL: &str = "/dashboard/admin/hosts";
const SERVERS_URL: &str = "/dashboard/admin/servers";
const MIGRATIONS_MAX: usize = 10;

/// All hypervisors, or those with a pattern in their names.
async fn hypervisors(session: &Session, pattern: Option<&str>) -> Result<Vec<Value>, Fault> {
    let filter =
        pattern.map(|name| format!("hypervisor_hostname_pattern={}", escape(name))).unwrap_or_default();
    let (mut all, mut query) = (Vec::new(), filter.clone());
    loop {
        let page = session.get(&format!("/compute/v2.1/os-hypervisors/detail?{query}")).await?;
        all.extend_from_slice(page.items("hypervisors"));
        match page.items("hypervisors").last().filter(|_| !page.items("hypervisors_links").is_empty()) {
            Some(last) => query = format!("marker={}&{filter}", escape(last.text("id"))),
            None => return Ok(all),
        }
    }
}

async fn hypervisor(session: &Session, name: &str) -> Result<Value, Fault> {
    let found =
        hypervisors(session, Some(name)).await?.into_iter().find(|host| host["hypervisor_hostname"] == name);
    found.ok_or_else(|| Fault::not_found(format!("There is no host {name}.")))
}

fn state(host: &Value) -> Cell {
    match (host.text("state"), host.text("status")) {
        ("up", "enabled") => Cell::badge("Up", Tone::Ok),
        ("up", _) => Cell::badge("Disabled", Tone::Warn),
        _ => Cell::badge("Down", Tone::Bad),
    }
}

/// Servers, vCPUs and memory.
fn load(host: &Value) -> [Cell; 3] {
    let n = |key: &str| host[key].as_u64().unwrap_or(0);
    // Processors are shared, so more vCPUs than those are no shortage.
    let vcpus = Cell::Number(format!("{} on {} processors", n("vcpus_used"), n("vcpus")), n("vcpus_used"));
    [
        Cell::number(n("running_vms")),
        vcpus,
        usage(n("memory_mb_used") << 20, n("memory_mb") << 20, format::bytes),
    ]
}

/// The newest migrations that a query finds.
async fn migrations(session: &Session, query: &str) -> Result<Section, Fault> {
    let all = session.get(&format!("/compute/v2.1/os-migrations?limit={MIGRATIONS_MAX}&{query}")).await?;
    let mut rows = Vec::new();
    for migration in all.items("migrations") {
        let (id, status) = (migration.text("instance_uuid"), migration.text("status"));
        let server = session.get(&format!("/compute/v2.1/servers/{}", escape(id))).await;
        let tone = match status {
            "completed" | "confirmed" | "done" => Tone::Ok,
            "failed" | "error" => Tone::Bad,
            "cancelled" | "reverted" | "finished" => Tone::Idle,
            _ => Tone::Busy,
        };
        let cells = [
            server.map_or(Cell::code(id), |found| server_link(id, found["server"].text("name"))),
            Cell::badge(format::words(status), tone),
            Cell::text(format::words(migration.text("migration_type"))),
            host_link(migration["source_compute"].as_str()),
            host_link(migration["dest_compute"].as_str()),
            Cell::time(migration.text("created_at")),
        ];
        rows.push(Row::new("", cells));
    }
    let columns = ["Server", "State", "Type", "From", "To", "Begun"].map(|name| Column(name, ""));
    Ok(Section::new("Latest migrations").with(Table::new("migrations", &columns, rows)))
}

pub async fn list(session: &Session, visit: &Visit) -> Outcome {
    const COLUMNS: [Column; 6] = [
        Column("Name", "name"),
        Column("State", "state"),
        Column("Servers", "servers"),
        Column("vCPUs", "vcpus"),
        Column("Memory", "memory"),
        Column("Address", ""),
    ];
    let rows = hypervisors(session, None).await?.into_iter().map(|host| {
        let ([servers, vcpus, memory], address) = (load(&host), Cell::code(host.text("host_ip")));
        Row::new(
            "",
            [host_link(host["hypervisor_hostname"].as_str()), state(&host), servers, vcpus, memory, address],
        )
    });
    let table =
        Table::new("hosts", &COLUMNS, rows).empty("No agent has joined. Give a host the role \"compute\".");
    Ok(Page::new("Hosts")
        .live(Live::OnChange)
        .with(table.paged(visit))
        .with(migrations(session, "").await?)
        .into())
}

pub async fn show(session: &Session, visit: &Visit, name: &str) -> Outcome {
    let (host, url) = (hypervisor(session, name).await?, below(URL, name));
    let servers =
        session.get(&format!("/compute/v2.1/servers/detail?all_tenants=1&host={}", escape(name))).await?;
    let rows = servers.items("servers").iter().map(|server| {
        let (id, flavor) = (server.text("id"), Cell::text(server["flavor"].text("original_name")));
        let row = Row::new(id, [server_link(id, server.text("name")), status(server), flavor]);
        row.action(Action::link("Migrate", below(SERVERS_URL, id) + "/migrate"))
    });
    let columns = [Column("Name", "name"), Column("State", "state"), Column("Flavor", "flavor")];
    let [_, vcpus, memory] = load(&host);
    let mut facts = vec![("vCPUs", vcpus), ("Memory", memory), ("Address", Cell::code(host.text("host_ip")))];
    facts.extend(host["service"]["disabled_reason"].as_str().map(|why| ("Disabled for", Cell::text(why))));
    let switch = match host["status"] == "enabled" {
        true => Action::link("Disable", format!("{url}/disable")),
        false => Action::post("Enable", format!("{url}/enable")),
    };
    let page = Page::new(name).under("Hosts", URL).state(state(&host)).live(Live::OnChange);
    let page = page.action(switch).action(Action::link("Drain", format!("{url}/drain")).primary());
    let servers = Section::new("Servers").with(Table::new("servers", &columns, rows).paged(visit));
    let migrations = migrations(session, &format!("host={}", escape(name))).await?;
    Ok(page.with(Block::Facts(facts)).with(servers).with(migrations).into())
}

pub async fn act(session: &Session, visit: &Visit, name: &str, action: &str) -> Outcome {
    let (host, url) = (hypervisor(session, name).await?, below(URL, name));
    let service = format!("/compute/v2.1/os-services/{}", escape(host["service"].text("id")));
    let update = async |body| session.send(Method::Put, &service, body).await.map(|_| url.clone());
    let page = |title| Page::new(title).under(name, &url);
    let ask = |form: Form, question| form.confirm(question, vec![Cell::text(name)]).cancel(&url);
    match action {
        "enable" if visit.is_post() => update(json!({"status": "enabled"})).await.map(Response::Redirect),
        "disable" => {
            let form = Form::new(visit, "Disable", [Field::text("reason", "Reason").value("maintenance")]);
            let disable = async |form: &Form| {
                update(json!({"status": "disabled", "disabled_reason": form.get("reason")})).await
            };
            submit(
                page("Disable"),
                ask(form, "Disable this host? It keeps its servers, and gets no new ones."),
                disable,
            )
            .await
        }
        "drain" => {
            let form =
                ask(Form::new(visit, "Drain", []), "Disable this host, and move all its servers away?");
            if !form.is_valid() {
                return Ok(page("Drain").with(form).into());
            }
            let drain = session
                .send(Method::Post, &format!("/compute/hosts/{}/drain", escape(name)), Value::Null)
                .await?;
            let stuck = drain.items("servers").iter().filter_map(|server| {
                let why = Cell::text(server["stuck"].as_str()?);
                Some(Row::new("", [server_link(server.text("id"), server.text("name")), why]))
            });
            let stuck = Vec::from_iter(stuck);
            if stuck.is_empty() {
                return Ok(Response::Redirect(url));
            }
            let notice =
                Block::Notice(Tone::Warn, "The host is disabled, but these servers cannot move.".into());
            let table = Table::new("servers", &[Column("Server", ""), Column("Why", "")], stuck);
            Ok(page("Drain").with(notice).with(table).into())
        }
        _ => Err(no_page()),
    }
}

pub async fn server(session: &Session, server: Option<Server>, clusters: &[Cluster]) -> Outcome {
    let server = server.ok_or_else(|| Fault::not_found("There is no such server."))?;
    let found = session.get(&format!("/compute/v2.1/servers/{}", escape(&server.id))).await?["server"].take();
    let facts = vec![
        ("Runs on", host_link(server.host.as_deref())),
        ("Project", Cell::link(&server.project, below("/dashboard/admin/projects", found.text("tenant_id")))),
        ("ID", Cell::code(&server.id)),
    ];
    let mut page = Page::new(&server.name).under("Hosts", URL).state(status(&found)).live(storage::LIVE);
    page = page.action(Action::link("Console and actions", below("/dashboard/servers", &server.id)));
    page = page
        .action(Action::link("Migrate", below(SERVERS_URL, &server.id) + "/migrate"))
        .with(Block::Facts(facts));
    for cluster in clusters {
        page = storage_of(cluster, &server).await.into_iter().fold(page, Page::with);
    }
    Ok(page.with(migrations(session, &format!("instance_uuid={}", escape(&server.id))).await?).into())
}

pub async fn migrate(session: &Session, visit: &Visit, id: &str) -> Outcome {
    let (path, url) = (format!("/compute/v2.1/servers/{}", escape(id)), below(SERVERS_URL, id));
    let server = session.get(&path).await?["server"].take();
    let hosts = hypervisors(session, None).await?;
    let targets = hosts.iter().filter(|host| host["state"] == "up" && host["status"] == "enabled");
    let targets = targets
        .map(|host| host.text("hypervisor_hostname"))
        .filter(|host| server["OS-EXT-SRV-ATTR:host"] != *host);
    let targets = targets.map(|host| (host, host));
    let is_live = matches!(server.text("status"), "ACTIVE" | "PAUSED");
    let hint = if is_live { "It moves live." } else { "It moves cold. Confirm that on its page afterwards." };
    let hint = format!("With none, the cloud chooses. {hint}");
    let form =
        Form::new(visit, "Migrate", [Field::select("host", "Target host", targets).optional().hint(hint)]);
    let migrate = async |form: &Form| {
        let action = match is_live {
            true => json!({"os-migrateLive": {"host": form.given("host"), "block_migration": "auto"}}),
            false => json!({"migrate": {"host": form.given("host")}}),
        };
        session.send(Method::Post, &format!("{path}/action"), action).await.map(|_| url.clone())
    };
    submit(Page::new("Migrate").under(server.text("name"), &url), form.cancel(&url), migrate).await
}
