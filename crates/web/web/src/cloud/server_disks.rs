//! A server's disks and CD drives: their sections of its page, and the forms that change CDs.

use super::images::{self, IMAGES};
use super::item::{Item, badge, choices, get};
use super::resource::{Outcome, no_page, submit};
use super::servers::SERVERS;
use super::session::Session;
use super::volumes::VOLUMES;
use crate::format::escape;
use crate::{Cell, Column, Field, Form, Row, Section, Table, Visit};
use cloud_api::IdOf;
use cloud_api::compute::hardware::{DiskKind, Hardware, ServerDisk};
use cloud_api::compute::servers::Server;
use cloud_api::image::Image;
use cloud_api::volume::volumes::Volume;
use http_core::Fault;

/// The value of a drive's field that stands for no CD.
const EMPTY: &str = "empty";

pub fn is_iso(image: &Image) -> bool {
    image.disk_format.as_deref() == Some("iso")
}

fn iso_choices(images: &[Image]) -> Vec<(&str, String)> {
    images.iter().filter(|image| is_iso(image)).map(|image| (image.key(), image.name())).collect()
}

/// A field for what a new drive holds.
pub fn drive_field(name: &'static str, label: &'static str, images: &[Image]) -> Field {
    Field::select(name, label, iso_choices(images).into_iter().chain([(EMPTY, "An empty drive".to_owned())]))
}

/// The image that a value of [`drive_field`] stands for.
pub fn drive_content(value: &str) -> Option<IdOf<Image>> {
    (value != EMPTY).then(|| value.into())
}

/// What users call a disk that is no volume.
pub fn local_name(kind: DiskKind) -> &'static str {
    match kind {
        DiskKind::Root => "Local root disk",
        DiskKind::Ephemeral => "Local ephemeral disk",
        DiskKind::Swap => "Local swap disk",
        DiskKind::ConfigDrive => "Config drive",
        DiskKind::Volume => "A volume of another project",
        DiskKind::Cd => "CD drive",
    }
}

/// `None` also for another project's volume, which an administrator has attached.
pub async fn volume_of(s: &Session, disk: &ServerDisk) -> Option<Volume> {
    s.api.show(disk.volume_id.as_ref()?).await.ok()
}

async fn disk_row(s: &Session, server: &Server, disk: &ServerDisk, is_root: bool) -> Row {
    let size = disk.size_mib.map_or(Cell::text(""), |mib| Cell::bytes(mib << 20));
    let cells = |name, status| [name, status, size, Cell::code(&disk.device), Cell::text(&disk.bus)];
    let Some(volume) = volume_of(s, disk).await else {
        return Row::new(&disk.device, cells(Cell::text(local_name(disk.kind)), Cell::text("")));
    };

    let row = Row::new(volume.key(), cells(VOLUMES.link(&volume), badge(&volume.status)));
    let detach = SERVERS.form_button("Detach", server, &format!("detach/{}", escape(&volume.id)));
    if is_root { row } else { row.action(detach) }
}

pub async fn disk_section(s: &Session, server: &Server, hardware: &Hardware) -> Section {
    let mut rows = Vec::new();
    for (place, disk) in hardware.disks.iter().enumerate().filter(|(_, disk)| disk.kind != DiskKind::Cd) {
        rows.push(disk_row(s, server, disk, place == 0).await);
    }

    let columns = ["Name", "Status", "Size", "Device", "Bus"].map(|name| Column(name, ""));
    Section::new("Disks")
        .action(SERVERS.form_button("Attach volume", server, "attach"))
        .with(Table::new("disks", &columns, rows).empty("This server has no disk."))
}

async fn medium(s: &Session, drive: &ServerDisk) -> Cell {
    let image = match &drive.image_id {
        Some(id) => get::<Image>(s, id).await.ok(),
        None => None,
    };

    // A CD outlives its image.
    image.map_or_else(|| Cell::text(drive.medium.as_deref().unwrap_or("Empty")), |image| IMAGES.link(&image))
}

pub async fn cd_section(s: &Session, server: &Server, hardware: &Hardware) -> Section {
    let mut rows = Vec::new();
    for drive in hardware.disks.iter().filter(|disk| disk.kind == DiskKind::Cd) {
        let button = |label, form| {
            SERVERS.form_button(label, server, &format!("cds/{}/{form}", escape(&drive.device)))
        };
        let row = Row::new(
            &drive.device,
            [medium(s, drive).await, Cell::code(&drive.device), Cell::text(&drive.bus)],
        );

        rows.push(match drive.medium {
            Some(_) => row.action(button("Change CD", "change")).action(button("Eject", "eject")),
            None => row.action(button("Insert CD", "change")),
        });
    }

    let columns = ["CD", "Device", "Bus"].map(|name| Column(name, ""));
    Section::new("CD drives")
        .action(SERVERS.form_button("Add CD drive", server, "cds/new"))
        .with(Table::new("CD drives", &columns, rows).empty("No CD drives. A stopped server can get one."))
}

/// The pages below a server's `cds`.
pub async fn route(s: &Session, visit: &Visit, server: &Server, path: &[&str]) -> Outcome {
    let [device, form] = path else {
        return if path == ["new"] { add(s, visit, server).await } else { Err(no_page()) };
    };

    let disks = s.api.server_hardware(&server.id).await?.disks;
    let drive = disks.iter().find(|disk| disk.kind == DiskKind::Cd && disk.device == *device);
    let drive =
        drive.ok_or_else(|| Fault::not_found("The server does not have this CD drive, or no longer."))?;
    match *form {
        "change" => change(s, visit, server, drive).await,
        "eject" => eject(s, visit, server, drive).await,
        _ => Err(no_page()),
    }
}

async fn add(s: &Session, visit: &Visit, server: &Server) -> Outcome {
    let field = drive_field("cd", "CD", &images::bootable(s).await?)
        .hint("The server must be stopped. Later, CDs can be changed while it runs.")
        .about(&["image"]);

    let (page, form) = SERVERS.item_form(visit, server, "Add CD drive", [field]);
    submit(page, form, async |f| {
        s.api.add_cd_drive(&server.id, drive_content(f.get("cd")).as_ref()).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

/// Says what becomes of the CD that is in a drive.
fn with_loss(form: Form, drive: &ServerDisk) -> Form {
    let Some(medium) = &drive.medium else { return form };
    let fate = match drive.volume_id {
        Some(_) => "Its volume is detached, and stays under Volumes.",
        None => "The drive's copy is deleted, so it can come back only from its image.",
    };
    form.confirm(
        format!("The guest loses this CD at once, also if it uses it. {fate}"),
        vec![Cell::text(medium)],
    )
}

async fn change(s: &Session, visit: &Visit, server: &Server, drive: &ServerDisk) -> Outcome {
    let mut images = images::bootable(s).await?;
    images.retain(is_iso);

    let hint = if images.is_empty() { "There is none yet. Add an ISO under Images." } else { "" };
    let field = Field::select("cd", "New CD", choices(&images)).hint(hint).about(&["image"]);
    let title = if drive.medium.is_some() { "Change CD" } else { "Insert CD" };

    let (page, form) = SERVERS.item_form(visit, server, title, [field]);
    submit(page, with_loss(form, drive), async |f| {
        s.api.change_cd(&server.id, &drive.device, Some(&f.get("cd").into())).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}

async fn eject(s: &Session, visit: &Visit, server: &Server, drive: &ServerDisk) -> Outcome {
    let (page, form) = SERVERS.item_form(visit, server, "Eject CD", []);
    submit(page, with_loss(form, drive), async |_| {
        s.api.change_cd(&server.id, &drive.device, None).await?;
        Ok(SERVERS.url_of(&server.id))
    })
    .await
}
