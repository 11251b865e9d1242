//! What a reply tells of inodes and names, with the caps and leases that come with it.

use crate::blocked::Blocked;
use crate::caps::{Cap, LEASE_TIME};
use crate::context::{Context, Reply};
use crate::undurable::Subject;
use fs_types::client::{
    DentryTrace, DirStat, InodeStat, Lease, LeaseMask, ListingWriter, MClientReply, Trace,
};
use fs_types::{Caps, FileType, Frag, Ino, Inode, InodeRecord, Mode};
use mds_store::Entry;
use types::SnapId;

/// A fragment is on the rank of its directory.
pub(crate) const AUTH_OF_PARENT: i32 = -1;

/// What holds for all names of one reply to readdir.
pub(crate) struct ListedDir {
    dir: Ino,
    snap: SnapId,
    realm: Ino,
    /// How many more caps the client may get.
    new_caps: usize,
    gives_leases: bool,
}

/// The global realm has no inode. Stock shows it as an empty directory to clients that look its number up.
fn global_realm_stat() -> InodeStat {
    let mode = Mode::new(FileType::Dir, 0o755);
    let inode = Inode { ino: Ino::GLOBAL_REALM, mode, nlink: 1, version: 1, ..Inode::default() };
    InodeStat::new(&InodeRecord::default(), &inode, SnapId::HEAD)
}

impl Context<'_> {
    /// An inode without a cap, with all its xattrs.
    #[inline(always)]
    pub fn stat(&mut self, ino: Ino, snap: SnapId) -> Option<InodeStat> {
        self.show(Subject::Inode(ino));

        // A client judges a quota by the usage in the last reply.
        if self.state.store.node(ino).is_some_and(|node| node.inode().rare.quota.is_set()) {
            self.state.store.propagate_stats();
        }

        let version = self.state.store.version(ino, snap)?;
        let mut stat = InodeStat::new(version.record, version.inode, snap);

        // Clients take the fields of an odd version even if they know that version. What we send is always
        // the newest, also where a change did not raise the version.
        stat.version |= 1;
        (stat.xattrs, stat.xattr_version) = (Some(version.xattrs.clone()), version.inode.xattr_version);

        if snap != SnapId::HEAD {
            stat.cap.caps = self.state.snapshot_caps(ino, stat.mode);
            if let Some(info) = self.state.store.snap_table().snaps.get(&snap) {
                stat.snap_btime = info.stamp;
            }
            // Its creator's notes are not in the table, but in the realm of its directory.
            let realm = self.state.store.node(ino).and_then(|node| node.realm());
            if let Some(info) = realm.and_then(|realm| realm.snaps.get(&snap)) {
                stat.snap_metadata = info.metadata.clone();
            }
        }

        Some(stat)
    }

    /// An inode with a cap. A client can only take a new cap in `realm`, which the reply describes.
    // Inlined, since each return would copy the large result.
    #[inline(always)]
    fn stat_with_cap(&mut self, ino: Ino, snap: SnapId, realm: Ino, may_add: bool) -> Option<InodeStat> {
        if snap != SnapId::HEAD {
            return self.stat(ino, snap);
        }

        let own_realm = self.state.store.realm_of(ino);
        let gets_cap = own_realm == realm && (may_add || self.state.caps.get(ino, self.client).is_some());
        let cap = if gets_cap { self.state.issue_in_reply(ino, self.client) } else { None };
        let mut stat = self.stat(ino, snap)?;

        // Also without a cap in the reply, Linux takes this for one that it has.
        stat.max_size = self.state.range(ino, self.client);
        if let Some(Cap { id, seq, wanted, granted, .. }) = cap {
            (stat.cap.cap_id, stat.cap.seq, stat.cap.realm) = (id, seq, own_realm);
            (stat.cap.caps, stat.cap.wanted) = (granted, wanted);
            if stat.mode.is_dir() && granted.contains(Caps::FILE_SHARED) {
                self.show(Subject::Listing(ino));
            }
        }

        Some(stat)
    }

    fn granted(&self, ino: Ino) -> Caps {
        self.state.caps.get(ino, self.client).map_or(Caps::NONE, |cap| cap.granted)
    }

    /// Grants `Fs` with a listing, also in a busy directory. libcephfs keeps a listing until that bit comes
    /// or goes, even if it never had it, and aborts when the next one differs.
    pub fn grant_listing(&mut self, dir: Ino) -> Result<(), Blocked> {
        // The change that the bit is being revoked for goes first, or readers could starve it.
        if self.state.caps.on(dir).any(|(_, cap)| cap.revoking().contains(Caps::FILE_SHARED)) {
            return Err(Blocked::Caps(dir));
        }

        self.state.add_cap(dir, self.client);
        let caps = self.granted(dir) | Caps::FILE_SHARED;
        self.state.caps.issue((dir, self.client), caps, 0, true, self.state.now);
        Ok(())
    }

    /// False when the directory's `Fs` covers its names, or a request waits to change one.
    fn is_lease_useful(&self, dir: Ino, snap: SnapId) -> bool {
        snap == SnapId::HEAD
            && !self.granted(dir).contains(Caps::FILE_SHARED)
            && !self.state.claims.contains_key(&dir)
    }

    /// The lease on a name that exists.
    fn lease(&mut self, dir: Ino, name: &[u8], entry: &Entry, is_useful: bool) -> Lease {
        let seq =
            is_useful.then(|| self.state.leases.grant(dir, name, self.client, self.state.now)).flatten();
        Lease {
            mask: LeaseMask::VALID.when(seq.is_some()),
            duration_ms: seq.map_or(0, |_| LEASE_TIME.as_millis() as u32),
            seq: seq.unwrap_or(0),
            alternate_name: entry.alternate_name.clone(),
        }
    }

    pub fn begin_listing(&self, dir: Ino, snap: SnapId) -> ListedDir {
        let realm = self.state.store.realm_of(dir);
        let new_caps = self.state.caps_allowance(self.client);
        ListedDir { dir, snap, realm, new_caps, gives_leases: self.is_lease_useful(dir, snap) }
    }

    /// Adds a name to a listing.
    pub fn dir_entry(
        &mut self,
        listed: &mut ListedDir,
        name: &[u8],
        entry: &Entry,
        listing: &mut ListingWriter,
    ) {
        let caps_before = self.state.caps.len();
        if let Some(stat) = &self.stat_with_cap(entry.ino, listed.snap, listed.realm, listed.new_caps > 0) {
            listing.push(name, &self.lease(listed.dir, name, entry, listed.gives_leases), stat);
        }
        listed.new_caps -= usize::from(self.state.caps.len() > caps_before);
    }

    /// Puts the trace of a handler's reply into the message.
    pub fn fill_trace(&mut self, reply: &Reply, message: &mut MClientReply) {
        let Some(subject) = reply.target.or(reply.dentry.as_ref().map(|(dir, _)| *dir)) else { return };
        if subject == Ino::GLOBAL_REALM {
            return message
                .set_trace(&Trace { dentry: None, target: Some(global_realm_stat()) }, self.features);
        }

        let snap = reply.snap;
        let realm = self.state.store.realm_of(subject);
        let mut trace = Trace::default();
        if let Some((dir, name)) = &reply.dentry {
            self.show(Subject::name(*dir, name));
            let before = self.granted(*dir);

            // The client holds on to the directory during its request, and so knows the realm of that cap.
            let known_realm = if before.is_empty() { realm } else { self.state.store.realm_of(*dir) };
            let Some(mut stat) = self.stat_with_cap(*dir, snap, known_realm, true) else { return };
            if before.contains(Caps::XATTR_SHARED) && snap == SnapId::HEAD {
                (stat.xattrs, stat.xattr_version) = (None, 0);
            }

            let is_split = !stat.frag_tree.splits().is_empty();
            let frag = if is_split {
                stat.frag_tree.leaf(self.state.store.name_hash(*dir, name))
            } else {
                Frag::ROOT
            };

            let entry = reply.target.and_then(|_| self.state.store.peek(*dir, name, snap));
            let lease = entry
                .map(|entry| self.lease(*dir, name, &entry, self.is_lease_useful(*dir, snap)))
                .unwrap_or_default();
            let dir_stat = DirStat { frag, auth: AUTH_OF_PARENT };
            trace.dentry = Some(DentryTrace { dir: stat, dir_stat, name: name.clone(), lease });
        }

        trace.target = reply.target.and_then(|ino| self.stat_with_cap(ino, snap, realm, true));
        message.set_trace(&trace, self.features);
        message.snap_trace = self.state.snap_trace(realm, self.client);
    }
}
