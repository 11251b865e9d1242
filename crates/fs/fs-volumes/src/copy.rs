//! The copy of a snapshot's tree into a clone.
//!
//! Several directories, files and pieces of a file go at once, in bounded memory and without recursion.
//! A file gets its mtime last, so a copy that begins again knows the files that are whole.

use crate::failure::FsResult;
use bytes::Bytes;
use fs_client::{Client, Cursor, Mount, NewFile, Node, WhenFull};
use fs_types::client::{SetattrArgs, SetattrMask};
use fs_types::{Caps, FileType};
use futures_util::lock::Mutex;
use futures_util::stream::{self, FuturesUnordered, StreamExt};
use std::cell::{Cell, RefCell};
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
    pub state: CopyState,
}

#[derive(Default)]
pub(crate) struct CopyState {
    /// The first error. It stops all the rest; what is under way is awaited, so no write comes later.
    error: Cell<Option<Errno>>,
    /// Directories that exist on both sides, and are still to be filled.
    dirs: RefCell<Vec<(Node, Node)>>,
    large_file: Mutex<()>,
    bytes_done: Cell<u64>,
}

impl<M: Mount> TreeCopy<'_, M> {
    /// Copies what `source` holds into `target`. EINTR when it was canceled.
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
        let target = match self.make(&source, dir, name).await.allow(Errno::EEXIST)? {
            Some(target) => target,
            None => {
                let found = self.fs.lookup(dir, name, Caps::ANY_SHARED).await?;
                let key = |node: &Node| (node.stat.mode, node.stat.size, node.stat.mtime);
                if found.is_dir() && source.is_dir() {
                    found
                } else if key(&found) == key(&source) {
                    self.advance(source.stat.size);
                    return Ok(());
                } else {
                    self.fs.unlink(dir, name).await?;
                    self.quota_left.set(self.quota_left.get().saturating_add_unsigned(found.stat.size));
                    self.make(&source, dir, name).await?
                }
            }
        };

        if source.is_dir() {
            self.state.dirs.borrow_mut().push((source, target));
            return Ok(());
        }

        if source.stat.mode.is_file() && source.stat.size > 0 {
            self.copy_data(&source, &target).await?;
        }

        self.copy_attrs(&source, &target).await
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

    async fn copy_attrs(&self, source: &Node, target: &Node) -> Result<(), Errno> {
        let stat = &source.stat;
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
