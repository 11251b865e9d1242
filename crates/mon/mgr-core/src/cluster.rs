//! [`Cluster`]: the manager's view of everything that others decide. And [`Sender`]: a peer that sent it a
//! message.
//!
//! Both only borrow. The manager keeps its own reports and nothing else, so no map here can be out of date.

use bytes::Bytes;
use denc::Features;
use std::collections::BTreeMap;
use types::fsmap::FsMap;
use types::mgrmap::MgrMap;
use types::monmap::MonMap;
use types::osdmap::OsdMap;
use types::settings::Settings;
use types::{EntityAddr, EntityType, Fsid, OsdId, Utime};

/// Texts by name, such as a daemon's metadata.
pub type Texts = BTreeMap<String, String>;

/// The manager's view of the cluster. A stock manager learns the same by its subscriptions.
#[derive(Clone, Copy)]
pub struct Cluster<'a> {
    /// The time.
    pub now: Utime,
    /// The cluster's id.
    pub fsid: Fsid,
    /// This process's options.
    pub settings: &'a Settings,
    /// The central configuration's values for `mgr`, such as `mgr/balancer/mode`.
    pub options: &'a BTreeMap<String, String>,
    /// The central configuration's values for a daemon that reports no options itself, such as another
    /// monitor (`mon.b`). `None` for a daemon that the monitors do not know.
    pub options_of: &'a dyn Fn(&str) -> Option<BTreeMap<String, String>>,
    /// The committed OSDMap.
    pub osdmap: &'a OsdMap,
    /// PGs may split and merge: the format level allows it.
    pub can_resize: bool,
    /// Metadata that each OSD reported when it booted, by its number.
    pub osd_metadata: &'a BTreeMap<String, Texts>,
    /// loligo's OSDs scrub: the format level allows it.
    pub can_scrub: bool,
    /// NFS clusters may be made: the format level allows it.
    pub can_serve_nfs: bool,
    /// The release of Ceph that the format level allows.
    pub release: types::Release,
    /// The committed FSMap.
    pub fsmap: &'a FsMap,
    /// The same of MDS daemons, by global id.
    pub mds_metadata: &'a BTreeMap<String, Texts>,
    /// The monitors.
    pub monmap: &'a MonMap,
    /// The same of monitors, by name.
    pub mon_metadata: &'a BTreeMap<String, Texts>,
    /// Names of the monitors in the quorum, by rank.
    pub quorum: &'a [String],
    /// The managers.
    pub mgrmap: &'a MgrMap,
    /// The key store (`config-key`).
    pub keys: &'a BTreeMap<String, Bytes>,
    /// Fills a buffer with random bytes.
    pub random: &'a dyn Fn(&mut [u8]),
}

impl<'a> Cluster<'a> {
    /// A name that nothing else has, as random as a UUID of version 4.
    pub(crate) fn new_id(&self) -> String {
        let mut b = [0; 16];
        (self.random)(&mut b);
        Fsid::from_random(b).to_string()
    }

    /// A value of the key store, if it is JSON of this type.
    pub(crate) fn stored<T: serde::de::DeserializeOwned>(&self, key: &str) -> Option<T> {
        serde_json::from_slice(self.keys.get(key)?).ok()
    }

    /// True for an OSD of loligo's, false for one of stock's.
    pub(crate) fn is_ours(&self, osd: OsdId) -> bool {
        self.osd_meta(osd, "osd_objectstore") == "loligo"
    }

    /// One value of an OSD's metadata; empty without it.
    pub(crate) fn osd_meta(&self, osd: OsdId, key: &str) -> &'a str {
        self.osd_metadata.get(&osd.0.to_string()).and_then(|m| m.get(key)).map_or("", String::as_str)
    }
}

/// A peer on the manager's listener. All of it is proven.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    pub session: u64,
    /// `osd.3`, `client.admin`.
    pub entity: &'a str,
    /// Global id.
    pub gid: u64,
    /// Kind of daemon.
    pub kind: EntityType,
    /// The address that it announced first.
    pub addr: EntityAddr,
    /// Features that it can decode.
    pub features: Features,
}
