//! The blocklist of the OSDMap: addresses of processes that are thought dead, which reach no OSD.
//!
//! An incremental map cannot change an entry's end: whoever applies it keeps the earlier one. So a later end
//! is stored as an *extension*, which is the same address with another protocol. Ceph's OSDs heed only the
//! entry for any protocol, and that stays until its extension is over.

use super::state::Pending;
use crate::state::View;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::Blocklist;
use types::{AddrType, AddrVec, EntityAddr, Epoch, Utime};

/// The protocols under which an extension is stored. They take turns, so that one can replace the other.
const EXTENSION_KINDS: [AddrType; 2] = [AddrType::Msgr2, AddrType::Legacy];

/// The latest end of an address's entry and its extensions.
fn end_of(list: &Blocklist, addr: EntityAddr) -> Option<Utime> {
    let kinds = EXTENSION_KINDS.into_iter().chain([AddrType::Any]);
    kinds.filter_map(|kind| list.get(&EntityAddr { kind, ..addr }).copied()).max()
}

/// The list as commands show it: each address once, with its latest end.
pub(crate) fn merge_extensions(list: &Blocklist) -> Blocklist {
    let merged =
        |addr: &EntityAddr| Some((EntityAddr { kind: AddrType::Any, ..*addr }, end_of(list, *addr)?));
    list.keys().filter_map(merged).collect()
}

impl Pending<'_> {
    /// Keeps addresses from reaching OSDs for a while; the epoch that says so.
    pub(crate) fn blocklist(&mut self, v: &View, addrs: &[AddrVec], seconds: Duration) -> Option<Epoch> {
        let all: Vec<EntityAddr> = addrs.iter().flat_map(|a| a.0.iter().copied()).collect();
        if all.is_empty() {
            return None;
        }

        for addr in all {
            self.blocklist_until(addr, v.now + seconds);
        }

        Some(self.is.map.epoch.next())
    }

    /// Adds or prolongs an entry. One that lasts longer stays as it is.
    pub(crate) fn blocklist_until(&mut self, addr: EntityAddr, until: Utime) {
        let committed = self.is.map.blocklist.clone();
        let list = Arc::make_mut(&mut self.next().blocklist);
        let entry = EntityAddr { kind: AddrType::Any, ..addr };

        // It may have been removed since the last commit.
        list.entry(entry).or_insert(committed.get(&entry).copied().unwrap_or(until));
        if end_of(list, addr) >= Some(until) {
            return;
        }

        let extensions = EXTENSION_KINDS.map(|kind| EntityAddr { kind, ..addr });
        if let Some(unused) = [entry].into_iter().chain(extensions).find(|key| !committed.contains_key(key)) {
            for extension in &extensions {
                list.remove(extension);
            }
            list.insert(unused, until);
        }
    }

    /// Entries whose time is over go.
    pub(crate) fn end_blocklist(&mut self, v: &View) {
        let expired = |list: &Blocklist| -> Vec<EntityAddr> {
            list.iter().filter(|(_, until)| **until < v.now).map(|(entry, _)| *entry).collect()
        };
        for addr in expired(&v.osd.map.blocklist) {
            let is_extended = end_of(&self.peek().blocklist, addr) >= Some(v.now);
            if !is_extended {
                Arc::make_mut(&mut self.next().blocklist).remove(&addr);
            }
        }

        for range in expired(&v.osd.map.range_blocklist) {
            Arc::make_mut(&mut self.next().range_blocklist).remove(&range);
        }
    }
}
