//! The blocklist of the OSDMap: addresses of processes that are thought dead, which reach no OSD.

use super::state::Pending;
use crate::state::View;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::Blocklist;
use types::{AddrType, AddrVec, EntityAddr, Epoch};

impl Pending<'_> {
    /// Keeps addresses from reaching OSDs for a while; the epoch that says so.
    pub(crate) fn blocklist(&mut self, v: &View, addrs: &[AddrVec], seconds: Duration) -> Option<Epoch> {
        let all: Vec<EntityAddr> = addrs.iter().flat_map(|a| a.0.iter().copied()).collect();
        if all.is_empty() {
            return None;
        }

        let until = v.now + seconds;
        let list = Arc::make_mut(&mut self.next().blocklist);
        for a in all {
            list.insert(EntityAddr { kind: AddrType::Any, ..a }, until);
        }

        Some(self.is.map.epoch.next())
    }

    /// Entries whose time is over go.
    pub(crate) fn end_blocklist(&mut self, v: &View) {
        let expired = |list: &Blocklist| -> Vec<EntityAddr> {
            list.iter().filter(|(_, until)| **until < v.now).map(|(entry, _)| *entry).collect()
        };
        for addr in expired(&v.osd.map.blocklist) {
            Arc::make_mut(&mut self.next().blocklist).remove(&addr);
        }

        for range in expired(&v.osd.map.range_blocklist) {
            Arc::make_mut(&mut self.next().range_blocklist).remove(&range);
        }
    }
}
