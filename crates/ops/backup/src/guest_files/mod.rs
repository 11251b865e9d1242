//! [`GuestFiles`]: single files and folders out of a backup's disks.
//!
//! A guest's file system may be made to attack its reader, so this machine's kernel never sees it. libguestfs
//! mounts it in a small virtual machine, the appliance, which has no network. The appliance gets all disks of
//! the backup by NBD, and only the chunks that it reads leave the store. It writes into overlays of
//! its own, so it can replay the journal of a file system that was not unmounted.
//!
//! All that comes back is the guest's text, and has a bound on its length.

mod chunks;
mod disk_server;
mod download;
mod file_systems;
mod guestfish;
mod nbd;
mod refusal;
#[cfg(test)]
mod tests;

pub use download::{Download, send_download};
pub use file_systems::FileSystem;
pub use refusal::Refusal;

use crate::{Backup, Repository};
use anyhow::{anyhow, ensure};
use disk_server::DiskServer;
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use guestfish::Guestfish;
use std::ffi::{OsStr, OsString};
use std::future::pending;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// A listing has at most so many entries.
pub const ENTRIES_MAX: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum EntryKind {
    File,
    Folder,
    /// A symbolic link.
    Link,
    /// A device, socket or FIFO, or an entry that cannot be read.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Any bytes that the guest has chosen.
    pub name: OsString,
    pub kind: EntryKind,
    pub size: u64,
    /// In seconds since 1970.
    pub mtime: i64,
}

impl Entry {
    /// From what guestfish prints for `lstatns`.
    fn parse(name: &OsStr, stat: &str) -> Entry {
        let field = |key: &str| {
            let value = stat.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
            value.and_then(|value| value.parse::<i64>().ok()).unwrap_or(0)
        };
        let kind = match field("st_mode") & 0o170_000 {
            0o100_000 => EntryKind::File,
            0o040_000 => EntryKind::Folder,
            0o120_000 => EntryKind::Link,
            _ => EntryKind::Other,
        };

        Entry { name: name.into(), kind, size: field("st_size").max(0) as u64, mtime: field("st_mtime_sec") }
    }
}

/// A page of a folder's content.
#[derive(Clone, Debug)]
pub struct Listing {
    /// By name, and at most [`ENTRIES_MAX`].
    pub entries: Vec<Entry>,
    /// Further entries follow these.
    pub is_truncated: bool,
    /// How many the folder has.
    pub total: usize,
}

type Appliance = OwnedMutexGuard<Option<Guestfish>>;

struct Shared {
    file_systems: Vec<FileSystem>,
    appliance: Arc<Mutex<Option<Guestfish>>>,
    server: DiskServer,
}

/// The open disks of one backup. It lives in a `LocalSet`, and closes with its last clone and download.
///
/// It keeps a virtual machine running, so close it when it is idle. Calls run one at a time,
/// and a download is a call until it ends. One that is dropped halfway costs the next a new appliance.
///
/// A `file_system` is a [`FileSystem::device`]. A `path` begins at that file system's root. Symbolic links in
/// it are followed, and stay within that file system.
#[derive(Clone)]
pub struct GuestFiles(Rc<Shared>);

impl GuestFiles {
    /// Starts the appliance. That takes seconds.
    pub fn open(repository: Repository, backup: &Backup) -> LocalBoxFuture<'static, anyhow::Result<Self>> {
        GuestFiles::open_disks(repository, backup, None)
    }

    /// The same. With `only`, the appliance gets no other disks than those of these names.
    pub fn open_disks(
        repository: Repository,
        backup: &Backup,
        only: Option<Vec<String>>,
    ) -> LocalBoxFuture<'static, anyhow::Result<Self>> {
        GuestFiles::open_until(repository, backup, only, pending().boxed_local())
    }

    /// The same, but it gives up when `stop` ends. It then waits until the appliance has ended.
    pub fn open_until<'a>(
        repository: Repository,
        backup: &Backup,
        only: Option<Vec<String>>,
        mut stop: LocalBoxFuture<'a, ()>,
    ) -> LocalBoxFuture<'a, anyhow::Result<Self>> {
        let backup = backup.clone();
        async move {
            let (server, disks) = unless(&mut stop, DiskServer::start(repository, backup, only)).await?;
            let launch = async {
                let mut guestfish = Guestfish::launch(&server).await?;
                let file_systems = file_systems::find(&mut guestfish, &disks).await?;
                anyhow::Ok((guestfish, file_systems))
            };
            let (guestfish, file_systems) = match unless(stop, launch).await {
                Ok(launched) => launched,
                Err(error) => {
                    // A command that ended now would leave its lock behind.
                    drop(server.close().await);
                    return Err(error);
                }
            };

            let appliance = Arc::new(Mutex::new(Some(guestfish)));
            Ok(GuestFiles(Rc::new(Shared { file_systems, appliance, server })))
        }
        .boxed_local()
    }

    /// Those on disks, partitions, RAID arrays and logical volumes, also the encrypted ones.
    pub fn file_systems(&self) -> &[FileSystem] {
        &self.0.file_systems
    }

    /// The only file system that can be read, or else the only one with an operating system.
    pub fn obvious_file_system(&self) -> LocalBoxFuture<'_, anyhow::Result<Option<&FileSystem>>> {
        async move {
            let readable = Vec::from_iter(self.file_systems().iter().filter(|found| !found.is_encrypted()));
            if let [only] = readable[..] {
                return Ok(Some(only));
            }

            let mut roots = Vec::new();
            for file_system in readable {
                for sign in ["/etc/passwd", "/Windows/System32"] {
                    match self.stat(&file_system.device, sign.as_ref()).await {
                        Ok(_) => roots.push(file_system),
                        Err(error) if error.is::<Refusal>() => {}
                        Err(error) => return Err(error),
                    }
                }
            }

            roots.dedup();
            Ok(if let [only] = roots[..] { Some(only) } else { None })
        }
        .boxed_local()
    }

    /// What a path leads to.
    pub fn stat<'a>(
        &'a self,
        file_system: &'a str,
        path: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<Entry>> {
        async move { Ok(self.find(file_system, path).await?.entry) }.boxed_local()
    }

    /// The first page of a folder.
    pub fn list<'a>(
        &'a self,
        file_system: &'a str,
        path: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<Listing>> {
        self.list_after(file_system, path, OsStr::new(""))
    }

    /// The page of the entries whose names sort after `marker`.
    pub fn list_after<'a>(
        &'a self,
        file_system: &'a str,
        path: &'a Path,
        marker: &'a OsStr,
    ) -> LocalBoxFuture<'a, anyhow::Result<Listing>> {
        async move {
            let mut found = self.find(file_system, path).await?;
            ensure!(found.entry.kind == EntryKind::Folder, Refusal(format!("{path:?} is no folder")));
            let guestfish = running(&mut found.appliance);

            let names = guestfish.call("ls0", &[&found.path, b"-"]).await?;
            let mut names = Vec::from_iter(names.split(|byte| *byte == 0).filter(|name| !name.is_empty()));
            names.sort_unstable();

            let rest = &names[names.partition_point(|name| *name <= marker.as_bytes())..];
            let mut entries = Vec::new();
            for name in rest.iter().take(ENTRIES_MAX) {
                let path = [&found.path[..], b"/", name].concat();
                let stat = guestfish.try_text("lstatns", &[&path]).await?.unwrap_or_default();
                entries.push(Entry::parse(OsStr::from_bytes(name), &stat));
            }

            Ok(Listing { entries, is_truncated: rest.len() > ENTRIES_MAX, total: names.len() })
        }
        .boxed_local()
    }

    /// A file's bytes.
    pub fn read<'a>(
        &'a self,
        file_system: &'a str,
        path: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<Download>> {
        async move {
            let mut found = self.find(file_system, path).await?;
            // A FIFO would block, and a device would be the appliance's own.
            ensure!(found.entry.kind == EntryKind::File, Refusal(format!("{path:?} is no regular file")));

            running(&mut found.appliance).send("download", &[&found.path, b"-"]).await?;
            Ok(self.download(found.appliance, Some(found.entry.size)))
        }
        .boxed_local()
    }

    /// A folder's content as a tar archive, with owners as numbers, extended attributes and ACLs.
    pub fn archive<'a>(
        &'a self,
        file_system: &'a str,
        path: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<Download>> {
        async move {
            let mut found = self.find(file_system, path).await?;
            ensure!(found.entry.kind == EntryKind::Folder, Refusal(format!("{path:?} is no folder")));
            // libguestfs quotes this path for a shell in a way that drops a newline, and would pack another
            // folder.
            ensure!(
                !found.path.contains(&b'\n'),
                Refusal(format!("{path:?} has a newline in its name: fetch the folder above it"))
            );

            let arguments: [&[u8]; 5] =
                [&found.path, b"-", b"numericowner:true", b"xattrs:true", b"acls:true"];
            running(&mut found.appliance).send("tar-out", &arguments).await?;
            Ok(self.download(found.appliance, None))
        }
        .boxed_local()
    }

    /// Does what dropping does, and waits until the appliance has ended.
    pub fn close(self) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        async move {
            let Some(Shared { appliance, server, .. }) = Rc::into_inner(self.0) else { return Ok(()) };
            *appliance.lock().await = None;
            server.close().await
        }
        .boxed_local()
    }

    /// Waits for the appliance, and replaces one that has failed or was left in the middle of a command.
    async fn appliance(&self) -> anyhow::Result<Appliance> {
        let mut appliance = self.0.appliance.clone().lock_owned().await;
        if let Some(guestfish) = appliance.as_mut()
            && guestfish.is_usable().await
        {
            return Ok(appliance);
        }

        let server = &self.0.server;
        ensure!(!server.has_ended(), "the backup's disks are no longer served: open it again");

        // The former appliance reads on until it has ended, and its failures are not the new one's.
        *appliance = None;
        server.await_idle().await?;
        *appliance = Some(Guestfish::launch(server).await?);
        Ok(appliance)
    }

    async fn find(&self, device: &str, path: &Path) -> anyhow::Result<Found> {
        let file_system = self.file_systems().iter().find(|found| found.device == device);
        let file_system =
            file_system.ok_or_else(|| Refusal(format!("the backup has no file system {device:?}")))?;

        let mut appliance = self.appliance().await?;
        let guestfish = running(&mut appliance);
        file_system.mount(guestfish).await?;

        let absolute = [b"/", path.as_os_str().as_bytes()].concat();
        let resolved = guestfish.try_call("realpath", &[&absolute]).await?.map_err(|why| {
            let reason = why.rsplit(": ").next().unwrap_or_default();
            Refusal(format!("{path:?} on {device}: {reason}"))
        })?;

        // To libguestfs a path that begins with `/dev/` is one of the appliance's devices.
        let resolved = [b"/.", resolved.strip_suffix(b"\n").unwrap_or(&resolved)].concat();
        let stat = guestfish.call("lstatns", &[&resolved]).await?;
        let entry = Entry::parse(path.file_name().unwrap_or_default(), &String::from_utf8_lossy(&stat));
        Ok(Found { appliance, path: resolved, entry })
    }

    /// The output of the command that was sent. A file must have the `size` that it has claimed.
    fn download(&self, appliance: Appliance, size: Option<u64>) -> Download {
        let next = move |(files, mut appliance, received): (GuestFiles, Appliance, u64)| async move {
            let Some(piece) = running(&mut appliance).next_piece().await? else {
                ensure!(size.is_none_or(|size| size == received), "the file is shorter than its size");
                return anyhow::Ok(None);
            };

            let received = received + piece.len() as u64;
            ensure!(size.is_none_or(|size| size >= received), "the file is longer than its size");
            Ok(Some((piece, (files, appliance, received))))
        };
        stream::try_unfold((self.clone(), appliance, 0), next).boxed_local()
    }
}

/// What a path leads to, while its file system stays mounted.
struct Found {
    appliance: Appliance,
    /// It has no symbolic links.
    path: Vec<u8>,
    entry: Entry,
}

/// Drops `work`, and fails, if `stop` ends first.
pub async fn unless<T>(
    stop: impl Future<Output = ()>,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        result = work => result,
        () = stop => Err(anyhow!("interrupted")),
    }
}

fn running(appliance: &mut Appliance) -> &mut Guestfish {
    appliance.as_mut().expect("`GuestFiles::appliance` has launched it")
}
