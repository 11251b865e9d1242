//! The wiping of a device, with the logical volumes on it.

use super::cluster::Ceph;
use super::devices::Device;
use super::lvm::{self, LogicalVolume};
use super::path_info::{self, Removable};
use super::system::{self, read_trimmed, say};
use super::{osd, records, setup, units};
use crate::wire::Level;
use anyhow::ensure;
use deploy_core::disks::Record;
use deploy_core::path_info::{PathInfo, PathKind};
use deploy_core::{Daemon, Failure, files};
use std::collections::BTreeSet;

/// The flags of `ceph-volume lvm zap`.
#[derive(Clone, Copy)]
pub struct ZapOptions {
    pub destroys: bool,
    pub may_wipe_last_copies: bool,
}

/// The step of `deploy disk zap`, whose plan has asked the cluster.
pub fn zap(path: &str) -> anyhow::Result<()> {
    wipe(&checked(path, Removable::OfCeph)?, Removable::OfCeph)
}

fn checked(path: &str, removable: Removable) -> anyhow::Result<PathInfo> {
    let path_info = path_info::inspect_for(path, &records::all()?, removable);
    path_info.check_zap()?;
    Ok(path_info)
}

fn wipe(path_info: &PathInfo, removable: Removable) -> anyhow::Result<()> {
    // Only half-made OSDs are left as owners.
    path_info.owners.iter().filter(|r| r.requested.is_encrypted).try_for_each(osd::release)?;

    let device = Device::at(&path_info.path)?;
    if path_info::has_physical_volume(&device)? {
        lvm::on(&device)?.iter().filter(|volume| removable.covers(volume)).try_for_each(remove_volume)?;
        lvm::leave_groups(&device)?;
    }

    device.zap()?;
    if device.is_logical_volume() {
        lvm::at(&device.path)?.iter().try_for_each(LogicalVolume::clear_osd_tags)?;
    }

    // The wiping of one of its partitions may have removed a record.
    let recorded = records::all()?;
    for begun in path_info.osds.iter().filter(|begun| recorded.iter().any(|other| other.uuid == begun.uuid)) {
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

/// It is wiped first, so that its content does not come back in a later volume.
fn remove_volume(volume: &LogicalVolume) -> anyhow::Result<()> {
    volume.activate()?;
    Device::at(&volume.lv_path)?.zap()?;
    volume.remove()
}

/// A login by the best key that this host has. Each of them may read the map of OSDs.
fn login() -> anyhow::Result<Option<Ceph>> {
    // A host that was installed anew knows no monitors, but may still have its cluster's disks.
    if setup::conf_text()?.is_none() {
        return Ok(None);
    }
    if let Ok(ceph) = Ceph::admin() {
        return Ok(Some(ceph));
    }

    let mut keys = vec![
        ("client.admin".to_owned(), format!("/etc/ceph/{}", files::ADMIN)),
        ("client.bootstrap-osd".to_owned(), setup::BOOTSTRAP_KEYRING.to_owned()),
    ];
    let osds = records::all()?.iter().filter_map(Record::ready).map(Daemon::Osd).collect::<Vec<_>>();
    keys.extend(osds.iter().map(|osd| (osd.to_string(), units::home(osd) + "/keyring")));

    let found = keys.iter().find_map(|(name, path)| Some((name, read_trimmed(path).ok()?)));
    found.map(|(name, keyring)| Ceph::login(name, &(keyring + "\n"))).transpose()
}

/// What the plan of `deploy disk zap` checks, by this host's own means.
fn check_no_last_copy(paths: &[PathInfo]) -> anyhow::Result<()> {
    let check_not_foreign = |mapped: BTreeSet<String>| -> anyhow::Result<()> {
        Ok(paths.iter().try_for_each(|path| path.check_not_foreign(&mapped))?)
    };
    if paths.iter().all(|path| path.uuids.is_empty() && !path.has_osd_marks) {
        return check_not_foreign(BTreeSet::new());
    }

    let login = login()?;
    let has_key = login.is_some();
    let Some((osds, ceph)) = login.and_then(|ceph| Some((ceph.osd_uuids().ok()?, ceph))) else {
        // Only the map could tell an OSD's file system on a partition or a multipath device from any other.
        let may_hold_osd = |path: &PathInfo| path.has_osd_marks || (has_key && !path.uuids.is_empty());
        let Some(path) = paths.iter().find(|path| may_hold_osd(path) && path.owners.is_empty()) else {
            return check_not_foreign(BTreeSet::new());
        };
        let why =
            format!("{} may hold an OSD, and no monitor tells this host whether it is needed", path.path);
        let remedy = format!("from the working folder: ceph-deploy disk zap {}:{}", Failure::HOST, path.path);
        return Err(Failure::last_copy(why, &remedy).into());
    };

    let mut held = osds.iter().filter(|(_, uuid)| paths.iter().any(|path| path.has_unrecorded(uuid)));
    held.try_for_each(|(id, _)| ceph.require_safe_to_destroy(*id))?;

    check_not_foreign(osds.iter().map(|(_, uuid)| uuid.clone()).collect())
}

/// In a DOS table, the removal of one partition can renumber or remove others.
fn check_destroy(path_info: &PathInfo) -> anyhow::Result<()> {
    if path_info.kind != PathKind::Partition {
        return Ok(());
    }

    let signs = Device::at(&path_info.path)?.disk().signatures()?;
    let is_gpt = signs.get("PTTYPE").is_some_and(|kind| kind == "gpt");
    ensure!(is_gpt, "{} is not in a GPT: leave out --destroy, or zap the whole disk", path_info.path);
    Ok(())
}

/// Removes a wiped partition or logical volume itself.
fn destroy(path_info: &PathInfo) -> anyhow::Result<()> {
    let device = Device::at(&path_info.path)?;
    if path_info.kind == PathKind::Partition {
        return device.disk().delete_partition(&device);
    }

    if device.is_logical_volume()
        && let Some(volume) = lvm::at(&device.path)?
    {
        volume.remove()?;
        lvm::remove_group_if_empty(&volume.vg_name)?;
    }
    Ok(())
}

/// Each device once, whatever its names. A disk comes after its partitions, and those after the volumes on
/// them, since what lies on a device vanishes when that is wiped.
fn in_order(mut paths: Vec<PathInfo>) -> Vec<PathInfo> {
    let mut seen = BTreeSet::new();
    paths.retain(|path| seen.insert(path.real.clone()));
    paths.sort_by_key(|path| match path.kind {
        PathKind::Volume => 0,
        PathKind::Partition => 1,
        _ => 2,
    });
    paths
}

/// `ceph-volume lvm zap`. All devices are checked before the first is wiped.
pub fn by_hand(paths: &[String], options: ZapOptions) -> anyhow::Result<()> {
    let _turn = system::take_turn()?;
    let removable = if options.destroys { Removable::All } else { Removable::OfCeph };

    // A takeover leaves the volumes of Ceph's OSDs inactive.
    for path in paths.iter().filter(|path| !system::exists(path)) {
        lvm::at(path)?.iter().try_for_each(LogicalVolume::activate)?;
    }

    let found = paths.iter().map(|path| checked(path, removable)).collect::<anyhow::Result<Vec<_>>>()?;
    if !options.may_wipe_last_copies {
        check_no_last_copy(&found)?;
    }
    if options.destroys {
        found.iter().try_for_each(check_destroy)?;
    }

    for path_info in &in_order(found) {
        wipe(path_info, removable)?;
        if options.destroys {
            destroy(path_info)?;
        }
    }
    system::sync()
}
