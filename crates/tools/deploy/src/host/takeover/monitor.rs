//! The conversion of a monitor. Ceph's store is only read, and in the end renamed.

use super::stock;
use crate::host::system::{exists, read_output, run};
use crate::host::units;
use crate::package::THIS_PROGRAM;
use anyhow::{Context, ensure};
use deploy_core::takeover::{MonStore, StockDaemon};
use deploy_core::{Daemon, Failure};
use std::fs;

/// No monitor ever runs on the store in this folder, so it can be made again.
fn staged(mon: &StockDaemon) -> String {
    format!("/var/lib/ceph/mon/converted-{}", mon.id)
}

pub fn inspect(mon: &StockDaemon) -> anyhow::Result<MonStore> {
    Ok(serde_json::from_str(&read_output(&[THIS_PROGRAM, "mon", "convert", "--dry-run", &mon.home()])?)?)
}

pub fn convert(mon: &StockDaemon, founder: &str) -> anyhow::Result<()> {
    // Otherwise the staged store may be all that is left to switch to.
    ensure!(stock::is_there(mon), "{} has no store of Ceph", mon.home());
    let staged = staged(mon);
    if exists(&staged) {
        fs::remove_dir_all(&staged)?;
    }

    let flags = ["-i", &mon.id, "--mon-data", &staged, "--mon-initial-members", founder];
    run(&[&[THIS_PROGRAM, "mon", "convert", &mon.home()], &flags[..]].concat())?;
    run(&["chown", "-R", "ceph:ceph", &staged])?;
    Ok(rustix::fs::syncfs(fs::File::open(&staged)?)?)
}

pub fn switch(mon: &StockDaemon, last_committed: u64) -> anyhow::Result<()> {
    let new = Daemon::Mon(mon.id.clone());
    let staged = staged(mon);
    if stock::is_there(mon) {
        ensure!(exists(&staged), "{staged} is missing");
        stock::stop(mon)?;
        if inspect(mon)?.last_committed != last_committed {
            let why = format!("Ceph's {mon} has run since its store was converted");
            let next = "see \"If the monitors do not come back\" in docs/operate/moving-from-ceph.md";
            return Err(Failure::new(why, next).into());
        }
        stock::retire(mon)?;
    }

    if !units::set_up().contains(&new) {
        let home = units::home(&new);
        fs::rename(&staged, &home).with_context(|| format!("cannot move {staged} to {home}"))?;
        fs::File::open("/var/lib/ceph/mon")?.sync_all()?;
    }
    Ok(())
}
