//! The making of an OSD: record, partitions, number, file system, store.
//!
//! The record comes first, and has all ids. So a later run knows a half-made OSD by its disk's content,
//! whatever the disk is called then, and goes on with it.

use super::cluster::Ceph;
use super::devices::{self, BLOCK, BY_GUID, DATA, Device, JOURNAL};
use super::system::{self, ask, entries, exists, give, new_uuid, put, run, say, word};
use super::{osd, places, records, setup, units};
use crate::wire::Level;
use anyhow::{Context, ensure};
use cephx::{CryptoKey, KeyType};
use deploy_core::Daemon;
use deploy_core::disks::{self, Disks, Kind, Place, Record};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::symlink;

/// The file system of a whole disk holds only small files and links. mkfs.xfs wants 300 MiB.
const HOME_MIB: u64 = 320;
/// A new journal partition, unless `osd_journal_size` is set.
const JOURNAL_MIB: u64 = 1024;

pub fn prepare(asked: &Disks, id: Option<u32>, fs_type: Option<&str>, bootstrap: &str) -> anyhow::Result<()> {
    let known = records::all()?;
    let data = places::look(&asked.data, &known);
    if data.osd.as_ref().is_some_and(|r| r.is_ready) {
        return Ok(());
    }
    let journal = asked.journal.as_ref().map(|path| places::look(path, &known));
    disks::check_new(asked, &data, journal.as_ref())?;
    let ceph = Ceph::login("client.bootstrap-osd", bootstrap)?;
    ceph.ask(&["fsid"]).context("the cluster does not take the key client.bootstrap-osd")?;
    let mut record = match data.osd.clone() {
        Some(begun) => begun,
        None => begin(asked, &data, journal.as_ref())?,
    };
    partition(&record, &data, journal.as_ref())?;

    let (key, id) = (records::key_path(&record), id.map(|id| id.to_string()));
    let number = ceph.run(&[&["-i", &key, "osd", "new", &record.uuid], id.as_deref().as_slice()].concat())?;
    let id = number.trim().parse().with_context(|| format!("osd new answered {number:?}"))?;
    osd::check_number_is_free(id, &record.uuid)?;
    record.id = Some(id);
    records::save(&record)?;

    let home = units::home(&Daemon::Osd(id));
    // A store that is whole is never made again: it may have run on another host since.
    let is_whole = data.osd.is_some()
        && osd::mount(&record, id).is_ok()
        && word(format!("{home}/ready")).is_ok_and(|r| r == "ready");
    if !is_whole {
        make_file_system(&record, &home, fs_type)?;
        osd::mount(&record, id)?;
        make_store(&record, id, &home)?;
    }
    for path in entries(&home).iter().chain([&fs::canonicalize(&home)?]) {
        give(path, "ceph")?;
    }
    rustix::fs::syncfs(fs::File::open(&home)?)?;
    record.is_ready = true;
    records::save(&record)?;
    fs::remove_file(key)?;
    say(
        Level::Info,
        &format!("osd.{id} is prepared. Host {} is now ready for osd use.", runtime::short_host()),
    );
    Ok(())
}

fn begin(asked: &Disks, data: &Place, journal: Option<&Place>) -> anyhow::Result<Record> {
    let uuid = new_uuid();
    let new_link = || format!("{BY_GUID}{}", new_uuid());
    let name = |place: &Place, on_disk: String| match place.kind {
        Kind::Disk => Ok(on_disk),
        Kind::Partition => Device::at(&place.real)?.link(),
        _ => Ok(place.real.clone()),
    };
    let is_disk = data.kind == Kind::Disk;
    let record = Record {
        id: None,
        is_ready: false,
        asked: asked.clone(),
        home: name(data, format!("{BY_GUID}{uuid}"))?,
        block: is_disk.then(new_link),
        journal: journal.or(is_disk.then_some(data)).map(|place| name(place, new_link())).transpose()?,
        uuid,
    };
    let key = CryptoKey::generate(KeyType::Aes, &runtime::System).to_base64();
    put(&records::key_path(&record), &json!({"cephx_secret": key}).to_string(), 0o600, "root")?;
    records::save(&record)?;
    Ok(record)
}

fn partition(record: &Record, data: &Place, journal: Option<&Place>) -> anyhow::Result<()> {
    let size = setup::conf()?.get("osd", "osd_journal_size").map(str::parse).transpose();
    let size = size.context("osd_journal_size is no number of MiB")?.unwrap_or(JOURNAL_MIB);
    let for_journal = record.journal.as_deref().map(|link| (JOURNAL, link, Some(size)));
    if let Some(block) = &record.block {
        let mut all = vec![(DATA, record.home.as_str(), Some(HOME_MIB))];
        all.extend(for_journal.filter(|_| journal.is_none()));
        all.push((BLOCK, block, None));
        Device::at(&data.real)?.add_partitions(&all)?;
    }
    match (journal, for_journal) {
        (Some(disk), Some(new)) if disk.kind == Kind::Disk && !exists(new.1) => {
            Device::at(&disk.real)?.add_partitions(&[new])
        }
        _ => Ok(()),
    }
}

/// Wipes a partition of a half-made OSD, unless somebody has used it since.
fn wipe_own(link: &str, record: &Record) -> anyhow::Result<()> {
    let place = places::look(link, &records::all()?);
    ensure!(place.owners.contains(record), "{} has got other content: zap it first", place.real);
    place.check_zap()?;
    Device::at(link)?.wipe()
}

fn make_file_system(record: &Record, home: &str, fs_type: Option<&str>) -> anyhow::Result<()> {
    let Record { home: device, uuid, .. } = record;
    if !device.starts_with(BY_GUID) {
        return Ok(());
    }
    devices::unmount(home)?;
    wipe_own(device, record)?;
    match fs_type.map_or_else(|| ask(&["mkfs.xfs", "-V"]).is_ok(), |kind| kind == "xfs") {
        true => run(&["mkfs.xfs", "-q", "-i", "size=2048", "-m", &format!("uuid={uuid}"), device]).map(drop),
        false => run(&["mkfs.ext4", "-q", "-m0", "-U", uuid, device]).map(drop),
    }
}

fn make_store(record: &Record, id: u32, home: &str) -> anyhow::Result<()> {
    let other = word(format!("{home}/fsid")).ok().filter(|uuid| !uuid.is_empty() && *uuid != record.uuid);
    ensure!(other.is_none(), "{} has got another OSD", record.home);
    // An earlier attempt may have left these in a folder.
    system::run(&[
        "rm",
        "-f",
        &format!("{home}/ready"),
        &format!("{home}/block"),
        &format!("{home}/journal"),
    ])?;
    for (name, target) in [("block", &record.block), ("journal", &record.journal)] {
        let Some(target) = target else { continue };
        if target.starts_with(BY_GUID) {
            wipe_own(target, record)?;
        } else {
            put(target, "", 0o600, "ceph")?;
        }
        let link = format!("{home}/{name}");
        if !system::is_same_file(target, &link) {
            symlink(target, link)?;
        }
    }
    let key: Value = serde_json::from_str(&word(records::key_path(record))?)?;
    let key = key["cephx_secret"].as_str().context("the OSD's key is damaged")?;
    put(&format!("{home}/keyring"), &format!("[osd.{id}]\n\tkey = {key}\n"), 0o600, "ceph")?;
    if Device::at(&record.home).is_ok_and(|d| d.is_rotating()) {
        put(&format!("{home}/crush_device_class"), "hdd\n", 0o644, "ceph")?;
    }
    run(&["ceph-osd", "--mkfs", "-i", &id.to_string(), "--osd-data", home, "--osd-uuid", &record.uuid])
        .map(drop)
}
