//! Saving a folder from a snapshot of CephFS.

use super::nodes::{SUBVOLUME, node_of};
use super::survey::{self, Objects, Survey, settled};
use super::{Described, ENTRIES_AT_ONCE, FileSystemSettings, SavedFolder, TOP};
use crate::packer::{Packer, SMALL_BYTES};
use crate::{Files, LeftOut, Progress, Repository};
use anyhow::{Context, bail, ensure};
use backup_core::chunks::{ZEROS, length as chunk_length};
use backup_core::sparse::{self, Content, HOLE, HOLE_BYTES, Usage};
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

/// A survey walks the whole snapshot and lists its pools. So it begins only after so many reads have found
/// nothing, and one more for each of the snapshot's entries.
const EMPTY_READS: usize = 4096;

/// The OSDs do not give one file's data, while others may be whole.
#[derive(Debug)]
struct Unreadable(Errno);

impl std::fmt::Display for Unreadable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "it cannot be read: {}", self.0)
    }
}

impl std::error::Error for Unreadable {}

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
    /// With that of the frames above.
    usage: Usage,
}

struct Saver<'a, M> {
    repository: &'a Repository,
    fs: &'a Client<M>,
    top: Inode,
    packer: Packer<'a>,
    /// Bounds the memory of large chunks.
    large_chunks: Semaphore,
    /// Files take turns at these two blobs, so that each is hashed once.
    zeros: OnceCell<Id>,
    hole: OnceCell<Id>,
    empty_reads_left: Cell<usize>,
    survey: OnceCell<Survey>,
    /// The content of the files with several names, by inode.
    linked: RefCell<BTreeMap<u64, Rc<OnceCell<Content>>>>,
    left_out: RefCell<LeftOut>,
    progress: Progress,
    entries: Cell<usize>,
    bytes: Cell<u64>,
    bytes_read: Cell<u64>,
}

impl<M: Mount> Saver<'_, M> {
    /// With `objects`, it asks for no others. A chunk of zeros is left to [`Saver::save_content`].
    async fn save_chunk(&self, file: &Inode, number: usize, objects: Option<&Objects>) -> anyhow::Result<Id> {
        let start = number as u64 * CHUNK_BYTES;
        let length = chunk_length(file.stat.size, number);
        let is_large = length > SMALL_BYTES as u64;
        let _permit = if is_large { Some(self.large_chunks.acquire().await?) } else { None };

        let mut chunk = Vec::new();
        let mut offset = 0;
        while offset < length {
            let extent = file.stat.layout.locate(start + offset);
            if objects.is_some_and(|objects| !objects.contains(&extent.object)) {
                offset += extent.len;
                continue;
            }

            let (covered, stored) = match self.fs.read_extent(file, start + offset, length - offset).await {
                Err(errno @ (Errno::EIO | Errno::EPERM | Errno::EOPNOTSUPP | Errno::ETIMEDOUT)) => {
                    bail!(Unreadable(errno))
                }
                read => read?,
            };
            if stored.is_empty() {
                self.empty_reads_left.set(self.empty_reads_left.get().saturating_sub(1));
            } else {
                chunk.resize(offset as usize, 0);
                chunk.extend_from_slice(&stored);
                self.bytes_read.set(self.bytes_read.get() + stored.len() as u64);
            }
            offset += covered;
        }

        if chunk.is_empty() && length == CHUNK_BYTES {
            return Ok(*ZEROS);
        }

        chunk.resize(length as usize, 0);
        self.packer.put(BlobKind::Data, chunk.into()).await
    }

    /// Saves the chunks with these ascending numbers, and adds them to `content`.
    async fn save_chunks(
        &self,
        file: &Inode,
        numbers: impl Iterator<Item = usize>,
        objects: Option<&Objects>,
        content: &mut Content,
    ) -> anyhow::Result<()> {
        let save = move |number: usize| async move {
            self.save_chunk(file, number, objects).await.map(|id| (number, id))
        };

        // The backup may go on after an error, so the chunks under way must end: one of them may be storing
        // a pack with the blobs of other files.
        let failure = RefCell::new(None);
        let numbers = numbers.take_while(|_| failure.borrow().is_none());
        let mut saved = stream::iter(numbers).map(save).buffered(self.repository.connections());
        while let Some(result) = saved.next().await {
            match result {
                Ok((number, id)) => content.push(number, id),
                // A failure of the store ends the backup, so it goes before one of the file.
                Err(error) if error.is::<Unreadable>() => _ = failure.borrow_mut().get_or_insert(error),
                Err(error) => return Err(error),
            }
        }
        failure.take().map_or(Ok(()), Err)
    }

    /// Asks for each object, until the backup has met so many holes that a survey is cheaper.
    async fn read_content(&self, file: &Inode) -> anyhow::Result<Content> {
        let count = file.stat.size.div_ceil(CHUNK_BYTES) as usize;
        let is_large = survey::is_large(&file.stat);
        let mut content = Content::default();

        let first = (0..count).take_while(|_| !is_large || self.empty_reads_left.get() > 0);
        self.save_chunks(file, first, None, &mut content).await?;
        let rest = content.chunks()..count;
        if rest.is_empty() {
            return Ok(content);
        }

        let survey = self.survey.get_or_try_init(|| Survey::take(self.fs, &self.top)).await?;
        let objects = survey.objects(file);
        let mut numbers = match objects {
            Some(objects) => survey::chunks_of(objects, &file.stat.layout, file.stat.size),
            None => rest.clone().collect(),
        };
        numbers.retain(|number| rest.contains(number));
        // The last chunk ends the content, and may be shorter than the others.
        numbers.insert(count - 1);

        self.save_chunks(file, numbers.into_iter(), objects, &mut content).await?;
        Ok(content)
    }

    async fn save_content(&self, file: &Inode) -> anyhow::Result<Vec<Id>> {
        let blobs = if file.stat.nlink <= 1 {
            self.read_content(file).await?.blobs()
        } else {
            let content = self.linked.borrow_mut().entry(file.stat.ino.0).or_default().clone();
            content.get_or_try_init(|| self.read_content(file)).await?.blobs()
        };

        for (id, length, stored) in [(*ZEROS, CHUNK_BYTES, &self.zeros), (*HOLE, HOLE_BYTES, &self.hole)] {
            if blobs.contains(&id) && !self.repository.has_blob(BlobKind::Data, id) {
                let put = || self.packer.put(BlobKind::Data, vec![0; length as usize].into());
                stored.get_or_try_init(put).await?;
            }
        }
        Ok(blobs)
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
        let inode = settled(self.fs, listed).await?;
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

        // The caller leaves a larger file out.
        if node.kind == NodeKind::File && sparse::check_size(node.size).is_ok() {
            let serves =
                |earlier: &Node| node.is_unchanged_since(earlier) && self.repository.has_content(earlier);
            node.content = match earlier.filter(serves) {
                Some(earlier) => earlier.content,
                None => Box::pin(self.save_content(&inode)).await?,
            };
        }
        Ok((node, None))
    }

    /// Saves all entries of a folder that it has room for, but for the trees of its subfolders.
    async fn enter(&self, folder: Folder, position: usize, usage: Usage) -> anyhow::Result<Frame> {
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

        let mut frame =
            Frame { nodes: Vec::with_capacity(listing.len()), subfolders: Vec::new(), position, usage };
        let folder = &folder;
        let save = |(name, listed): (Bytes, Inode)| {
            let earlier = earlier.remove(&name[..]);
            async move {
                let path = || format!("{}/{}", folder.path, name.escape_ascii());
                match self.save_entry(folder, &name, listed, earlier).await {
                    Err(error) if error.is::<Unreadable>() => {
                        self.left_out.borrow_mut().add_unreadable(&path(), error).map(|()| None)
                    }
                    saved => saved.map(Some).with_context(path),
                }
            }
        };

        let mut saved = stream::iter(listing).map(save).buffered(ENTRIES_AT_ONCE);
        while let Some(entry) = saved.try_next().await? {
            self.progress.step();
            let Some((node, subfolder)) = entry else { continue };
            if let Err(why) = sparse::check_size(node.size).and_then(|()| frame.usage.admit(&node)) {
                self.left_out.borrow_mut().add(&format!("{}/{}", folder.path, node.name), why);
                continue;
            }

            self.entries.set(self.entries.get() + 1);
            self.bytes.set(self.bytes.get().saturating_add(node.size));
            frame.subfolders.extend(subfolder.map(|subfolder| (frame.nodes.len(), *subfolder)));
            frame.nodes.push(node);
        }

        frame.subfolders.reverse();
        Ok(frame)
    }

    async fn save_tree(&self, top: Folder) -> anyhow::Result<Id> {
        let mut parents = Vec::new();
        let mut frame = self.enter(top, 0, Usage::default()).await?;

        loop {
            if let Some((position, subfolder)) = frame.subfolders.pop() {
                let usage = frame.usage;
                parents.push(frame);
                frame = self.enter(subfolder, position, usage).await?;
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
    /// Gives the backup's files, the bytes that it read, and what it has left out.
    ///
    /// It takes a snapshot whose name begins with `snapshot_prefix`, and removes it again.
    pub async fn save_folder<M: Mount>(
        &self,
        fs: &Client<M>,
        path: &str,
        settings: FileSystemSettings,
        snapshot_prefix: &str,
        earlier: Option<SavedFolder>,
    ) -> anyhow::Result<(Files, u64, LeftOut)> {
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
    ) -> anyhow::Result<(Files, u64, LeftOut)> {
        let expected = top.stat.rstat.rfiles.saturating_add(top.stat.rstat.rsubdirs);
        let expected = usize::try_from(expected).unwrap_or(0);
        let saver = Saver {
            repository: self,
            fs,
            top: top.clone(),
            packer: Packer::new(self),
            large_chunks: Semaphore::new(self.connections()),
            zeros: OnceCell::new(),
            hole: OnceCell::new(),
            empty_reads_left: Cell::new(expected.saturating_add(EMPTY_READS)),
            survey: OnceCell::new(),
            linked: RefCell::default(),
            left_out: RefCell::default(),
            progress: Progress::new(format!("saving {path}"), expected),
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

        let left_out = saver.left_out.take();
        let mut files = Files::default();
        let described =
            Described { file_system: settings, entries: saver.entries.get(), left_out: left_out.clone() };
        files.manifest.settings = serde_json::to_value(described)?;
        files.nodes.insert(TOP.to_owned(), node);
        Ok((files, saver.bytes_read.get(), left_out))
    }
}
