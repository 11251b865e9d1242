//! The NFS cluster, and the daemon that runs Debian's Ganesha for it.

use super::cluster::Ceph;
use super::system::{read_output, run};
use super::{gateways, setup};
use crate::wire::Files;
use anyhow::ensure;
use deploy_core::{Daemon, files};
use nfs_core::store::daemon_user;
use std::net::{SocketAddr, SocketAddrV4};

/// It starts with its package, and listens on port 2049 of every address.
const DEBIANS_UNIT: &str = "nfs-ganesha.service";

pub fn prepare(id: &str, address: SocketAddrV4) -> anyhow::Result<Files> {
    let ceph = Ceph::admin()?;
    let ip = format!("--virtual-ip={}", address.ip());
    ceph.run(&["nfs", "cluster", "create", id, "--ingress", &ip, &format!("--port={}", address.port())])?;

    let keyring = ceph.query(&["auth", "get", &format!("client.{}", daemon_user(id))])?;
    Ok([(files::NFS.to_owned(), keyring)].into())
}

pub fn start(id: &str, monitor: SocketAddr, keyring: &str) -> anyhow::Result<()> {
    // One that runs may serve somebody's files.
    ensure!(
        read_output(&["systemctl", "is-active", DEBIANS_UNIT]).is_err(),
        "{DEBIANS_UNIT} runs here, and has the port of NFS: `systemctl mask --now {DEBIANS_UNIT}`"
    );
    run(&["systemctl", "mask", DEBIANS_UNIT])?;
    setup::apt_install(&["iproute2", "nfs-ganesha", "nfs-ganesha-ceph"])?;

    gateways::start(
        &Daemon::Nfs,
        keyring,
        &format!("--name=client.{} --monitor={monitor} {id}", daemon_user(id)),
    )
}
