//! iSCSI gateways. They run as a user of their own, which cannot read the cloud's keys.

use super::cloud::run_with;
use super::cluster::Ceph;
use super::system::{give, put, word};
use super::units;
use crate::wire::Files;
use deploy_core::{Daemon, files};
use std::fs::DirBuilder;
use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;

/// The pool of exports, as `loligo iscsi` has it by default. It holds one object, and one for each gateway.
const POOL: &str = "iscsi";
const CEPH_USER: &str = "client.iscsi";
const SYSTEM_USER: &str = "loligo-iscsi";

pub fn make_user(image_pools: &[String]) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    ceph.run(&["osd", "pool", "create", POOL, "8"])?;
    ceph.run(&["osd", "pool", "application", "enable", POOL, "rbd"])?;
    let pools = [POOL].into_iter().chain(image_pools.iter().map(String::as_str));
    let osd = pools.map(|pool| format!("profile rbd pool={pool}")).collect::<Vec<_>>().join(", ");
    let caps = ["mon", "profile rbd", "osd", &osd];
    ceph.keyring(CEPH_USER, &caps)?;
    ceph.run(&[&["auth", "caps", CEPH_USER], &caps[..]].concat())?;
    Ok([(files::ISCSI.to_owned(), ceph.keyring(CEPH_USER, &caps)?)].into())
}

pub fn start(at: IpAddr, keyring: &str) -> anyhow::Result<()> {
    let home = units::home(&Daemon::Iscsi);
    DirBuilder::new().recursive(true).mode(0o700).create(&home)?;
    give(&home, SYSTEM_USER)?;
    // The text has the rights, too. A running gateway would keep the old ones in its tickets.
    let path = format!("{home}/keyring");
    if !word(&path).is_ok_and(|old| old == keyring.trim()) {
        if units::state(&Daemon::Iscsi)?.runs() {
            units::stop(&Daemon::Iscsi)?;
        }
        put(&path, keyring, 0o600, SYSTEM_USER)?;
    }
    run_with(&Daemon::Iscsi, &format!("--listen={at}"), None)
}
