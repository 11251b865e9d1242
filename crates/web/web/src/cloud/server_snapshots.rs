//! A server's snapshots: their section of its page, and the forms that take, delete and roll back to one.

use super::item::{Item, badge};
use super::resource::{Outcome, name_field, no_page, submit};
use super::servers::SERVERS;
use super::session::Session;
use crate::format::escape;
use crate::{Block, Cell, Column, Field, Row, Section, Table, Tone, Visit};
use cloud_api::compute::servers::{Server, ServerStatus};
use cloud_api::compute::snapshots::{
    NewServerSnapshot, Rollback, ServerSnapshot, ServerSnapshotStatus, SnapshotDisk,
};
use http_core::Fault;

fn row(server: &Server, snapshot: &ServerSnapshot) -> Row {
    let cells = [
        Cell::text(&snapshot.name),
        badge(snapshot.status.as_str()),
        Cell::time(&snapshot.created_at),
        Cell::list(snapshot.disks.iter().map(|disk| Cell::code(&disk.device))),
        Cell::text(if snapshot.frozen { "Yes" } else { "No" }),
        Cell::text(snapshot.description.as_deref().unwrap_or_default()),
    ];
    let row = Row::new(&snapshot.id, cells);

    let button = |label, form| {
        SERVERS.form_button(label, server, &format!("snapshots/{}/{form}", escape(&snapshot.id)))
    };
    let delete = button("Delete", "delete").danger();
    match snapshot.status {
        ServerSnapshotStatus::Available => row.action(button("Roll back", "rollback")).action(delete),
        ServerSnapshotStatus::Error => row.action(delete),
        _ => row,
    }
}

pub async fn section(s: &Session, server: &Server) -> Result<Section, Fault> {
    let snapshots = s.api.server_snapshots(&server.id).await?;
    let mut section =
        Section::new("Snapshots").action(SERVERS.form_button("Take snapshot", server, "snapshots/new"));

    for snapshot in &snapshots {
        if let Some(reason) = &snapshot.reason {
            section = section.with(Block::Notice(Tone::Bad, format!("{}: {reason}", snapshot.name)));
        }
    }

    let columns = ["Name", "Status", "Taken", "Disks", "Frozen", "Description"].map(|c| Column(c, ""));
    let table =
        Table::new("snapshots", &columns, snapshots.iter().rev().map(|snapshot| row(server, snapshot)));
    Ok(section
        .with(table.empty("No snapshots. Take one before a risky change, to roll all disks back later.")))
}

/// The pages below a server's `snapshots`.
pub async fn route(s: &Session, visit: &Visit, server: &Server, path: &[&str]) -> Outcome {
    let find = async |id: &str| s.api.server_snapshot(&server.id, &id.into()).await;
    match path {
        ["new"] => create(s, visit, server).await,
        [id, "rollback"] => roll_back(s, visit, server, &find(id).await?).await,
        [id, "delete"] => delete(s, visit, server, &find(id).await?).await,
        _ => Err(no_page()),
    }
}

async fn create(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let hint = "A snapshot has all disks at one instant, but not the guest's memory.";
    let fields = [name_field().hint(hint), Field::text("description", "Description").optional()];

    let (page, form) = SERVERS.item_form(visit, server, "Take snapshot", fields);
    submit(page, form, async |f| {
        let description = f.given("description").map(str::to_owned);
        let new = NewServerSnapshot { name: f.get("name").to_owned(), description };
        s.api.create_server_snapshot(&server.id, &new).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

async fn delete(s: &Session, visit: &Visit, server: &Server, snapshot: &ServerSnapshot) -> Outcome {
    let (page, form) = SERVERS.item_form(visit, server, "Delete snapshot", []);
    let warning = "The server can no longer be rolled back to it. Its disks and other snapshots stay.";
    submit(page, form.confirm(warning, vec![Cell::text(&snapshot.name)]).danger(), async |_| {
        s.api.delete_server_snapshot(&server.id, &snapshot.id).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

/// A disk as its user knows it, such as "vdb (volume data)".
async fn disk_label(s: &Session, disk: &SnapshotDisk) -> String {
    let Some(id) = &disk.volume_id else { return format!("{} (local disk)", disk.device) };
    match s.api.show(id).await {
        Ok(volume) => format!("{} (volume {})", disk.device, volume.name()),
        Err(_) => format!("{} (a volume)", disk.device),
    }
}

/// Offers to stop and start a server that has a host.
fn power_field(server: &Server) -> Option<Field> {
    const START: (&str, &str) = ("start", "Start the server afterwards");
    let field = |choices: &[(&str, &str)]| Field::checks("power", "Power", choices.iter().copied());

    let stop = match server.status {
        ServerStatus::Shelved | ServerStatus::ShelvedOffloaded => return None,
        ServerStatus::Shutoff => return Some(field(&[START]).about(&["start"])),
        ServerStatus::Suspended => "Stop the server first, and discard its saved memory",
        _ => "Stop the server first",
    };
    let field = field(&[("stop", stop), START]).value("stop").value("start");
    Some(field.hint("Only a stopped server can be rolled back.").about(&["stop it"]))
}

async fn roll_back(s: &Session, visit: &Visit, server: &Server, snapshot: &ServerSnapshot) -> Outcome {
    let mut notices = Vec::new();
    let mut choices = Vec::new();
    for disk in &snapshot.disks {
        let label = disk_label(s, disk).await;
        if let Some(obstacle) = &disk.obstacle {
            notices.push(format!("The disk {label} cannot be rolled back: {obstacle}. It stays as it is."));
        } else {
            choices.push((disk.device.as_str(), label));
        }
    }
    if !snapshot.other_devices.is_empty() {
        let others = snapshot.other_devices.join(", ");
        notices.push(format!("These disks are not in the snapshot, and stay as they are: {others}."));
    }

    let devices: Vec<&str> = choices.iter().map(|(device, _)| *device).collect();
    let disks = Field::checks("disks", "Disks to roll back", choices).about(&["volume", "disk"]);
    let fields = [devices.into_iter().fold(disks, Field::value)].into_iter().chain(power_field(server));

    let (page, form) = SERVERS.item_form(visit, server, "Roll back", fields);
    let page = notices.into_iter().fold(page, |page, notice| page.with(Block::Notice(Tone::Warn, notice)));
    let warning = "The disks lose what was written since this snapshot. All snapshots stay, also newer ones.";
    let subject = Cell::list([Cell::text(&snapshot.name), Cell::time(&snapshot.created_at)]);

    submit(page, form.confirm(warning, vec![subject]).danger(), async |f| {
        let devices = snapshot.disks.iter().map(|disk| disk.device.clone());
        let is_ticked = |option: &str| f.all("power").iter().any(|ticked| ticked == option);
        let how = Rollback {
            stop: is_ticked("stop"),
            start: is_ticked("start"),
            exclude: devices.filter(|device| !f.all("disks").contains(device)).collect(),
        };

        s.api.roll_back_server(&server.id, &snapshot.id, &how).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}
