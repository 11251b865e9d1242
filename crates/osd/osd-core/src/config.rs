//! [`OsdConfig`]: the settings that an OSD gets at its start, and the options that can change while it runs.

pub use crate::bench::plan::BenchLimits;
use crate::fair_queue::FairConfig;
use crate::heartbeat::HbConfig;
use crate::tracker::HistoryConfig;
use osd_ops::Limits;
use pg::PgConfig;
use std::collections::BTreeMap;
use std::time::Duration;
use types::{AddrVec, EntityAddr, Fsid, OsdId};

/// Addresses of an OSD, as it announces them when it boots.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct OsdAddrs {
    /// For clients.
    pub public: AddrVec,
    /// For OSDs.
    pub cluster: AddrVec,
    /// Heartbeats, cluster side.
    pub hb_back: AddrVec,
    /// Heartbeats, public side.
    pub hb_front: AddrVec,
}

impl OsdAddrs {
    /// True if an OSDMap that has `addrs` for clients means this process. Monitors take them from the OSD's
    /// session, and one of protocol v1 shows only the v1 address.
    pub(crate) fn is_public(&self, addrs: &AddrVec) -> bool {
        *addrs == self.public || matches!(&addrs.0[..], [only] if self.public.legacy() == Some(only))
    }

    /// True if this process listens on the address's IP and port, whatever its nonce.
    pub(crate) fn has_socket_of(&self, addr: &EntityAddr) -> bool {
        let listeners = [&self.public, &self.cluster, &self.hb_back, &self.hb_front];
        listeners.iter().flat_map(|addrs| &addrs.0).any(|own| own.sock == addr.sock)
    }
}

/// A safeguard that the simulation can leave out, to show that it finds the fault.
#[cfg(feature = "planted")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// The OSD starts on the store of another OSD or cluster.
    TrustsAnyStore,
    /// An incremental is applied without a look at its `full_crc`.
    IgnoresMapCrc,
    /// The OSD boots although another process with its id answers.
    DisplacesLivingOsd,
}

/// True if the configuration leaves this safeguard out.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($cfg:expr, $bug:ident) => {
        $cfg.planted == Some($crate::config::Planted::$bug)
    };
}

#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($cfg:expr, $bug:ident) => {
        false
    };
}

pub(crate) use planted;

/// Start configuration.
#[derive(Clone, Debug)]
pub struct OsdConfig {
    pub whoami: OsdId,
    /// The cluster to which the store must belong; zero if that is not known.
    pub fsid: Fsid,
    /// Where it listens.
    pub addrs: OsdAddrs,
    /// The OSD's description of itself, for `osd metadata`.
    pub metadata: BTreeMap<String, String>,
    /// Where CRUSH should place it at boot (`host=a root=default`); empty leaves it alone
    /// (`osd_crush_update_on_start`).
    pub crush_location: BTreeMap<String, String>,
    /// Device class to claim at boot (`ssd`, `hdd`).
    pub device_class: String,
    /// CRUSH weight at boot: size of the device in TiB.
    pub crush_weight: f64,
    pub heartbeat: HbConfig,
    /// Placement groups.
    pub pg: PgConfig,
    /// The pace of background jobs.
    pub pacing: pg::Pacing,
    /// Scrubs, as they are at the start.
    pub scrub: pg::ScrubConfig,
    /// Limits of clients' requests.
    pub limits: Limits,
    /// Limits of `bench`.
    pub bench: BenchLimits,
    /// `mgr_stats_period`: how often statistics go to the manager without cause.
    pub stats_period: Duration,
    /// After a change of state statistics go out this soon.
    pub stats_delay: Duration,
    /// `osd_beacon_report_interval`.
    pub beacon_interval: Duration,
    /// `osd_map_cache_size`: decoded maps in memory.
    pub map_cache: usize,
    /// `osd_map_message_max`: maps in one message.
    pub map_message_max: usize,
    /// So many maps stay beyond those that are needed, so that slow peers and clients get incrementals.
    pub map_margin: u32,
    /// Ops that wait for a map, per OSD. A quarter as many may wait for PGs before backoffs begin.
    pub waiting_ops_max: usize,
    /// `osd_client_message_size_cap`: the bytes of requests that the shell's throttle admits.
    pub client_bytes_max: u64,
    /// How clients share the OSD, as it is at the start.
    pub fairness: FairConfig,
    /// `osd_op_complaint_time`.
    pub complaint_time: Duration,
    /// Which ended ops are remembered, as it is at the start.
    pub op_history: HistoryConfig,
    #[cfg(feature = "planted")]
    pub planted: Option<Planted>,
}

impl OsdConfig {
    /// Stock's defaults for OSD `whoami`.
    pub fn new(whoami: OsdId) -> OsdConfig {
        OsdConfig {
            whoami,
            fsid: Fsid::default(),
            addrs: OsdAddrs::default(),
            metadata: BTreeMap::new(),
            crush_location: BTreeMap::new(),
            device_class: "ssd".to_owned(),
            crush_weight: 0.0,
            heartbeat: HbConfig::default(),
            pg: PgConfig::default(),
            pacing: pg::Pacing::default(),
            scrub: pg::ScrubConfig::default(),
            limits: Limits::default(),
            bench: BenchLimits::default(),
            stats_period: Duration::from_secs(5),
            stats_delay: Duration::from_millis(100),
            beacon_interval: Duration::from_secs(300),
            map_cache: 50,
            map_message_max: 40,
            map_margin: 50,
            waiting_ops_max: 10_000,
            client_bytes_max: 500 << 20,
            fairness: FairConfig::default(),
            complaint_time: Duration::from_secs(30),
            op_history: HistoryConfig::default(),
            #[cfg(feature = "planted")]
            planted: None,
        }
    }
}
