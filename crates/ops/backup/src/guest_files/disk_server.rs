//! [`DiskServer`]: a backup's disks, each on a Unix socket of its own.

use super::chunks::{Chunks, DiskReader};
use super::guestfish::private_folder;
use super::nbd;
use super::refusal::Refusal;
use crate::{Backup, Repository};
use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::rc::Rc;
use tempfile::TempDir;
use tokio::net::UnixListener;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, spawn_local};

/// The task that holds the store's lock and serves the disks. It ends when this is dropped.
pub struct DiskServer {
    pub sockets: Vec<PathBuf>,
    /// Why the store has last failed a read.
    pub failure: watch::Receiver<String>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<anyhow::Result<()>>,
    _folder: TempDir,
}

impl DiskServer {
    /// Also returns the disks' names, in the order of their sockets.
    pub async fn start(
        repository: Repository,
        backup: Backup,
        only: Option<Vec<String>>,
    ) -> anyhow::Result<(DiskServer, Vec<String>)> {
        let folder = private_folder()?;
        let path = folder.path().to_owned();
        let (report_failure, failure) = watch::channel(String::new());
        let (report_ready, ready) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let repository = Rc::new(repository);
        let chunks = Rc::new(Chunks::new(repository.clone(), report_failure));

        let task = spawn_local(async move {
            let serve = async {
                let mut files = repository.files(&backup).await?;
                files.nodes.retain(|name, _| files.manifest.disks.contains_key(name));
                files.nodes.retain(|name, _| only.as_ref().is_none_or(|only| only.contains(name)));
                ensure!(!files.nodes.is_empty(), Refusal("this backup has no disk".into()));

                let mut disks = Vec::new();
                let mut servers = Vec::new();
                for (name, node) in files.nodes {
                    let socket = path.join(disks.len().to_string());
                    let listener =
                        UnixListener::bind(&socket).with_context(|| socket.display().to_string())?;
                    std::fs::set_permissions(&socket, Permissions::from_mode(0o600))?;
                    servers.push(nbd::serve(listener, DiskReader::new(chunks.clone(), node)?));
                    disks.push((name, socket));
                }

                drop(report_ready.send(disks));
                tokio::select! {
                    ended = try_join_all(servers) => ended.map(drop),
                    _ = stopped => Ok(()),
                }
            };
            repository.reading(serve).await
        });

        let Ok(disks) = ready.await else {
            task.await??;
            bail!("the backup's disks are not served");
        };
        let (names, sockets) = disks.into_iter().unzip();
        Ok((DiskServer { sockets, failure, stop, task, _folder: folder }, names))
    }

    pub fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Waits until the store's lock is gone.
    pub async fn close(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.task.await?
    }
}
