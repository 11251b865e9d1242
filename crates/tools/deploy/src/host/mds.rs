//! MDS daemons: ours, or stock's from Debian's package. Both use the same folder and key.

use super::cluster::Ceph;
use super::system::{self, exists, give, put, run};
use super::{setup, units};
use deploy_core::{Daemon, MdsProgram};
use std::fs;

pub fn mark_as_ours(mds: &Daemon) -> anyhow::Result<()> {
    put(&format!("{}/{}", units::home(mds), units::OUR_MDS), "", 0o644, "ceph")
}

fn start(mds: &Daemon) -> anyhow::Result<()> {
    if units::is_stock_mds(mds) {
        setup::apt_install(&["ceph-mds"])?;
        run(&["systemctl", "enable", "ceph-mds.target"])?;
    }
    units::start(mds)?;
    units::await_serving(mds)
}

/// A new daemon is ours. One that is set up already keeps its program.
pub fn create(name: &str, bootstrap: &str) -> anyhow::Result<()> {
    let mds = Daemon::Mds(name.into());
    let caps = ["osd", "allow rwx", "mds", "allow", "mon", "allow profile mds"];
    let ceph = Ceph::login("client.bootstrap-mds", bootstrap)?;
    let keyring = ceph.run(&[&["auth", "get-or-create", &mds.to_string()], &caps[..]].concat())?;
    let path = units::home(&mds) + "/keyring";
    if !exists(&path) {
        mark_as_ours(&mds)?;
    }

    put(&path, &keyring, 0o600, "ceph")?;
    give(units::home(&mds), "ceph")?;
    start(&mds)
}

/// The old unit is disabled before the new one is enabled, so no boot starts both.
pub fn switch(name: &str, to: MdsProgram) -> anyhow::Result<()> {
    let mds = Daemon::Mds(name.into());
    match (units::is_stock_mds(&mds), to) {
        (true, MdsProgram::Loligo) => {
            units::stop(&mds)?;
            mark_as_ours(&mds)?;
        }
        (false, MdsProgram::Stock) => {
            // First, since it may fail.
            setup::apt_install(&["ceph-mds"])?;
            units::stop(&mds)?;
            fs::remove_file(format!("{}/{}", units::home(&mds), units::OUR_MDS))?;
            system::sync()?;
        }
        _ => {}
    }

    start(&mds)
}
