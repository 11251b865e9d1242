//! CephFS's nouns with stock's encodings: inodes, client messages, stored records and journal events.
//!
//! Ring 1. It is apart from `types` and `messages`, so that a change here rebuilds only the file system.
//!
//! - The root has what messages and records share.
//! - [`client`] has the messages between an MDS and its clients, in both directions.
//! - [`stored`] has the objects of the metadata pool, and [`event`] the entries of the journal.
//!
//! Records are written as Ceph 16.2 writes them, and survive a decode and encode unchanged. Inodes and realms
//! also keep the fields of newer releases. Names, paths and xattrs are bytes, not text.
//!
//! Absent: all that only several ranks need, and encodings older than Ceph 10.2.

mod caps;
pub mod client;
pub mod event;
mod frag;
pub mod fuzz;
mod ids;
mod inode;
mod layout;
mod macros;
mod mode;
mod realm;
mod sparse;
mod stats;
pub mod stored;
mod xattrs;

pub use caps::Caps;
pub use frag::{DirFrag, Frag, FragTree, name_hash};
pub use ids::{ClientId, ClientInst, Ino, RequestId};
pub use inode::{
    ClientRange, ClientRanges, INLINE_NONE, Inode, InodeRare, InodeRecord, OldInode, RecordRare,
};
pub use layout::{Extent, Layout};
pub use mode::{FileType, Mode};
pub use realm::{PastParent, Realm, RealmFlags, SnapInfo, SnapdirStat};
pub use sparse::{NewerFields, Sparse};
pub use stats::{Fnode, FragStat, NestStat, Quota};
pub use xattrs::Xattrs;

/// Names with values, both any bytes: the metadata of a session or a snapshot.
pub type Metadata = std::collections::BTreeMap<bytes::Bytes, bytes::Bytes>;
