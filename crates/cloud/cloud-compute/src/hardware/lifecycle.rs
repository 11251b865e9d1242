//! The actions that give a server its hardware: creation, rebuild, resize, rescue and restore.
//!
//! Each checks only the settings that it brings. So a flavor that an earlier release accepted does not keep
//! its servers from being rebuilt.

use super::choices::Choices;
use super::media::{self, is_iso};
use super::settings::{Owner, Settings};
use super::{drives, profile};
use crate::other_services;
use crate::servers::mapping::Mapping;
use cloud_state::compute::hardware::{Bus, Drive, Medium, Profile, Properties, Rescue};
use cloud_state::compute::{Disk, DiskJob, NewDisk, Plug, Server, Source, Step, TaskState};
use cloud_state::{Ctx, State};
use host_state::Power;
use host_state::hardware::{Firmware, Hardware};
use http_core::Fault;
use levels::CloudLevel;

type Steps = Vec<(TaskState, Step)>;

/// The image of the pool `vms` with the ISO that a server was made of.
pub fn iso_name(s: &Server) -> String {
    format!("{}_disk.iso", s.id)
}

fn has_uefi(machine: &Hardware) -> bool {
    machine.firmware != Firmware::Bios
}

fn profile_of(state: &State, image: &Properties, s: &Server) -> Result<Profile, Fault> {
    let mut profile = profile::resolve(image, &s.size.specs, s.size.vcpus)?;
    profile.machine.tpm.iter().try_for_each(|_| state.check_level(CloudLevel::V3, "TPMs"))?;
    if profile.machine.hotplug.is_on() {
        state.check_level(CloudLevel::V5, "live resizes")?;
        profile::check_hotplug(&s.size)?;
    }

    // Windows reboots by itself after a crash, and would show the device as unknown.
    profile.machine.pvpanic = state.level() >= CloudLevel::V5 && !profile.machine.windows;
    profile.machine.free_page_reporting = state.level() >= CloudLevel::V5;
    Ok(profile)
}

/// Derives the profile from the server's image settings and flavor.
fn resolve(state: &State, s: &mut Server) -> Result<(), Fault> {
    s.hardware.profile = profile_of(state, &s.hardware.image, s)?;
    if drives::has_scsi(s) {
        s.hardware.profile.machine.scsi_model.get_or_insert_with(|| profile::SCSI_MODEL.into());
    }
    Ok(())
}

fn take_image(s: &mut Server, image: &Properties) -> Result<(), Fault> {
    Owner::Image.check(image)?;
    s.hardware.image = Owner::Image.accepted(image).map(|(key, value)| (key.to_owned(), value)).collect();
    Ok(())
}

/// Moves the image from the root disk to a CD. The root disk is blank and comes first: the firmware passes it
/// over until something is installed on it.
fn insert_iso(s: &mut Server, steps: &mut Steps, image_bytes: u64, bus: Option<Bus>) {
    let name = iso_name(s);
    for (_, step) in steps {
        if let Step::Disks(DiskJob::Make(disks)) = step
            && let Some(root) = disks.iter_mut().find(|d| d.from.is_some())
        {
            let iso = NewDisk { name: name.clone(), bytes: image_bytes, ..root.clone() };
            root.from = None;
            disks.push(iso);
        }
    }

    s.hardware.drives.insert(name.clone(), Drive { bus, cdrom: true, bootable: true });
    let source = Source::Own(name.clone());
    s.disks.insert(
        1,
        Disk { id: name, target: String::new(), source, tag: None, plug: Plug::Coming, grown: None },
    );
}

/// Gives a new server its hardware. Its first disks are those of `mappings`, and `steps` make them.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: &mut Server,
    mappings: &[Mapping],
    choices: &Choices,
    steps: &mut Steps,
) -> Result<(), Fault> {
    if state.level() < CloudLevel::V2 {
        return Ok(());
    }
    profile::check_flavor(&s.size.specs)?;

    let (mut image, bytes) = match (&s.image, s.disks.first().and_then(Disk::volume)) {
        (_, Some(volume)) => (other_services::volume_image(state, volume), 0),
        (Some(id), None) => other_services::boot_image(ctx, state, id)?,
        (None, None) => (Properties::new(), 0),
    };
    image.extend(choices.settings.clone());
    take_image(s, &image)?;
    choices.remember(state, s, mappings.first());

    let mut iso_bus = None;
    for (n, (m, d)) in mappings.iter().zip(&s.disks).enumerate() {
        let cdrom = m.drive.cdrom.unwrap_or(n == 0 && is_iso(&image));
        let mut drive = Drive { bus: m.drive.bus, cdrom, bootable: m.boot.is_some() };
        if n == 0 && cdrom && d.volume().is_none() && s.image.is_some() {
            iso_bus = Some(drive.bus.take());
            drive.cdrom = false;
        }
        s.hardware.drives.insert(d.id.clone(), drive);
    }

    if let Some(bus) = iso_bus {
        insert_iso(s, steps, bytes, bus);
    }
    choices.add_cds(s, steps)?;

    resolve(state, s)?;
    drives::assign_targets(state, s, false)?;
    s.disks.iter().try_for_each(|d| drives::check_volume(state, s, d))
}

/// Gives a server whose guest is off a further, empty CD drive. Returns the id of its disk.
pub fn add_cd_drive(state: &mut State, s: &mut Server) -> Result<String, Fault> {
    let name = media::add_drive(s, Medium::Empty)?;
    drives::assign_targets(state, s, true)?;
    Ok(name)
}

/// Gives an imported server its hardware. A disk's name may tell another bus than the usual one.
pub fn adopt(state: &mut State, s: &mut Server, image: &Properties) -> Result<(), Fault> {
    profile::check_flavor(&s.size.specs)?;
    s.size.pci = crate::pci::requests::of_flavor(state, &s.size.specs)?;
    take_image(s, image)?;
    resolve(state, s)?;

    let is_sd = matches!(s.hardware.profile.disk_bus, Bus::Scsi | Bus::Sata | Bus::Usb);
    for (n, d) in s.disks.iter().enumerate() {
        let named = match d.target.get(..2) {
            Some("vd") => Some(Bus::Virtio),
            Some("hd") => Some(Bus::Ide),
            Some("sd") if !is_sd => Some(Bus::Scsi),
            _ => None,
        };
        let drive = drives::drive(s, d);
        let bus = drive.bus.or(named).filter(|bus| *bus != s.hardware.profile.disk_bus);
        s.hardware.drives.insert(d.id.clone(), Drive { bus, bootable: n == 0, ..drive });
    }

    resolve(state, s)?;
    drives::assign_targets(state, s, true)?;
    s.disks.iter().try_for_each(|d| drives::check_volume(state, s, d))
}

/// Gives a server the hardware of its new image. `steps` are those of the rebuild: the first stops the guest.
pub fn rebuild(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: &mut Server,
    id: &str,
    steps: &mut Steps,
) -> Result<(), Fault> {
    if state.level() < CloudLevel::V2 {
        return Ok(());
    }

    let (image, bytes) = other_services::boot_image(ctx, state, id)?;
    let task_state = steps[0].0;
    let iso = iso_name(s);
    let old_iso = s.hardware.drives.remove(&iso);
    s.hardware.media.remove(&iso);
    s.disks.retain(|d| d.id != iso);

    let root = s.hardware.drives.entry(s.disks[0].id.clone()).or_default();
    root.bootable = true;
    if s.disks[0].volume().is_some() {
        root.cdrom = is_iso(&image);
    } else if is_iso(&image) {
        insert_iso(s, steps, bytes, old_iso.and_then(|drive| drive.bus));
    } else if old_iso.is_some() {
        steps.insert(1, (task_state, Step::Disks(DiskJob::Remove(vec![iso]))));
    }

    let had_uefi = has_uefi(&s.hardware.profile.machine);
    take_image(s, &image)?;
    resolve(state, s)?;

    // The old system's boot entries and keys go with the domain, and the image's take their place.
    if had_uefi || has_uefi(&s.hardware.profile.machine) {
        steps.insert(1, (task_state, Step::Host(Power::Gone)));
        if !steps.iter().any(|(_, step)| matches!(step, Step::Restart { .. })) {
            steps.push((task_state, Step::Host(Power::Off)));
        }
    }

    drives::assign_targets(state, s, true)
}

/// Gives a server the image settings of its backup. Its disks have their saved names and buses.
///
/// The profile is derived anew, because the limits in it are those of the present flavor.
pub fn restore(state: &mut State, s: &mut Server, image: &Properties, saved: &Profile) -> Result<(), Fault> {
    take_image(s, image)?;
    resolve(state, s)?;

    let machine = &mut s.hardware.profile.machine;
    machine.cpu = saved.machine.cpu;
    machine.pvpanic &= saved.machine.pvpanic;
    machine.free_page_reporting &= saved.machine.free_page_reporting;

    // The controller that a disk has brought stays when the disk goes.
    if saved.machine.scsi_model.as_deref() == Some(profile::SCSI_MODEL) {
        machine.scsi_model.get_or_insert_with(|| profile::SCSI_MODEL.into());
    }

    drives::assign_targets(state, s, true)?;
    s.disks.iter().for_each(|disk| other_services::renamed(state, disk));
    Ok(())
}

/// Applies the specs of a server's new flavor. The processor and what the image has decided stay.
pub fn resize(state: &State, s: &mut Server) -> Result<(), Fault> {
    if state.level() < CloudLevel::V2 {
        return Ok(());
    }

    profile::check_flavor(&s.size.specs)?;
    let old = s.hardware.profile.clone();
    resolve(state, s)?;
    let machine = &mut s.hardware.profile.machine;
    machine.cpu = old.machine.cpu;
    machine.pvpanic = old.machine.pvpanic;

    // The guest's UEFI variables have the keys, or lack them.
    if machine.firmware != old.machine.firmware {
        return Err(Fault::bad_request("A resize cannot change the flavor's extra spec os:secure_boot."));
    }

    s.hardware.before_resize = Some(old);
    Ok(())
}

/// Chooses the hardware on which a server boots the rescue image `id` from the disk `name`.
pub fn rescue(ctx: &Ctx<'_>, state: &State, s: &mut Server, id: &str, name: &str) -> Result<(), Fault> {
    if state.level() >= CloudLevel::V2 {
        let (profile, image, is_cd): (Profile, Properties, bool) = if s.image.as_deref() == Some(id) {
            (
                s.hardware.profile.clone(),
                s.hardware.image.clone(),
                s.hardware.drives.contains_key(&iso_name(s)),
            )
        } else {
            let (image, _) = other_services::boot_image(ctx, state, id)?;
            Owner::Image.check(&image)?;
            let is_cd = is_iso(&image);
            (profile_of(state, &image, s)?, image, is_cd)
        };

        let settings = Settings::of(&image, &Properties::new());
        let bus = settings.text("hw_rescue_bus").and_then(Bus::parse);
        let device = settings.text("hw_rescue_device");
        let drive = Drive { bus, cdrom: device.map_or(is_cd, |d| d == "cdrom"), bootable: true };
        drives::check_drive(&profile, drive)?;
        s.hardware.rescue = Some(Rescue { profile, drive, is_last: bus.is_some() || device.is_some() });
    }

    drives::with_rescue(state, s, name).map(drop)
}

/// The step of an unrescue that drops UEFI variables that only the rescue image needed.
pub fn unrescue(s: &Server) -> Option<Step> {
    let had_uefi = s.hardware.rescue.as_ref().is_some_and(|r| has_uefi(&r.profile.machine));
    (had_uefi && !has_uefi(&s.hardware.profile.machine)).then_some(Step::Host(Power::Gone))
}

/// Refuses a snapshot of a running guest that is not frozen, if its image wants that.
pub fn check_snapshot(s: &Server) -> Result<(), Fault> {
    if s.power == Power::Running
        && Settings::of(&s.hardware.image, &Properties::new()).is_true("os_require_quiesce")
    {
        return Err(Fault::conflict(
            "The server's image has os_require_quiesce, and a running guest cannot be quiesced. Stop it first.",
        ));
    }

    Ok(())
}
