//! The buses and names of a server's disks, and those disks as its host gets them.

use super::limits;
use crate::other_services;
use cloud_state::State;
use cloud_state::compute::hardware::{Bus, Drive, Profile};
use cloud_state::compute::{Disk, Plug, Server, Source};
use host_state::Power;
use host_state::hardware::{DiskOptions, Firmware, Hardware};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeSet;
use std::iter::once;

/// How a disk is attached.
pub fn drive(s: &Server, d: &Disk) -> Drive {
    let usual = || Drive { cdrom: d.id.ends_with("_disk.config"), ..Drive::default() };
    s.hardware.drives.get(&d.id).copied().unwrap_or_else(usual)
}

fn bus(profile: &Profile, drive: Drive) -> Bus {
    drive.bus.unwrap_or(if drive.cdrom { profile.cdrom_bus } else { profile.disk_bus })
}

/// The bus that a disk is on.
pub fn bus_of(s: &Server, d: &Disk) -> Bus {
    bus(&s.hardware.profile, drive(s, d))
}

/// True if a disk needs a SCSI controller.
pub fn has_scsi(s: &Server) -> bool {
    s.disks.iter().any(|d| bus(&s.hardware.profile, drive(s, d)) == Bus::Scsi)
}

/// How many disks a bus takes.
fn capacity(level: CloudLevel, machine: &Hardware, bus: Bus) -> usize {
    match bus {
        Bus::Ide => 4,
        Bus::Scsi if machine.scsi_model.as_deref() == Some("lsilogic") => 7,
        // Units 0 to 255, less the controller's own. Older agents give no unit to a disk behind `sdz`.
        Bus::Scsi if level >= CloudLevel::V3 => 255,
        Bus::Virtio | Bus::Scsi | Bus::Sata | Bus::Usb => 26,
    }
}

/// All names on a bus: `sda` to `sdz`, then `sdaa` and so on.
fn targets(level: CloudLevel, machine: &Hardware, bus: Bus) -> impl Iterator<Item = String> + use<> {
    let prefix = match bus {
        Bus::Virtio => "vd",
        Bus::Ide => "hd",
        Bus::Scsi | Bus::Sata | Bus::Usb => "sd",
    };
    let stems = once(prefix.to_owned()).chain(('a'..='z').map(move |letter| format!("{prefix}{letter}")));
    let names = stems.flat_map(|stem| ('a'..='z').map(move |letter| format!("{stem}{letter}")));
    names.take(capacity(level, machine, bus))
}

fn free_target(
    state: &State,
    machine: &Hardware,
    bus: Bus,
    taken: &BTreeSet<String>,
) -> Result<String, Fault> {
    targets(state.level(), machine, bus).find(|name| !taken.contains(name)).ok_or_else(|| {
        let most = capacity(state.level(), machine, bus);
        let later = capacity(CloudLevel::V3, machine, bus);
        let hint = if later > most { " Finalize the upgrade for more." } else { "" };
        let bus = bus.word();
        Fault::forbidden(format!(
            "The server has as many disks as it can have on the bus {bus}: {most}.{hint}"
        ))
    })
}

/// The name for a volume that is attached now.
pub fn next_target(state: &State, s: &Server) -> Result<String, Fault> {
    let profile = &s.hardware.profile;
    let taken = s.disks.iter().map(|d| d.target.clone());
    free_target(state, &profile.machine, profile.disk_bus, &taken.collect())
}

/// Refuses a drive that QEMU does not have.
pub fn check_drive(profile: &Profile, drive: Drive) -> Result<(), Fault> {
    match bus(profile, drive) {
        Bus::Ide if profile.machine.is_q35() => {
            Err(Fault::bad_request("The bus ide needs hw_machine_type=pc."))
        }
        bus @ (Bus::Virtio | Bus::Usb) if drive.cdrom => {
            Err(Fault::bad_request(format!("A CD (device_type=cdrom) cannot be on the bus {}.", bus.word())))
        }
        _ => Ok(()),
    }
}

/// Refuses a read-only volume on a bus that has no such disks.
fn check_access(state: &State, s: &Server, d: &Disk) -> Result<(), Fault> {
    let drive = drive(s, d);
    match (bus(&s.hardware.profile, drive), d.volume()) {
        (bus @ (Bus::Ide | Bus::Sata), Some(id))
            if !drive.cdrom && other_services::access(state, d).read_only =>
        {
            Err(Fault::bad_request(format!(
                "Volume {id} is read-only, which the bus {} cannot do.",
                bus.word()
            )))
        }
        _ => Ok(()),
    }
}

/// Refuses a volume that the server would not get as its records say.
pub fn check_volume(state: &State, s: &Server, d: &Disk) -> Result<(), Fault> {
    check_access(state, s, d)?;
    let access = other_services::access(state, d);
    match (limits::volume(&access.qos, access.gib).problems.first(), d.volume()) {
        (Some(problem), Some(id)) => {
            Err(Fault::bad_request(format!("The QoS specs of volume {id}: {problem}.")))
        }
        _ => Ok(()),
    }
}

/// Refuses to attach or detach what QEMU cannot while it runs.
pub fn check_hot_plug(s: &Server, d: &Disk) -> Result<(), Fault> {
    let is_off = [s.power, s.desired.power].iter().all(|p| matches!(p, Power::Off | Power::Gone))
        && !s.desired.is_suspended;
    let drive = drive(s, d);
    let what = match bus(&s.hardware.profile, drive) {
        _ if is_off => return Ok(()),
        _ if drive.cdrom => "A CD".to_owned(),
        // USB could, but has no free port on `pc`.
        bus @ (Bus::Ide | Bus::Sata | Bus::Usb) => format!("A disk on the bus {}", bus.word()),
        _ => return Ok(()),
    };

    Err(Fault::conflict(format!(
        "{what} cannot be attached or detached while the server runs. Stop it first."
    )))
}

/// Names the disks for their buses, in their order. `keep`: a name that fits its bus stays.
pub fn assign_targets(state: &mut State, s: &mut Server, keep: bool) -> Result<(), Fault> {
    let profile = &s.hardware.profile;
    let level = state.level();
    let fits =
        |d: &Disk| keep && targets(level, &profile.machine, bus(profile, drive(s, d))).any(|t| t == d.target);
    let mut taken: BTreeSet<String> = s.disks.iter().filter(|d| fits(d)).map(|d| d.target.clone()).collect();

    let mut disks = s.disks.clone();
    for d in &mut disks {
        check_drive(profile, drive(s, d))?;
        check_access(state, s, d)?;
        if !fits(d) {
            d.target = free_target(state, &profile.machine, bus(profile, drive(s, d)), &taken)?;
            taken.insert(d.target.clone());
            other_services::renamed(state, d);
        }
    }

    s.disks = disks;
    Ok(())
}

fn host_disk(state: &State, s: &Server, d: &Disk, drive: Drive, bus: Bus) -> host_state::Disk {
    let storage = state.storage();
    let cache = state.storage().disks.cache_mode;
    let (id, serial, secret_uuid, options) = match &d.source {
        Source::Own(name) => {
            let limits = s.hardware.profile.disk_limits.clone();
            let ignores_discard = storage.disks.ignores_discard;
            let options = DiskOptions { limits, cache, ignores_discard, ..Default::default() };
            (name.clone(), None, storage.disks.secret_uuid.as_ref(), options)
        }
        Source::Volume { volume, .. } => {
            let access = other_services::access(state, d);
            let read_only = access.read_only;
            let shared = access.shared;
            let limits = limits::volume(&access.qos, access.gib).limits;
            let options = DiskOptions { read_only, shared, limits, cache, ..Default::default() };
            let backend = state.volume.volumes.get(volume).and_then(|v| state.volume.backend(&v.placement));
            (volume.clone(), Some(volume.clone()), backend.and_then(|b| b.secret_uuid.as_ref()), options)
        }
    };

    let options = DiskOptions { is_empty: s.hardware.is_empty(&d.id), ..options };

    // A server whose volume has no backend is in error, and no host can open this name.
    let at = other_services::location(state, d);
    let image = at.as_ref().map_or_else(|| format!("unscheduled/{id}"), ToString::to_string);

    let volume_tag = at.as_ref().and_then(|at| cloud_volume::identity::expected_tag(&state.volume, at));

    // QEMU cannot resize what it may not write. The guest sees the new size at its next start.
    let bytes = d.grown.filter(|_| !options.read_only && !drive.cdrom);
    host_state::Disk {
        id,
        image,
        volume_tag: volume_tag.map(str::to_owned),
        source: at.and_then(|at| storage.source(&at.pool, secret_uuid)),
        passphrase: other_services::passphrase(state, d),
        copy: other_services::disk_copy(state, s, d),
        target: d.target.clone(),
        bus: bus.word().into(),
        cdrom: drive.cdrom,
        options: if state.level() < CloudLevel::V2 { DiskOptions::default() } else { options },
        serial,
        leaves: matches!(d.plug, Plug::Leaving(_)),
        bytes,
        tag: d.tag.clone(),
    }
}

/// As [`host_disks`], with the rescue disk of this name. Fails if its bus is full.
pub fn with_rescue(
    state: &State,
    s: &Server,
    name: &str,
) -> Result<(Hardware, Vec<host_state::Disk>), Fault> {
    let own = &s.hardware.profile;
    let (profile, rescue, is_last) = match &s.hardware.rescue {
        Some(rescue) => (&rescue.profile, rescue.drive, rescue.is_last),
        None => (own, Drive::default(), false),
    };

    let id = name.to_owned();
    let source = Source::Own(name.to_owned());
    let first = Disk { id, target: String::new(), source, tag: None, plug: Plug::There, grown: None };
    let mut all: Vec<(&Disk, Drive, Bus)> = Vec::new();
    for d in &s.disks {
        let drive = Drive { bootable: false, ..drive(s, d) };
        let bus = bus(own, drive);
        all.push((d, drive, if bus == Bus::Ide && profile.machine.is_q35() { Bus::Sata } else { bus }));
    }

    all.insert(if is_last { all.len() } else { 0 }, (&first, rescue, bus(profile, rescue)));
    let mut machine = profile.machine.clone();
    if all.iter().any(|(.., bus)| *bus == Bus::Scsi) {
        let model = machine.scsi_model.or_else(|| own.machine.scsi_model.clone());
        machine.scsi_model = Some(model.unwrap_or_else(|| super::profile::SCSI_MODEL.into()));
    }

    let mut taken = BTreeSet::new();
    let mut disks = Vec::new();
    for (d, drive, bus) in all {
        let target = free_target(state, &machine, bus, &taken)?;
        taken.insert(target.clone());
        let mut disk = host_state::Disk { target, ..host_disk(state, s, d, drive, bus) };
        disk.options.boot_order = drive.bootable.then_some(1);
        disks.push(disk);
    }

    Ok((machine, disks))
}

/// The machine and the disks that a server's host should give it.
pub fn host_disks(state: &State, s: &Server) -> (Hardware, Vec<host_state::Disk>) {
    let (machine, mut disks) = ordered_disks(state, s);

    // OVMF enables the IDE controller only for a drive in the boot order, and Linux ignores a disabled one.
    if machine.firmware != Firmware::Bios {
        let last = disks.iter().filter_map(|d| d.options.boot_order).max().unwrap_or(0);
        let hidden = disks.iter_mut().filter(|d| d.bus == "ide" && d.options.boot_order.is_none());
        hidden.zip(last + 1..).for_each(|(disk, order)| disk.options.boot_order = Some(order));
    }

    (machine, disks)
}

/// The machine and the disks, with the boot order that the server's user wants.
fn ordered_disks(state: &State, s: &Server) -> (Hardware, Vec<host_state::Disk>) {
    // A rescue whose disk does not fit was refused.
    if let Some(Ok(rescued)) = s.rescue.as_ref().map(|name| with_rescue(state, s, name)) {
        return rescued;
    }

    let profile = &s.hardware.profile;
    let mut boot_orders = 1..;
    let disks = s.disks.iter().map(|d| {
        let drive = drive(s, d);
        let mut disk = host_disk(state, s, d, drive, bus(profile, drive));
        disk.options.boot_order = if drive.bootable { boot_orders.next() } else { None };
        disk
    });
    (profile.machine.clone(), disks.collect())
}
