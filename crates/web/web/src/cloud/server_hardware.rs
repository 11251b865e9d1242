//! A server's firmware and TPM: their fields in the form that creates it, and their facts on its page.

use crate::{Block, Cell, Field, Form, Tone};
use cloud_api::compute::hardware::{Firmware, Hardware};
use std::collections::BTreeMap;

type Settings = &'static [(&'static str, &'static str)];

/// A value of a field, its label, and the properties of hardware that it stands for.
type Choice = (&'static str, &'static str, Settings);

/// Its desktop editions use at most two sockets, and it has no driver for virtio's display.
const WINDOWS: Settings = &[("os_type", "windows"), ("hw_cpu_max_sockets", "1"), ("hw_video_model", "vga")];

const SYSTEMS: &[Choice] = &[
    (
        "windows-virtio",
        "Windows, with the virtio drivers on a CD",
        &[("hw_disk_bus", "virtio"), ("hw_vif_model", "virtio"), ("hw_qemu_guest_agent", "true")],
    ),
    ("windows", "Windows, without further drivers", &[("hw_disk_bus", "sata"), ("hw_vif_model", "e1000e")]),
];

/// An empty value removes what the image says.
const FIRMWARES: &[Choice] = &[
    ("bios", "BIOS", &[("hw_firmware_type", "bios"), ("os_secure_boot", "")]),
    ("uefi", "UEFI", &[("hw_firmware_type", "uefi"), ("hw_machine_type", "q35"), ("os_secure_boot", "")]),
    (
        "secure",
        "UEFI with secure boot",
        &[("hw_firmware_type", "uefi"), ("hw_machine_type", "q35"), ("os_secure_boot", "required")],
    ),
];

const TPMS: &[Choice] = &[
    ("yes", "TPM 2.0", &[("hw_tpm_version", "2.0")]),
    ("no", "None", &[("hw_tpm_version", ""), ("hw_tpm_model", "")]),
];

fn select(name: &'static str, label: &'static str, choices: &[Choice]) -> Field {
    Field::select(name, label, choices.iter().map(|(value, label, _)| (*value, *label))).or_else("Automatic")
}

pub fn fields() -> [Field; 3] {
    [
        select("system", "System", SYSTEMS).under("Hardware").hint(
            "Windows 11 needs 2 vCPUs, 4 GiB of memory and a disk of 64 GiB. The virtio drivers are faster.",
        ),
        select("firmware", "Firmware", FIRMWARES)
            .hint("Automatic is secure boot for Windows, and else what the image asks for, or BIOS.")
            .about(&["os_secure_boot", "firmware"]),
        select("tpm", "TPM", TPMS).hint("Automatic is one for Windows, and else what the image asks for."),
    ]
}

/// The properties that [`fields`] stand for. `None` if a field has an unknown value.
pub fn settings(f: &Form) -> Option<BTreeMap<&'static str, &'static str>> {
    let is_windows = f.given("system").is_some();
    let chosen = [
        (SYSTEMS, f.given("system")),
        (FIRMWARES, f.given("firmware").or(is_windows.then_some("secure"))),
        (TPMS, f.given("tpm").or(is_windows.then_some("yes"))),
    ];

    let mut settings = BTreeMap::from_iter(WINDOWS.iter().copied().filter(|_| is_windows));
    for (choices, value) in chosen {
        let Some(value) = value else { continue };
        let (.., own) = choices.iter().find(|(known, ..)| *known == value)?;
        settings.extend(own.iter().copied());
    }
    Some(settings)
}

pub fn facts(hardware: &Hardware) -> [(&'static str, Cell); 2] {
    let firmware = match hardware.firmware {
        Firmware::Bios => "BIOS",
        Firmware::Uefi => "UEFI",
        Firmware::SecureUefi => "UEFI with secure boot",
    };
    [
        ("Firmware", Cell::text(firmware)),
        ("TPM", Cell::text(if hardware.has_tpm { "TPM 2.0" } else { "None" })),
    ]
}

/// For a server whose secure boot has only the certificates that expire in 2026.
pub fn certificate_notice(hardware: &Hardware) -> Option<Block> {
    const TEXT: &str = "Its secure boot lacks Microsoft's certificates of 2023, so the newest boot loaders \
                        will not start. New servers get them on hosts with the package \
                        python3-virt-firmware.";
    (hardware.has_2023_certificates == Some(false)).then(|| Block::Notice(Tone::Warn, TEXT.into()))
}
