//! The URLs of these pages, and the cells that several of them show.

use crate::Cell;
use crate::cloud::item::name_or_id;
use crate::format::escape;
use backup_api::{Backup, Disk, Item, Kind, Timestamp};

pub const HOME: &str = "/dashboard/backups";

/// The page of a server or a volume itself.
pub fn resource_url(kind: Kind, id: &str) -> String {
    format!("/dashboard/{}s/{}", kind.as_str(), escape(id))
}

/// The list of its backups.
pub fn item_url(id: &str) -> String {
    format!("{HOME}/of/{}", escape(id))
}

pub fn backup_url(id: &str) -> String {
    format!("{HOME}/stored/{}", escape(id))
}

/// The form `in-place` or `new`, for all of a backup or for one disk.
pub fn form_url(backup: &Backup, form: &str, disk: Option<&Disk>) -> String {
    let device = disk.map(|disk| format!("/{}", escape(&disk.device))).unwrap_or_default();
    format!("{}/{form}{device}", backup_url(&backup.id))
}

pub fn files_url(backup: &Backup) -> String {
    format!("{}/files", backup_url(&backup.id))
}

pub fn restore_url(id: &str) -> String {
    format!("{HOME}/restores/{}", escape(id))
}

pub fn name(item: &Item) -> String {
    name_or_id(&item.name, &item.id)
}

/// The name of a backup's server, or else of its first volume.
pub fn subject(backup: &Backup) -> String {
    backup.items().next().map(name).unwrap_or_default()
}

pub fn time(time: Timestamp) -> Cell {
    Cell::time(&time.to_string())
}

pub fn size<'d>(disks: impl IntoIterator<Item = &'d Disk>) -> Cell {
    Cell::bytes(disks.into_iter().map(|disk| disk.bytes).sum())
}

/// A disk in words: `Volume data (vdb)`.
pub fn describe(backup: &Backup, disk: &Disk) -> String {
    match (&disk.volume, &backup.server) {
        (Some(volume), Some(_)) => format!("Volume {} ({})", name(volume), disk.device),
        (Some(volume), None) => format!("Volume {}", name(volume)),
        (None, _) => format!("Local disk {}", disk.device),
    }
}
