//! The JSON of commands, as far as the page reads it. Fields have Ceph's names. Ceph leaves rates of zero
//! out.

use serde::Deserialize;
use std::collections::BTreeMap;

macro_rules! reports {
    ($($(#[$meta:meta])* $name:ident { $($(#[$of_field:meta])* $field:ident: $type:ty),* $(,)? })*) => {$(
        $(#[$meta])*
        #[derive(Deserialize, Clone, Debug, Default)]
        #[serde(default)]
        pub struct $name { $($(#[$of_field])* pub $field: $type),* }
    )*};
}

reports! {
    /// `status`.
    Status {
        fsid: String,
        health: Health,
        quorum_names: Vec<String>,
        monmap: MonCount,
        osdmap: OsdCount,
        pgmap: PgSummary,
        fsmap: FsSummary,
        mgrmap: Manager,
        progress_events: BTreeMap<String, Progress>,
        backup_stores: Vec<BackupStore>,
    }
    BackupStore { name: String, verified: Option<Verification> }
    Verification { time: i64, is_whole: bool }
    Manager { available: bool }
    MonCount { num_mons: u64 }
    OsdCount { num_osds: u64, num_up_osds: u64, num_in_osds: u64 }
    PgSummary {
        pgs_by_state: Vec<StateCount>,
        num_pools: u64,
        data_bytes: u64,
        bytes_used: u64,
        bytes_total: u64,
        #[serde(flatten)]
        rates: Rates,
    }
    StateCount { state_name: String, count: u64 }
    Rates {
        read_op_per_sec: u64,
        write_op_per_sec: u64,
        read_bytes_sec: u64,
        write_bytes_sec: u64,
        recovering_bytes_per_sec: u64,
    }
    FsSummary {
        by_rank: Vec<Rank>,
        #[serde(rename = "up:standby")]
        standbys: u64,
    }
    Rank { filesystem_id: i64, rank: i64, name: String, status: String }
    Progress { message: String, progress: f64 }

    /// `health detail`, and without details a part of `status`.
    Health { status: String, checks: BTreeMap<String, Check> }
    Check { severity: String, summary: Message, detail: Vec<Message>, muted: bool }
    Message { message: String }

    /// `df detail`.
    Df { stats_by_class: BTreeMap<String, Space>, pools: Vec<PoolDf> }
    Space { total_bytes: u64, total_used_raw_bytes: u64 }
    PoolDf { id: i64, name: String, stats: PoolSpace }
    PoolSpace { stored: u64, objects: u64, max_avail: u64, quota_bytes: u64 }

    /// An element of `osd pool stats`.
    PoolRates { pool_id: i64, client_io_rate: Rates }

    /// `osd df`.
    OsdDf { nodes: Vec<OsdSpace>, stray: Vec<OsdSpace> }
    OsdSpace { id: i32, kb: u64, kb_used: u64, pgs: u64 }

    /// `osd perf`.
    OsdPerf { osdstats: OsdPerfInfos }
    OsdPerfInfos { osd_perf_infos: Vec<OsdPerfInfo> }
    OsdPerfInfo { id: i32, perf_stats: Latency }
    Latency { commit_latency_ns: u64 }

    /// `quorum_status`.
    Quorum { quorum_names: Vec<String>, quorum_leader_name: String, monmap: Monitors }
    Monitors { mons: Vec<Monitor> }
    Monitor { rank: i64, name: String, public_addrs: Addresses }
    Addresses { addrvec: Vec<Address> }
    Address { addr: String }

    /// `fs dump`.
    FsDump { filesystems: Vec<FileSystem> }
    FileSystem { id: i64, mdsmap: MdsMap }
    MdsMap { fs_name: String }

    /// An element of `log last`.
    LogEntry { name: String, stamp: String, priority: String, message: String }
}

impl PoolSpace {
    /// The bytes of data that it could hold in all.
    pub fn capacity(&self) -> u64 {
        let capacity = self.stored.saturating_add(self.max_avail);
        if self.quota_bytes > 0 { capacity.min(self.quota_bytes) } else { capacity }
    }
}
