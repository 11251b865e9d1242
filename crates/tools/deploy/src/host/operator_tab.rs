//! The Ceph user by which the cloud's web page changes the cluster, and its key on the cloud's nodes.

use super::cluster::Ceph;
use super::setup;
use super::system::exists;
use crate::operator_user::{NAME, caps};
use crate::wire::Files;
use deploy_core::files;

/// Makes the user and gives its keyring, or removes it. One that is there gets this release's caps.
pub fn set_user(is_granted: bool) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    if !is_granted {
        ceph.run(&["auth", "rm", NAME])?;
        return Ok(Files::new());
    }

    let caps = caps();
    let caps = caps.each_ref().map(String::as_str);
    ceph.keyring(NAME, &caps)?;
    ceph.run(&[&["auth", "caps", NAME], &caps[..]].concat())?;
    Ok([(files::OPERATOR.to_owned(), ceph.keyring(NAME, &caps)?)].into())
}

/// Without a keyring it removes this host's.
pub fn set_key(keyring: Option<&String>) -> anyhow::Result<()> {
    let path = format!("/etc/ceph/{}", files::OPERATOR);
    match keyring {
        Some(keyring) => setup::push_key(files::OPERATOR, keyring, "loligo"),
        None if exists(&path) => Ok(std::fs::remove_file(path)?),
        None => Ok(()),
    }
}
