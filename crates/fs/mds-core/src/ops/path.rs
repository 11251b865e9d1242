//! What all handlers begin with: from a request's path to inodes, and the checks of rights and free space.

use crate::access::{Access, Caller};
use crate::blocked::Stop;
use crate::context::{Context, Reply};
use crate::realms;
use bytes::Bytes;
use fs_types::client::{FilePath, MClientRequest, RequestFlags};
use fs_types::{Ino, Inode};
use mds_store::{Entry, Node, Txn};
use types::{Errno, PoolId, SnapId, Utime};

/// The longest name in a directory.
const NAME_MAX: usize = 255;

/// Ends a handler with `errno` if `refused`.
pub(super) fn refuse_if(refused: bool, errno: Errno) -> Result<(), Stop> {
    if refused { Err(errno.into()) } else { Ok(()) }
}

/// Notes a change of an inode.
pub(super) fn touch(inode: &mut Inode, stamp: Utime) -> &mut Inode {
    inode.ctime = stamp;
    inode.change_attr = inode.change_attr.wrapping_add(1);
    inode
}

/// Where a path leads.
pub(super) struct Resolved {
    /// `None` when only the last name is missing.
    pub target: Option<Ino>,
    pub snap: SnapId,
    /// The last name with its directory, unless the path has none or ends at a snapshot.
    pub dentry: Option<(Ino, Bytes)>,
    /// The inode at which the path begins.
    base: Ino,
}

/// A name that a request adds, removes or replaces.
pub(super) struct Name {
    pub dir: Ino,
    pub name: Bytes,
    pub entry: Option<Entry>,
}

impl Name {
    /// The reply that shows this name with what it now leads to.
    pub fn reply(self, target: Option<Ino>) -> Reply {
        Reply { dentry: Some((self.dir, self.name)), target, ..Reply::default() }
    }
}

impl Context<'_> {
    /// An inode that this run of the handler has found.
    pub(super) fn node(&self, ino: Ino) -> Result<&Node, Stop> {
        self.state.store.node(ino).ok_or(Errno::ESTALE.into())
    }

    /// The handler's second phase: all its changes, as one event of the journal.
    pub(super) fn commit<R>(&mut self, request: &MClientRequest, change: impl FnOnce(&mut Txn) -> R) -> R {
        let mut txn = self.begin(request);
        let result = change(&mut txn);
        txn.commit();
        result
    }

    /// An inode's attributes in a snapshot, or at the head.
    pub(super) fn inode_at(&self, ino: Ino, snap: SnapId) -> Result<&Inode, Stop> {
        self.state.store.version(ino, snap).map(|version| version.inode).ok_or(Errno::ESTALE.into())
    }

    /// Brings an inode that a client names by its number into the cache.
    pub(super) fn load(&mut self, ino: Ino) -> Result<(), Stop> {
        let reserved = ino.is_private() || matches!(ino, Ino::NONE | Ino::GLOBAL_REALM);
        refuse_if(reserved || !self.state.store.load_inode(ino)?, Errno::ESTALE)
    }

    /// A snapshot can keep a removed file's inode, but its present data goes with the last cap.
    pub(super) fn check_not_purged(&self, ino: Ino) -> Result<(), Stop> {
        let inode = self.node(ino)?.inode();
        refuse_if(inode.mode.is_file() && inode.nlink == 0 && !self.state.caps.any(ino), Errno::ESTALE)
    }

    /// Remembers a link to a stray, so that the stray can move there.
    pub(super) fn note_link(&mut self, dir: Ino, name: &[u8], entry: &Entry) {
        if entry.remote && self.state.store.node(entry.ino).is_some_and(|node| node.is_stray()) {
            self.state.namespace.surviving_names.insert(entry.ino, (dir, Bytes::copy_from_slice(name)));
        }
    }

    fn find(&mut self, dir: Ino, name: &[u8], snap: SnapId) -> Result<Option<Entry>, Stop> {
        refuse_if(!self.inode_at(dir, snap)?.mode.is_dir(), Errno::ENOTDIR)?;
        let entry = self.state.store.lookup(dir, name, snap)?;
        self.read_name(dir, name);
        if let (Some(entry), SnapId::HEAD) = (&entry, snap) {
            self.note_link(dir, name, entry);
        }

        Ok(entry)
    }

    /// Follows a path. Symbolic links and `..` are the client's business.
    pub(super) fn resolve(&mut self, path: &FilePath) -> Result<Resolved, Stop> {
        let base = path.ino;
        self.load(base)?;

        // Nothing is purged before the replays, and their clients may have dropped their caps since.
        if !self.replay {
            self.check_not_purged(base)?;
        }

        let mut found = Resolved { target: Some(base), snap: SnapId::HEAD, dentry: None, base };
        let mut names = path.components().peekable();
        if names.next_if(|name| name.is_empty()).is_some()
            && let Some(name) = names.next()
        {
            refuse_if(!self.node(base)?.inode().mode.is_dir(), Errno::ENOTDIR)?;
            found.snap = realms::find_snapshot(&self.state.store, base, name).ok_or(Errno::ENOENT)?;
        }

        for name in names {
            refuse_if(name.is_empty(), Errno::EINVAL)?;
            let dir = found.target.ok_or(Errno::ENOENT)?;
            found.target = self.find(dir, name, found.snap)?.map(|entry| entry.ino);
            found.dentry = Some((dir, path.path.slice_ref(name)));
        }

        Ok(found)
    }

    /// The inode that a request changes, if the caller may.
    pub(super) fn resolve_head(&mut self, request: &MClientRequest, access: Access) -> Result<Ino, Stop> {
        let found = self.resolve(&request.path)?;
        let ino = found.target.ok_or(Errno::ENOENT)?;
        refuse_if(found.snap != SnapId::HEAD, Errno::EROFS)?;
        self.check(request, ino, access)?;
        Ok(ino)
    }

    /// The name that a request changes, if the caller may write to its directory.
    pub(super) fn resolve_name(&mut self, request: &MClientRequest, path: &FilePath) -> Result<Name, Stop> {
        let found = self.resolve(path)?;
        self.last_name(request, found)
    }

    /// The same for a path that is resolved.
    pub(super) fn last_name(&self, request: &MClientRequest, found: Resolved) -> Result<Name, Stop> {
        refuse_if(found.snap != SnapId::HEAD, Errno::EROFS)?;
        let (dir, name) = found.dentry.ok_or(Errno::EINVAL)?;
        self.check(request, dir, Access::WRITE)?;
        refuse_if(self.node(dir)?.is_stray(), Errno::ENOENT)?;
        Ok(Name { entry: self.state.store.peek(dir, &name, SnapId::HEAD), dir, name })
    }

    /// Checks that a name may be added.
    pub(super) fn check_new_name(&self, request: &MClientRequest, new: &Name) -> Result<(), Stop> {
        let limits = &self.state.settings;
        refuse_if(new.entry.is_some() || matches!(&new.name[..], b"." | b".."), Errno::EEXIST)?;
        refuse_if(new.name.contains(&0), Errno::EINVAL)?;

        let too_long =
            new.name.len() > NAME_MAX || request.alternate_name.len() as u64 > limits.alternate_name_max;
        refuse_if(too_long, Errno::ENAMETOOLONG)?;
        self.check_pool_space(request, new.dir)?;

        let entries = self.node(new.dir)?.inode().dirstat.entries().unsigned_abs();
        let is_full = (limits.dir_max_entries != 0 && entries >= limits.dir_max_entries)
            || self.state.store.fragment_len(new.dir, &new.name) >= limits.fragment_size_max;
        refuse_if(is_full && !self.replay, Errno::ENOSPC)
    }

    /// Refuses a change that takes space while the metadata pool is full. Removals never call this.
    pub(super) fn check_pool_space(&self, request: &MClientRequest, ino: Ino) -> Result<(), Stop> {
        let pool = self.state.osdmap.pool(PoolId(self.state.mdsmap.metadata_pool));
        let is_full = !self.replay && pool.is_some_and(|pool| pool.has_flag(types::pool::flag::FULL));
        let exempt = Access { when_full: true, ..Access::NONE };
        refuse_if(is_full && self.check(request, ino, exempt).is_err(), Errno::ENOSPC)
    }

    /// Checks the caller's rights to an inode.
    pub(super) fn check(&self, request: &MClientRequest, ino: Ino, access: Access) -> Result<(), Stop> {
        self.check_at(request, ino, self.node(ino)?.inode(), access)
    }

    /// Checks them for a version of an inode, by the path of `at`.
    pub(super) fn check_at(
        &self,
        request: &MClientRequest,
        at: Ino,
        inode: &Inode,
        access: Access,
    ) -> Result<(), Stop> {
        let caller =
            Caller { uid: request.caller_uid, gid: request.caller_gid, groups: &request.caller_gids };
        refuse_if(!self.state.may(self.client, caller, at, inode, access), Errno::EACCES)
    }

    /// The inode at the end of a path, if the caller may do this with it.
    pub(super) fn checked(
        &self,
        request: &MClientRequest,
        found: &Resolved,
        access: Access,
    ) -> Result<Ino, Stop> {
        let ino = found.target.ok_or(Errno::ENOENT)?;
        let at = if found.snap == SnapId::HEAD { ino } else { found.base };
        self.check_at(request, at, self.inode_at(ino, found.snap)?, access)?;
        Ok(ino)
    }

    /// The reply for a path whose last name is missing. A client that asks may cache the absence.
    pub(super) fn absent(&mut self, request: &MClientRequest, found: Resolved) -> Result<Reply, Stop> {
        let cacheable = found.snap == SnapId::HEAD && request.flags.contains(RequestFlags::WANT_DENTRY);
        let dentry =
            found.dentry.filter(|(dir, _)| cacheable && self.check(request, *dir, Access::NONE).is_ok());
        self.acquire()?;
        Ok(Reply { error: Some(Errno::ENOENT), dentry, ..Reply::default() })
    }
}
