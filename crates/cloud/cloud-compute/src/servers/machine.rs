//! `GET /servers/{server_id}/hardware`: a server's firmware, TPM and disks, of which Nova shows only volumes.

use crate::common::find;
use crate::hardware::{self, media};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cloud_api::Success;
use cloud_api::compute::hardware::{self as api, DiskKind};
use cloud_state::compute::{Disk, Server};
use cloud_state::{Ctx, Halt, State};
use host_state::hardware::Firmware;
use host_state::secure_boot;
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;

/// OVMF's file has 528 KiB.
const VARIABLES_MAX: usize = 1 << 20;

fn has_2023_certificates(state: &State, server: &Server) -> Option<bool> {
    let packed = STANDARD.decode(&state.compute.uefi_variables.get(&server.id)?.variables.0).ok()?;
    let variables = decompress_to_vec_zlib_with_limit(&packed, VARIABLES_MAX).ok()?;
    Some(secure_boot::has_2023_certificates(&variables))
}

fn kind(server: &Server, disk: &Disk) -> DiskKind {
    match disk.volume() {
        _ if media::is_cd(server, disk) => DiskKind::Cd,
        Some(_) => DiskKind::Volume,
        None if media::is_config_drive(disk) => DiskKind::ConfigDrive,
        None if server.disks.first() == Some(disk) => DiskKind::Root,
        None if disk.id.ends_with(".swap") => DiskKind::Swap,
        None => DiskKind::Ephemeral,
    }
}

fn describe(state: &State, server: &Server, disk: &Disk) -> api::ServerDisk {
    let own_kind = kind(server, disk);
    let is_only_one = || server.disks.iter().filter(|other| kind(server, other) == own_kind).count() == 1;
    let size_mib = match own_kind {
        DiskKind::Root => Some(server.size.disk_gib << 10),
        DiskKind::Ephemeral => is_only_one().then_some(server.size.ephemeral_gib << 10),
        DiskKind::Swap => Some(server.size.swap_mib),
        DiskKind::Volume => disk.volume().and_then(|id| Some(state.volume.volumes.get(id)?.size << 10)),
        DiskKind::ConfigDrive | DiskKind::Cd => None,
    };
    let (image, medium) = media::content(state, server, disk).filter(|_| own_kind == DiskKind::Cd).unzip();

    api::ServerDisk {
        device: disk.target.clone(),
        bus: hardware::bus_of(server, disk).word().to_owned(),
        kind: own_kind,
        size_mib: size_mib.filter(|mib| *mib > 0),
        volume_id: disk.volume().map(Into::into),
        image_id: image.flatten().map(Into::into),
        medium,
    }
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::HardwareResponse>, Halt> {
    let server = find(ctx, state)?;
    let machine = &server.hardware.profile.machine;
    let (firmware, has_2023_certificates) = match machine.firmware {
        Firmware::Bios => (api::Firmware::Bios, None),
        Firmware::Uefi => (api::Firmware::Uefi, None),
        Firmware::SecureUefi => (api::Firmware::SecureUefi, has_2023_certificates(state, server)),
    };

    let disks = server.disks.iter().map(|disk| describe(state, server, disk)).collect();
    let hardware = api::Hardware { firmware, has_2023_certificates, has_tpm: machine.tpm.is_some(), disks };
    Ok(Success::new(api::HardwareResponse { hardware }))
}
