//! `loligo mon convert`: a monitor's store from that of one of Ceph's monitors, which is only read.

use crate::mkfs::{founder, lay_down};
use crate::rocksdb;
use anyhow::{Context, ensure};
use cephx::EntityAuth;
use mon_core::{CephStore, Converted, parse_keyring};
use runtime::{Config, System};
use rustix::fs::{FlockOperation, fcntl_lock};
use serde_json::json;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use types::EntityType;

fn mon_key(from: &Path) -> anyhow::Result<EntityAuth> {
    let path = from.join("keyring");
    let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let keyring = parse_keyring(&text).with_context(|| format!("{} is no keyring", path.display()))?;
    let found = keyring.into_iter().find(|(name, _)| name.kind == EntityType::MON);
    Ok(found.with_context(|| format!("{} has no key for mon.", path.display()))?.1)
}

fn load(from: &Path, mon: &EntityAuth) -> anyhow::Result<Converted> {
    let values = rocksdb::read(&from.join("store.db"), CephStore::is_needed)?;
    let converted = mon_core::convert(&CephStore(values), mon, &System);
    converted.with_context(|| format!("cannot convert the store in {}", from.display()))
}

fn print_report(converted: &Converted) -> anyhow::Result<()> {
    let report = json!({
        "fsid": converted.monmap.fsid.to_string(),
        "monitors": converted.monmap.ranks,
        "last_committed": converted.last_committed,
        "ignored_options": converted.ignored_options,
    });
    Ok(runtime::say::line(&format!("{report:#}"))?)
}

/// Reports on the store in `from`, whose monitor may run.
pub fn dry_run(from: &Path) -> anyhow::Result<()> {
    print_report(&load(from, &mon_key(from)?)?)
}

/// Makes a store in `mon_data`.
pub fn convert(from: &Path, config: &Config) -> anyhow::Result<()> {
    let to = PathBuf::from(config.str("mon_data"));
    ensure!(
        !to.join("store.db/CURRENT").exists(),
        "{} has a store of Ceph: move it aside, or name another folder by --mon-data",
        to.display()
    );

    // RocksDB's own lock. It also keeps that monitor from starting meanwhile.
    let mon = mon_key(from)?;
    let lock = from.join("store.db/LOCK");
    let lock = File::open(&lock).with_context(|| format!("cannot open {}", lock.display()))?;
    fcntl_lock(&lock, FlockOperation::NonBlockingLockShared).with_context(|| {
        format!("the monitor of {} runs: stop all of Ceph's monitors first", from.display())
    })?;

    let converted = load(from, &mon)?;
    let name = &config.identity().id;
    let monmap = &converted.monmap;
    ensure!(monmap.mons.contains_key(name), "mon.{name} is not in the monitor map of {}", from.display());

    let names = monmap.mons.keys().cloned().collect();
    let founder = founder(config, &names, monmap.ranks.first().map(String::as_str));
    runtime::daemon::become_user(config)?;
    fs::create_dir_all(&to).with_context(|| to.display().to_string())?;
    lay_down(&to, &mon, &converted.keys, founder.as_ref() == Some(name))?;
    print_report(&converted)
}
