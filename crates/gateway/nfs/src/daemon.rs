//! [`Daemon`]: what the parts of `loligo nfs serve` share.

use crate::folder::Folder;
use anyhow::{Context, anyhow};
use nfs_core::store::Endpoint;
use nfs_core::{Failure, Store};
use rados::{Conf, Local};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Each says that the cluster has changed. Its answer, the problems of the exports, confirms that this daemon
/// serves nothing older.
pub type Changes = mpsc::UnboundedReceiver<oneshot::Sender<Vec<String>>>;

pub struct Daemon {
    pub conf: Conf,
    pub store: Store<Local>,
    pub folder: Folder,
    pub host: String,
    pub listen: Option<IpAddr>,
    /// The lease's times count from here.
    pub started: Instant,
}

pub fn failed((_, why): Failure) -> anyhow::Error {
    anyhow!(why)
}

impl Daemon {
    pub fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub fn no_cluster(&self) -> String {
        format!("the NFS cluster {} does not exist: see `ceph nfs cluster create`", self.store.id)
    }

    /// Where this host would serve.
    pub fn address(&self, endpoint: Endpoint) -> anyhow::Result<SocketAddr> {
        let ip = endpoint.virtual_ip.map(IpAddr::from).or(self.listen);
        let ip = ip.context("the cluster has no virtual IP: name an address of this host by --listen")?;
        Ok((ip, endpoint.port).into())
    }
}
