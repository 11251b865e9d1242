//! The servers of all projects in one list. Its search finds any column's text, which the API's does not.

use super::common::{Outcome, below};
use super::projects;
use crate::storage::servers::{host_link, server_link};
use cloud_api::compute::servers::Server;
use cloud_api::identity::Project;
use http_core::Fault;
use std::collections::BTreeMap;
use web::cloud::{Session, operate_on_servers, server_status, with_server_operations};
use web::format::count;
use web::{Block, Cell, Column, Live, Page, Row, Table, Tone, Visit};

pub const URL: &str = "/dashboard/admin/servers";

/// Servers in one request to the API. A longer list is not rendered again at each commit.
const PAGE: usize = 500;
const SERVERS_MAX: usize = 10_000;
const COLUMNS: [Column; 6] = [
    Column("Name", "name"),
    Column("Status", "status"),
    Column("Project", "project"),
    Column("Host", "host"),
    Column("Addresses", ""),
    Column("Flavor", "flavor"),
];

fn row(server: &Server, projects: &BTreeMap<String, String>) -> Row {
    let project = projects.get(&server.project).unwrap_or(&server.project);
    let host = server.details.as_ref().and_then(|details| details.admin.as_ref()?.host.as_deref());
    let cells = [
        server_link(&server.id, &server.name),
        server_status(server),
        Cell::link(project, below(projects::URL, &server.project)),
        host_link(host),
        Cell::list(server.addresses.values().flatten().map(|address| Cell::code(&address.addr))),
        Cell::text(&server.flavor.original_name),
    ];
    Row::new(server.id.as_str(), cells)
}

/// Visits the newest servers, up to [`SERVERS_MAX`].
pub async fn visit_all(session: &Session, mut visit: impl FnMut(&Server)) -> Result<(), Fault> {
    let limit = PAGE.to_string();
    let mut marker = None::<String>;
    for _ in 0..SERVERS_MAX / PAGE {
        let mut query = vec![("all_tenants", "1"), ("limit", limit.as_str())];
        query.extend(marker.as_deref().map(|id| ("marker", id)));
        let page = session.api.list::<Server>(&query).await?;

        page.iter().for_each(&mut visit);
        if page.len() < PAGE {
            break;
        }
        marker = page.last().map(|last| last.id.to_string());
        tokio::task::yield_now().await;
    }
    Ok(())
}

async fn rows(session: &Session) -> Result<Vec<Row>, Fault> {
    let projects = session.api.list::<Project>(&[]).await?;
    let projects = projects.into_iter().map(|project| (project.id.to_string(), project.name)).collect();

    let mut rows = Vec::new();
    visit_all(session, |server| rows.push(row(server, &projects))).await?;
    Ok(rows)
}

pub async fn list(session: &Session, visit: &Visit) -> Outcome {
    let rows = rows(session).await?;
    let mut page = Page::new("All servers").live(if rows.len() < PAGE { Live::OnChange } else { Live::No });
    if rows.len() >= SERVERS_MAX {
        let newest = count(SERVERS_MAX as u64);
        let text =
            format!("This list has only the newest {newest} servers. A host's page has all of its own.");
        page = page.with(Block::Notice(Tone::Warn, text));
    }

    let table = Table::new("servers", &COLUMNS, rows).empty("No project has a server yet.");
    Ok(page.with(with_server_operations(table.paged(visit), &below(URL, "selected"))).into())
}

/// Carries an operation out on the servers that were selected in the list.
pub async fn operate(session: &Session, visit: &Visit, operation: &str) -> Outcome {
    operate_on_servers(session, visit, operation, ("All servers", URL)).await
}
