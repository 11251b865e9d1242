//! How far each writer may write (`max_size`), and the recovery of a file's size when a writer is gone.
//!
//! A range is durable before its client hears of it. So a range without a cap marks a writer that may have
//! left data beyond the recorded size, whenever and by whichever daemon the inode is loaded.

use super::policy;
use crate::state::State;
use crate::undurable::Subject;
use fs_types::{Caps, ClientId, ClientRange, Ino, Inode, Layout};
use mds_store::ProbeResult;
use std::collections::BTreeMap;
use types::SnapId;

impl State {
    /// The `max_size` of a client on a cached inode; 0 if it is no writer.
    pub(crate) fn range(&self, ino: Ino, client: ClientId) -> u64 {
        self.store
            .node(ino)
            .and_then(|node| node.inode().client_ranges.get(client))
            .map_or(0, |range| range.last)
    }

    /// A range for a file that has reached `size`.
    pub(crate) fn new_range(&self, layout: &Layout, size: u64) -> ClientRange {
        let last = policy::max_size(layout, size, self.mdsmap.max_file_size);
        ClientRange { first: 0, last, follows: self.store.newest_snap() }
    }

    /// True when the client writes the file, or is about to.
    pub(super) fn needs_range(&self, inode: &Inode, client: ClientId) -> bool {
        let Some(cap) = self.caps.get(inode.ino, client) else { return false };

        // A range lets its client set the size, and a reconnect can claim to hold any bits.
        let is_allowed = || inode.client_ranges.get(client).is_some() || self.may_write(client, inode.ino);
        let writes = cap.wanted.intersects(Caps::ANY_FILE_WR)
            || (cap.held.intersects(Caps::ANY_FILE_WR) && is_allowed());
        inode.mode.is_file() && writes
    }

    /// Journals ranges for new writers, and the end of those that have stopped.
    pub(crate) fn update_ranges(&mut self, ino: Ino) {
        let Some(inode) = self.store.node(ino).map(|node| node.inode()) else { return };
        let changes: Vec<(ClientId, Option<ClientRange>)> = (self.caps.holders(ino))
            .map(|client| (client, self.needs_range(inode, client)))
            .filter(|(client, needs)| *needs != inode.client_ranges.get(*client).is_some())
            .map(|(client, needs)| (client, needs.then(|| self.new_range(&inode.layout, inode.size))))
            .collect();
        self.set_ranges(ino, &changes);
    }

    /// A writer has dropped its cap, and has flushed before.
    pub(super) fn end_range(&mut self, ino: Ino, client: ClientId) {
        if self.range(ino, client) > 0 {
            self.set_ranges(ino, &[(client, None)]);
        }
    }

    fn set_ranges(&mut self, ino: Ino, changes: &[(ClientId, Option<ClientRange>)]) {
        if changes.is_empty() {
            return;
        }
        let mut txn = self.store.begin("max_size", self.now);

        // No snapshot sees a range, so this needs no copy of the old version.
        if let Some(mut edit) = txn.edit_after(ino, SnapId(0), true) {
            changes.iter().for_each(|(client, range)| set_range(edit.inode(), *client, *range));
        }

        let seq = txn.commit();
        if changes.iter().any(|(_, range)| range.is_some()) {
            self.undurable.record(Subject::Inode(ino), seq, None);
        }
    }

    /// Starts to probe the file's objects if a writer is gone. Until that ends, nobody gets its size or data.
    pub(crate) fn recover_size(&mut self, ino: Ino) {
        let Some(node) = self.store.node(ino).filter(|node| !node.inode().client_ranges.is_empty()) else {
            return;
        };

        let writers = node.inode().client_ranges.iter().map(|(client, _)| client);
        let dead: Vec<ClientId> = writers.filter(|client| self.caps.get(ino, *client).is_none()).collect();
        if dead.is_empty() || !self.is_serving() || self.probes.contains_key(&ino) {
            return;
        }

        // Also during a truncation: the last daemon may have granted caps before its end was durable.
        if planted!(self, SkipSizeRecovery)
            || (node.is_truncating() && planted!(self, SkipProbeAfterTruncation))
        {
            return self.set_ranges(ino, &dead.into_iter().map(|client| (client, None)).collect::<Vec<_>>());
        }

        self.probes.insert(ino, dead);
        self.store.pin(ino);
        self.store.probe(ino);
    }

    /// The store has found where the file's objects end.
    pub(crate) fn probed(&mut self, ino: Ino, versions: BTreeMap<SnapId, ProbeResult>) {
        let Some(dead) = self.probes.remove(&ino) else { return };
        let mut txn = self.store.begin("recover size", self.now);

        if let Some(mut edit) = txn.edit_after(ino, SnapId(0), true) {
            dead.iter().for_each(|client| edit.inode().client_ranges.remove(*client));
        }

        // Oldest first: each change leaves the earlier snapshots a copy, and the later ones see it too.
        for (snap, found) in versions {
            if txn.node(ino).is_some_and(|node| found.exceeds(node.inode()))
                && let Some(mut edit) = txn.edit_after(ino, SnapId(snap.0.saturating_sub(1)), true)
            {
                let inode = edit.inode();
                inode.size = inode.size.max(found.size);
                inode.mtime = inode.mtime.max(found.mtime);
                inode.ctime = inode.ctime.max(found.mtime);
                inode.change_attr = inode.change_attr.wrapping_add(1);
            }
        }

        let seq = txn.commit();
        self.undurable.record(Subject::Inode(ino), seq, None);
        let caching = self.caps.on(ino).filter(|(_, cap)| cap.granted.contains(Caps::FILE_SHARED));
        for client in caching.map(|(client, _)| client).collect::<Vec<_>>() {
            self.refresh_cap(ino, client);
        }

        self.caps_changed(ino);
        self.store.unpin(ino);
        self.stray_found(ino);
    }
}

pub(super) fn set_range(inode: &mut Inode, client: ClientId, range: Option<ClientRange>) {
    match range {
        Some(range) => inode.client_ranges.set(client, range),
        None => inode.client_ranges.remove(client),
    }
}
