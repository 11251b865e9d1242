//! Stock's MDS, from Debian's package.

use super::cluster::Ceph;
use super::system::{give, put, run};
use super::{setup, units};
use deploy_core::Daemon;

pub fn create(name: &str, bootstrap: &str) -> anyhow::Result<()> {
    let mds = Daemon::Mds(name.into());
    let caps = ["osd", "allow rwx", "mds", "allow", "mon", "allow profile mds"];
    let ceph = Ceph::login("client.bootstrap-mds", bootstrap)?;
    let keyring = ceph.run(&[&["auth", "get-or-create", &mds.to_string()], &caps[..]].concat())?;
    put(&(units::home(&mds) + "/keyring"), &keyring, 0o600, "ceph")?;
    give(units::home(&mds), "ceph")?;
    setup::apt_install(&["ceph-mds"])?;
    run(&["systemctl", "enable", "ceph-mds.target"])?;
    units::start(&mds)?;
    units::await_serving(&mds)
}
