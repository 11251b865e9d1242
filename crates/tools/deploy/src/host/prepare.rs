//! The making of an OSD: record, partitions, number, file system, store.
//!
//! The record comes first, and has all ids. So a later run knows a half-made OSD by its disk's content,
//! whatever the disk is called then, and goes on with it.

use super::cluster::Ceph;
use super::devices::{BLOCK, BY_GUID, DATA, DB, Device, JOURNAL, is_lasting_name};
use super::secrets::{self, Secrets};
use super::system::{self, entries, exists, give, new_uuid, put, read_output, read_trimmed, run, say};
use super::{adopt, luks, lvm, osd, passphrases, path_info, records, setup, units};
use crate::package::INSTALLED;
use crate::wire::{Files, Level};
use anyhow::{Context, ensure};
use cephx::KeyType;
use deploy_core::Daemon;
use deploy_core::disks::{Disks, LINKS, Record};
use deploy_core::layout::Layout;
use deploy_core::path_info::{OsdPaths, PathInfo, PathKind};
use std::fs;
use std::os::unix::fs::symlink;

/// The findings for a new OSD, and its layout. `None` if it exists. Nothing is written.
pub fn examine(requested: &Disks, share: u32) -> anyhow::Result<Option<(OsdPaths, Layout)>> {
    let known = records::all()?;
    let osd_paths = OsdPaths::of(requested, |path| path_info::inspect(path, &known));
    if osd_paths.data.existing(requested, share)?.is_some() {
        return Ok(None);
    }

    osd_paths.check_new(requested, share)?;
    if requested.is_encrypted {
        luks::check_host()?;
    }

    let layout = Layout::new(&setup::conf()?, requested, &osd_paths, share)?;
    Ok(Some((osd_paths, layout)))
}

/// Makes an OSD, and gives the copies of its secrets if it is encrypted.
pub fn prepare(
    requested: &Disks,
    share: u32,
    id: Option<u32>,
    fs_type: Option<&str>,
    bootstrap: &str,
) -> anyhow::Result<Files> {
    let Some((osd_paths, layout)) = examine(requested, share)? else { return Ok(Files::new()) };
    let ceph = Ceph::login("client.bootstrap-osd", bootstrap)?;
    ceph.query(&["fsid"]).context("the cluster does not take the key client.bootstrap-osd")?;
    osd_paths.check_level(ceph.format_level())?;
    let key_type = secrets::key_type(&ceph.query(&["mon", "dump"])?);
    let begun = osd_paths.data.osd(share);
    let mut record = begun.cloned().map_or_else(|| begin(requested, share, &osd_paths, key_type), Ok)?;
    partition(&record, &osd_paths, &layout)?;

    let secrets = Secrets::of(&record, begun.is_some())?;
    let id = id.map(|id| id.to_string());
    let words = [&["-i", "-", "osd", "new", &record.uuid], id.as_deref().as_slice()].concat();
    let number = ceph.feed(&words, &secrets.to_json())?;
    let id = number.trim().parse().with_context(|| format!("osd new answered {number:?}"))?;
    osd::check_number_is_free(id, &record.uuid)?;
    record.id = Some(id);
    records::save(&record)?;
    if let Some((lockbox, passphrase)) = &secrets.luks {
        // Each boot will go this way.
        ensure!(lockbox.await_passphrase()? == *passphrase, "the monitors have another passphrase");
    }

    let home = units::home(&Daemon::Osd(id));
    // A store that is whole is never made again: it may have run on another host since.
    let is_whole = begun.is_some()
        && secrets.luks.iter().all(|(_, passphrase)| luks::open(&record.home, passphrase).is_ok())
        && osd::mount(&record, id).is_ok()
        && read_trimmed(format!("{home}/ready")).is_ok_and(|r| r == "ready");
    if !is_whole {
        osd::release(&record)?;
        make_file_system(&record, &secrets, fs_type)?;
        osd::mount(&record, id)?;
        make_store(&record, &secrets, id, &home)?;
    }
    for path in entries(&home).iter().chain([&fs::canonicalize(&home)?]) {
        give(path, "ceph")?;
    }
    rustix::fs::syncfs(fs::File::open(&home)?)?;
    record.is_ready = true;
    records::save(&record)?;
    fs::remove_file(records::key_path(&record))?;
    say(
        Level::Info,
        &format!("osd.{id} is prepared. Host {} is now ready for osd use.", runtime::short_host()),
    );
    let Some((lockbox, passphrase)) = &secrets.luks else { return Ok(Files::new()) };
    Ok(passphrases::of_osd(&record.uuid, passphrase.expose(), Some(&lockbox.secret)))
}

fn begin(requested: &Disks, share: u32, osd_paths: &OsdPaths, key_type: KeyType) -> anyhow::Result<Record> {
    let OsdPaths { data, journal, db } = osd_paths;
    let uuid = new_uuid();
    let new_link = || format!("{BY_GUID}{}", new_uuid());
    let name = |path_info: &PathInfo, on_disk: String| match path_info.kind {
        PathKind::Disk => Ok(on_disk),
        PathKind::Partition | PathKind::Volume => Device::at(&path_info.real)?.link(),
        _ => Ok(path_info.real.clone()),
    };

    let is_disk = data.kind == PathKind::Disk;
    let journal = journal.as_ref().or(is_disk.then_some(data));
    let record = Record {
        id: None,
        is_ready: false,
        requested: requested.clone(),
        share,
        home: name(data, format!("{BY_GUID}{uuid}"))?,
        block: is_disk.then(new_link),
        journal: journal.map(|path_info| name(path_info, new_link())).transpose()?,
        db: db.as_ref().map(|path_info| name(path_info, new_link())).transpose()?,
        uuid,
    };

    secrets::begin(&record, key_type)?;
    records::save(&record)?;
    Ok(record)
}

fn partition(record: &Record, osd_paths: &OsdPaths, layout: &Layout) -> anyhow::Result<()> {
    let journal = record.journal.as_deref().map(|link| (JOURNAL, link, layout.journal));
    let db = record.db.as_deref().zip(layout.db).map(|(link, extent)| (DB, link, extent));
    if let Some(block) = &record.block {
        let disk = Device::at(&osd_paths.data.real)?;
        let strays = osd_paths.data.strays_in(record.requested.osds_per_device, record.share);
        strays
            .filter(|s| s.is_free)
            .try_for_each(|stray| disk.delete_partition(&Device::at(&stray.path)?))?;
        let mut all = vec![(DATA, record.home.as_str(), layout.home)];
        all.extend(journal.filter(|_| osd_paths.journal.is_none()));
        all.push((BLOCK, block, layout.block));
        disk.add_partitions(&all)?;
    }

    for (path_info, new) in [(&osd_paths.journal, journal), (&osd_paths.db, db)] {
        if let (Some(disk), Some(new)) = (path_info, new)
            && disk.kind == PathKind::Disk
            && !exists(new.1)
        {
            Device::at(&disk.real)?.add_partitions(&[new])?;
        }
    }

    Ok(())
}

/// Makes a partition of a half-made OSD blank, unless somebody has used it since.
fn clear(record: &Record, secrets: &Secrets, link: &str) -> anyhow::Result<()> {
    let path_info = path_info::inspect(link, &records::all()?);
    ensure!(path_info.owners.contains(record), "{} has got other content: zap it first", path_info.real);
    path_info.check_zap()?;
    let device = Device::at(link)?;
    device.wipe()?;
    if device.is_logical_volume() {
        lvm::at(link)?.iter().try_for_each(|volume| volume.tag_for_osd(&record.uuid))?;
    }

    secrets.luks.iter().try_for_each(|(lockbox, passphrase)| luks::format(record, link, lockbox, passphrase))
}

fn make_file_system(record: &Record, secrets: &Secrets, fs_type: Option<&str>) -> anyhow::Result<()> {
    let Record { home, uuid, .. } = record;
    if !is_lasting_name(home) {
        return Ok(());
    }

    clear(record, secrets, home)?;
    let device = &luks::plain(record, home);
    match fs_type.map_or_else(|| read_output(&["mkfs.xfs", "-V"]).is_ok(), |kind| kind == "xfs") {
        true => run(&["mkfs.xfs", "-q", "-i", "size=2048", "-m", &format!("uuid={uuid}"), device]).map(drop),
        false => run(&["mkfs.ext4", "-q", "-m0", "-U", uuid, device]).map(drop),
    }
}

fn make_store(record: &Record, secrets: &Secrets, id: u32, home: &str) -> anyhow::Result<()> {
    let other =
        read_trimmed(format!("{home}/fsid")).ok().filter(|uuid| !uuid.is_empty() && *uuid != record.uuid);
    ensure!(other.is_none(), "{} has got another OSD", record.home);

    // An earlier attempt may have left these in a folder.
    let left: Vec<String> = ["ready"].iter().chain(&LINKS).map(|name| format!("{home}/{name}")).collect();
    run(&["rm", "-f"].into_iter().chain(left.iter().map(String::as_str)).collect::<Vec<_>>())?;

    for (name, part) in record.links() {
        if is_lasting_name(part) {
            clear(record, secrets, part)?;
        } else {
            put(part, "", 0o600, "ceph")?;
        }

        let target = luks::plain(record, part);
        let link = format!("{home}/{name}");
        if !system::is_same_file(&target, &link) {
            symlink(target, link)?;
        }
    }

    adopt::note_share(record, home)?;
    put(&format!("{home}/keyring"), &format!("[osd.{id}]\n\tkey = {}\n", secrets.cephx), 0o600, "ceph")?;

    // During a takeover, `ceph-osd` is still Ceph's.
    run(&[INSTALLED, "osd", "--mkfs", "-i", &id.to_string(), "--osd-data", home, "--osd-uuid", &record.uuid])
        .map(drop)
}
