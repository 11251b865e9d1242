//! Rights: what a client's key allows by file system, network, path and user (stock's
//! `MDSAuthCaps::is_capable`).
//!
//! Clients check permission bits themselves. The MDS repeats that check only for a grant that names a `uid`.

use crate::state::State;
use cephx::caps::MdsGrant;
use fs_types::client::{CapAuth, CapMatch, MClientCaps};
use fs_types::{Caps, ClientId, Ino, Inode, Mode};
use mds_store::Store;
use std::cell::LazyCell;

/// The user on whose behalf a client acts.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub uid: u32,
    pub gid: u32,
    pub groups: &'a [u64],
}

impl Caller<'_> {
    fn is_in(&self, gid: u32) -> bool {
        self.gid == gid || self.groups.contains(&gid.into())
    }
}

/// What is to be done with an inode. [`Access::NONE`] needs only a grant for its path.
#[derive(Clone, Copy)]
pub(crate) struct Access {
    pub read: bool,
    pub write: bool,
    /// Setting a layout or quota: the flag `p`.
    pub policy: bool,
    /// Taking or removing a snapshot: the flag `s`.
    pub snapshot: bool,
    /// Writing although the metadata pool is full.
    pub when_full: bool,
    /// A change that only the owner may make, whatever the mode says.
    pub as_owner: bool,
    /// A change of owner.
    pub new_uid: Option<u32>,
    /// A change of group.
    pub new_gid: Option<u32>,
}

impl Access {
    pub const NONE: Access = Access {
        read: false,
        write: false,
        policy: false,
        snapshot: false,
        when_full: false,
        as_owner: false,
        new_uid: None,
        new_gid: None,
    };
    pub const READ: Access = Access { read: true, ..Access::NONE };
    pub const WRITE: Access = Access { write: true, ..Access::NONE };
    pub const POLICY: Access = Access { policy: true, ..Access::WRITE };
    pub const SNAPSHOT: Access = Access { snapshot: true, ..Access::WRITE };

    fn fits_flags(&self, grant: &MdsGrant) -> bool {
        let flags = [
            (self.read, grant.read),
            (self.write, grant.write),
            (self.policy, grant.set_vxattr),
            (self.snapshot, grant.snapshot),
            (self.when_full, false),
        ];
        grant.all || flags.iter().all(|(needed, granted)| !needed || *granted)
    }

    fn fits_user(&self, grant: &MdsGrant, caller: Caller, inode: &Inode) -> bool {
        if grant.root_squash && self.write && (caller.uid == 0 || caller.gid == 0) {
            return false;
        }
        let Some(uid) = grant.uid else { return true };

        // Only the groups that the grant lists count, whatever the client claims.
        let is_member = |gid| grant.gids.contains(&gid) && caller.is_in(gid);
        let owns = inode.uid == uid;
        let shift = match (owns, is_member(inode.gid)) {
            (true, _) => 6,
            (false, true) => 3,
            (false, false) => 0,
        };

        let needed = u32::from(self.read) << 2 | u32::from(self.write) << 1;
        caller.uid == uid
            && (grant.gids.is_empty() || grant.gids.iter().any(|gid| caller.is_in(*gid)))
            && self.new_uid.is_none_or(|new| owns && new == uid)
            && self.new_gid.is_none_or(|new| owns && is_member(new))
            && if self.as_owner { owns } else { inode.mode.permissions() >> shift & needed == needed }
    }
}

/// Can the user of a grant write to the inode, if need be after a chmod of its own?
fn user_can_write(grant: &MdsGrant, inode: &Inode) -> bool {
    let bit = if grant.gids.contains(&inode.gid) { 0o020 } else { 0o002 };
    grant.uid.is_none_or(|uid| uid == inode.uid || inode.mode.permissions() & bit != 0)
}

/// Any writer may clear the set-id bits, as a write does. Other changes of a mode are for the owner.
pub(crate) fn is_chmod(old: Mode, new: Mode) -> bool {
    let cleared_set_id = old.permissions() & (Mode::SETUID | Mode::SETGID);
    (old.permissions() ^ new.permissions()) & !cleared_set_id != 0
}

/// The path by which rights apply. For an unlinked inode it is the last that it had.
fn path_for_rights(store: &Store, ino: Ino) -> Vec<u8> {
    match store.node(ino) {
        Some(node) if node.is_stray() => node.inode().rare.stray_prior_path.to_vec(),
        _ => store.path(ino),
    }
}

/// `/foo` covers `/foo/bar`, but not `/food`.
fn covers(grant: &MdsGrant, path: &[u8]) -> bool {
    let rest =
        path.strip_prefix(b"/").and_then(|p| p.strip_prefix(grant.path.trim_end_matches('/').as_bytes()));
    rest.is_some_and(|rest| rest.first().is_none_or(|next| *next == b'/'))
}

/// True for a grant under which some users may write and others may not.
fn depends_on_user(grant: &MdsGrant) -> bool {
    grant.root_squash || grant.uid.is_some()
}

impl State {
    /// The grants of `client` that hold in this file system and at its address.
    fn grants(&self, client: ClientId) -> impl Iterator<Item = &MdsGrant> {
        let rights = self.sessions.get(client).and_then(|session| session.rights());
        rights.into_iter().flat_map(move |(cap, addr)| {
            cap.grants.iter().filter(move |grant| {
                (matches!(grant.fs_name.as_str(), "" | "*") || grant.fs_name == self.mdsmap.fs_name)
                    && grant.network.as_ref().is_none_or(|network| network.contains(addr))
            })
        })
    }

    /// Does a grant of `client` for the path of `ino` pass `test`?
    fn has_grant(&self, client: ClientId, ino: Ino, test: impl Fn(&MdsGrant) -> bool) -> bool {
        let path = LazyCell::new(|| path_for_rights(&self.store, ino));
        self.grants(client).any(|grant| test(grant) && (grant.path.is_empty() || covers(grant, &path)))
    }

    /// `caps` without the exclusive bits, if the client's right to write depends on the user.
    ///
    /// Under those bits it would change owner, mode, times and xattrs by itself. Its flush does not say for
    /// which user (Linux always names root), and cannot be refused with an error. Without them it sends
    /// requests.
    pub(crate) fn within_rights(&self, client: ClientId, ino: Ino, caps: Caps) -> Caps {
        let for_anybody = |grant: &MdsGrant| Access::WRITE.fits_flags(grant) && !depends_on_user(grant);
        let is_restricted = caps.intersects(Caps::ANY_EXCL)
            && self.grants(client).any(depends_on_user)
            && !self.has_grant(client, ino, for_anybody);
        caps - Caps::ANY_EXCL.when(is_restricted)
    }

    /// The grants by which a client enforces `root_squash` itself: Linux opens a cached file without a
    /// request.
    ///
    /// The last grant that matches decides there, and any grant here. So those that allow more come later,
    /// and those that allow no writing are left out.
    pub(crate) fn cap_auths(&self, client: ClientId) -> Vec<CapAuth> {
        if !self.grants(client).any(|grant| grant.root_squash) {
            return Vec::new();
        }

        let writers = self.grants(client).filter(|grant| Access::WRITE.fits_flags(grant));
        let mut auths: Vec<CapAuth> = writers
            .map(|grant| CapAuth {
                scope: CapMatch {
                    uid: grant.uid.map_or(-1, i64::from),
                    gids: grant.gids.clone(),
                    path: grant.path.trim_end_matches('/').to_owned(),
                    fs_name: String::new(),
                    root_squash: grant.root_squash,
                },
                readable: true,
                writeable: true,
            })
            .collect();
        auths.sort_by_key(|auth| !auth.scope.root_squash);
        auths
    }

    /// May the caller do this with `inode`? The path is that of `at`: the inode itself, or for a snapshot's
    /// version the directory through whose `.snap` it was reached.
    pub(crate) fn may(
        &self,
        client: ClientId,
        caller: Caller,
        at: Ino,
        inode: &Inode,
        access: Access,
    ) -> bool {
        self.has_grant(client, at, |grant| access.fits_flags(grant) && access.fits_user(grant, caller, inode))
    }

    /// May any user of this client read the inode?
    pub(crate) fn may_read(&self, client: ClientId, ino: Ino) -> bool {
        self.has_grant(client, ino, |grant| Access::READ.fits_flags(grant))
    }

    /// May it get write caps without a request? Messages about caps name no user, so the grant's own counts.
    pub(crate) fn may_write(&self, client: ClientId, ino: Ino) -> bool {
        let Some(inode) = self.store.node(ino).map(|node| node.inode()) else { return false };
        self.has_grant(client, ino, |grant| Access::WRITE.fits_flags(grant) && user_can_write(grant, inode))
    }

    /// May the client store the changes that it made under its caps?
    pub(crate) fn may_flush(&self, client: ClientId, ino: Ino, flush: &MClientCaps) -> bool {
        let Some(inode) = self.store.node(ino).map(|node| node.inode()) else { return false };
        // A file that was made read-only while it was open can still be written.
        let is_writer = inode.client_ranges.get(client).is_some() && !flush.dirty.contains(Caps::XATTR_EXCL);
        let keeps_auth = !flush.dirty.contains(Caps::AUTH_EXCL)
            || ((flush.uid, flush.gid) == (inode.uid, inode.gid) && !is_chmod(inode.mode, flush.mode));
        self.has_grant(client, ino, |grant| {
            let keeps_group = flush.gid == inode.gid || grant.gids.contains(&flush.gid);
            let as_owner = |uid| (inode.uid, flush.uid) == (uid, uid) && keeps_group;
            Access::WRITE.fits_flags(grant)
                && (is_writer || user_can_write(grant, inode))
                && (keeps_auth || grant.uid.is_none_or(as_owner))
        })
    }
}
