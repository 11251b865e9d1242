//! The copy of a snapshot's tree into a clone.
//!
//! Several directories, files and pieces of a file go at once, in bounded memory and without recursion.
//! A file gets its mtime last, so a copy that begins again knows the files that are whole.
//! The top directory exists beforehand, so all that an inode keeps is set by steps that follow its creation.

use crate::attrs::{MAX_BYTES, layout_text};
use crate::failure::FsResult;
use bytes::Bytes;
use fs_client::{Client, Cursor, Mount, NewFile, Node, WhenFull};
use fs_types::client::{SetattrArgs, SetattrMask};
use fs_types::{Caps, FileType, Ino, Layout, Xattrs};
use futures_util::lock::Mutex;
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use types::Errno;

const DIRS_AT_ONCE: usize = 4;
const NAMES_AT_ONCE: usize = 8;
/// Larger files take turns, and go in several pieces at once.
const SMALL_FILE: u64 = 256 << 10;
const PIECES_AT_ONCE: usize = 4;
const PIECE: u64 = 4 << 20;

pub(crate) struct TreeCopy<'a, M> {
    pub fs: &'a Client<M>,
    pub is_canceled: &'a Cell<bool>,
    /// Is called with the bytes that are done.
    pub progress: &'a dyn Fn(u64),
    /// Bytes that quotas still allow.
    pub quota_left: Cell<i64>,
    /// The layout whose pool and namespace take all data. Without one, each file's stay as they are.
    pub placement: Option<Arc<Layout>>,
    pub state: CopyState,
}

#[derive(Default)]
pub(crate) struct CopyState {
    /// The first error. It stops all the rest; what is under way is awaited, so no write comes later.
    error: Cell<Option<Errno>>,
    /// Directories that exist on both sides, and are still to be filled.
    dirs: RefCell<Vec<(Node, Node)>>,
    /// The copies of the files with several names, by the sources' numbers.
    linked: RefCell<BTreeMap<Ino, Rc<Mutex<Option<Node>>>>>,
    large_file: Mutex<()>,
    bytes_done: Cell<u64>,
}

impl<M: Mount> TreeCopy<'_, M> {
    /// Makes the directory `target` a copy of `source`. EINTR when it was canceled.
    pub async fn run(&self, source: Node, target: Node) -> Result<(), Errno> {
        self.state.dirs.borrow_mut().push((source, target));
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < DIRS_AT_ONCE {
                let Some((source, target)) = self.state.dirs.borrow_mut().pop() else { break };
                running.push(self.guarded(async move { self.copy_dir(&source, &target).await }));
            }
            if running.next().await.is_none() {
                return self.check();
            }
        }
    }

    fn check(&self) -> Result<(), Errno> {
        self.state.error.get().or(self.is_canceled.get().then_some(Errno::EINTR)).map_or(Ok(()), Err)
    }

    /// Does some work unless the copy has ended, and notes its error.
    async fn guarded(&self, work: impl Future<Output = Result<(), Errno>>) {
        if self.check().is_ok() {
            let error = work.await.err();
            self.state.error.set(self.state.error.get().or(error));
        }
    }

    fn advance(&self, bytes: u64) {
        self.state.bytes_done.set(self.state.bytes_done.get().saturating_add(bytes));
        (self.progress)(self.state.bytes_done.get());
    }

    async fn copy_dir(&self, source: &Node, target: &Node) -> Result<(), Errno> {
        self.copy_layout(source, target).await?;

        let mut cursor = Cursor::default();
        while !cursor.is_end() {
            let page = self.fs.list_page(source, &mut cursor).await?;
            let copy = |(name, node): (Bytes, Node)| {
                self.guarded(async move { self.copy_entry(&node, target, &name).await })
            };
            stream::iter(page).for_each_concurrent(NAMES_AT_ONCE, copy).await;
            self.check()?;
        }

        self.copy_attrs(source, target).await
    }

    async fn copy_entry(&self, listed: &Node, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        let source = match listed.stat.mode.is_file() {
            true => self.fs.open_in_snapshot(listed).await?,
            false => self.fs.stat(listed).await?,
        };
        if source.is_dir() || source.stat.nlink <= 1 {
            return self.copy_inode(source, dir, name).await.map(drop);
        }

        let copy = self.state.linked.borrow_mut().entry(source.stat.ino).or_default().clone();
        let mut copy = copy.lock().await;
        match &*copy {
            Some(target) => self.link(target, dir, name).await?,
            None => *copy = Some(self.copy_inode(source, dir, name).await?),
        }

        Ok(())
    }

    /// Gives a file another name. An earlier run may have left that name, also with another inode.
    async fn link(&self, target: &Node, dir: &Node, name: &[u8]) -> Result<(), Errno> {
        if self.fs.link(target, dir, name).await.allow(Errno::EEXIST)?.is_some()
            || self.fs.lookup(dir, name, Caps::PIN).await?.stat.ino == target.stat.ino
        {
            return Ok(());
        }

        self.fs.unlink(dir, name).await?;
        self.fs.link(target, dir, name).await
    }

    /// Returns the copy. That of a directory is only queued to be filled.
    async fn copy_inode(&self, source: Node, dir: &Node, name: &[u8]) -> Result<Node, Errno> {
        let mut target = match self.make(&source, dir, name).await.allow(Errno::EEXIST)? {
            Some(target) => target,
            None => {
                let found = self.fs.lookup(dir, name, Caps::ANY_SHARED).await?;
                let key = |node: &Node| (node.stat.mode, node.stat.size, node.stat.mtime);
                if found.is_dir() && source.is_dir() {
                    found
                } else if key(&found) == key(&source) {
                    self.advance(source.stat.size);
                    return Ok(found);
                } else {
                    self.fs.unlink(dir, name).await?;
                    self.quota_left.set(self.quota_left.get().saturating_add_unsigned(found.stat.size));
                    self.make(&source, dir, name).await?
                }
            }
        };

        if source.is_dir() {
            self.state.dirs.borrow_mut().push((source, target.clone()));
            return Ok(target);
        }

        if source.stat.mode.is_file() && self.copy_layout(&source, &target).await? {
            target = self.fs.stat(&target).await?;
        }
        if source.stat.mode.is_file() && source.stat.size > 0 {
            self.copy_data(&source, &target).await?;
        }

        self.copy_attrs(&source, &target).await?;
        Ok(target)
    }

    /// Makes an inode like `source`. It is root's until it is whole, so it has no permissions yet.
    async fn make(&self, source: &Node, dir: &Node, name: &[u8]) -> Result<Node, Errno> {
        let stat = &source.stat;
        let xattrs = source.stat.xattrs.clone().unwrap_or_default();
        match stat.mode.file_type() {
            FileType::Symlink => self.fs.symlink(dir, name, stat.symlink.clone(), &xattrs).await,
            _ => self.fs.make(dir, name, stat.mode.with_permissions(0), stat.rdev, &xattrs).await,
        }
    }

    /// True if the target's layout has changed.
    async fn copy_layout(&self, source: &Node, target: &Node) -> Result<bool, Errno> {
        let mut layout = (*source.stat.layout).clone();
        if let Some(placement) = &self.placement {
            layout.pool = placement.pool;
            layout.namespace = placement.namespace.clone();
        }
        if !source.stat.layout.is_set() || layout == *target.stat.layout {
            return Ok(false);
        }

        let name = if source.is_dir() { "ceph.dir.layout" } else { "ceph.file.layout" };
        self.fs.setxattr(target, name, layout_text(&layout)).await?;
        self.fs.setxattr_bytes(target, format!("{name}.pool_namespace").into(), layout.namespace).await?;
        Ok(true)
    }

    /// Sets the xattrs that the target did not get at its creation.
    async fn copy_xattrs(&self, source: &Node, target: &Node) -> Result<(), Errno> {
        for (name, value) in source.stat.xattrs.iter().flat_map(Xattrs::iter) {
            let present = target.stat.xattrs.as_ref().and_then(|xattrs| xattrs.get(name));

            // A client can store any name with a new inode. The MDS would take such a one for a setting.
            if present != Some(value) && !name.starts_with(b"ceph.") {
                let name = Bytes::copy_from_slice(name);
                self.fs.setxattr_bytes(target, name, Bytes::copy_from_slice(value)).await?;
            }
        }

        Ok(())
    }

    async fn copy_attrs(&self, source: &Node, target: &Node) -> Result<(), Errno> {
        self.copy_xattrs(source, target).await?;

        let stat = &source.stat;
        for (name, limit) in
            [(MAX_BYTES, stat.quota.max_bytes), ("ceph.quota.max_files", stat.quota.max_files)]
        {
            if limit > 0 && source.is_dir() {
                self.fs.setxattr(target, name, limit.to_string()).await?;
            }
        }

        let args = SetattrArgs {
            mode: stat.mode,
            uid: stat.uid,
            gid: stat.gid,
            mtime: stat.mtime,
            atime: stat.atime,
            mask: SetattrMask::MODE
                | SetattrMask::UID
                | SetattrMask::GID
                | SetattrMask::MTIME
                | SetattrMask::ATIME,
            ..SetattrArgs::default()
        };
        self.fs.setattr(target, args).await
    }

    async fn copy_data(&self, source: &Node, target: &Node) -> Result<(), Errno> {
        let size = source.stat.size;
        self.quota_left.set(self.quota_left.get().saturating_sub_unsigned(size));
        if self.quota_left.get() < 0 {
            return Err(Errno::EDQUOT);
        }

        let file = self.fs.allocate(target, size, WhenFull::Fail).await?;
        let _turn = if size > SMALL_FILE { Some(self.state.large_file.lock().await) } else { None };
        let starts =
            (0..size.div_ceil(PIECE)).map(|index| index * PIECE).take_while(|_| self.check().is_ok());
        let copy = |start: u64| {
            self.guarded(self.copy_piece(source, &file, start, size.min(start.saturating_add(PIECE))))
        };
        stream::iter(starts).for_each_concurrent(PIECES_AT_ONCE, copy).await;
        self.check()
    }

    async fn copy_piece(
        &self,
        source: &Node,
        file: &NewFile,
        mut offset: u64,
        end: u64,
    ) -> Result<(), Errno> {
        while offset < end {
            let (covered, stored) = self.fs.read_extent(source, offset, end - offset).await?;
            // Holes stay holes.
            if stored.iter().any(|byte| *byte != 0) {
                self.fs.write(file, offset, stored).await?;
            }
            offset += covered;
            self.advance(covered);
        }

        Ok(())
    }
}
