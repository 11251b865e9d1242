//! A blank partition in the place of an OSD's index.
//!
//! The record changes last. A run that is cut off leaves a partition that nothing uses, and can be repeated.

use super::devices::{BY_GUID, DB, Device};
use super::luks::{self, Lockbox};
use super::system::{exists, new_uuid, run};
use super::{osd, path_info, records, setup, units};
use anyhow::{Context, ensure};
use deploy_core::path_info::PathKind;
use deploy_core::{Daemon, layout};
use std::fs::File;

pub fn replace(id: u32, path: &str) -> anyhow::Result<()> {
    let known = records::all()?;
    let old = known.iter().find(|r| r.ready() == Some(id)).with_context(|| format!("it has no osd.{id}"))?;
    let path_info = path_info::inspect(path, &known);
    let is_encrypted = old.requested.is_encrypted;
    if path_info.has_db_of(old) {
        return Ok(());
    }
    path_info.check_db(is_encrypted)?;
    let missing = old.parts().find(|part| Some(*part) != old.db.as_ref() && !exists(part));
    ensure!(missing.is_none(), "osd.{id} has lost more than its index: use `osd replace`");
    let lockbox = is_encrypted.then(|| Lockbox::on(&old.home)).transpose()?;
    let passphrase = lockbox.as_ref().map(Lockbox::await_passphrase).transpose()?;
    osd::release(old)?;
    passphrase.iter().try_for_each(|passphrase| luks::open(&old.home, passphrase))?;
    osd::mount(old, id)?;

    let device = Device::at(&path_info.real)?;
    let part =
        if path_info.kind == PathKind::Disk { format!("{BY_GUID}{}", new_uuid()) } else { device.link()? };
    if path_info.kind == PathKind::Disk {
        let data = path_info::inspect(old.block.as_ref().unwrap_or(&old.home), &known);
        let extent = layout::db_extent(&setup::conf()?, data.bytes >> 20, is_encrypted)?;
        device.add_partitions(&[(DB, &part, extent)])?;
    }
    Device::at(&part)?.wipe()?;
    if let Some((lockbox, passphrase)) = lockbox.zip(passphrase) {
        luks::format(old, &part, &lockbox, &passphrase)?;
    }
    let home = units::home(&Daemon::Osd(id));
    run(&["ln", "-sfT", &luks::plain(old, &part), &format!("{home}/block.db")])?;
    rustix::fs::syncfs(File::open(&home)?)?;
    let mut record = old.clone();
    (record.db, record.requested.db) = (Some(part), Some(path.into()));
    records::save(&record)
}
