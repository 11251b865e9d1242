//! [`Config`]: the pools of a file system, and the bounds of its store.

use types::PoolId;

/// Where a file system lies, and how large its store may grow.
#[derive(Clone, Debug)]
pub struct Config {
    /// The pool of directories, journal and tables.
    pub metadata_pool: PoolId,
    /// The pools of files' data. The first is the default one, which has a backtrace of every file.
    pub data_pools: Vec<PoolId>,
    pub limits: Limits,
}

/// The bounds of a store. All may change while it runs; a 0 counts as 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes above which the cache evicts (`mds_cache_memory_limit`).
    pub cache_bytes: u64,
    /// Events in a segment of the journal (`mds_log_events_per_segment`).
    pub events_per_segment: u64,
    /// Segments above which the journal is trimmed (`mds_log_max_segments`). At twice as many it is
    /// congested.
    pub max_segments: usize,
    /// Names, old ones too, above which a fragment splits (`mds_bal_split_size`).
    pub split_size: u64,
    /// Inode numbers that a session gets in advance (`mds_client_prealloc_inos`).
    pub preallocated_inos: u64,
    /// Objects that the purge queue removes at a time (`mds_max_purge_files`).
    pub purge_ops: usize,
    /// Names in one read of a fragment (`mds_dir_keys_per_op`).
    pub keys_per_read: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            cache_bytes: 4 << 30,
            events_per_segment: 1024,
            max_segments: 128,
            split_size: 10_000,
            preallocated_inos: 1000,
            purge_ops: 64,
            keys_per_read: 16_384,
        }
    }
}

impl Limits {
    pub(crate) fn at_least_one(self) -> Limits {
        Limits {
            cache_bytes: self.cache_bytes.max(1),
            events_per_segment: self.events_per_segment.max(1),
            max_segments: self.max_segments.max(1),
            split_size: self.split_size.max(1),
            preallocated_inos: self.preallocated_inos.max(1),
            purge_ops: self.purge_ops.max(1),
            keys_per_read: self.keys_per_read.max(1),
        }
    }
}
