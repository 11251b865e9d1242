//! [`Volume`]: one file system, and the small files and directories in which its subvolumes are recorded.

use crate::failure::{FsResult, Result, fail};
use crate::jobs::{CloneEvent, Jobs, Settings};
use crate::locks::Locks;
use crate::names::TRASH;
use fs_client::{Client, Cursor, Mount, Node, WhenFull};
use fs_types::{Caps, FileType, Mode, Xattrs};
use rados_core::Rados;
use std::cell::Cell;
use std::rc::Rc;
use types::Errno;

/// Bytes of a file with state.
const FILE_MAX: u64 = 4 << 20;

/// The manager's view of one file system. Commands go to [`Volume::run`].
pub struct Volume<M> {
    pub(crate) fs: Client<M>,
    pub(crate) name: String,
    pub(crate) locks: Locks,
    pub(crate) jobs: Jobs,
    pub(crate) settings: Cell<Settings>,
    pub(crate) report: Box<dyn Fn(CloneEvent)>,
}

impl<M: Mount> Volume<M> {
    /// The volume with this name. It does nothing before [`Volume::resume`].
    pub fn new(mount: M, name: String, report: impl Fn(CloneEvent) + 'static) -> Rc<Self> {
        Rc::new(Volume {
            fs: Client(mount),
            name,
            locks: Locks::default(),
            jobs: Jobs::default(),
            settings: Cell::default(),
            report: Box::new(report),
        })
    }

    pub(crate) fn rados(&self) -> &M::Rados {
        self.fs.0.rados()
    }

    pub(crate) fn new_uuid(&self) -> String {
        let random = u128::from(self.rados().random()) << 64 | u128::from(self.rados().random());
        uuid::Builder::from_random_bytes(random.to_le_bytes()).into_uuid().to_string()
    }

    /// The directory at a path, if there is one.
    pub(crate) async fn find_dir(&self, path: &str) -> Result<Option<Node>> {
        let found = match self.fs.resolve(path).await {
            Err(Errno::ENOTDIR) => Ok(None),
            found => found.allow(Errno::ENOENT),
        };
        Ok(found.during(format!("stat: {path}"))?.filter(Node::is_dir))
    }

    /// Any inode with this name.
    pub(crate) async fn find(&self, dir: &Node, name: &str) -> Result<Option<Node>> {
        self.fs
            .lookup(dir, name.as_bytes(), Caps::PIN)
            .await
            .allow(Errno::ENOENT)
            .during(format!("stat: {name}"))
    }

    /// The directory with this name, which is made if it is missing.
    pub(crate) async fn ensure_child(&self, dir: &Node, name: &str, permissions: u32) -> Result<Node> {
        let mode = Mode::new(FileType::Dir, permissions);
        let made = match self.fs.make(dir, name.as_bytes(), mode, 0, &Xattrs::default()).await {
            Err(Errno::EEXIST) => self.fs.lookup(dir, name.as_bytes(), Caps::PIN).await,
            made => made,
        };
        made.and_then(|node| if node.is_dir() { Ok(node) } else { Err(Errno::EEXIST) })
            .during(format!("mkdir {name}"))
    }

    /// The directory at a path from `/volumes` down. What is missing below that gets `permissions`.
    pub(crate) async fn ensure_dir(&self, path: &str, permissions: u32) -> Result<Node> {
        if let Some(dir) = self.find_dir(path).await? {
            return Ok(dir);
        }

        let mut dir = self.fs.resolve("/").await.during("stat: /")?;
        for (depth, name) in path.split('/').skip(1).enumerate() {
            dir = self.ensure_child(&dir, name, if depth == 0 { 0o755 } else { permissions }).await?;
        }

        Ok(dir)
    }

    pub(crate) async fn ensure_trash(&self) -> Result<Node> {
        self.ensure_dir(TRASH, 0o700).await
    }

    /// The names in a directory that `keep` accepts, at most `max` of them.
    pub(crate) async fn names(
        &self,
        dir: &Node,
        max: usize,
        keep: impl Fn(&str, &Node) -> bool,
    ) -> Result<Vec<String>> {
        let mut names = Vec::new();
        let mut cursor = Cursor::default();
        while !cursor.is_end() && names.len() < max {
            let page = self.fs.list_page(dir, &mut cursor).await.during("readdir")?;
            let texts = page.iter().filter_map(|(name, node)| Some((str::from_utf8(name).ok()?, node)));
            names.extend(texts.filter(|(name, node)| keep(name, node)).map(|(name, _)| name.to_owned()));
        }

        names.truncate(max);
        Ok(names)
    }

    /// The bytes of a small file, if there is one.
    pub(crate) async fn read_file(&self, dir: &Node, name: &str) -> Result<Option<Vec<u8>>> {
        let file = self.fs.lookup(dir, name.as_bytes(), Caps::FILE_SHARED).await.allow(Errno::ENOENT);
        match file.during(format!("open {name}"))?.filter(|file| file.stat.mode.is_file()) {
            Some(file) => self.fs.read_all(&file, FILE_MAX).await.map(Some).during(format!("read {name}")),
            None => Ok(None),
        }
    }

    /// Replaces a small file in one step.
    pub(crate) async fn write_file(
        &self,
        dir: &Node,
        name: &str,
        text: String,
        when_full: WhenFull,
    ) -> Result<()> {
        if text.len() as u64 > FILE_MAX {
            return fail(Errno::EFBIG, format!("{name} would have more than {FILE_MAX} bytes"));
        }

        let temporary = format!("{name}.tmp");
        let temporary = temporary.as_bytes();
        let no_xattrs = Xattrs::default();
        let make = || self.fs.make(dir, temporary, Mode::new(FileType::File, 0o640), 0, &no_xattrs);
        let written = async {
            let node = match make().await.allow(Errno::EEXIST)? {
                Some(node) => node,
                None => {
                    self.fs.unlink(dir, temporary).await?;
                    make().await?
                }
            };
            let file = self.fs.allocate(&node, text.len() as u64, when_full).await?;
            self.fs.write(&file, 0, text.into()).await?;
            self.fs.rename((dir, temporary), (dir, name.as_bytes())).await
        };

        let written = written.await;
        if matches!(written, Err(Errno::ENOSPC | Errno::EDQUOT)) {
            // The first error is the one to tell. The next write replaces a file that stays.
            let _ = self.fs.unlink(dir, temporary).await;
        }

        written.during(format!("write {name}"))
    }

    /// Removes a file or a link, if it is there.
    pub(crate) async fn remove_file(&self, dir: &Node, name: &str) -> Result<()> {
        self.fs
            .unlink(dir, name.as_bytes())
            .await
            .allow(Errno::ENOENT)
            .map(drop)
            .during(format!("unlink: {name}"))
    }

    /// Makes a symbolic link, unless the name exists.
    pub(crate) async fn ensure_link(&self, dir: &Node, name: &str, target: String) -> Result<()> {
        let made = self.fs.symlink(dir, name.as_bytes(), target.into(), &Xattrs::default()).await;
        made.allow(Errno::EEXIST).map(drop).during("symlink")
    }

    /// Moves a directory into the trash, which purges it later.
    pub(crate) async fn move_to_trash(&self, dir: &Node, name: &str) -> Result<()> {
        let trash = self.ensure_trash().await?;
        let entry = self.new_uuid();
        let moved = self.fs.rename((dir, name.as_bytes()), (&trash, entry.as_bytes())).await;
        moved.during(format!("rename {name} to {TRASH}/{entry}"))
    }
}

/// Where a symbolic link leads.
pub(crate) fn link_target(link: &Node) -> &str {
    str::from_utf8(&link.stat.symlink).unwrap_or_default()
}
