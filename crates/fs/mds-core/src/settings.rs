//! [`Settings`]: what the operator can set in a rank, by the names of stock's options.

use mds_store::Limits;
use std::time::Duration;

/// The percentage of `mds_cache_memory_limit` that the cache may count. The allocator's rounding and its
/// partly used pages take the rest.
pub(crate) const COUNTED_PERCENT: u64 = 80;

/// The limits and timeouts of a rank. Those of sessions are in the file system's map.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The sizes of cache and journal.
    pub store: Limits,
    /// `mds_reconnect_timeout`: how long a new daemon waits for the last clients.
    pub reconnect_timeout: Duration,
    /// `mds_cap_revoke_eviction_timeout`: a client that keeps a revoked cap for so long is evicted. Zero
    /// means never: the client may be waiting for a data pool.
    pub revoke_timeout: Duration,
    /// `mds_op_complaint_time`: a request that waits for so long is reported as slow.
    pub complaint_time: Duration,
    /// `mds_max_caps_per_client`: more are recalled.
    pub max_caps_per_client: usize,
    /// `mds_min_caps_per_client`: so many are never recalled.
    pub min_caps_per_client: usize,
    /// `mds_max_completed_requests`: health names a client for which more requests and flushes must be
    /// remembered. It is evicted when it has ignored four times as many replies.
    pub max_completed_requests: usize,
    /// While so many replies are remembered behind a request that waits, its client's changes wait too. This
    /// bounds the stored session.
    pub max_remembered: usize,
    /// A session that is in nobody's way ends after so long a silence.
    pub max_silence: Duration,
    /// How long an evicted client stays on the blocklist. A frozen one writes its buffers back when it wakes,
    /// so the monitors' default of an hour is too short.
    pub fence_time: Duration,
    /// `mds_session_blocklist_on_evict`: for clients that the operator evicts.
    pub blocklist_on_evict: bool,
    /// `mds_session_blocklist_on_timeout`: for clients that the rank evicts.
    pub blocklist_on_timeout: bool,
    /// `mds_idmapped_mounts`, which stock lacks: clients may name the owner of a new inode. The MDS of
    /// 16.2.15 cannot read the requests that such clients repeat after a failover, so the operator must ask
    /// for it.
    pub idmapped_mounts: bool,
    /// A bug that is put in on purpose.
    #[cfg(feature = "planted")]
    pub planted: Option<Planted>,
    /// `mds_max_xattr_pairs_size`: bytes in the names and values of one inode's xattrs.
    pub max_xattr_pairs_size: u64,
    /// `mds_max_snaps_per_dir`.
    pub max_snaps_per_dir: u64,
    /// `mds_snap_min_uid`: the lowest user that may take and remove snapshots.
    pub snap_min_uid: u64,
    /// `mds_snap_max_uid`: the highest one.
    pub snap_max_uid: u64,
    /// `mds_dir_max_entries`: names in a directory; 0 for no limit.
    pub dir_max_entries: u64,
    /// `mds_bal_fragment_size_max`: names in one fragment of it.
    pub fragment_size_max: u64,
    /// `mds_alternate_name_max`: bytes in the second form of a name.
    pub alternate_name_max: u64,
}

/// Bugs that the simulation must find.
#[cfg(feature = "planted")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// Bits are granted while another client still holds bits that conflict with them.
    GrantBeforeRelease,
    /// A name changes while other clients hold leases on it.
    IgnoreLeases,
    /// The size of a dead writer's file is not recovered.
    SkipSizeRecovery,
    /// Safe replies and the acknowledgments of flushes do not wait for the journal.
    AcknowledgeEarly,
    /// A request that is sent again runs again.
    ForgetCompleted,
    /// Replays run newest first.
    ReplayBackwards,
    /// A root counts as quiesced while clients still hold write caps below it.
    QuiesceBeforeFlush,
    /// A file whose primary name lies outside a quiesced root is written through its link inside.
    QuiesceIgnoresLinks,
    /// A client that renews its session is evicted when its writeback outlasts `session_autoclose`.
    EvictSlowWriter,
    /// A dead writer's size is not recovered if the file is being truncated.
    SkipProbeAfterTruncation,
    /// A table of inode numbers that has gone back to an older version is used as it is.
    TrustInodeTable,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            store: Limits::default(),
            reconnect_timeout: Duration::from_secs(45),
            revoke_timeout: Duration::ZERO,
            complaint_time: Duration::from_secs(30),
            max_caps_per_client: 1 << 20,
            min_caps_per_client: 100,
            max_completed_requests: 100_000,
            max_remembered: 1 << 19,
            max_silence: Duration::from_secs(24 * 3600),
            fence_time: Duration::from_secs(30 * 24 * 3600),
            blocklist_on_evict: true,
            blocklist_on_timeout: true,
            idmapped_mounts: false,
            #[cfg(feature = "planted")]
            planted: None,
            max_xattr_pairs_size: 1 << 16,
            max_snaps_per_dir: 100,
            snap_min_uid: 0,
            snap_max_uid: u64::from(u32::MAX - 1),
            dir_max_entries: 0,
            fragment_size_max: 100_000,
            alternate_name_max: 8192,
        }
    }
}

impl Settings {
    /// The names that [`Settings::set`] takes.
    pub const NAMES: &[&str] = &[
        "mds_alternate_name_max",
        "mds_bal_fragment_size_max",
        "mds_bal_split_size",
        "mds_cache_memory_limit",
        "mds_cap_revoke_eviction_timeout",
        "mds_client_prealloc_inos",
        "mds_dir_max_entries",
        "mds_idmapped_mounts",
        "mds_log_events_per_segment",
        "mds_log_max_segments",
        "mds_max_caps_per_client",
        "mds_max_completed_requests",
        "mds_max_purge_files",
        "mds_max_snaps_per_dir",
        "mds_max_xattr_pairs_size",
        "mds_min_caps_per_client",
        "mds_op_complaint_time",
        "mds_reconnect_timeout",
        "mds_session_blocklist_on_evict",
        "mds_session_blocklist_on_timeout",
        "mds_snap_max_uid",
        "mds_snap_min_uid",
    ];

    /// Sets one from its text, in which numbers have no unit.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let refusal = |expected: &str| format!("{name} = {value}: it takes {expected}");
        let any_number = || value.parse::<u64>().map_err(|_| refusal("a number"));
        let number = || any_number().ok().filter(|n| *n > 0).ok_or_else(|| refusal("a positive number"));
        let count = || number().map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        let flag = || value.parse::<bool>().map_err(|_| refusal("true or false"));

        let seconds = || {
            let duration = value.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            duration.ok_or_else(|| refusal("a number of seconds"))
        };
        match name {
            "mds_alternate_name_max" => self.alternate_name_max = any_number()?,
            "mds_bal_fragment_size_max" => self.fragment_size_max = any_number()?,
            "mds_bal_split_size" => self.store.split_size = number()?,
            "mds_cache_memory_limit" => self.store.cache_bytes = number()? / 100 * COUNTED_PERCENT,
            "mds_cap_revoke_eviction_timeout" => self.revoke_timeout = seconds()?,
            "mds_client_prealloc_inos" => self.store.preallocated_inos = number()?,
            "mds_dir_max_entries" => self.dir_max_entries = any_number()?,
            "mds_idmapped_mounts" => self.idmapped_mounts = flag()?,
            "mds_log_events_per_segment" => self.store.events_per_segment = number()?,
            "mds_log_max_segments" => self.store.max_segments = count()?,
            "mds_max_caps_per_client" => self.max_caps_per_client = count()?,
            "mds_max_completed_requests" => self.max_completed_requests = count()?,
            "mds_max_purge_files" => self.store.purge_ops = count()?,
            "mds_max_snaps_per_dir" => self.max_snaps_per_dir = any_number()?,
            "mds_max_xattr_pairs_size" => self.max_xattr_pairs_size = any_number()?,
            "mds_min_caps_per_client" => self.min_caps_per_client = count()?,
            "mds_op_complaint_time" => self.complaint_time = seconds()?,
            "mds_reconnect_timeout" => self.reconnect_timeout = seconds()?,
            "mds_session_blocklist_on_evict" => self.blocklist_on_evict = flag()?,
            "mds_session_blocklist_on_timeout" => self.blocklist_on_timeout = flag()?,
            "mds_snap_max_uid" => self.snap_max_uid = any_number()?,
            "mds_snap_min_uid" => self.snap_min_uid = any_number()?,
            _ => return Err(format!("the MDS has no option {name}")),
        }

        Ok(())
    }
}
