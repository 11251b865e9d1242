//! A blank partition in the place of an OSD's index.
//!
//! The record changes last. A run that is cut off leaves a partition that nothing uses, and can be repeated.

use super::devices::{BY_GUID, DB, Device};
use super::luks::{self, Lockbox};
use super::system::{exists, new_uuid, run};
use super::{osd, places, records, setup, units};
use anyhow::{Context, ensure};
use deploy_core::places::Kind;
use deploy_core::{Daemon, layout};
use std::fs::File;

pub fn replace(id: u32, path: &str) -> anyhow::Result<()> {
    let known = records::all()?;
    let old = known.iter().find(|r| r.ready() == Some(id)).with_context(|| format!("it has no osd.{id}"))?;
    let (place, is_encrypted) = (places::look(path, &known), old.asked.is_encrypted);
    if place.has_db_of(old) {
        return Ok(());
    }
    place.check_db(is_encrypted)?;
    let missing = old.parts().find(|part| Some(*part) != old.db.as_ref() && !exists(part));
    ensure!(missing.is_none(), "osd.{id} has lost more than its index: use `osd replace`");
    let lockbox = is_encrypted.then(|| Lockbox::on(&old.home)).transpose()?;
    let passphrase = lockbox.as_ref().map(Lockbox::await_passphrase).transpose()?;
    osd::release(old)?;
    passphrase.iter().try_for_each(|passphrase| luks::open(&old.home, passphrase))?;
    osd::mount(old, id)?;

    let device = Device::at(&place.real)?;
    let part = if place.kind == Kind::Disk { format!("{BY_GUID}{}", new_uuid()) } else { device.link()? };
    if place.kind == Kind::Disk {
        let data = places::look(old.block.as_ref().unwrap_or(&old.home), &known);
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
    (record.db, record.asked.db) = (Some(part), Some(path.into()));
    records::save(&record)
}
