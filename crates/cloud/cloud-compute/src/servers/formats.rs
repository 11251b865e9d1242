//! Which file system a server's blank local disks get.

use crate::guests::guest;
use cloud_state::State;
use cloud_state::compute::{FileSystem, GuestRecord, NewDisk, Server};
use cloud_state::table::Row;
use http_core::Fault;

/// The file system for a disk of this server, and its label. Root and rescue disks get none.
pub fn of_disk(state: &State, s: &Server, name: &str) -> Option<(FileSystem, Option<String>)> {
    match name.split_once("_disk.")?.1 {
        "swap" => Some((FileSystem::Swap, None)),
        "local" => Some((default(state, s), Some("ephemeral0".to_owned()))),
        suffix => {
            // cloud-init looks for this label.
            let label = format!("ephemeral{}", suffix.strip_prefix("eph")?);
            let chosen = state.compute.guests.get(&s.id).and_then(|record| record.guest_formats.get(name));
            Some((chosen.copied().unwrap_or_else(|| default(state, s)), Some(label)))
        }
    }
}

fn default(state: &State, s: &Server) -> FileSystem {
    if guest::is_windows(state, s) { FileSystem::Ntfs } else { FileSystem::Ext4 }
}

/// Records the `guest_format` that a request chose for a disk. The server has its root disk already.
pub fn choose(state: &mut State, s: &Server, name: &str, format: FileSystem) -> Result<(), Fault> {
    if state.level() >= GuestRecord::SINCE {
        let mut record = state.compute.guest_record(&s.id);
        record.guest_formats.insert(name.to_owned(), format);
        state.compute.guests.put(record);
    } else if format != default(state, s) {
        let format = format.word();
        return Err(Fault::conflict(format!(
            "guest_format {format} needs the cloud's upgrade to be finalized."
        )));
    }

    Ok(())
}

/// Refuses disks that are too large to be formatted.
pub fn check_sizes(state: &State, s: &Server, disks: &[NewDisk]) -> Result<(), Fault> {
    for disk in disks {
        let Some((format, _)) = of_disk(state, s, &disk.name) else { continue };
        if disk.bytes > format.tib_max() << 40 {
            let most = format.tib_max();
            let format = format.word();
            return Err(Fault::bad_request(format!("A local disk with {format} has at most {most} TiB.")));
        }
    }

    Ok(())
}
