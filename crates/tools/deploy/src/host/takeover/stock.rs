//! Ceph's daemons on this host, from its packages or from cephadm: finding, stopping and retiring them.

use crate::host::devices::{self, Device};
use crate::host::system::{self, entries, exists, name_of, read_output, read_trimmed, run, say};
use crate::host::{lvm, units};
use crate::wire::Level;
use anyhow::{Context, ensure};
use deploy_core::Failure;
use deploy_core::takeover::{Kind, StockDaemon};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// False once the daemon is retired, or loligo's has its folder.
pub fn is_there(daemon: &StockDaemon) -> bool {
    let file = |name: &str| format!("{}/{name}", daemon.home());
    match daemon.kind {
        Kind::Mon => exists(&file("store.db/CURRENT")),
        Kind::Osd => read_trimmed(file("type")).is_ok_and(|store| store != "loligo"),
        Kind::Mgr | Kind::Mds => exists(&file("keyring")) && !exists(&file(units::OUR_MDS)),
    }
}

pub fn find(fsid: &str) -> Vec<StockDaemon> {
    let mut found = Vec::new();
    for kind in Kind::ALL {
        let name = kind.name();
        for (folder, prefix, cephadm_fsid) in
            [(name, "ceph-".to_owned(), None), (fsid, format!("{name}."), Some(fsid.to_owned()))]
        {
            let homes = entries(format!("/var/lib/ceph/{folder}"));
            let ids = homes.iter().filter_map(|home| name_of(home).strip_prefix(&prefix).map(str::to_owned));
            found.extend(ids.map(|id| StockDaemon { kind, id, cephadm_fsid: cephadm_fsid.clone() }));
        }
    }
    found.retain(is_there);
    found
}

fn has_property(daemon: &StockDaemon, name: &str, value: &str) -> anyhow::Result<bool> {
    let output = read_output(&["systemctl", "show", &format!("--property={name}"), &daemon.unit()])?;
    Ok(output.lines().any(|line| line.split_once('=') == Some((name, value))))
}

/// Why the daemon could not be replaced, if it could not.
pub fn obstacle(daemon: &StockDaemon, fsid: &str) -> anyhow::Result<Option<Failure>> {
    let home = daemon.home();
    let unit = daemon.unit();
    let cluster = read_trimmed(format!("{home}/ceph_fsid")).unwrap_or_else(|_| fsid.to_owned());
    let is_mount_point = fs::symlink_metadata(&home)?.dev() != fs::metadata(format!("{home}/.."))?.dev();

    let (why, next) = if cluster != fsid {
        (format!("{daemon} is of the cluster {cluster}"), "remove it from this host")
    } else if !has_property(daemon, "LoadState", "loaded")? {
        (format!("{daemon} has no unit {unit}"), "run it under that unit, or move its folder away")
    } else if daemon.kind != Kind::Mon || daemon.cephadm_fsid.is_some() {
        return Ok(None);
    } else if is_mount_point {
        (format!("{home} cannot be renamed"), "mount its file system on /var/lib/ceph/mon")
    } else if exists(&format!("/etc/systemd/system/{unit}")) {
        (format!("/etc/systemd/system/{unit} is in the way"), "turn it into a drop-in")
    } else {
        return Ok(None);
    };
    Ok(Some(Failure::new(why, next)))
}

/// The check protects loligo's daemon, which may have the unit's name by now.
pub fn stop(daemon: &StockDaemon) -> anyhow::Result<()> {
    if is_there(daemon) {
        // ceph-volume enables its OSDs for one boot at a time.
        run(&["systemctl", "disable", "--runtime", &daemon.unit()])?;
        run(&["systemctl", "disable", "--now", &daemon.unit()])?;
        system::sync()?;
    }
    Ok(())
}

pub fn resume(daemon: &StockDaemon) -> anyhow::Result<()> {
    ensure!(is_there(daemon), "{} has no {daemon} of Ceph", daemon.home());

    // Ceph's units allow few starts in half an hour. This fails for a unit that is not loaded.
    let _ = read_output(&["systemctl", "reset-failed", &daemon.unit()]);
    run(&["systemctl", "enable", "--now", &daemon.unit()]).map(drop)
}

/// The folder goes to `removed` beside it, as with `cephadm rm-daemon`.
pub fn retire(daemon: &StockDaemon) -> anyhow::Result<()> {
    if !is_there(daemon) {
        return Ok(());
    }

    let home = daemon.home();
    stop(daemon)?;
    if daemon.kind == Kind::Osd {
        disable_activation(&daemon.id)?;
        // The commit must not stop for this: `disk zap` takes active volumes, too.
        if let Err(e) = release_devices(&home) {
            say(Level::Warning, &format!("the volumes of {daemon} stay active: {e:#}"));
        }
        devices::unmount(&home)?;
    }

    let removed = Path::new(&home).with_file_name("removed");
    let aside = removed.join(format!("{daemon}-{}", runtime::System::now().sec));
    fs::create_dir_all(&removed)?;
    fs::rename(&home, &aside).with_context(|| format!("cannot move {home} to {}", aside.display()))?;
    Ok(fs::File::open(&removed)?.sync_all()?)
}

/// Closes the mappings of a stopped OSD: dm-crypt on partitions, and its logical volumes.
fn release_devices(home: &str) -> anyhow::Result<()> {
    let uuid = read_trimmed(format!("{home}/fsid"))?;
    for volume in lvm::all()?.iter().filter(|volume| volume.ceph_tag("osd_fsid") == Some(&uuid)) {
        for kind in ["db", "wal"] {
            let Some(id) = volume.ceph_tag(&format!("{kind}_uuid")) else { continue };
            let partition = Device::at(&format!("{}{id}", devices::BY_GUID));
            partition.iter().try_for_each(Device::close_crypt_mappings)?;
        }
        volume.deactivate()?;
    }
    Ok(())
}

/// At each boot, a unit of ceph-volume makes an OSD's folder anew, and starts it.
fn disable_activation(id: &str) -> anyhow::Result<()> {
    let prefixes = ["lvm", "simple"].map(|mode| format!("ceph-volume@{mode}-{id}-"));
    for link in entries("/etc/systemd/system/multi-user.target.wants") {
        let unit = name_of(&link);
        if prefixes.iter().any(|prefix| unit.starts_with(prefix)) {
            run(&["systemctl", "disable", &unit])?;
        }
    }
    Ok(())
}
