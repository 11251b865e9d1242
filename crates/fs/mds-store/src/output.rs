//! What comes out of a store: [`Output`], and the numbers and errors in it.

use crate::damage::Damage;
use denc::DencError;
use fs_types::{Ino, Inode};
use rados_core::{Ask, AskId};
use std::collections::BTreeMap;
use types::{Errno, PoolId, SnapId, Utime};

/// The number of an event in the journal. It continues stock's count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seq(pub u64);

impl Seq {
    /// Before every event, so always durable.
    pub const NONE: Seq = Seq(0);

    pub(crate) fn next(self) -> Seq {
        Seq(self.0.saturating_add(1))
    }
}

/// A load in progress. [`Output::Ready`] ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait(pub(crate) u64);

/// Why the cache has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Miss {
    /// Ask again when this load has ended.
    Wait(Wait),
    /// What is stored cannot be read. The table of damage names it.
    Damaged,
}

/// A request or a notice of a store.
#[derive(Clone, Debug)]
pub enum Output {
    /// A request for RADOS. Requests on one object must keep their order.
    Rados(AskId, Ask),
    /// The file system is created or its journal replayed, and may be changed from now on.
    Opened,
    /// A load has ended.
    Ready(Wait),
    /// All events up to this one survive a crash.
    Durable(Seq),
    /// The store is no longer congested.
    Uncongested,
    /// A file's objects are cut, and the end of its truncation is journaled.
    Truncated(Ino),
    /// What a file's objects say of it.
    Probed {
        ino: Ino,
        /// For the head, and for those snapshots of the inode's present version that may differ from it.
        versions: BTreeMap<SnapId, ProbeResult>,
    },
    /// The scan of the stray directories found this inode. It stays cached until the next step.
    Stray(Ino),
    /// The recursive statistics of a directory with a quota have changed.
    QuotaUsage(Ino),
    /// The monitors should remove these snapshots from the pools. Repeated until they have.
    RemoveSnaps(BTreeMap<PoolId, Vec<SnapId>>),
    /// All that was in the journal when its trimming was requested is written back to its objects.
    Trimmed,
    /// A new entry in the table of damage.
    Damage(Damage),
    /// The store has corrected a table by itself. The text is for the cluster log.
    Repaired(String),
    /// The store has stopped for good.
    Failed(Failure),
}

/// A file's size and time, as its objects have them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProbeResult {
    /// The end of its last byte; 0 without objects.
    pub size: u64,
    /// The last write to any of them.
    pub mtime: Utime,
}

impl ProbeResult {
    /// True when it shows a write that the inode does not record.
    pub fn exceeds(&self, inode: &Inode) -> bool {
        self.size > inode.size || self.mtime > inode.mtime
    }
}

/// Why a store stops.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// This daemon is on the blocklist: another one has the rank.
    #[error("this daemon is blocklisted")]
    Fenced,
    /// The file system is sound, but has something that only stock's MDS can hold. Nothing was written.
    #[error("{0}")]
    Unsupported(String),
    /// The journal or a table cannot be read.
    #[error("{0}")]
    Damaged(String),
    /// An OSD refused a request.
    #[error("object {object}: {errno}")]
    Io {
        /// The object's name.
        object: String,
        /// The OSD's answer.
        errno: Errno,
    },
}

impl Failure {
    /// Tells a format that is too old or too new from broken bytes.
    pub(crate) fn undecodable(what: impl std::fmt::Display, error: DencError) -> Failure {
        match error {
            DencError::Incompatible { .. } | DencError::TooOld { .. } => {
                Failure::Unsupported(format!("{what} has a format of another release: {error}"))
            }
            _ => Failure::Damaged(format!("{what} is damaged: {error}")),
        }
    }
}

/// The sizes of a store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Bytes in the cache, with those that its owner added.
    pub cache_bytes: u64,
    /// Cached inodes.
    pub inodes: u64,
    /// Cached fragments of directories.
    pub directories: u64,
    /// Cached names.
    pub dentries: u64,
    /// Segments in the journal.
    pub segments: u64,
    /// Events in the journal.
    pub events: u64,
    /// Events that were replayed.
    pub replayed_events: u64,
    /// Inodes in the stray directories.
    pub strays: u64,
    /// About how many inodes wait in the purge queue.
    pub purge_backlog: u64,
}
