//! A saved [`Machine`]: how a server gets it back, and what an older backup tells of it.

use super::audit::{ANY_FIELD, Audit, Counterparts, attempt};
use crate::cloud::{items, text};
use crate::saved::texts;
use backup::Files;
use backup_api::saved::{Card, Drive, DriveSource, Machine};
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_client::Api;
use http_core::Fault;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The cloud's limit for a request, less some room.
const REQUEST_BYTES_MAX: usize = 112_000;
/// A host that is down takes the change when it is back. The server is busy until then.
const HOST_WAIT: Duration = Duration::from_secs(60);

/// The properties of an image that describe a guest's hardware and system.
fn hardware_properties(image: &Value) -> BTreeMap<String, String> {
    let mut properties = texts(image);
    properties
        .retain(|key, _| key.starts_with("hw_") || key.starts_with("os_") && !key.starts_with("os_hash"));
    properties
}

/// The bus that a device's name tells, unless it is the usual one.
fn guess_bus(device: &str, hardware: &BTreeMap<String, String>) -> Option<String> {
    let usual = hardware.get("hw_disk_bus").map_or("virtio".to_owned(), |bus| bus.to_lowercase());
    let named = match device.get(..2)? {
        "vd" => "virtio",
        "hd" => "ide",
        _ if matches!(usual.as_str(), "scsi" | "usb") => return None,
        // It may have been SCSI, for which fewer guests have a driver.
        _ => "sata",
    };
    (named != usual).then(|| named.to_owned())
}

/// What a backup of release 0.4 or 0.5 tells of its server's machine.
pub fn guess(files: &Files) -> Machine {
    let settings = &files.manifest.settings;
    let server = &settings["server"];
    let devices = Vec::from_iter(items(&settings["devices"]).iter().map(text));

    let root = &settings["volumes"][devices.first().copied().unwrap_or_default()];
    let image = root.get("volume_image_metadata").unwrap_or(&settings["image"]);
    let hardware = hardware_properties(image);

    let drive = |(index, device): (usize, &&str)| {
        let volume = settings["volumes"][*device]["id"].as_str();
        let name = files.manifest.disks.get(*device).map_or("", |disk| disk.image.as_str());
        let is_of_iso = settings["volumes"][*device]["volume_image_metadata"]["disk_format"] == "iso";
        // No CD is on the bus virtio.
        let is_iso_volume = is_of_iso && (index == 0 || !device.starts_with("vd"));
        let is_cdrom = is_iso_volume || name.ends_with("_disk.iso");
        let attached = items(&server["os-extended-volumes:volumes_attached"]);

        Drive {
            source: match volume {
                Some(id) => DriveSource::Volume(id.to_owned()),
                None => DriveSource::Local(name.trim_start_matches(text(&server["id"])).to_owned()),
            },
            device: (*device).to_owned(),
            bus: if is_cdrom { None } else { guess_bus(device, &hardware) },
            is_cdrom,
            is_bootable: index == 0 || is_cdrom,
            tag: None,
            delete_on_termination: attached
                .iter()
                .any(|entry| entry["id"].as_str() == volume && entry["delete_on_termination"] == true),
            medium: None,
        }
    };
    let disks = devices.iter().enumerate().map(drive).collect();

    // Cards are mostly made in their order.
    let mut ports = Vec::from_iter(items(&settings["ports"]));
    ports.sort_by_key(|port| text(&port["created_at"]));
    let card = |port: &&Value| Card { port: text(&port["id"]).to_owned(), ..Card::default() };

    Machine { hardware, disks, cards: ports.iter().map(card).collect(), ..Machine::default() }
}

/// The saved machine, with the disks and ports of a new server.
pub fn translate(saved: &Machine, now: &Counterparts) -> Machine {
    let drive =
        |drive: &Drive| Some(Drive { source: now.drives.get(&drive.device)?.clone(), ..drive.clone() });
    let card = |card: &Card| Some(Card { port: now.ports.get(&card.port)?.id.clone(), ..card.clone() });

    Machine {
        disks: saved.disks.iter().filter_map(drive).collect(),
        cards: saved.cards.iter().filter_map(card).collect(),
        ..saved.clone()
    }
}

/// A new server's machine, with its disks in the order and under the names that an older backup has.
pub fn with_layout(mut present: Machine, guessed: &Machine) -> Machine {
    let place = |drive: &Drive| guessed.disks.iter().position(|saved| saved.source == drive.source);

    present.disks.sort_by_key(|drive| place(drive).unwrap_or(usize::MAX));
    for drive in &mut present.disks {
        if let Some(place) = place(drive) {
            drive.device.clone_from(&guessed.disks[place].device);
        }
    }
    present
}

async fn await_idle(api: &Api, server: &IdOf<Server>) -> anyhow::Result<()> {
    let began = Instant::now();
    let is_busy = |shown: Server| shown.details.is_some_and(|details| details.task_state.is_some());

    while is_busy(api.show(server).await?) && began.elapsed() < HOST_WAIT {
        sleep((began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(1))).await;
    }
    Ok(())
}

/// Makes a stopped server this machine. The inner error is the cloud's refusal.
pub async fn set(api: &Api, server: &IdOf<Server>, machine: &Machine) -> anyhow::Result<Result<(), Fault>> {
    let mut requests = vec![json!(machine)];
    if requests[0].to_string().len() > REQUEST_BYTES_MAX {
        requests = vec![
            json!(Machine { uefi_variables: None, ..machine.clone() }),
            json!(Machine { tpm_state: None, ..machine.clone() }),
        ];
    }

    for request in requests {
        if let Err(refusal) = attempt(api.set_machine(server, request)).await? {
            return Ok(Err(refusal));
        }
        await_idle(api, server).await?;
    }
    Ok(Ok(()))
}

/// Tells the audit of the saved server with this id what has come of [`set`].
pub fn explain(audit: &Audit<'_>, saved_id: &str, outcome: Result<(), Fault>) {
    match outcome {
        Err(refusal) => audit.explain(saved_id, ANY_FIELD, &refusal.message),
        Ok(()) => {
            let cause = "only the cloud that has made the backup opens it, and only for the same hardware";
            audit.explain(saved_id, "tpm_state", cause);
            audit.explain(saved_id, "uefi_variables", &format!("{cause} at format level 5"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_older_backups_volume_of_an_iso_is_a_cd_unless_its_bus_takes_none() {
        let of_iso = json!({"id": "v", "volume_image_metadata": {"disk_format": "iso"}});
        let mut files = Files::default();
        files.manifest.settings = json!({
            "devices": ["vda", "sda", "sdb", "vdb"],
            "volumes": {"vda": {"id": "v"}, "sda": of_iso, "sdb": {"id": "v"}, "vdb": of_iso},
        });

        let are_cds = Vec::from_iter(guess(&files).disks.iter().map(|drive| drive.is_cdrom));
        assert_eq!(are_cds, [false, true, false, false]);
    }
}
