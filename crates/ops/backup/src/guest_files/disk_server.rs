//! [`DiskServer`]: a backup's disks, each on a Unix socket of its own.
//!
//! It locks only its own backup. So pruning spares that, and users cannot keep pruning out by opening one
//! backup after another.

use super::chunks::{Chunks, DiskReader};
use super::guestfish::private_folder;
use super::nbd;
use super::refusal::Refusal;
use crate::{Backup, Files, Repository};
use anyhow::{Context, bail, ensure};
use futures_util::future::try_join_all;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::timeout;

/// A client's last read may wait for a store's outage.
const LEAVING_MAX: Duration = Duration::from_secs(900);

/// The task that serves the disks. It ends when this is dropped.
pub struct DiskServer {
    pub sockets: Vec<PathBuf>,
    /// Why the store has last failed a read.
    pub failure: watch::Receiver<String>,
    /// Each appliance holds a receiver until its processes and its folder are gone.
    pub appliances: watch::Sender<()>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<anyhow::Result<()>>,
    _folder: TempDir,
}

/// The disks' names, and their sockets in the same order.
type Listening = (Vec<String>, Vec<PathBuf>);

/// Serves until it is dropped, or until a socket fails.
async fn serve(
    chunks: Rc<Chunks>,
    mut files: Files,
    only: Option<Vec<String>>,
    folder: &Path,
    listening: oneshot::Sender<Listening>,
) -> anyhow::Result<()> {
    files.nodes.retain(|name, _| files.manifest.disks.contains_key(name));
    files.nodes.retain(|name, _| only.as_ref().is_none_or(|only| only.contains(name)));
    ensure!(!files.nodes.is_empty(), Refusal("this backup has no disk".into()));

    let names = files.nodes.keys().cloned().collect();
    let mut sockets = Vec::new();
    let mut servers = Vec::new();
    for node in files.nodes.into_values() {
        let socket = folder.join(sockets.len().to_string());
        let listener = UnixListener::bind(&socket).with_context(|| socket.display().to_string())?;
        std::fs::set_permissions(&socket, Permissions::from_mode(0o600))?;
        servers.push(nbd::serve(listener, DiskReader::new(chunks.clone(), node)?));
        sockets.push(socket);
    }

    drop(listening.send((names, sockets)));
    try_join_all(servers).await.map(drop)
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
        let (report_listening, listening) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();

        let task = spawn_local(async move {
            let repository = Rc::new(repository);
            let chunks = Rc::new(Chunks::new(repository.clone(), report_failure));
            let work = async {
                let files = repository.files(&backup).await?;
                tokio::select! {
                    ended = serve(chunks, files, only, &path, report_listening) => ended,
                    _ = stopped => Ok(()),
                }
            };
            repository.reading_only(&backup, work).await
        });

        let Ok((names, sockets)) = listening.await else {
            task.await??;
            bail!("the backup's disks are not served");
        };
        let appliances = watch::Sender::new(());
        Ok((DiskServer { sockets, failure, appliances, stop, task, _folder: folder }, names))
    }

    /// Waits until the present clients have left. A disk greets its next client only then.
    pub async fn await_idle(&self) -> anyhow::Result<()> {
        for socket in &self.sockets {
            let mut stream = UnixStream::connect(socket).await?;
            timeout(LEAVING_MAX, stream.read_u8()).await.context("the former appliance does not end")??;
        }
        Ok(())
    }

    pub fn has_ended(&self) -> bool {
        self.task.is_finished()
    }

    /// Waits until it and its appliances have ended. Drop those first.
    pub async fn close(self) -> anyhow::Result<()> {
        self.appliances.closed().await;
        drop(self.stop);
        self.task.await?
    }
}
