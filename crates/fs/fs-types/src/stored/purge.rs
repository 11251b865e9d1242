//! [`PurgeItem`]: an entry of the queue of objects to remove.

use crate::frag::FragTree;
use crate::ids::Ino;
use crate::layout::Layout;
use crate::macros::{codes, record};
use types::{PoolId, SnapContext, Utime};

codes! {
    /// What is to be removed.
    PurgeAction(u8) {
        /// Nothing: a repair tool blanked the entry.
        None = 0,
        /// A file's objects and backtraces.
        PurgeFile = 1,
        /// A file's data. Its first object stays, since snapshots still need the backtrace.
        TruncateFile = 2,
        /// A directory's fragments.
        PurgeDir = 3,
    }
}

record! {
    /// An inode whose objects are to be removed.
    PurgeItem = "PurgeItem", 2/1 {
        /// What of it.
        action: PurgeAction,
        ino: Ino,
        /// No object lies beyond this size.
        size: u64,
        /// A file's layout.
        layout: Layout,
        /// Its former pools, each with a backtrace.
        old_pools: Vec<PoolId>,
        /// The snapshots that keep its data.
        snap_context: SnapContext,
        /// A directory's fragments.
        frag_tree: FragTree,
        /// When it was queued.
        stamp: Utime = since 2,
    }
}
