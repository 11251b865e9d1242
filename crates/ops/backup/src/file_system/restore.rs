//! Restoring a folder into CephFS.
//!
//! A restore fills a *staging folder* that only root can enter, and which is named after the backup. Nothing
//! gets its place before all is whole. A file gets its attributes last, so a restore that is repeated after a
//! kill knows the files that it can keep.

use super::nodes::{SUBVOLUME, attributes_of, is_virtual, mode_of, stored_xattrs, utime};
use super::{ENTRIES_AT_ONCE, SavedFolder};
use crate::packer::SMALL_BYTES;
use crate::staging::{RUN_BYTES, is_zero};
use crate::{Progress, Repository};
use anyhow::{Context, bail, ensure};
use backup_core::chunks::length as chunk_length;
use backup_core::sparse::data_chunks;
use backup_core::tree::{NodeKind, Xattr};
use backup_core::{BlobKind, CHUNK_BYTES, Id, Node};
use bytes::Bytes;
use fs_client::{Client, Cursor, Mount, NewFile, Node as Inode, WhenFull};
use fs_types::{Caps, Mode};
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::Errno;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::{OnceCell, Semaphore};

const STAGING_PREFIX: &str = ".loligo-restore-";
/// Ends the name of a staging folder that is whole, and only waits for its place.
const WHOLE_SUFFIX: &str = ".whole";
/// Of `volumes/GROUP/NAME/UUID`.
const SUBVOLUME_DEPTH: usize = 4;

/// Where a restore goes. Nothing is there yet, or only what an interrupted restore of that backup has left.
pub struct Destination {
    path: String,
    /// The folder that has the staging folder.
    parent: Inode,
    /// The new folder's name. `None` if the entries go into the root, which is `parent`.
    name: Option<String>,
    staging: String,
}

async fn find<M: Mount>(fs: &Client<M>, dir: &Inode, name: &[u8]) -> Result<Option<Inode>, Errno> {
    match fs.lookup(dir, name, Caps::ANY_SHARED).await {
        Err(Errno::ENOENT) => Ok(None),
        found => found.map(Some),
    }
}

/// True if a folder has nothing but the staging folders of restores.
async fn is_unused<M: Mount>(fs: &Client<M>, dir: &Inode) -> Result<bool, Errno> {
    let mut cursor = Cursor::default();
    while !cursor.is_end() {
        let page = fs.list_page(dir, &mut cursor).await?;
        if page.iter().any(|(name, _)| !name.starts_with(STAGING_PREFIX.as_bytes())) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// True in `volumes`, but not in its trash and its index of clones, which empty themselves.
fn leads_to_subvolumes(path: &str) -> bool {
    let mut names = path.split('/');
    names.next() == Some("volumes") && !matches!(names.next(), Some("_deleting" | "_index"))
}

impl Destination {
    /// A new folder, or the root of an empty file system. `None` if the path is taken.
    pub async fn find<M: Mount>(
        fs: &Client<M>,
        path: &str,
        saved: &SavedFolder,
    ) -> anyhow::Result<Option<Destination>> {
        ensure!(path.starts_with('/'), "a folder's path begins with a slash");
        let path = path.trim_end_matches('/');
        let (above, name) = path.rsplit_once('/').unwrap_or_default();
        let parent = fs.resolve(&format!("{above}/")).await;
        let parent = parent.with_context(|| format!("cannot find the folder {above}/"))?;

        let tag = Id::of(format!("{}/{name}", saved.backup).as_bytes()).short();
        let staging = format!("{STAGING_PREFIX}{tag}");

        let is_free = if name.is_empty() {
            let whole = format!("{staging}{WHOLE_SUFFIX}");
            is_unused(fs, &parent).await?
                || find(fs, &parent, staging.as_bytes()).await?.is_some()
                || find(fs, &parent, whole.as_bytes()).await?.is_some()
        } else {
            find(fs, &parent, name.as_bytes()).await?.is_none()
        };

        let name = Some(name.to_owned()).filter(|name| !name.is_empty());
        Ok(is_free.then(|| Destination { path: path.to_owned(), parent, name, staging }))
    }
}

/// A folder that exists in the file system.
struct Folder {
    /// For messages.
    path: String,
    node: Node,
    inode: Inode,
}

enum Step {
    Fill(Folder),
    /// All below it is whole, so nothing changes its mtime any more.
    Finish(Folder),
}

struct Restorer<'a, M> {
    repository: &'a Repository,
    fs: &'a Client<M>,
    /// Bounds the memory of large chunks.
    large_chunks: Semaphore,
    /// The new inodes of the files with several names, by their former numbers.
    linked: RefCell<BTreeMap<u64, Rc<OnceCell<Inode>>>>,
    /// They are marked last, since no hard link can be made across their borders.
    subvolumes: RefCell<Vec<(String, Inode)>>,
    /// The xattrs that the file system has refused, as `NAME=VALUE`, each with its first path.
    refused: RefCell<BTreeMap<String, String>>,
    progress: Progress,
}

impl<M: Mount> Restorer<'_, M> {
    /// Sets an xattr. A layout, quota or mark that does not fit this file system is left out.
    async fn set_xattr(&self, path: &str, inode: &Inode, xattr: &Xattr) -> anyhow::Result<()> {
        let name = Bytes::copy_from_slice(xattr.name());
        let value = Bytes::copy_from_slice(xattr.value());

        match self.fs.setxattr_bytes(inode, name, value).await {
            Err(Errno::EINVAL) if is_virtual(xattr) => {
                let setting = format!("{}={}", xattr.name().escape_ascii(), xattr.value().escape_ascii());
                self.refused.borrow_mut().entry(setting).or_insert_with(|| path.to_owned());
                Ok(())
            }
            set => set.with_context(|| format!("cannot set {}", xattr.name().escape_ascii())),
        }
    }

    /// It comes before any data, which the layouts place.
    async fn set_virtual_xattrs(&self, path: &str, inode: &Inode, node: &Node) -> anyhow::Result<()> {
        for xattr in node.xattrs.iter().filter(|xattr| is_virtual(xattr)) {
            if xattr.name() == SUBVOLUME.as_bytes() {
                self.subvolumes.borrow_mut().push((path.to_owned(), inode.clone()));
            } else {
                self.set_xattr(path, inode, xattr).await?;
            }
        }
        Ok(())
    }

    async fn write_chunk(&self, node: &Node, file: &NewFile, number: usize, id: Id) -> anyhow::Result<()> {
        let length = chunk_length(node.size, number);
        let is_large = length > SMALL_BYTES as u64;
        let _permit = if is_large { Some(self.large_chunks.acquire().await?) } else { None };
        let bytes = Bytes::from(self.repository.get_blob(BlobKind::Data, id).await?);
        ensure!(bytes.len() as u64 == length, "its chunks do not add up to its size");

        // Holes stay holes.
        let are_zero: Vec<bool> = bytes.chunks(RUN_BYTES).map(is_zero).collect();
        let mut start = 0;
        for runs in are_zero.chunk_by(|a, b| a == b) {
            let end = bytes.len().min(start + runs.len() * RUN_BYTES);
            if !runs[0] {
                self.fs
                    .write(file, number as u64 * CHUNK_BYTES + start as u64, bytes.slice(start..end))
                    .await?;
            }
            start = end;
        }
        Ok(())
    }

    async fn write_content(&self, node: &Node, inode: &Inode) -> anyhow::Result<()> {
        let chunks = data_chunks(node).context("its chunks do not add up to its size")?;
        let file = self.fs.allocate(inode, node.size, WhenFull::Fail).await?;

        let writes = stream::iter(chunks).map(|(number, id)| self.write_chunk(node, &file, number, id));
        writes.buffer_unordered(self.repository.connections()).try_collect().await
    }

    /// Makes an empty inode. It is root's until it is whole, so it has no permissions yet.
    async fn make(&self, dir: &Inode, name: &[u8], node: &Node, mode: Mode) -> Result<Inode, Errno> {
        let xattrs = stored_xattrs(node);
        match node.kind {
            NodeKind::Symlink => {
                self.fs.symlink(dir, name, Bytes::copy_from_slice(node.target()), &xattrs).await
            }
            _ => self.fs.make(dir, name, mode.with_permissions(0), node.device as u32, &xattrs).await,
        }
    }

    /// Restores an inode of any type. A folder stays empty, and without its attributes.
    async fn restore_inode(
        &self,
        path: &str,
        dir: &Inode,
        name: &[u8],
        node: &Node,
    ) -> anyhow::Result<Inode> {
        let mode = mode_of(node)?;
        let mut inode = match self.make(dir, name, node, mode).await {
            Err(Errno::EEXIST) => self.fs.lookup(dir, name, Caps::ANY_SHARED).await?,
            made => made?,
        };

        // What an earlier restore has begun is finished, and never removed: that restore may still run.
        let found = &inode.stat;
        ensure!(
            found.mode.file_type() == mode.file_type(),
            "the staging folder has something else by this name"
        );
        if !mode.is_dir() && found.mode == mode && found.mtime == utime(node.mtime) {
            return Ok(inode);
        }

        // A file gets its size after its layout, which cannot change then.
        if !mode.is_file() || found.size == 0 {
            self.set_virtual_xattrs(path, &inode, node).await?;
        }
        if mode.is_dir() {
            return Ok(inode);
        }

        if mode.is_file() && node.size > 0 {
            if node.xattrs.iter().any(is_virtual) {
                inode = self.fs.stat(&inode).await?;
            }
            self.write_content(node, &inode).await?;
        }
        self.fs.setattr(&inode, attributes_of(node)?).await?;
        Ok(inode)
    }

    /// Restores a name of an inode that has several. The first one makes the inode.
    async fn restore_link(&self, path: &str, dir: &Inode, name: &[u8], node: &Node) -> anyhow::Result<()> {
        let first = self.linked.borrow_mut().entry(node.inode).or_default().clone();
        let mut is_first = false;
        let restore = || {
            is_first = true;
            self.restore_inode(path, dir, name, node)
        };

        let inode = first.get_or_try_init(restore).await?;
        if is_first {
            return Ok(());
        }
        match self.fs.link(inode, dir, name).await {
            Ok(()) | Err(Errno::EEXIST) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Gives the entry back if it is a folder, which is still to be filled.
    async fn restore_entry(&self, parent: &Folder, node: Node) -> anyhow::Result<Option<Folder>> {
        let path = format!("{}/{}", parent.path, node.name);
        let name = node.raw_name().with_context(|| format!("{path} has a malformed name"))?;
        self.progress.step();

        if node.kind != NodeKind::Dir && node.links > 1 {
            self.restore_link(&path, &parent.inode, &name, &node).await.context(path)?;
            return Ok(None);
        }

        let inode =
            self.restore_inode(&path, &parent.inode, &name, &node).await.with_context(|| path.clone())?;
        Ok((node.kind == NodeKind::Dir).then_some(Folder { path, node, inode }))
    }

    /// Restores all that is below a folder. The folder itself stays closed.
    async fn fill(&self, top: Folder) -> anyhow::Result<()> {
        let mut steps = vec![Step::Fill(top)];
        while let Some(step) = steps.pop() {
            match step {
                Step::Fill(folder) => {
                    let entries = stream::iter(self.repository.entries(&folder.node).await?);
                    let restored =
                        entries.map(|node| self.restore_entry(&folder, node)).buffered(ENTRIES_AT_ONCE);
                    let subfolders: Vec<Folder> = restored
                        .try_filter_map(|folder| std::future::ready(Ok(folder)))
                        .try_collect()
                        .await?;

                    steps.push(Step::Finish(folder));
                    steps.extend(subfolders.into_iter().rev().map(Step::Fill));
                }
                Step::Finish(_) if steps.is_empty() => {}
                Step::Finish(folder) => {
                    self.fs
                        .setattr(&folder.inode, attributes_of(&folder.node)?)
                        .await
                        .context(folder.path)?;
                }
            }
        }

        for (path, inode) in self.subvolumes.take() {
            self.set_xattr(&path, &inode, &Xattr::new(SUBVOLUME.as_bytes(), b"1")).await?;
        }
        Ok(())
    }

    /// Fills the staging folder, unless an interrupted restore has done that. Gives it with its name.
    async fn stage(&self, top: &Node, to: &Destination) -> anyhow::Result<(Inode, String)> {
        let whole_name = format!("{}{WHOLE_SUFFIX}", to.staging);
        if let Some(whole) = find(self.fs, &to.parent, whole_name.as_bytes()).await? {
            return Ok((whole, whole_name));
        }

        let name = to.staging.as_bytes();
        let staging = match find(self.fs, &to.parent, name).await? {
            Some(found) => found,
            None => self.make(&to.parent, name, top, mode_of(top)?).await?,
        };

        // Through a folder that users can enter, they could have their own files written to.
        let is_closed =
            staging.is_dir() && staging.stat.uid == 0 && staging.stat.mode.permissions() & 0o777 == 0;
        ensure!(is_closed, "{} is open to users: remove it, and repeat the command", to.staging);

        if to.name.is_some() {
            self.set_virtual_xattrs(&to.path, &staging, top).await?;
        } else {
            // The staging folder inherits the layout. No entry could leave it if it were a subvolume.
            for xattr in top.xattrs.iter().filter(|xattr| xattr.name() != SUBVOLUME.as_bytes()) {
                self.set_xattr("/", &to.parent, xattr).await?;
            }
        }

        self.fill(Folder { path: to.path.clone(), node: top.clone(), inode: staging.clone() }).await?;
        self.fs.rename((&to.parent, name), (&to.parent, whole_name.as_bytes())).await?;
        Ok((staging, whole_name))
    }

    /// Moves a name, but never onto another.
    async fn move_to_free(&self, from: (&Inode, &[u8]), to: (&Inode, &[u8])) -> anyhow::Result<()> {
        if find(self.fs, to.0, to.1).await?.is_some() {
            bail!(
                "{} was made during the restore: move it away, and repeat the command",
                to.1.escape_ascii()
            );
        }
        Ok(self.fs.rename(from, to).await?)
    }

    async fn restore(&self, top: &Node, to: &Destination) -> anyhow::Result<()> {
        let (whole, whole_name) = &self.stage(top, to).await?;
        let parent = &to.parent;
        let attributes = attributes_of(top)?;

        if let Some(name) = &to.name {
            self.fs.setattr(whole, attributes).await?;
            return self.move_to_free((parent, whole_name.as_bytes()), (parent, name.as_bytes())).await;
        }

        let move_up =
            async |(name, _): (Bytes, Inode)| self.move_to_free((whole, &name), (parent, &name)).await;
        let moves = stream::iter(self.fs.list(whole).await?).map(&move_up);
        moves.buffer_unordered(ENTRIES_AT_ONCE).try_collect::<()>().await?;

        // The removal ends the restore for good, so the attributes come before it. It also changes the mtime.
        self.fs.setattr(parent, attributes).await?;
        self.fs.rmdir(parent, whole_name.as_bytes()).await?;
        Ok(self.fs.setattr(parent, attributes).await?)
    }
}

impl Repository {
    /// Restores a folder. After an error or a kill, the same call goes on where this one has ended.
    ///
    /// Returns each layout or quota that the file system has refused, with the first path that lacks it.
    pub async fn restore_folder<M: Mount>(
        &self,
        fs: &Client<M>,
        saved: &SavedFolder,
        to: &Destination,
    ) -> anyhow::Result<BTreeMap<String, String>> {
        let restorer = Restorer {
            repository: self,
            fs,
            large_chunks: Semaphore::new(self.connections()),
            linked: RefCell::default(),
            subvolumes: RefCell::default(),
            refused: RefCell::default(),
            progress: Progress::new(format!("restoring {}/", to.path), saved.entries),
        };
        restorer.restore(&saved.top, to).await?;
        Ok(restorer.refused.take())
    }

    /// The path of a saved entry that a file system lacks: one of the root, or a subvolume. Those all lie in
    /// one folder, so the root does not tell two file systems with subvolumes apart.
    pub async fn first_missing<M: Mount>(
        &self,
        fs: &Client<M>,
        saved: &SavedFolder,
    ) -> anyhow::Result<Option<String>> {
        let root = Folder { path: String::new(), node: saved.top.clone(), inode: fs.resolve("/").await? };
        let mut folders = vec![(root, 1)];

        while let Some((folder, depth)) = folders.pop() {
            for node in self.entries(&folder.node).await? {
                let path = format!("{}{}", folder.path, node.name);
                let is_of_subvolume = node.kind == NodeKind::Dir && leads_to_subvolumes(&path);
                if depth > 1 && !is_of_subvolume {
                    continue;
                }

                let found = find(fs, &folder.inode, &node.raw_name().unwrap_or_default()).await?;
                let Some(inode) = found else { return Ok(Some(path)) };
                if is_of_subvolume && depth < SUBVOLUME_DEPTH && inode.is_dir() {
                    folders.push((Folder { path: path + "/", node, inode }, depth + 1));
                }
            }
        }
        Ok(None)
    }
}
