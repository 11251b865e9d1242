//! [`Inode`]: what a client caches of a file or directory.

use super::call::{CallId, Handle};
use crate::model::{Key, Node, Values};
use fs_types::client::{InodeStat, OpenFlags};
use fs_types::{Caps, Ino, Layout, Mode, Xattrs};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::SnapId;

/// The one extended attribute. Its value is a number.
pub const XATTR: &str = "user.value";

#[derive(Clone, Copy, Debug, Default)]
pub struct Cap {
    pub id: u64,
    /// What the MDS lets the client have.
    pub issued: Caps,
    /// That, and what it has not confirmed giving up.
    pub implemented: Caps,
    /// What the MDS believes it to want.
    pub wanted: Caps,
    pub seq: u32,
    pub issue_seq: u32,
    /// The session's when it was issued. A cap of an earlier one has expired.
    pub generation: u64,
}

/// The attributes that a flush carries.
#[derive(Clone, Debug, Default)]
pub struct Attributes {
    pub mode: Mode,
    pub size: u64,
    pub xattrs: Xattrs,
    pub xattr_version: u64,
}

impl Attributes {
    pub fn of(stat: &InodeStat) -> Attributes {
        let xattrs = stat.xattrs.clone().unwrap_or_default();
        Attributes { mode: stat.mode, size: stat.size, xattrs, xattr_version: stat.xattr_version }
    }

    /// Those that these caps cover.
    pub fn values(&self, node: Node, mask: Caps) -> Values {
        let number = |bytes: &[u8]| bytes.try_into().map_or(u64::MAX, u64::from_le_bytes);
        let all = [
            (Caps::AUTH_SHARED, Key::Mode(node), self.mode.permissions().into()),
            (Caps::XATTR_SHARED, Key::Xattr(node), self.xattrs.get(XATTR.as_bytes()).map_or(0, number)),
            (Caps::FILE_SHARED.when(self.mode.is_file()), Key::Size(node), self.size),
        ];

        all.into_iter()
            .filter(|(cap, ..)| mask.intersects(*cap))
            .map(|(_, key, value)| (key, value))
            .collect()
    }
}

/// The dirty state of an inode when the client heard of a snapshot.
#[derive(Clone, Debug)]
pub struct CapSnap {
    pub follows: SnapId,
    pub issued: Caps,
    pub dirty: Caps,
    pub attributes: Attributes,
}

/// A flush without an acknowledgment.
#[derive(Clone, Debug)]
pub enum Flush {
    Head(Caps, Vec<CallId>),
    Snapshot(CapSnap),
}

#[derive(Clone, Copy, Debug)]
pub struct NameLease {
    pub until: u64,
    pub seq: u32,
    pub generation: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Dentry {
    /// None for a name that is known to be absent.
    pub target: Option<Handle>,
    pub lease: Option<NameLease>,
    /// The directory's when the MDS last told of the name.
    pub shared_generation: u64,
}

#[derive(Debug, Default)]
pub struct Inode {
    pub node: Node,
    pub version: u64,
    pub attributes: Attributes,
    pub nlink: u32,
    /// It may have lost a name by a request whose reply had no trace.
    pub is_nlink_unknown: bool,
    pub layout: Arc<Layout>,
    pub truncate_seq: u32,
    pub truncate_size: u64,
    pub realm: Ino,
    pub cap: Option<Cap>,
    pub open: Option<OpenFlags>,
    /// When the cap is next checked for what to flush and give up.
    pub check_at: Option<u64>,

    pub max_size: u64,
    pub wanted_max_size: u64,
    pub requested_max_size: u64,
    /// Data is buffered, so `Fb` cannot be given up at once.
    pub has_buffers: bool,

    pub dirty: Caps,
    pub dirty_calls: Vec<CallId>,
    /// By their ids.
    pub flushes: BTreeMap<u64, Flush>,
    /// They wait for the buffered data.
    pub unsent_snaps: Vec<CapSnap>,
    /// They are safe in the head, and wait for the flush of a snapshot.
    pub flushed_calls: Vec<CallId>,
    /// A new MDS has not got the flushes yet.
    pub must_reflush: bool,

    pub names: BTreeMap<u8, Dentry>,
    /// Counts the grants of `Fs`.
    pub shared_generation: u64,
    /// `names` has all that exist.
    pub is_complete: bool,
    /// Counts the events that could make a listing incomplete.
    pub losses: u64,
    /// The number of names, as the MDS last told it.
    pub entries: i64,
}

impl Inode {
    pub fn flushing(&self) -> Caps {
        let bits = |flush: &Flush| if let Flush::Head(dirty, _) = flush { *dirty } else { Caps::NONE };
        self.flushes.values().fold(Caps::NONE, |all, flush| all | bits(flush))
    }

    /// Those without an acknowledgment, oldest first.
    pub fn cap_snaps(&self) -> impl Iterator<Item = &CapSnap> {
        let sent = self
            .flushes
            .values()
            .filter_map(|f| if let Flush::Snapshot(snap) = f { Some(snap) } else { None });
        sent.chain(&self.unsent_snaps)
    }

    pub fn is_clean(&self) -> bool {
        self.dirty.is_empty() && self.flushes.is_empty() && self.unsent_snaps.is_empty() && !self.has_buffers
    }

    pub fn used(&self) -> Caps {
        (Caps::FILE_BUFFER | Caps::FILE_CACHE).when(self.has_buffers)
    }

    pub fn wanted(&self) -> Caps {
        let wanted = self.open.map_or(Caps::NONE, OpenFlags::wanted) | self.used();
        wanted | Caps::FILE_EXCL.when(wanted.contains(Caps::FILE_BUFFER))
    }

    pub fn lose_completeness(&mut self) {
        self.is_complete = false;
        self.losses += 1;
    }

    /// Names that were cached under an earlier `Fs` do not count under a new one.
    pub fn note_issue(&mut self, had: Caps, issued: Caps) {
        if had & Caps::FILE_SHARED != issued & Caps::FILE_SHARED {
            self.shared_generation += u64::from(issued.contains(Caps::FILE_SHARED));
            self.lose_completeness();
        }
    }

    /// Only a newer truncation makes a file smaller.
    pub fn take_size(&mut self, size: u64, truncate_seq: u32, truncate_size: u64) {
        if (truncate_seq, size) > (self.truncate_seq, self.attributes.size) {
            (self.truncate_seq, self.attributes.size) = (truncate_seq, size);
        }
        if truncate_seq == self.truncate_seq {
            self.truncate_size = truncate_size;
        }
    }

    pub fn take_xattrs(&mut self, xattrs: Option<&Xattrs>, version: u64) {
        if let Some(xattrs) = xattrs.filter(|_| version > self.attributes.xattr_version) {
            (self.attributes.xattrs, self.attributes.xattr_version) = (xattrs.clone(), version);
        }
    }

    /// The attributes that these caps cover.
    pub fn values(&self, mask: Caps) -> Values {
        let mut values = self.attributes.values(self.node, mask);
        let has_nlink = mask.contains(Caps::LINK_SHARED) && !self.is_nlink_unknown;
        values.extend(has_nlink.then_some((Key::Links(self.node), self.nlink.into())));
        values
    }
}
