//! An OSD that exists: its mount, its start, its end, and the wiping of its disks.

use super::devices::{self, APPEARING, BY_GUID, DATA, Device};
use super::system::{self, exists, give, run, say, wait, word};
use super::{places, records, setup, units};
use crate::wire::Level;
use anyhow::{Context, ensure};
use deploy_core::disks::{Disks, Kind, Place, Record};
use deploy_core::{Daemon, Failure};
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

/// A disk from another host is read here.
const LOOKING: &str = "/run/loligo-deploy.mount";

/// Refuses a number that an older OSD of this host still has.
pub fn check_number_is_free(id: u32, uuid: &str) -> anyhow::Result<()> {
    let other = word(units::home(&Daemon::Osd(id)) + "/fsid").is_ok_and(|u| !u.is_empty() && u != uuid);
    if other || records::all()?.iter().any(|r| r.id == Some(id) && r.uuid != uuid) {
        let next = format!("ceph-deploy osd remove {id} --host {}", Failure::HOST);
        return Err(Failure::new(format!("this host still has an older osd.{id}"), next).into());
    }
    Ok(())
}

/// Makes `/var/lib/ceph/osd/ceph-ID` lead to the OSD's files.
pub fn mount(record: &Record, id: u32) -> anyhow::Result<()> {
    let home = units::home(&Daemon::Osd(id));
    if !record.home.starts_with(BY_GUID) {
        let is_linked = system::is_same_file(&home, &record.home);
        return if is_linked { Ok(()) } else { symlink(&record.home, &home).context(home) };
    }
    let device = fs::metadata(&record.home)?.rdev();
    if !fs::metadata(&home).is_ok_and(|m| m.dev() == device) {
        // A disk that was pulled and came back has left its old mount.
        devices::unmount(&home)?;
        ensure!(!Path::new(&home).is_symlink(), "{home} is a link");
        fs::create_dir_all(&home)?;
        run(&["mount", "-o", "noatime,nodev,nosuid", &record.home, &home])?;
    }
    Ok(())
}

/// Runs as root before each start of an OSD. One that was made by hand has no record, and needs nothing.
///
/// Only the record names the devices that the user `ceph` gets: that user can change the links in its folder.
pub fn prestart(id: u32) -> anyhow::Result<()> {
    let Some(record) = records::all()?.into_iter().find(|r| r.id == Some(id)) else { return Ok(()) };
    ensure!(record.is_ready, "osd.{id} is half made: prepare {} again", record.asked);
    wait(APPEARING, || match record.parts().find(|part| !exists(part)) {
        Some(part) => Err(anyhow::anyhow!("{part} of osd.{id} is missing")),
        None => Ok(()),
    })?;
    mount(&record, id)?;
    let mut raw = record.block.iter().chain(&record.journal).filter(|part| part.starts_with(BY_GUID));
    raw.try_for_each(|link| give(Device::at(link)?.path, "ceph"))
}

pub fn activate(path: &str) -> anyhow::Result<()> {
    let place = places::look(path, &records::all()?);
    let record = place.osd.clone().map_or_else(|| adopt(&place), Ok);
    let id = record.and_then(|r| r.ready().context("it is half made")).map_err(|e| {
        let next = format!("ceph-deploy osd prepare {}:DISK[:JOURNAL]", Failure::HOST);
        Failure::new(format!("{path} has no OSD that can start: {e:#}"), next)
    })?;
    let osd = Daemon::Osd(id);
    units::start(&osd)?;
    units::await_serving(&osd)
}

/// Writes the record of an OSD that was made on another host, or before this host was installed anew.
fn adopt(place: &Place) -> anyhow::Result<Record> {
    if place.kind == Kind::Folder {
        return record_of(&place.real, place.real.clone(), place);
    }
    let device = Device::at(&place.path)?;
    let entry = device.entries().into_iter().find(|e| place.kind == Kind::Partition || e.code == DATA.1);
    let link = format!("{BY_GUID}{}", entry.context("it has no partition for data")?.guid);
    devices::unmount(LOOKING)?;
    fs::create_dir_all(LOOKING)?;
    run(&["mount", "-o", "ro,nodev,nosuid", &link, LOOKING])?;
    let record = record_of(LOOKING, link, place);
    devices::unmount(LOOKING)?;
    record
}

fn record_of(folder: &str, home: String, place: &Place) -> anyhow::Result<Record> {
    let file = |name: &str| word(format!("{folder}/{name}"));
    let link = |name: &str| Some(fs::read_link(format!("{folder}/{name}")).ok()?.to_str()?.to_owned());
    ensure!(file("type")? == "loligo" && file("ready")? == "ready", "it is no whole store of loligo");
    let cluster = file("ceph_fsid")?;
    ensure!(setup::conf()?.fsid() == Some(&cluster), "it belongs to the cluster {cluster}");
    let (id, uuid) = (file("whoami")?.parse()?, file("fsid")?.parse::<uuid::Uuid>()?.to_string());
    check_number_is_free(id, &uuid)?;
    let asked = Disks { data: place.path.clone(), journal: None };
    let record = Record {
        uuid,
        id: Some(id),
        is_ready: true,
        asked,
        home,
        block: link("block"),
        journal: link("journal"),
    };
    for part in record.block.iter().chain(&record.journal) {
        let place = places::look(part, &records::all()?);
        // A journal that was wiped has lost writes that were acknowledged.
        let is_whole = place.kind == Kind::Other || place.content.is_some();
        ensure!(
            is_whole && place.owners.is_empty() && place.user.is_none(),
            "its part {part} is missing, wiped or in use"
        );
    }
    records::save(&record)?;
    Ok(record)
}

/// Stops an OSD, and forgets it. Its disks keep their content.
pub fn retire(id: u32) -> anyhow::Result<()> {
    let osd = Daemon::Osd(id);
    units::stop(&osd)?;
    let home = units::home(&osd);
    devices::unmount(&home)?;
    match fs::symlink_metadata(&home) {
        Ok(meta) if meta.is_symlink() => fs::remove_file(&home)?,
        Ok(_) if system::entries(&home).is_empty() => fs::remove_dir(&home)?,
        _ => {}
    }
    system::sync()?;
    records::all()?.iter().filter(|r| r.id == Some(id)).try_for_each(records::remove)
}

pub fn zap(path: &str) -> anyhow::Result<()> {
    let place = places::look(path, &records::all()?);
    place.check_zap()?;
    Device::at(path)?.zap()?;
    if let Some(begun) = &place.osd {
        records::remove(begun)?;
        if let Some(id) = begun.id {
            say(
                Level::Warning,
                &format!("osd.{id} was half made here; to free its number: ceph-deploy osd remove {id}"),
            );
        }
    }
    Ok(())
}
