//! The page Backups, the backups of one server or volume, and the page of one backup.

use super::links::{self, HOME};
use super::sections::{
    ABOUT_CINDER, NONE_YET, backup_table, cinder_section, restore_buttons, store_notices, unavailable,
};
use super::{client, restores};
use crate::cloud::item::name_or_id;
use crate::cloud::resource::{Outcome, Resource};
use crate::cloud::servers::SERVERS;
use crate::cloud::session::Session;
use crate::cloud::volumes::{BACKUPS, VOLUMES};
use crate::format::{escape, humanize};
use crate::{Action, Block, Cell, Column, Live, PAGE_ROWS, Page, Row, Section, Table, Tone, Visit};
use backup_api::{Backup, Backups, ItemSummary, Items, Kind, Store, StoreStatus};
use cloud_api::identity::Project;
use http_core::Fault;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A longer list of servers or volumes may be cut, so that none can be called gone.
const API_PAGE: usize = 1000;
const WHILE_BUSY: Live = Live::Every(Duration::from_secs(2));
const ABOUT: &str = "These backups are kept in stores, and outlast their server or volume.";

fn liveness(stores: &[Store]) -> Live {
    if stores.iter().any(|store| store.status == StoreStatus::Reading) { WHILE_BUSY } else { Live::OnChange }
}

/// `last` is one more column, with the cell that each item has there.
fn item_table(items: &[ItemSummary], last: Column, cell: impl Fn(&ItemSummary) -> Cell) -> Table {
    let row = |summary: &ItemSummary| {
        let item = &summary.item;
        let cells = [
            Cell::link(links::name(item), links::item_url(&item.id)),
            Cell::text(humanize(item.kind.as_str())),
            links::time(summary.newest),
            Cell::number(summary.backups),
            Cell::text(summary.stores.join(", ")),
            cell(summary),
        ];
        Row::new(&item.id, cells)
    };

    let columns = [
        Column("Name", "name"),
        Column("Type", "type"),
        Column("Newest", "newest"),
        Column("Backups", "backups"),
        Column("Stores", ""),
        last,
    ];
    Table::new("servers and volumes", &columns, items.iter().map(row)).empty(NONE_YET)
}

/// The ids of the project's resources of one type, if all fit into one response.
async fn present_ids(s: &Session, resource: &Resource) -> Option<BTreeSet<String>> {
    let items = (resource.calls.list)(s, &[]).await.ok()?;
    (items.len() < API_PAGE).then(|| items.iter().map(|item| item.key().to_owned()).collect())
}

async fn own_items(s: &Session, items: &[ItemSummary]) -> Table {
    let servers = present_ids(s, &SERVERS).await;
    let volumes = present_ids(s, &VOLUMES).await;

    item_table(items, Column("Original", "original"), |ItemSummary { item, .. }| {
        match if item.kind == Kind::Server { &servers } else { &volumes } {
            Some(ids) if ids.contains(&item.id) => Cell::badge("Exists", Tone::Ok),
            Some(_) => Cell::badge("Gone", Tone::Idle),
            None => Cell::text(""),
        }
    })
}

pub async fn overview(s: &Session, visit: &Visit) -> Outcome {
    let mut page = Page::new("Backups").live(Live::OnChange);
    if s.is_admin {
        page = page.action(Action::link("All projects", format!("{HOME}/all")));
    }

    match client::get::<Items>(s, "/items").await {
        Err(fault) => page = page.with(unavailable(fault)),
        Ok(Items { items, stores }) => {
            page = store_notices(&stores).fold(page.with(Block::Text(ABOUT.into())), Page::with);
            page = page.live(liveness(&stores)).with(own_items(s, &items).await.paged(visit));
            page = restores::section(s, "/restores").await.into_iter().fold(page, Page::with);
        }
    }

    let limit = PAGE_ROWS.to_string();
    let copies = (BACKUPS.calls.list)(s, &[("limit", limit.as_str())]).await?;
    let table = BACKUPS.table(&copies).bulk(Action::link("Delete", format!("{HOME}/delete")).danger());
    let all = Action::link("All Cinder backups", format!("{HOME}/cinder"));
    Ok(page.with(cinder_section().action(all).with(table)).into())
}

pub async fn all_projects(s: &Session, visit: &Visit) -> Outcome {
    let Items { items, stores } = client::get(s, "/items?all_projects=true").await?;
    let projects = s.api.list::<Project>(&[]).await?;
    let names =
        BTreeMap::from_iter(projects.iter().map(|project| (project.id.as_str(), project.name.as_str())));

    let table = item_table(&items, Column("Project", "project"), |ItemSummary { item, .. }| {
        Cell::text(name_or_id(names.get(item.project_id.as_str()).unwrap_or(&""), &item.project_id))
    });
    let page = Page::new("Backups of all projects").under("Backups", HOME).live(liveness(&stores));
    let page = store_notices(&stores).fold(page, Page::with).with(table.paged(visit));
    Ok(restores::section(s, "/restores?all_projects=true").await.into_iter().fold(page, Page::with).into())
}

pub async fn cinder(s: &Session, visit: &Visit) -> Outcome {
    let page = Page::new("Cinder backups").under("Backups", HOME).live(Live::OnChange);
    Ok(page.with(Block::Text(ABOUT_CINDER.into())).with(BACKUPS.list_table(s, visit).await?).into())
}

pub async fn of_item(s: &Session, visit: &Visit, id: &str) -> Outcome {
    let marker = Some(visit.value("marker")).filter(|marker| !marker.is_empty());
    let from = marker.map(|marker| format!("&marker={}", escape(marker))).unwrap_or_default();
    let path = format!("/backups?item_id={}&limit={PAGE_ROWS}{from}", escape(id));
    let Backups { backups, next_marker, stores } = client::get(s, &path).await?;

    let item = backups.iter().flat_map(Backup::items).find(|item| item.id == id);
    let item = item.ok_or_else(|| Fault::not_found("No server or volume with this id has a backup."))?;
    let exists = client::exists(s, item).await?;
    let kind = item.kind.as_str();

    let mut page =
        Page::new(format!("Backups of {}", links::name(item))).under("Backups", HOME).live(liveness(&stores));
    if exists {
        page = page.action(Action::link(format!("To the {kind}"), links::resource_url(item.kind, id)));
    } else {
        page =
            page.with(Block::Text(format!("This {kind} is gone. A backup can bring it back as a new one.")));
    }
    if let Some(next) = next_marker {
        page = page.action(Action::link(
            "Older backups",
            format!("{}?marker={}", links::item_url(id), escape(&next)),
        ));
    }

    Ok(store_notices(&stores).fold(page, Page::with).with(backup_table(&backups, id, exists)).into())
}

pub async fn show(s: &Session, backup: &Backup) -> Outcome {
    let mut page = Page::new(format!("Backup of {}", links::subject(backup))).live(Live::OnChange);
    if let Some(item) = backup.items().next() {
        page = page.under(format!("Backups of {}", links::name(item)), links::item_url(&item.id));
    }

    let has_server = match &backup.server {
        Some(server) => client::exists(s, server).await?,
        None => false,
    };
    if backup.server.is_some() {
        page = restore_buttons(backup, None, has_server).fold(page, Page::action);
    }

    let mut rows = Vec::new();
    for disk in &backup.disks {
        let exists = match &disk.volume {
            Some(volume) => client::exists(s, volume).await?,
            None => has_server,
        };
        let row =
            Row::new(&disk.device, [Cell::text(links::describe(backup, disk)), Cell::bytes(disk.bytes)]);
        rows.push(restore_buttons(backup, Some(disk), exists).fold(row, Row::action));
    }

    let facts = vec![
        ("Time", links::time(backup.time)),
        ("Store", Cell::text(&backup.store)),
        ("Schedule", super::sections::schedule(backup)),
        ("Size", links::size(&backup.disks)),
        ("ID", Cell::code(&backup.id)),
    ];
    let disks = Table::new("disks", &[Column("Disk", ""), Column("Size", "")], rows);
    let page = page.action(Action::link("Files", links::files_url(backup)));
    Ok(page.with(Block::Facts(facts)).with(Section::new("Single disks").with(disks)).into())
}
