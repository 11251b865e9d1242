//! [`StoreConfig`]: how much memory a store takes, and which writes bypass the journal.

/// Bounds of a store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreConfig {
    /// Writes with at least this many bytes of whole units bypass the journal
    /// (`bluestore_prefer_deferred_size` + 1).
    pub big_write_bytes: u64,
    /// Bytes of small writes in memory that start a checkpoint.
    pub deferred_bytes_max: u64,
    /// Estimated bytes of changed metadata in memory that start a checkpoint.
    pub dirty_bytes_max: u64,
    /// Object records and extent maps that are kept when nothing changed in them.
    pub object_cache_bytes: u64,
    /// Pages of the index that are kept.
    pub page_cache_bytes: usize,
    /// Count again at a mount what the objects take, and panic when that is not what was written down
    /// (tests).
    pub recount: bool,
}
impl Default for StoreConfig {
    fn default() -> Self {
        StoreConfig::with_memory(256 << 20)
    }
}
impl StoreConfig {
    /// Bounds that together stay within a budget (a share of `osd_memory_target`). Twice the amounts of
    /// changes count: those of a running checkpoint and those behind it.
    pub fn with_memory(bytes: u64) -> Self {
        StoreConfig {
            big_write_bytes: 64 << 10,
            deferred_bytes_max: (bytes / 8).clamp(1 << 20, 64 << 20),
            dirty_bytes_max: (bytes / 8).clamp(512 << 10, 64 << 20),
            object_cache_bytes: (bytes / 4).max(256 << 10),
            page_cache_bytes: (bytes / 8).max(256 << 10) as usize,
            recount: false,
        }
    }
}
