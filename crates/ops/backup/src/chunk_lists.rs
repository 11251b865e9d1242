//! The list of a disk's chunks: how a backup makes it from the earlier one, and how a restore gets it back.
//!
//! Each backup names all chunks of its disk, so it needs no other backup. The work goes by
//! [parts](backup_core::parts), and skips those of a cut disk that have not changed.

use crate::repository::Repository;
use crate::{Progress, timestamp};
use anyhow::{anyhow, ensure};
use backup_core::parts::{self, PART_BYTES, UNCUT_BYTES_MAX};
use backup_core::{BlobKind, CHUNK_BYTES, Id, Node, Tree, chunks};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

const PART_CHUNKS: usize = (PART_BYTES / CHUNK_BYTES) as usize;

/// A disk as an earlier backup has it.
#[derive(Default)]
pub(crate) struct Earlier<'a> {
    size: u64,
    /// Of one that is a file.
    chunks: &'a [Id],
    /// Of one that is cut.
    tree: Option<Id>,
    parts: Vec<Id>,
    /// If set, only these chunks are unchanged. The others are saved as without an earlier backup.
    only: Option<BTreeSet<usize>>,
}

impl Earlier<'_> {
    /// For an earlier backup of which only these chunks still hold.
    pub fn only(self, unchanged: BTreeSet<usize>) -> Self {
        Earlier { only: Some(unchanged), ..self }
    }
}

/// A state of a disk that is to be saved.
pub(crate) struct Source<'a> {
    /// For people.
    pub label: String,
    pub size: u64,
    /// So many bytes of a clone may come from its parent.
    pub overlap: u64,
    /// The chunks that may differ from the earlier backup's. Without one, or with [`Earlier::only`], those
    /// that have an object.
    pub changed: BTreeSet<usize>,
    /// It is saved beside its disk. A disk may have hundreds of snapshots, so each is cut into parts.
    pub is_snapshot: bool,
    /// Takes an offset and a length.
    pub read: &'a dyn Fn(u64, u64) -> LocalBoxFuture<'a, anyhow::Result<Bytes>>,
}

struct Saver<'a> {
    repository: &'a Repository,
    source: Source<'a>,
    earlier: Earlier<'a>,
    /// The store is known to have all of the earlier backup's disk.
    is_trusted: bool,
    /// The chunks of zeros, by their lengths.
    zeros: RefCell<BTreeMap<u64, Id>>,
    /// The trees of unchanged parts, by their earlier tree and their length. Most of a thin disk's are alike.
    unchanged: RefCell<BTreeMap<(Option<Id>, u64), Id>>,
    bytes_read: Cell<u64>,
    progress: Progress,
}

impl Saver<'_> {
    /// From there on the disk has zeros, but for its changed chunks.
    fn blank_from(&self) -> u64 {
        match self.earlier.only {
            Some(_) => self.source.overlap,
            None => self.earlier.size.max(self.source.overlap),
        }
    }

    async fn zeros(&self, length: u64) -> anyhow::Result<Id> {
        if let Some(id) = self.zeros.borrow().get(&length) {
            return Ok(*id);
        }

        let id = self.repository.put_blob(BlobKind::Data, vec![0; length as usize].into()).await?;
        self.zeros.borrow_mut().insert(length, id);
        Ok(id)
    }

    /// None if its tree cannot be read. The whole part is then read from the disk.
    async fn earlier_chunks(&self, part: usize) -> anyhow::Result<Vec<Id>> {
        let Some(tree) = self.earlier.parts.get(part) else {
            return Ok(self.earlier.chunks.chunks(PART_CHUNKS).nth(part).unwrap_or_default().to_vec());
        };

        let bytes = parts::length(self.earlier.size, part);
        let chunks =
            self.repository.try_tree(*tree, |tree| parts::chunks_of(tree, bytes).unwrap_or_default());
        Ok(chunks.await?.unwrap_or_default())
    }

    async fn save_chunk(&self, number: usize) -> anyhow::Result<Id> {
        let _slot = self.repository.slot().await;
        let length = chunks::length(self.source.size, number);
        let bytes = (self.source.read)(number as u64 * CHUNK_BYTES, length).await?;
        ensure!(bytes.len() as u64 == length, "the snapshot has changed its size");

        let id = self.repository.put_blob(BlobKind::Data, bytes).await?;
        self.bytes_read.set(self.bytes_read.get() + length);
        self.progress.step();
        Ok(id)
    }

    async fn save_chunks(&self, part: usize) -> anyhow::Result<Vec<Id>> {
        let first = part * PART_CHUNKS;
        let bytes = parts::length(self.source.size, part);
        let earlier_bytes = parts::length(self.earlier.size, part);
        let earlier = self.earlier_chunks(part).await?;
        let is_stored = |id| self.is_trusted || self.repository.has_blob(BlobKind::Data, id);

        let mut ids = Vec::new();
        let mut to_read = Vec::new();
        for n in 0..bytes.div_ceil(CHUNK_BYTES) as usize {
            let inherited = || chunks::inherited(&earlier, earlier_bytes, bytes, n, is_stored);
            let only = self.earlier.only.as_ref();

            let known = if only.is_some_and(|unchanged| unchanged.contains(&(first + n))) {
                inherited()
            } else if self.source.changed.contains(&(first + n)) {
                None
            } else if (first + n) as u64 * CHUNK_BYTES >= self.blank_from() {
                Some(self.zeros(chunks::length(bytes, n)).await?)
            } else if only.is_some() {
                None
            } else {
                inherited()
            };

            if known.is_none() {
                to_read.push(n);
            }
            ids.push(known.unwrap_or_default());
        }

        let save = async |n: usize| anyhow::Ok((n, self.save_chunk(first + n).await?));
        let mut saved = stream::iter(to_read).map(save).buffer_unordered(self.repository.connections());
        while let Some((n, id)) = saved.try_next().await? {
            ids[n] = id;
        }
        Ok(ids)
    }

    /// Gives its tree.
    async fn save_part(&self, part: usize) -> anyhow::Result<Id> {
        let bytes = parts::length(self.source.size, part);
        let earlier = match self.earlier.only {
            Some(_) => None,
            None => self.earlier.parts.get(part).copied(),
        };
        let is_changed =
            self.source.changed.range(part * PART_CHUNKS..(part + 1) * PART_CHUNKS).next().is_some();

        if let Some(tree) = earlier
            && self.is_trusted
            && !is_changed
            && bytes == parts::length(self.earlier.size, part)
        {
            return Ok(tree);
        }

        let is_blank = part as u64 * PART_BYTES >= self.blank_from();
        let likeness = (!is_changed && (earlier.is_some() || is_blank)).then_some((earlier, bytes));
        if let Some(tree) = likeness.and_then(|key| self.unchanged.borrow().get(&key).copied()) {
            return Ok(tree);
        }

        let chunks = self.save_chunks(part).await?;
        let tree = self.repository.put_tree(&parts::part_tree(bytes, chunks)).await?;
        self.unchanged.borrow_mut().extend(likeness.map(|key| (key, tree)));
        Ok(tree)
    }

    /// Gives their trees.
    async fn save_parts(&mut self) -> anyhow::Result<Vec<Id>> {
        let trees = self.each_part(async |part| self.save_part(part).await).await?;

        // Another part or disk may have found damage in a tree that was taken over unread.
        self.is_trusted = false;
        self.unchanged.take();
        let mend = async |part: usize| {
            let is_sound = !self.repository.is_unreadable(BlobKind::Tree, trees[part]);
            if is_sound { Ok(trees[part]) } else { self.save_part(part).await }
        };
        self.each_part(mend).await
    }

    /// Works on several parts at a time, so that scattered changes fill the connections, too.
    async fn each_part<T>(&self, work: impl AsyncFn(usize) -> anyhow::Result<T>) -> anyhow::Result<Vec<T>> {
        let parts = 0..self.source.size.div_ceil(PART_BYTES) as usize;
        let numbered = async |part: usize| anyhow::Ok((part, work(part).await?));
        let results = stream::iter(parts).map(numbered).buffer_unordered(self.repository.items_at_once());
        Ok(results.try_collect::<BTreeMap<usize, T>>().await?.into_values().collect())
    }
}

impl Repository {
    /// From now on large disks are cut into parts, which release 0.5 does not restore.
    pub fn cut_large_disks(&self) {
        self.cuts_disks.set(true);
    }

    pub(crate) async fn put_tree(&self, tree: &Tree) -> anyhow::Result<Id> {
        let mut json = serde_json::to_vec(tree)?;
        json.push(b'\n');
        self.put_blob(BlobKind::Tree, json.into()).await
    }

    /// The outer error is the store's, and says nothing of the disk.
    async fn parts_of(&self, tree: Id, size: u64) -> anyhow::Result<Result<Vec<Id>, String>> {
        let parts = self.try_tree(tree, |tree| parts::parts_of(tree, size).map_err(|e| e.to_string()));
        Ok(parts.await?.and_then(|parts| parts))
    }

    /// `None` if the list of its parts cannot be read.
    pub(crate) async fn earlier<'a>(&self, disk: &'a Node) -> anyhow::Result<Option<Earlier<'a>>> {
        let whole =
            Earlier { size: disk.size, chunks: &disk.content, tree: disk.subtree, ..Earlier::default() };
        let Some(tree) = disk.subtree else { return Ok(Some(whole)) };
        Ok(self.parts_of(tree, disk.size).await?.ok().map(|parts| Earlier { parts, ..whole }))
    }

    /// Stores what the store lacks of a disk. Gives its file or its folder, and the bytes that it read.
    pub(crate) async fn save_chunk_list<'a>(
        &'a self,
        name: &str,
        time: i64,
        source: Source<'a>,
        earlier: Earlier<'a>,
    ) -> anyhow::Result<(Node, u64)> {
        let size = source.size;
        let from_parent = source.overlap.saturating_sub(earlier.size).div_ceil(CHUNK_BYTES) as usize;
        let to_read = source.changed.len() + from_parent - earlier.only.as_ref().map_or(0, BTreeSet::len);
        let mut saver = Saver {
            repository: self,
            progress: Progress::new(format!("saving {}", source.label), to_read),
            is_trusted: earlier.tree.is_some_and(|tree| self.known.borrow().whole_disks.contains(&tree)),
            source,
            earlier,
            zeros: RefCell::default(),
            unchanged: RefCell::default(),
            bytes_read: Cell::new(0),
        };

        let is_snapshot = saver.source.is_snapshot;
        if (size <= UNCUT_BYTES_MAX && !is_snapshot) || !self.cuts_disks.get() {
            let chunks = saver.each_part(async |part| saver.save_chunks(part).await).await?.concat();
            return Ok((Node::file(name, timestamp(time), size, chunks), saver.bytes_read.get()));
        }

        let trees = Box::pin(saver.save_parts()).await?;
        let tree = self.put_tree(&parts::disk_tree(&trees)).await?;

        let whole_disks = &mut self.known.borrow_mut().whole_disks;
        if !is_snapshot {
            whole_disks.retain(|known| Some(*known) != saver.earlier.tree);
        }
        whole_disks.insert(tree);
        Ok((Node { size, ..Node::dir(name, tree) }, saver.bytes_read.get()))
    }

    /// Makes one file of a disk that is cut.
    pub async fn join_parts(&self, disk: &mut Node, time: i64) -> anyhow::Result<()> {
        let Some(tree) = disk.subtree else { return Ok(()) };
        let size = disk.size;
        let unreadable = |why| anyhow!("the store has lost parts of the backup's {}: {why}", disk.name);

        let trees = self.parts_of(tree, size).await?.map_err(unreadable)?;
        let parts = Vec::from_iter(trees.into_iter().enumerate().map(|(n, id)| (id, parts::length(size, n))));
        let mut places: BTreeMap<(Id, u64), Vec<usize>> = BTreeMap::new();
        for (n, part) in parts.into_iter().enumerate() {
            places.entry(part).or_default().push(n * PART_CHUNKS);
        }

        let content = RefCell::new(vec![Id::default(); size.div_ceil(CHUNK_BYTES) as usize]);
        let fill = async |((tree, bytes), starts): ((Id, u64), Vec<usize>)| {
            let read = self.try_tree(tree, |tree| parts::chunks_of(tree, bytes).map_err(|e| e.to_string()));
            let chunks = read.await?.and_then(|chunks| chunks).map_err(unreadable)?;
            for start in starts {
                content.borrow_mut()[start..start + chunks.len()].copy_from_slice(&chunks);
            }
            anyhow::Ok(())
        };
        stream::iter(places).map(fill).buffer_unordered(self.connections()).try_collect::<()>().await?;

        *disk = Node::file(&disk.name, timestamp(time), size, content.into_inner());
        Ok(())
    }
}
