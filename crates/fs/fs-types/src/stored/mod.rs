//! The objects in which rank 0 keeps a file system.
//!
//! | Object | Holds |
//! |---|---|
//! | `<ino>.<frag>` | a fragment: a [`crate::Fnode`] as header, a [`Dentry`] under each [`dentry_key`] |
//! | `<ino>.00000000.inode` | a [`BaseInode`] |
//! | a file's or directory's first object | its [`Backtrace`], in the xattr `parent` |
//! | `400.00000000` | the [`JournalPointer`] |
//! | `200.*`, `500.*` | a [`JournalHeader`], then entries of [`crate::event::Event`] or [`PurgeItem`] |
//! | `mds0_sessionmap` | a [`SessionMapHeader`], and a [`SessionRecord`] under each client's name |
//! | `mds0_inotable`, `mds_snaptable` | the [`InoTable`] and the [`SnapTable`] |

mod backtrace;
mod dentry;
mod journal;
mod purge;
mod tables;

pub use backtrace::{Backpointer, Backtrace};
pub use dentry::{BaseInode, Dentry, Linkage, dentry_key, parse_dentry_key};
pub use journal::{JournalHeader, JournalPointer, StreamFormat, read_entry, write_entry};
pub use purge::{PurgeAction, PurgeItem};
pub use tables::{
    FreeInos, InoTable, PendingChange, SessionMapHeader, SessionRecord, SnapMutation, SnapState, SnapTable,
};

/// What base inodes and journal headers begin with.
pub const MAGIC: &str = "ceph fs volume v011";
