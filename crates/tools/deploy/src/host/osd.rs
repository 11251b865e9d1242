//! An OSD that exists: its mount, its start and its end.

use super::devices::{self, APPEARING, Device, is_lasting_name};
use super::luks::{self, Lockbox};
use super::system::{self, exists, give, read_trimmed, run, wait};
use super::{adopt, path_info, records, units};
use anyhow::{Context, ensure};
use deploy_core::disks::Record;
use deploy_core::{Daemon, Failure};
use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;

/// Refuses a number that an older OSD of this host still has.
pub fn check_number_is_free(id: u32, uuid: &str) -> anyhow::Result<()> {
    let other =
        read_trimmed(units::home(&Daemon::Osd(id)) + "/fsid").is_ok_and(|u| !u.is_empty() && u != uuid);
    if other || records::all()?.iter().any(|r| r.id == Some(id) && r.uuid != uuid) {
        let next = format!("ceph-deploy osd remove {id} --host {}", Failure::HOST);
        return Err(Failure::new(format!("this host still has an older osd.{id}"), next).into());
    }

    Ok(())
}

/// Makes `/var/lib/ceph/osd/ceph-ID` lead to the OSD's files.
pub fn mount(record: &Record, id: u32) -> anyhow::Result<()> {
    let home = units::home(&Daemon::Osd(id));
    if !is_lasting_name(&record.home) {
        let is_linked = system::is_same_file(&home, &record.home);
        return if is_linked { Ok(()) } else { symlink(&record.home, &home).context(home) };
    }

    let source = luks::plain(record, &record.home);
    let device = fs::metadata(&source)?.rdev();
    if !fs::metadata(&home).is_ok_and(|m| m.dev() == device) {
        // A disk that was pulled and came back has left its old mount.
        devices::unmount(&home)?;
        ensure!(!Path::new(&home).is_symlink(), "{home} is a link");
        fs::create_dir_all(&home)?;
        run(&["mount", "-o", "noatime,nodev,nosuid", &source, &home])?;
    }

    Ok(())
}

/// Undoes [`mount`] and [`unlock`] for an OSD that does not run.
pub fn release(record: &Record) -> anyhow::Result<()> {
    record.id.iter().try_for_each(|id| devices::unmount(&units::home(&Daemon::Osd(*id))))?;
    record.parts().try_for_each(|part| luks::close(part))
}

/// Opens the partitions of an encrypted OSD. While they are open, a restart needs no monitor for this.
fn unlock(record: &Record) -> anyhow::Result<()> {
    if !record.requested.is_encrypted || record.parts().all(|part| luks::is_open(part)) {
        return Ok(());
    }

    luks::check_host()?;
    let passphrase = Lockbox::on(&record.home)?.await_passphrase()?;

    // A disk that was pulled and came back has left its old mappings.
    release(record)?;
    record.parts().try_for_each(|part| luks::open(part, &passphrase))
}

/// Runs as root before each start of an OSD. One that was made by hand has no record, and needs nothing.
///
/// Only the record names the devices that the user `ceph` gets: that user can change the links in its folder.
pub fn prestart(id: u32) -> anyhow::Result<()> {
    let Some(record) = records::all()?.into_iter().find(|r| r.id == Some(id)) else { return Ok(()) };
    ensure!(record.is_ready, "osd.{id} is half made: prepare {} again", record.requested);
    wait(APPEARING, || match record.parts().find(|part| !exists(part)) {
        Some(part) if record.db.as_ref() == Some(part) => Err(anyhow::anyhow!(
            "{part}, the index of osd.{id}, is missing: see `ceph-deploy osd replace-db`"
        )),
        Some(part) => Err(anyhow::anyhow!("{part} of osd.{id} is missing")),
        // An OSD that failed at once would use up its unit's starts within a minute.
        None if !is_lasting_name(&record.home) && !exists(&format!("{}/fsid", record.home)) => {
            Err(anyhow::anyhow!("{} lacks the files of osd.{id}: is its file system mounted?", record.home))
        }
        None => Ok(()),
    })?;

    unlock(&record)?;
    mount(&record, id)?;
    let mut raw = record.links().filter(|(_, part)| is_lasting_name(part));
    raw.try_for_each(|(_, part)| give(Device::at(&luks::plain(&record, part))?.path, "ceph"))
}

/// Starts all OSDs at a path.
pub fn activate(path: &str) -> anyhow::Result<()> {
    let path_info = path_info::inspect(path, &records::all()?);
    let records = if path_info.osds.is_empty() { adopt::adopt(&path_info) } else { Ok(path_info.osds) };
    let osds = records.and_then(|records| {
        let osds: Vec<Daemon> = records.iter().filter_map(Record::ready).map(Daemon::Osd).collect();
        ensure!(!osds.is_empty(), "it is half made");
        Ok(osds)
    });

    let osds = osds.map_err(|e| {
        e.downcast().unwrap_or_else(|e| {
            let next = format!("ceph-deploy osd prepare {}:DISK[:JOURNAL]", Failure::HOST);
            Failure::new(format!("{path} has no OSD that can start: {e:#}"), next)
        })
    })?;

    // One that fails leaves the others running.
    let started: Vec<_> = osds.iter().map(units::start).collect();
    started.into_iter().collect::<anyhow::Result<()>>()?;
    osds.iter().try_for_each(units::await_serving)
}

/// Undoes [`mount`], and removes the folder if it is empty then.
pub fn remove_home(id: u32) -> anyhow::Result<()> {
    let home = units::home(&Daemon::Osd(id));
    devices::unmount(&home)?;

    match fs::symlink_metadata(&home) {
        Ok(meta) if meta.is_symlink() => fs::remove_file(&home)?,
        Ok(_) if system::entries(&home).is_empty() => fs::remove_dir(&home)?,
        _ => {}
    }
    system::sync()
}

/// Stops an OSD, and forgets it. Its disks keep their content.
pub fn retire(id: u32) -> anyhow::Result<()> {
    units::stop(&Daemon::Osd(id))?;
    remove_home(id)?;

    let records = records::all()?;
    records.iter().filter(|r| r.id == Some(id)).try_for_each(|r| release(r).and_then(|()| records::remove(r)))
}
