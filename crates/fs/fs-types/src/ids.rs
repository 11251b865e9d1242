//! Numbers of inodes, clients and requests, and the names of the objects that follow from an inode's number.

use crate::macros::{number, record};
use std::fmt;
use types::{EntityAddr, EntityName};

number! {
    /// An inode's number (`inodeno_t`). 0 means none. The reserved numbers here are those of rank 0.
    #[derive(PartialOrd, Ord)]
    Ino(u64)
}

impl Ino {
    /// No inode.
    pub const NONE: Ino = Ino(0);
    /// The root directory.
    pub const ROOT: Ino = Ino(1);
    /// The realm that has every snapshot. Inodes with several links belong to it.
    pub const GLOBAL_REALM: Ino = Ino(3);
    /// The directory into which `cephfs-data-scan` links what has no path.
    pub const LOST_AND_FOUND: Ino = Ino(4);
    /// The rank's own directory, `~mds0`, which holds the stray directories.
    pub const MDS_DIR: Ino = Ino(0x100);
    pub const JOURNAL: Ino = Ino(0x200);
    /// The journal's other location, used while it is rewritten.
    pub const JOURNAL_BACKUP: Ino = Ino(0x300);
    /// The object that says which of the two is the journal.
    pub const JOURNAL_POINTER: Ino = Ino(0x400);
    pub const PURGE_QUEUE: Ino = Ino(0x500);
    /// The first number that the rank hands out. It owns as many as this one.
    pub const FIRST_ALLOCATED: Ino = Ino(1 << 40);
    /// Number of stray directories.
    pub const STRAY_DIRS: u64 = 10;

    const FIRST_STRAY_DIR: u64 = 0x600;
    const PRIVATE: std::ops::Range<u64> = 0x100..Self::FIRST_STRAY_DIR + 0x100 * Self::STRAY_DIRS;

    /// The stray directory with this index, counted modulo their number.
    pub const fn stray_dir(index: u64) -> Ino {
        Ino(Self::FIRST_STRAY_DIR + index % Self::STRAY_DIRS)
    }

    /// True for a directory that holds unlinked inodes.
    pub const fn is_stray_dir(self) -> bool {
        self.0.wrapping_sub(Self::FIRST_STRAY_DIR) < Self::STRAY_DIRS
    }

    /// True for an inode that no directory holds.
    pub const fn is_base(self) -> bool {
        matches!(self, Ino::ROOT | Ino::GLOBAL_REALM | Ino::MDS_DIR)
    }

    /// True for a number that belongs to some rank, and that no client may name.
    pub fn is_private(self) -> bool {
        Self::PRIVATE.contains(&self.0)
    }

    /// The name of a file's object with this index.
    pub fn object(self, index: u64) -> String {
        format!("{:x}.{index:08x}", self.0)
    }

    /// The name of the object that holds a base inode.
    pub fn base_object(self) -> String {
        self.object(0) + ".inode"
    }
}

impl fmt::Display for Ino {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

impl fmt::Debug for Ino {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

number! {
    /// A client's global id (`client_t`).
    #[derive(PartialOrd, Ord)]
    ClientId(u64)
}

impl ClientId {
    /// The client with this name.
    pub const fn of(name: EntityName) -> ClientId {
        ClientId(name.num as u64)
    }

    /// Its name: `client.4123`.
    pub const fn name(self) -> EntityName {
        EntityName::client(self.0)
    }
}

impl fmt::Display for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client.{}", self.0)
    }
}

impl fmt::Debug for ClientId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

record! {
    /// A request's id, unique in the cluster (`metareqid_t`).
    #[derive(Copy, PartialOrd, Ord)]
    RequestId {
        /// Who sent it.
        name: EntityName,
        /// Its number there.
        tid: u64,
    }

    /// A client with its address (`entity_inst_t`).
    ClientInst {
        name: EntityName,
        /// Its address, as a blocklist entry names it.
        addr: EntityAddr,
    }
}

impl RequestId {
    /// The id of a client's request.
    pub const fn new(client: ClientId, tid: u64) -> RequestId {
        RequestId { name: client.name(), tid }
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.tid)
    }
}
