//! Saving a folder from a snapshot of CephFS.

use super::nodes::{SUBVOLUME, node_of};
use super::{Described, ENTRIES_AT_ONCE, FileSystemSettings, SavedFolder, TOP};
use crate::packer::{Packer, SMALL_BYTES};
use crate::{Files, Progress, Repository};
use anyhow::{Context, bail, ensure};
use backup_core::chunks::length as chunk_length;
use backup_core::tree::{NodeKind, Xattr};
use backup_core::{BlobKind, CHUNK_BYTES, Id, Node};
use bytes::Bytes;
use fs_client::{Client, Mount, Node as Inode};
use fs_types::{Caps, Layout};
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::{Errno, Rados};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};

/// A folder whose entries are still to be saved.
struct Folder {
    /// For messages.
    path: String,
    inode: Inode,
    /// Its node in the earlier backup.
    earlier: Option<Node>,
    /// That of new files in it.
    layout: Arc<Layout>,
    is_in_subvolume: bool,
}

/// A folder whose files are saved, and that waits for the trees of its subfolders.
struct Frame {
    nodes: Vec<Node>,
    /// Each with its position in `nodes`. The next one is last.
    subfolders: Vec<(usize, Folder)>,
    /// Its own position among its parent's nodes.
    position: usize,
}

struct Saver<'a, M> {
    repository: &'a Repository,
    fs: &'a Client<M>,
    packer: Packer<'a>,
    /// Bounds the memory of large chunks.
    large_chunks: Semaphore,
    zeros: OnceCell<Id>,
    /// The content of the files with several names, by inode.
    linked: RefCell<BTreeMap<u64, Rc<OnceCell<Vec<Id>>>>>,
    progress: Progress,
    entries: Cell<usize>,
    bytes: Cell<u64>,
    bytes_read: Cell<u64>,
}

impl<M: Mount> Saver<'_, M> {
    async fn save_chunk(&self, file: &Inode, number: usize) -> anyhow::Result<Id> {
        let start = number as u64 * CHUNK_BYTES;
        let length = chunk_length(file.stat.size, number);
        let is_large = length > SMALL_BYTES as u64;
        let _permit = if is_large { Some(self.large_chunks.acquire().await?) } else { None };

        let mut chunk = Vec::new();
        let mut offset = 0;
        while offset < length {
            let (covered, stored) = self.fs.read_extent(file, start + offset, length - offset).await?;
            if !stored.is_empty() {
                chunk.resize(offset as usize, 0);
                chunk.extend_from_slice(&stored);
                self.bytes_read.set(self.bytes_read.get() + stored.len() as u64);
            }
            offset += covered;
        }

        // A sparse file may have millions of these.
        if chunk.is_empty() && length == CHUNK_BYTES {
            let put_zeros = || self.packer.put(BlobKind::Data, vec![0; length as usize].into());
            return self.zeros.get_or_try_init(put_zeros).await.copied();
        }

        chunk.resize(length as usize, 0);
        self.packer.put(BlobKind::Data, chunk.into()).await
    }

    async fn save_content(&self, file: &Inode) -> anyhow::Result<Vec<Id>> {
        let read = || {
            let chunks = 0..file.stat.size.div_ceil(CHUNK_BYTES) as usize;
            let saves = stream::iter(chunks).map(|number| self.save_chunk(file, number));
            saves.buffered(self.repository.connections()).try_collect::<Vec<Id>>()
        };
        if file.stat.nlink <= 1 {
            return read().await;
        }

        let content = self.linked.borrow_mut().entry(file.stat.ino.0).or_default().clone();
        content.get_or_try_init(read).await.cloned()
    }

    /// An inode with all that its clients had changed before the snapshot. A listing leaves out the caps for
    /// the attributes that they may still flush.
    async fn settled(&self, listed: Inode) -> Result<Inode, Errno> {
        let shared = Caps::AUTH_SHARED | Caps::FILE_SHARED | Caps::XATTR_SHARED;
        if !listed.stat.mode.is_file() {
            self.fs.stat(&listed).await
        } else if listed.stat.cap.caps.contains(shared) && listed.stat.xattrs.is_some() {
            Ok(listed)
        } else {
            self.fs.open_in_snapshot(&listed).await
        }
    }

    async fn is_subvolume(&self, dir: &Inode) -> Result<bool, Errno> {
        match self.fs.getvxattr(dir, SUBVOLUME).await {
            Ok(value) => Ok(value == "1"),
            // Stock's MDS does not tell. Its manager marks each subvolume again when it opens it.
            Err(Errno::ENODATA | Errno::EOPNOTSUPP) => Ok(false),
            Err(errno) => Err(errno),
        }
    }

    /// Saves an entry of `parent`. A folder's tree is left to the caller.
    async fn save_entry(
        &self,
        parent: &Folder,
        name: &[u8],
        listed: Inode,
        earlier: Option<Node>,
    ) -> anyhow::Result<(Node, Option<Box<Folder>>)> {
        let inode = self.settled(listed).await?;
        let mut node = node_of(name, &inode.stat, &parent.layout, &self.fs.0.rados().map());

        if node.kind == NodeKind::Dir {
            let is_subvolume = !parent.is_in_subvolume && self.is_subvolume(&inode).await?;
            if is_subvolume {
                node.xattrs.push(Xattr::new(SUBVOLUME.as_bytes(), b"1"));
            }

            let layout = if inode.stat.layout.is_set() { &inode.stat.layout } else { &parent.layout };
            let folder = Folder {
                path: format!("{}/{}", parent.path, node.name),
                earlier,
                layout: layout.clone(),
                is_in_subvolume: parent.is_in_subvolume || is_subvolume,
                inode,
            };
            return Ok((node, Some(Box::new(folder))));
        }

        if node.kind == NodeKind::File {
            let serves =
                |earlier: &Node| node.is_unchanged_since(earlier) && self.repository.has_content(earlier);
            node.content = match earlier.filter(serves) {
                Some(earlier) => earlier.content,
                None => self.save_content(&inode).await?,
            };
            self.bytes.set(self.bytes.get() + node.size);
        }
        Ok((node, None))
    }

    /// Saves all entries of a folder, but for the trees of its subfolders.
    async fn enter(&self, folder: Folder, position: usize) -> anyhow::Result<Frame> {
        let listing = self.fs.list(&folder.inode).await;
        let mut listing = listing.with_context(|| format!("cannot list {}/", folder.path))?;
        listing.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));

        // If the earlier tree cannot be read, this backup only takes longer.
        let earlier = match &folder.earlier {
            Some(node) => self.repository.entries(node).await.unwrap_or_default(),
            None => Vec::new(),
        };
        let mut earlier: BTreeMap<Vec<u8>, Node> =
            earlier.into_iter().filter_map(|node| Some((node.raw_name()?, node))).collect();

        let mut frame = Frame { nodes: Vec::with_capacity(listing.len()), subfolders: Vec::new(), position };
        let folder = &folder;
        let save = |(name, listed): (Bytes, Inode)| {
            let earlier = earlier.remove(&name[..]);
            async move {
                let saved = self.save_entry(folder, &name, listed, earlier).await;
                saved.with_context(|| format!("{}/{}", folder.path, name.escape_ascii()))
            }
        };

        let mut saved = stream::iter(listing).map(save).buffered(ENTRIES_AT_ONCE);
        while let Some((node, subfolder)) = saved.try_next().await? {
            frame.subfolders.extend(subfolder.map(|subfolder| (frame.nodes.len(), *subfolder)));
            frame.nodes.push(node);
            self.entries.set(self.entries.get() + 1);
            self.progress.step();
        }

        frame.subfolders.reverse();
        Ok(frame)
    }

    async fn save_tree(&self, top: Folder) -> anyhow::Result<Id> {
        let mut parents = Vec::new();
        let mut frame = self.enter(top, 0).await?;

        loop {
            if let Some((position, subfolder)) = frame.subfolders.pop() {
                parents.push(frame);
                frame = self.enter(subfolder, position).await?;
                continue;
            }

            let tree = self.packer.put_tree(frame.nodes).await?;
            let Some(mut parent) = parents.pop() else { return Ok(tree) };
            parent.nodes[frame.position].subtree = Some(tree);
            frame = parent;
        }
    }
}

/// The folders from the root down to an absolute path.
async fn folders_to<M: Mount>(fs: &Client<M>, names: &[&str]) -> anyhow::Result<Vec<Inode>> {
    let mut folders = vec![fs.resolve("/").await?];
    for name in names {
        let found = fs.lookup(&folders[folders.len() - 1], name.as_bytes(), Caps::PIN).await;
        let found = found.with_context(|| format!("cannot find the folder {name:?}"))?;
        ensure!(found.is_dir(), "{name:?} is no folder");
        folders.push(found);
    }
    Ok(folders)
}

/// Takes a snapshot that has the last of these folders, and tells which of them it is of. Inside a subvolume
/// only its top can have one. Those with `prefix` that killed runs have left there are removed first.
async fn take_snapshot<M: Mount>(
    fs: &Client<M>,
    folders: &[Inode],
    prefix: &str,
    name: &str,
) -> anyhow::Result<usize> {
    for (depth, folder) in folders.iter().enumerate().rev() {
        for old in fs.list_snapshots(folder).await?.iter().filter(|old| old.starts_with(prefix.as_bytes())) {
            remove_snapshot(fs, folder, old).await?;
        }

        match fs.make_snapshot(folder, name.as_bytes()).await {
            Ok(()) => return Ok(depth),
            Err(Errno::EPERM) => {}
            Err(Errno::EMLINK) => bail!("the folder has as many snapshots as mds_max_snaps_per_dir allows"),
            Err(errno) => return Err(errno).context("cannot take a snapshot"),
        }
    }
    bail!("a backup needs a snapshot: allow those with `ceph fs set NAME allow_new_snaps true`")
}

async fn remove_snapshot<M: Mount>(fs: &Client<M>, folder: &Inode, name: &[u8]) -> anyhow::Result<()> {
    match fs.remove_snapshot(folder, name).await {
        Ok(()) | Err(Errno::ENOENT) => Ok(()),
        Err(errno) => {
            Err(errno).with_context(|| format!("cannot remove the snapshot {}", name.escape_ascii()))
        }
    }
}

impl Repository {
    /// Stores a folder as it is now. With an earlier backup of it, only the files that have changed are read.
    /// Gives the backup's files, and the bytes that it read.
    ///
    /// It takes a snapshot whose name begins with `snapshot_prefix`, and removes it again.
    pub async fn save_folder<M: Mount>(
        &self,
        fs: &Client<M>,
        path: &str,
        settings: FileSystemSettings,
        snapshot_prefix: &str,
        earlier: Option<SavedFolder>,
    ) -> anyhow::Result<(Files, u64)> {
        let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
        let folders = folders_to(fs, &names).await?;
        let snapshot = format!("{snapshot_prefix}{:08x}", u32::from_le_bytes(crate::random()));
        let depth = take_snapshot(fs, &folders, snapshot_prefix, &snapshot).await?;

        let save = async {
            let mut top = fs.snapshot(&folders[depth], snapshot.as_bytes()).await?;
            for name in &names[depth..] {
                top = fs.lookup(&top, name.as_bytes(), Caps::ANY_SHARED).await?;
            }

            let default_pool =
                settings.data_pools.first().and_then(|name| fs.0.rados().map().pool_by_name(name));
            let above = folders[..folders.len() - 1].iter().rfind(|folder| folder.stat.layout.is_set());
            let inherited = match above {
                Some(folder) => folder.stat.layout.clone(),
                None => Arc::new(default_pool.map_or(Layout::NONE, Layout::in_pool)),
            };
            let saved = self.save_snapshot(fs, path, top, inherited, settings, earlier).await?;

            // The files of a snapshot that was removed meanwhile read as zeros, without any error.
            fs.snapshot(&folders[depth], snapshot.as_bytes()).await.context("its snapshot was removed")?;
            anyhow::Ok(saved)
        };

        let saved = save.await;
        let removed = remove_snapshot(fs, &folders[depth], snapshot.as_bytes()).await;
        saved.and_then(|saved| removed.map(|()| saved))
    }

    async fn save_snapshot<M: Mount>(
        &self,
        fs: &Client<M>,
        path: &str,
        top: Inode,
        inherited: Arc<Layout>,
        settings: FileSystemSettings,
        earlier: Option<SavedFolder>,
    ) -> anyhow::Result<(Files, u64)> {
        let expected = top.stat.rstat.rfiles.saturating_add(top.stat.rstat.rsubdirs);
        let saver = Saver {
            repository: self,
            fs,
            packer: Packer::new(self),
            large_chunks: Semaphore::new(self.connections()),
            zeros: OnceCell::new(),
            linked: RefCell::default(),
            progress: Progress::new(format!("saving {path}"), usize::try_from(expected).unwrap_or(0)),
            entries: Cell::new(0),
            bytes: Cell::new(0),
            bytes_read: Cell::new(0),
        };

        let above = Folder {
            path: String::new(),
            inode: top.clone(),
            earlier: None,
            layout: inherited,
            is_in_subvolume: false,
        };
        let (mut node, folder) =
            saver.save_entry(&above, TOP.as_bytes(), top, earlier.map(|old| old.top)).await?;
        let folder =
            Folder { path: path.trim_end_matches('/').to_owned(), ..*folder.context("it is no folder")? };

        node.subtree = Some(saver.save_tree(folder).await?);
        node.size = saver.bytes.get();
        saver.packer.finish().await?;

        let mut files = Files::default();
        let described = Described { file_system: settings, entries: saver.entries.get() };
        files.manifest.settings = serde_json::to_value(described)?;
        files.nodes.insert(TOP.to_owned(), node);
        Ok((files, saver.bytes_read.get()))
    }
}
