//! A monitor's store and its keys.

use super::cluster::{Ceph, own_mon};
use super::system::{give, in_memory, put, read_trimmed, run};
use super::units;
use crate::wire::Files;
use deploy_core::{Daemon, files};
use std::net::IpAddr;

/// Makes the store unless there is one, and starts the monitor. `--mkfs` writes a store whole or not at all.
fn create(name: &str, keyring: &str, flags: &[&str]) -> anyhow::Result<()> {
    let mon = Daemon::Mon(name.into());
    if !units::set_up().contains(&mon) {
        let keyring = in_memory(keyring)?;
        give(&keyring, "ceph")?;
        let keyring = keyring.path().to_string_lossy();
        run(&[&["ceph-mon", "--mkfs", "-i", name, "--setuser", "ceph", "--keyring", &keyring], flags]
            .concat())?;
    }

    // Stock's ceph-deploy looks for these.
    for sign in ["done", "systemd"] {
        put(&format!("{}/{sign}", units::home(&mon)), "", 0o644, "ceph")?;
    }

    units::start(&mon)
}

pub fn found(name: &str, keyring: &str) -> anyhow::Result<()> {
    create(name, keyring, &[])
}

/// The monitor is in the map before it runs. It gets its vote only when it has joined, so the quorum holds.
pub fn join(name: &str, address: IpAddr, keyring: &str) -> anyhow::Result<()> {
    let ceph = Ceph::login("mon.", keyring)?;
    let map = in_memory("")?;
    let path = map.path().to_string_lossy();
    ceph.run(&["mon", "add", name, &address.to_string()])?;
    ceph.query(&["mon", "getmap", "-o", &path])?;
    give(&map, "ceph")?;
    create(name, keyring, &["--monmap", &path])?;
    units::await_serving(&Daemon::Mon(name.into()))
}

pub fn gather_keys() -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    let mut keys = super::passphrases::of_cluster(&ceph)?;
    keys.insert(files::MON.into(), read_trimmed(units::home(&own_mon()?) + "/keyring")? + "\n");
    keys.insert(files::ADMIN.into(), ceph.query(&["auth", "get", "client.admin"])?);
    for name in ["osd", "mds", "mgr", "rgw"].map(|kind| format!("bootstrap-{kind}")) {
        let keyring = ceph.keyring(&format!("client.{name}"), &["mon", &format!("allow profile {name}")])?;
        keys.insert(format!("ceph.{name}.keyring"), keyring);
    }

    Ok(keys)
}
