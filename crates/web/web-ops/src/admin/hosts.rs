//! Compute hosts with their maintenance, and a server as its operator sees it.

use super::common::{Outcome, below};
use super::servers::URL as SERVERS_URL;
use crate::storage::cluster::{percentage, usage};
use crate::storage::servers::{host_link, server_link, storage_of};
use crate::storage::{self, Cluster};
use cloud_api::compute::hosts::{Hypervisor, Load};
use cloud_api::compute::operator::HostStatus;
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_client::ServerAction;
use http_core::Fault;
use std::collections::BTreeMap;
use web::cloud::{self, Session, no_page, server_status, submit};
use web::format;
use web::{Action, Block, Cell, Column, Field, Form, Live, Page, Response, Row, Section, Table, Tone, Visit};

pub const URL: &str = "/dashboard/admin/hosts";
const MIGRATIONS_MAX: usize = 10;

/// All hypervisors, or those with a pattern in their names.
pub async fn hypervisors(session: &Session, pattern: Option<&str>) -> Result<Vec<Hypervisor>, Fault> {
    let mut all = Vec::<Hypervisor>::new();
    loop {
        let marker = all.last().map(|last| ("marker", last.summary.id.as_str()));
        let filter = pattern.map(|name| ("hypervisor_hostname_pattern", name));
        let page = session.api.hypervisors(&Vec::from_iter(marker.into_iter().chain(filter))).await?;

        let is_last = page.hypervisors.is_empty() || page.links.is_none();
        all.extend(page.hypervisors);
        if is_last {
            return Ok(all);
        }
    }
}

async fn hypervisor(session: &Session, name: &str) -> Result<Hypervisor, Fault> {
    let found = hypervisors(session, Some(name)).await?.into_iter().find(|host| host.summary.name == name);
    found.ok_or_else(|| Fault::not_found(format!("There is no host {name}.")))
}

fn state(host: &Hypervisor) -> Cell {
    match (host.summary.state.as_str(), host.summary.status.as_str()) {
        ("up", "enabled") => Cell::badge("Up", Tone::Ok),
        ("up", _) => Cell::badge("Disabled", Tone::Warn),
        _ => Cell::badge("Down", Tone::Bad),
    }
}

/// The vCPUs and the memory that its servers have taken.
fn allocated(host: &Hypervisor) -> [Cell; 2] {
    let Load { vcpus, vcpus_used, memory_mib, memory_mib_used, .. } = host.load;
    let bytes = |mib: i64| mib.unsigned_abs() << 20;

    // Processors are shared, so more vCPUs than those are no shortage.
    let vcpus = Cell::Number(format!("{vcpus_used} on {vcpus} processors"), vcpus_used.unsigned_abs());
    let memory = usage(bytes(memory_mib_used), bytes(memory_mib), format::bytes);
    [vcpus, memory]
}

/// By the hosts' names.
async fn statuses(session: &Session) -> Result<BTreeMap<String, HostStatus>, Fault> {
    // A leader of release 0.5 lacks the call.
    let all = match session.api.host_statuses().await {
        Err(error) if error.status() == Some(404) => Vec::new(),
        result => result?,
    };
    Ok(all.into_iter().map(|status| (status.name.clone(), status)).collect())
}

fn updates(status: &HostStatus) -> Cell {
    let pending = status.updates.map(|all| match (all, status.security_updates) {
        (0, _) => Cell::text("None"),
        (_, 0) => Cell::badge(format!("{all} pending"), Tone::Idle),
        (_, security) => Cell::badge(format!("{all} pending, {security} for security"), Tone::Warn),
    });
    Cell::list(
        pending.into_iter().chain(status.needs_reboot.then(|| Cell::badge("Needs a reboot", Tone::Warn))),
    )
}

/// What it has reported: the load of its processors, its memory in use, its version and its updates.
fn reported(host: &Hypervisor, status: Option<&HostStatus>) -> [Cell; 4] {
    let Some(status) = status else { return [""; 4].map(Cell::text) };
    [
        status.cpu_percent.map_or(Cell::text(""), percentage),
        usage(status.memory_used, host.load.memory_mib.unsigned_abs() << 20, format::bytes),
        Cell::text(&status.version),
        updates(status),
    ]
}

/// The newest migrations: of all, or those that a filter finds.
async fn migrations(session: &Session, filter: Option<(&str, &str)>) -> Result<Section, Fault> {
    let limit = MIGRATIONS_MAX.to_string();
    let mut query = vec![("limit", limit.as_str())];
    query.extend(filter);

    let mut rows = Vec::new();
    for migration in session.api.migrations(&query).await? {
        let id = &migration.instance_uuid;
        let server = session.api.show(id).await;

        let summary = &migration.summary;
        let tone = match summary.status.as_str() {
            "completed" | "confirmed" | "done" => Tone::Ok,
            "failed" | "error" => Tone::Bad,
            "cancelled" | "reverted" | "finished" => Tone::Idle,
            _ => Tone::Busy,
        };
        let cells = [
            server.map_or(Cell::code(id), |server| server_link(id, &server.name)),
            Cell::badge(format::humanize(&summary.status), tone),
            Cell::text(format::humanize(&migration.migration_type)),
            host_link(summary.source_compute.as_deref()),
            host_link(summary.dest_compute.as_deref()),
            Cell::time(&summary.created_at),
        ];
        rows.push(Row::new("", cells));
    }
    let columns = ["Server", "State", "Type", "From", "To", "Begun"].map(|name| Column(name, ""));
    Ok(Section::new("Latest migrations").with(Table::new("migrations", &columns, rows)))
}

pub async fn list(session: &Session, visit: &Visit) -> Outcome {
    const COLUMNS: [Column; 8] = [
        Column("Name", "name"),
        Column("State", "state"),
        Column("Servers", "servers"),
        Column("Allocated", "allocated"),
        Column("CPU load", "cpu"),
        Column("Memory in use", "memory"),
        Column("Version", "version"),
        Column("Updates", "updates"),
    ];

    let statuses = statuses(session).await?;
    let rows = hypervisors(session, None).await?.into_iter().map(|host| {
        let name = host.summary.name.as_str();
        let servers = Cell::number(host.load.running_vms.unsigned_abs());
        let taken = host.load.memory_mib_used.unsigned_abs() << 20;
        let allocated =
            Cell::Number(format!("{} vCPU, {}", host.load.vcpus_used, format::bytes(taken)), taken);

        let [cpu, memory, version, updates] = reported(&host, statuses.get(name));
        Row::new(
            name,
            [host_link(Some(name)), state(&host), servers, allocated, cpu, memory, version, updates],
        )
    });

    let table =
        Table::new("hosts", &COLUMNS, rows).empty("No agent has joined. Give a host the role \"compute\".");
    Ok(Page::new("Hosts")
        .live(Live::OnChange)
        .with(table.paged(visit))
        .with(migrations(session, None).await?)
        .into())
}

pub async fn show(session: &Session, visit: &Visit, name: &str) -> Outcome {
    let host = hypervisor(session, name).await?;
    let url = below(URL, name);
    let servers = session.api.list::<Server>(&[("all_tenants", "1"), ("host", name)]).await?;
    let rows = servers.iter().map(|server| {
        let id = server.id.as_str();
        let flavor = Cell::text(&server.flavor.original_name);
        let row = Row::new(id, [server_link(id, &server.name), server_status(server), flavor]);
        row.action(Action::link("Migrate", below(SERVERS_URL, id) + "/migrate"))
    });

    let columns = [Column("Name", "name"), Column("State", "state"), Column("Flavor", "flavor")];
    let status = statuses(session).await?.remove(name);
    let [cpu, memory, version, updates] = reported(&host, status.as_ref());
    let [vcpus, allocated_memory] = allocated(&host);
    let mut facts = vec![
        ("CPU load", cpu),
        ("Memory in use", memory),
        ("Address", Cell::code(&host.host_ip)),
        ("Allocated vCPUs", vcpus),
        ("Allocated memory", allocated_memory),
        ("Version", version),
        ("Kernel", Cell::text(status.map(|status| status.kernel).unwrap_or_default())),
        ("Updates", updates),
    ];
    facts.extend(host.service.disabled_reason.as_ref().map(|why| ("Disabled for", Cell::text(why))));

    let switch = match host.summary.status == "enabled" {
        true => Action::link("Disable", format!("{url}/disable")),
        false => Action::post("Enable", format!("{url}/enable")),
    };

    let page = Page::new(name).under("Hosts", URL).state(state(&host)).live(Live::OnChange);
    let page = page.action(Action::link("Graphs", format!("{url}/graphs")));
    let page = page.action(switch).action(Action::link("Drain", format!("{url}/drain")).primary());
    let servers = Section::new("Servers").with(Table::new("servers", &columns, rows).paged(visit));
    let migrations = migrations(session, Some(("host", name))).await?;
    Ok(page.with(Block::Facts(facts)).with(servers).with(migrations).into())
}

pub async fn graphs(session: &Session, visit: &Visit, name: &str) -> Outcome {
    let page = Page::new("Graphs").under(name, below(URL, name));
    match session.api.host_usage(name, cloud::usage::seconds(visit)).await.map_err(Fault::from) {
        Ok(history) => Ok(cloud::usage::graphs(page, visit, &history.usage, "in use").into()),
        Err(fault) if fault.status == 409 => {
            Ok(page.live(Live::OnChange).with(Block::Notice(Tone::Warn, fault.message)).into())
        }
        Err(fault) => Err(fault),
    }
}

pub async fn act(session: &Session, visit: &Visit, name: &str, action: &str) -> Outcome {
    let host = hypervisor(session, name).await?;
    let url = below(URL, name);
    let service = &host.service.id;
    let page = |title| Page::new(title).under(name, &url);
    let confirm = |form: Form, question| form.confirm(question, vec![Cell::text(name)]).cancel(&url);
    match action {
        "enable" if visit.is_post() => {
            session.api.enable_host(service).await?;
            Ok(Response::Redirect(url))
        }
        "disable" => {
            let form = Form::new(visit, "Disable", [Field::text("reason", "Reason").value("maintenance")]);
            let disable = async |form: &Form| {
                session.api.disable_host(service, form.get("reason")).await?;
                Ok(url.clone())
            };
            submit(
                page("Disable"),
                confirm(form, "Disable this host? It keeps its servers, and gets no new ones."),
                disable,
            )
            .await
        }
        "drain" => {
            let form = confirm(
                Form::new(visit, "Drain", []),
                "Disable this host, and move its servers away? A running one with a PCI device stays.",
            );
            if !form.is_valid() {
                return Ok(page("Drain").with(form).into());
            }

            let drain = session.api.drain_host(name).await?;
            let stuck = drain.servers.iter().filter_map(|server| {
                let why = Cell::text(server.stuck.as_ref()?);
                Some(Row::new("", [server_link(&server.id, &server.name), why]))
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

pub async fn server(session: &Session, server: Option<observer::Server>, clusters: &[Cluster]) -> Outcome {
    let server = server.ok_or_else(|| Fault::not_found("There is no such server."))?;
    let found = session.api.show::<Server>(&server.id.as_str().into()).await?;
    let facts = vec![
        ("Runs on", host_link(server.host.as_deref())),
        ("Project", Cell::link(&server.project, below("/dashboard/admin/projects", &found.project))),
        ("ID", Cell::code(&server.id)),
    ];

    let mut page = Page::new(&server.name)
        .under("All servers", SERVERS_URL)
        .state(server_status(&found))
        .live(storage::LIVE);
    page = page.action(Action::link("Console and actions", below("/dashboard/servers", &server.id)));
    page = page
        .action(Action::link("Migrate", below(SERVERS_URL, &server.id) + "/migrate"))
        .with(Block::Facts(facts));

    for cluster in clusters {
        page = storage_of(cluster, &server).await.into_iter().fold(page, Page::with);
    }

    Ok(page.with(migrations(session, Some(("instance_uuid", server.id.as_str()))).await?).into())
}

pub async fn migrate(session: &Session, visit: &Visit, id: &str) -> Outcome {
    let url = below(SERVERS_URL, id);
    let server = session.api.show::<Server>(&id.into()).await?;
    let source = server.details.as_ref().and_then(|details| details.admin.as_ref()?.host.as_deref());

    let hosts = hypervisors(session, None).await?;
    let targets = hosts.iter().filter(|host| host.summary.state == "up" && host.summary.status == "enabled");
    let targets = targets.map(|host| host.summary.name.as_str()).filter(|host| source != Some(*host));
    let targets = targets.map(|host| (host, host));

    let is_live = matches!(server.status, ServerStatus::Active | ServerStatus::Paused);
    let hint = if is_live { "It moves live." } else { "It moves cold. Confirm that on its page afterwards." };
    let hint = format!("With none, the cloud chooses. {hint}");
    let form =
        Form::new(visit, "Migrate", [Field::select("host", "Target host", targets).optional().hint(hint)]);
    let migrate = async |form: &Form| {
        let host = form.given("host");
        let action =
            if is_live { ServerAction::LiveMigrate { host } } else { ServerAction::Migrate { host } };
        session.api.act_on_server(&server.id, action).await?;
        Ok(url.clone())
    };
    submit(Page::new("Migrate").under(&server.name, &url), form.cancel(&url), migrate).await
}
