//! The kinds of outages with their bounds, and the hosts of a run.

use crate::clock::SEC;
use crate::options::Options;
use osd_core::heartbeat::HbNet;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    PowerCut,
    /// The same, while the wall clocks of the monitor and of another host stand still.
    PowerCutWithStalledClocks,
    /// The host and one client reach only each other.
    Island,
    Network(HbNet),
    Outbound,
    Inbound,
    /// It loses one other host.
    Link,
    /// Its port of the cluster network loses what is larger than so many bytes.
    LargeFrames(usize),
    /// Its processes stand still, and its kernel answers.
    Frozen,
    /// All hosts lose one packet in a hundred.
    Loss,
}

pub(super) const OUTAGES: [(Outage, &str); 12] = [
    (Outage::PowerCut, "power cut"),
    (Outage::PowerCutWithStalledClocks, "power cut with stalled clocks"),
    (Outage::Island, "host and client cut off"),
    (Outage::Network(HbNet::Back), "cluster network lost"),
    (Outage::Network(HbNet::Front), "public network lost"),
    (Outage::Outbound, "outbound lost"),
    (Outage::Inbound, "inbound lost"),
    (Outage::Link, "link broken"),
    (Outage::LargeFrames(1500), "frames above 1500 lost"),
    (Outage::LargeFrames(4500), "frames above 4500 lost"),
    (Outage::Frozen, "host frozen"),
    (Outage::Loss, "packets lost"),
];

impl Outage {
    /// The longest that a request may take.
    pub(super) fn bound(self, osds_per_host: usize) -> u64 {
        match self {
            Outage::PowerCut | Outage::PowerCutWithStalledClocks | Outage::Island => 3 * SEC,
            Outage::Network(_) | Outage::Outbound => 3 * SEC,
            // The host is still heard, so its links are judged, which takes a second more.
            Outage::Link | Outage::LargeFrames(..2000) => 4 * SEC,
            // Then it also earns leases to the last, and never learns that it is down.
            Outage::Inbound => 6 * SEC,
            // Only each third ping is so large.
            Outage::LargeFrames(_) => 5 * SEC,
            Outage::Frozen if osds_per_host > 1 => 6 * SEC,
            Outage::Frozen => 22 * SEC,
            Outage::Loss => 10 * SEC,
        }
    }
}

/// The hosts of a run, and the fault that lasts.
pub struct Outages {
    pub(super) rng: Rng,
    pub osds_per_host: usize,
    /// Those beyond the copies of a PG.
    pub spare_hosts: usize,
    pub(super) present: Option<(Outage, &'static str)>,
    /// Hosts that have been marked down, and so have a longer grace when they freeze.
    pub(super) failed_hosts: BTreeSet<usize>,
}

impl Outages {
    pub fn new(seed: u64, opts: &Options) -> Outages {
        let mut rng = Rng::stream(seed, 70);
        Outages {
            osds_per_host: if opts.outages {
                rng.range(1, if opts.erasure { 3 } else { 4 }) as usize
            } else {
                1
            },
            spare_hosts: *rng.pick(&[0, 0, 1]),
            present: None,
            failed_hosts: BTreeSet::new(),
            rng,
        }
    }

    pub fn mon_options() -> BTreeMap<String, String> {
        let options = [("osd_crush_chooseleaf_type", "1"), ("osd_pool_default_pg_autoscale_mode", "off")];
        options.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }
}
