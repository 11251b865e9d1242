//! Records for OSDs that were made on another host, or before this host was installed anew.

use super::devices::{self, BY_GUID, DATA, Device};
use super::luks::{self, Lockbox};
use super::system::{put, read_trimmed, run, say};
use super::{osd, path_info, records, setup};
use crate::wire::Level;
use anyhow::{Context, ensure};
use deploy_core::disks::{self, Disks, LINKS, Record};
use deploy_core::path_info::{PathInfo, PathKind};
use std::fs;

/// A disk from another host is read here.
const LOOKING: &str = "/run/loligo-deploy.mount";
/// A file in the home of an OSD that shares its disk: `1/4` for the first of four.
const SHARE: &str = "disk_share";

/// Writes into an OSD's home what another host could not tell from its links.
pub fn note_share(record: &Record, home: &str) -> anyhow::Result<()> {
    match record.requested.osds_per_device {
        1 => Ok(()),
        count => put(&format!("{home}/{SHARE}"), &format!("{}/{count}\n", record.share + 1), 0o644, "ceph"),
    }
}

/// The share, and the number of shares.
fn read_share(home: &str) -> anyhow::Result<(u32, u32)> {
    let Ok(text) = read_trimmed(format!("{home}/{SHARE}")) else { return Ok((0, 1)) };
    let both = text.split_once('/').and_then(|(nth, count)| {
        Some((nth.parse::<u32>().ok()?.checked_sub(1)?, disks::osds_per_device(count).ok()?))
    });
    both.filter(|(share, count)| share < count).with_context(|| format!("its file {SHARE} is damaged"))
}

/// Writes the records of the OSDs at a path. One that is damaged does not hold up the others of its disk.
pub fn adopt(path_info: &PathInfo) -> anyhow::Result<Vec<Record>> {
    let mut found = Vec::new();
    if path_info.kind == PathKind::Folder {
        found.push(record_of(&path_info.real, &path_info.real, path_info, false));
    } else if path_info.kind == PathKind::Volume {
        found.push(read_partition(&Device::at(&path_info.path)?.link()?, path_info));
    } else {
        let entries = Device::at(&path_info.path)?.entries().into_iter();
        let homes = entries.filter(|e| path_info.kind == PathKind::Partition || e.code == DATA.1);
        found.extend(homes.map(|entry| read_partition(&format!("{BY_GUID}{}", entry.guid), path_info)));
    }

    if !found.iter().any(Result::is_ok) {
        found.pop().context("it has no partition for data")??;
    }

    let mut adopted = Vec::new();
    for record in found {
        match record {
            Ok(record) => {
                records::save(&record)?;
                adopted.push(record);
            }
            Err(e) => say(Level::Warning, &format!("an OSD on {} is left out: {e:#}", path_info.path)),
        }
    }

    Ok(adopted)
}

fn read_partition(link: &str, path_info: &PathInfo) -> anyhow::Result<Record> {
    devices::unmount(LOOKING)?;
    fs::create_dir_all(LOOKING)?;
    let is_encrypted = Device::at(link)?.signatures()?.get("TYPE").is_some_and(|t| t == luks::SIGNATURE);
    if is_encrypted {
        luks::equip_host()?;
        luks::open(link, &Lockbox::on(link)?.passphrase()?)?;
    }

    let device = if is_encrypted { luks::inside(link) } else { link.into() };
    let record = run(&["mount", "-o", "ro,nodev,nosuid", &device, LOOKING])
        .and_then(|_| record_of(LOOKING, link, path_info, is_encrypted));
    devices::unmount(LOOKING)?;
    luks::close(link)?;
    record
}

fn record_of(folder: &str, home: &str, path_info: &PathInfo, is_encrypted: bool) -> anyhow::Result<Record> {
    let file = |name: &str| read_trimmed(format!("{folder}/{name}"));
    let part = |name: &str| {
        let Ok(target) = fs::read_link(format!("{folder}/{name}")) else { return Ok(None) };
        let target = target.to_string_lossy().into_owned();
        let part = if is_encrypted { luks::outside(&target) } else { Some(target) };
        part.with_context(|| format!("its {name} is not encrypted")).map(Some)
    };

    ensure!(file("type")? == "loligo" && file("ready")? == "ready", "it is no whole store of loligo");
    let cluster = file("ceph_fsid")?;
    ensure!(setup::conf()?.fsid() == Some(&cluster), "it belongs to the cluster {cluster}");

    let id = file("whoami")?.parse()?;
    let uuid = file("fsid")?.parse::<uuid::Uuid>()?.to_string();
    osd::check_number_is_free(id, &uuid)?;

    let (share, osds_per_device) = read_share(folder)?;
    let [block, journal, db] = LINKS.map(part);
    let record = Record {
        uuid,
        id: Some(id),
        is_ready: true,
        requested: Disks { is_encrypted, osds_per_device, ..Disks::on(path_info.path.clone()) },
        share,
        home: home.into(),
        block: block?,
        journal: journal?,
        db: db?,
    };

    for (_, part) in record.links() {
        let path_info = path_info::inspect(part, &records::all()?);
        // A journal that was wiped has lost writes that were acknowledged. An index can be replaced.
        let is_whole = path_info.kind == PathKind::Other
            || path_info.content.is_some()
            || record.db.as_ref() == Some(part);
        ensure!(
            is_whole && path_info.owners.is_empty() && path_info.user.is_none(),
            "its part {part} is missing, wiped or in use"
        );
    }

    Ok(record)
}
