//! [`Backtrace`]: the only way from an inode's number to its path.

use crate::ids::Ino;
use crate::macros::record;
use bytes::Bytes;
use types::PoolId;

record! {
    /// One step up from an inode (`inode_backpointer_t`).
    Backpointer = "inode_backpointer_t", 2/2 {
        /// The directory that holds it.
        dir: Ino,
        /// Its name there.
        name: Bytes,
        /// Its version then.
        version: u64,
    }

    /// An inode's path when it was last written (`inode_backtrace_t`). A parent may have moved since.
    Backtrace = "inode_backtrace_t", 5/4 {
        ino: Ino,
        /// Its own name first, then those of the directories above.
        ancestors: Vec<Backpointer>,
        /// The pool of its objects. A backtrace in another pool is out of date.
        pool: PoolId = since 5,
        /// Its former pools.
        old_pools: Vec<PoolId> = since 5,
    }
}

impl Backtrace {
    /// The xattr that holds it.
    pub const XATTR: &'static str = "parent";
    /// The xattr beside it that holds the inode's layout, for `cephfs-data-scan`.
    pub const LAYOUT_XATTR: &'static str = "layout";
}
