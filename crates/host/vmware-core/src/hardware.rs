//! [`Hardware`]: the devices of a guest's server.

use super::guest::{Bus, Card, Firmware, Guest};
use std::collections::BTreeMap;

/// The most disks that the cloud puts on SATA or virtio, and on IDE.
const DISKS_MAX: usize = 26;
const IDE_DISKS_MAX: usize = 4;

/// The virtio drivers that a guest has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Virtio {
    pub for_disks: bool,
    pub for_cards: bool,
}

impl Virtio {
    pub const NONE: Virtio = Virtio { for_disks: false, for_cards: false };
    pub const ALL: Virtio = Virtio { for_disks: true, for_cards: true };
}

pub struct Hardware {
    /// The image properties of the root volume.
    pub properties: BTreeMap<&'static str, String>,
    /// Of each disk.
    pub buses: Vec<&'static str>,
    /// Of all cards.
    pub card_model: &'static str,
    pub notes: Vec<String>,
}

/// QEMU's name of a card, if it has one like it.
fn emulated_model(card: &Card) -> Option<&'static str> {
    match card.model.as_str() {
        "vmxnet3" => Some("vmxnet3"),
        "e1000" => Some("e1000"),
        "e1000e" => Some("e1000e"),
        "vlance" | "pcnet32" => Some("pcnet"),
        "virtio" | "virtio-net" => Some("virtio"),
        _ => None,
    }
}

/// A server's cards are of one model.
fn card_model(cards: &[Card], notes: &mut Vec<String>) -> &'static str {
    let model = cards.iter().find_map(emulated_model).unwrap_or("e1000");
    for card in cards.iter().filter(|card| emulated_model(card) != Some(model)) {
        let own = if card.model.is_empty() { "VMware's default" } else { &card.model };
        notes.push(format!("Its {} is of the model {model} here, not {own:.40}.", card.key));
    }
    model
}

/// QEMU's SCSI controllers are not VMware's, but nearly each system has a driver for SATA.
fn emulated_buses(guest: &Guest, notes: &mut Vec<String>) -> Vec<&'static str> {
    let mut buses = Vec::new();
    for disk in &guest.disks {
        // The chipset for UEFI has no IDE.
        let has_room = buses.iter().filter(|bus| **bus == "ide").count() < IDE_DISKS_MAX;
        let stays_on_ide = disk.slot.bus == Bus::Ide && guest.firmware == Firmware::Bios && has_room;
        buses.push(if stays_on_ide { "ide" } else { "sata" });
    }

    if let Some(first) = guest.disks.first().filter(|first| first.slot.bus.as_str() != buses[0]) {
        let need = match guest.is_windows {
            true => "Windows finds it only if its driver storahci starts at boot",
            false => "The guest needs the driver ahci at boot",
        };
        notes.push(format!("Its boot disk {} is on SATA here. {need}.", first.slot));
    }
    buses
}

impl Hardware {
    pub fn of(guest: &Guest, virtio: Virtio) -> Result<Hardware, String> {
        if guest.disks.len() > DISKS_MAX {
            return Err(format!(
                "it has {} disks, and at most {DISKS_MAX} can come: use --skip-disk",
                guest.disks.len()
            ));
        }

        let mut notes = Vec::new();
        let buses = if virtio.for_disks {
            vec!["virtio"; guest.disks.len()]
        } else {
            emulated_buses(guest, &mut notes)
        };
        let card_model = if virtio.for_cards { "virtio" } else { card_model(&guest.cards, &mut notes) };

        let is_uefi = guest.firmware != Firmware::Bios;
        if is_uefi {
            notes.push("Its UEFI variables do not come, so it boots by EFI/BOOT/BOOTX64.EFI.".to_owned());
        }
        if guest.has_tpm {
            notes.push("It gets a new TPM. Have BitLocker's recovery key at hand.".to_owned());
        }

        // A bound gives the same topology as an exact number of cores, and allows each later resize.
        let sockets = guest.sockets.to_string();
        let candidates = [
            ("hw_machine_type", Some(if is_uefi { "q35" } else { "pc" })),
            ("hw_firmware_type", Some(if is_uefi { "uefi" } else { "bios" })),
            ("os_secure_boot", (guest.firmware == Firmware::SecureBoot).then_some("required")),
            ("hw_tpm_version", guest.has_tpm.then_some("2.0")),
            ("hw_disk_bus", buses.first().copied()),
            ("hw_vif_model", Some(card_model)),
            ("hw_video_model", Some("vga")),
            ("hw_cpu_max_sockets", (guest.sockets < guest.vcpus).then_some(sockets.as_str())),
            ("os_type", guest.is_windows.then_some("windows")),
        ];

        let mut properties = BTreeMap::new();
        for (key, value) in candidates {
            properties.extend(value.map(|value| (key, value.to_owned())));
        }
        Ok(Hardware { properties, buses, card_model, notes })
    }
}
