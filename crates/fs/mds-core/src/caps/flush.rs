//! What clients say about their caps and leases: reports, flushes of attributes, and releases.

use super::ranges::set_range;
use crate::blocked::Blocked;
use crate::state::State;
use crate::undurable::Subject;
use bytes::Bytes;
use fs_types::client::{
    CapMessageFlags, CapOp, LeaseAction, MClientCapRelease, MClientCaps, MClientLease, Release,
};
use fs_types::{Caps, ClientId, ClientRange, Ino, Inode};
use mds_store::{Edit, Miss};
use tracing::Level;
use types::{Epoch, SnapId};

/// Clients do not know the limit of `mds_max_xattr_pairs_size`, and a flush cannot be refused with an error.
/// So only xattrs beyond this multiple of it are dropped.
const XATTR_TOLERANCE: u64 = 16;

impl State {
    /// Handles a cap message, or says what it must wait for.
    pub(crate) fn cap_message(
        &mut self,
        client: ClientId,
        tid: u64,
        message: &MClientCaps,
    ) -> Result<(), Blocked> {
        self.raise_barrier(message.osd_epoch_barrier)?;

        let ino = message.ino;
        let is_snapshot = message.op == CapOp::FlushSnap;
        let is_report = matches!(message.op, CapOp::Update | CapOp::Flush);

        // Bits that are held for repeated flushes stay held until the last of them.
        let last_flushes = &mut self.recovery.last_flushes;
        let is_superseded = last_flushes.get(&(ino, client)).is_some_and(|last| *last > tid);
        if is_report && !is_superseded {
            last_flushes.remove(&(ino, client));
        }

        // A flush for a snapshot names no cap.
        let has_cap = self.caps.get(ino, client).is_some_and(|cap| is_snapshot || cap.id == message.cap_id);
        if !(is_snapshot || (is_report && has_cap)) {
            return Ok(());
        }

        if has_cap
            && self.recovery.unloaded.contains_key(&ino)
            && let Err(Miss::Wait(wait)) = self.store.load_inode(ino)
        {
            return Err(Blocked::Store(wait));
        }

        self.adopt(ino);
        if has_cap
            && (is_snapshot || !self.missed_snapshots(message).is_empty())
            && let Err(Miss::Wait(wait)) = self.store.load_version_after(ino, message.snap_follows)
        {
            return Err(Blocked::Store(wait));
        }

        if message.oldest_flush_tid > 0 {
            self.store.trim_flushes(client, message.oldest_flush_tid);
        }

        if is_report && !is_superseded {
            self.note_last_flush(client, message);
            self.report(client, ino, message.seq, message.issue_seq, message.caps, message.wanted);
        }

        if is_report {
            self.note_overtaking(client, message);
        } else {
            self.snap_flush_arrived(client, ino);
        }
        if has_cap && (is_report || !self.is_overtaken(client, message)) {
            self.apply(client, tid, message);
        }

        if is_snapshot || !message.dirty.is_empty() {
            self.acknowledge(client, tid, message);
        }
        self.caps_changed(ino);
        Ok(())
    }

    /// The client has canceled writes to a full pool in this epoch. Whoever touches its files next needs that
    /// map, also the rank.
    fn raise_barrier(&mut self, epoch: Epoch) -> Result<(), Blocked> {
        if epoch > self.osdmap.epoch {
            return Err(Blocked::OsdMap(epoch));
        }

        self.barrier = self.barrier.max(epoch);
        Ok(())
    }

    /// A removed snapshot counts too, since a client may still owe its flush.
    pub(crate) fn has_had_snapshots(&self, ino: Ino) -> bool {
        self.store.snap_context(ino).seq > SnapId(1)
    }

    /// A snapshot's flush waits for the writeback, so flushes of newer attributes can overtake it.
    fn note_overtaking(&mut self, client: ClientId, report: &MClientCaps) {
        let cap = (report.ino, client);
        if !report.flags.contains(CapMessageFlags::PENDING_CAPSNAP) {
            self.store.clear_overtaking(cap);
        } else if !report.dirty.is_empty() && report.snap_follows <= self.store.newest_snap() {
            self.store.note_overtaking(cap, report.snap_follows, report.dirty & Caps::ANY_WR);
        } else if report.dirty.is_empty() && !report.caps.intersects(Caps::FILE_EXCL | Caps::FILE_WR) {
            // The client has flushed everything, and a request of its own may now set the file's times.
            self.store.note_overtaking(cap, self.store.snap_context(report.ino).seq, Caps::NONE);
        }
    }

    /// The flushes that have overtaken a snapshot's flush, oldest first: what each follows, and its bits.
    fn overtaking(&self, client: ClientId, flush: &MClientCaps) -> impl Iterator<Item = (&SnapId, &Caps)> {
        let all = self.store.overtaking().get(&(flush.ino, client)).into_iter().flatten();
        all.filter(|(follows, _)| **follows > flush.snap_follows)
    }

    /// True when the flush's own snapshot is gone, and the next one already has newer attributes.
    fn is_overtaken(&self, client: ClientId, flush: &MClientCaps) -> bool {
        let Some((newer, _)) = self.overtaking(client, flush).next() else { return false };

        let snaps = self.store.snap_context(flush.ino).snaps;
        !snaps.iter().any(|snap| *snap > flush.snap_follows && snap <= newer)
    }

    /// True when the client has given up `Ax` without an overtaking flush of it. So it had flushed its mode
    /// and owner before the snapshot, and another client may have changed them since.
    fn has_outdated_mode(&self, client: ClientId, flush: &MClientCaps) -> bool {
        let is_held = self.caps.get(flush.ino, client).is_some_and(|cap| cap.held.contains(Caps::AUTH_EXCL));
        !is_held && !self.overtaking(client, flush).any(|(_, bits)| bits.contains(Caps::AUTH_EXCL))
    }

    fn report(&mut self, client: ClientId, ino: Ino, seq: u32, issue_seq: u32, caps: Caps, mut wanted: Caps) {
        // A client with a cap opens files without a request, so this is where its right to write is checked.
        let added = wanted - self.caps.get(ino, client).map_or(Caps::NONE, |cap| cap.wanted);
        if added.intersects(Caps::ANY_FILE_WR) && !self.may_write(client, ino) {
            wanted -= Caps::ANY_WR;
        }
        let is_owing = self.recovery.owed_snap_flushes.contains(&(client, ino));
        self.caps.confirm(ino, client, seq, caps | Caps::FILE_BUFFER.when(is_owing));
        self.caps.want(ino, client, Some(issue_seq), wanted);
    }

    /// The snapshots that a flush's client had not heard of, and that no longer see the file's present
    /// version. The flush may be acknowledged before that news arrives, and then no other one follows.
    fn missed_snapshots(&self, flush: &MClientCaps) -> Vec<SnapId> {
        let follows = flush.snap_follows;
        let Some(node) = self.store.node(flush.ino) else { return Vec::new() };
        if flush.dirty.is_empty() || follows == SnapId(0) || node.first().0 <= follows.0.saturating_add(1) {
            return Vec::new();
        }

        let mut snaps = self.store.snap_context(flush.ino).snaps;
        snaps.retain(|snap| follows < *snap && *snap < node.first());
        snaps
    }

    /// Journals the changed attributes and the client's new range, as one event.
    fn apply(&mut self, client: ClientId, tid: u64, message: &MClientCaps) {
        let ino = message.ino;
        let Some(inode) = self.store.node(ino).map(|node| node.inode()) else { return };
        let is_head = message.op != CapOp::FlushSnap;
        let range = self.range_change(client, inode, message).filter(|_| is_head);

        let is_repeat =
            self.store.session(client).is_some_and(|session| session.completed_flushes.contains(&tid));
        let mut dirty = (message.dirty & Caps::ANY_WR).when(!is_repeat);
        if !is_head && self.has_outdated_mode(client, message) {
            dirty -= Caps::AUTH_EXCL;
        }

        if !dirty.is_empty()
            && let Some(reason) = self.flush_refusal(client, inode, message)
        {
            self.log(
                Level::WARN,
                format!("dropped attributes from a flush of {client} for {}: {reason}", self.describe(ino)),
            );

            // The client was allowed to write within its range, so that size still counts.
            let is_in_range = (1..=self.range(ino, client)).contains(&message.size);
            dirty &= Caps::FILE_WR.when(is_in_range);
        }

        if dirty.is_empty() && range.is_none() {
            return;
        }

        let mut missed = Vec::new();
        if is_head && !dirty.is_empty() {
            self.flush_arrived(client, ino);
            missed = self.missed_snapshots(message);
        }

        let mut txn = self.store.begin(if is_head { "cap update" } else { "snap flush" }, self.now);
        let follows = if dirty.is_empty() { SnapId(0) } else { message.snap_follows };
        if let Some(mut edit) = txn.edit_after(ino, follows, is_head) {
            merge_with_xattrs(&mut edit, message, dirty);
            if let Some(range) = range {
                set_range(edit.inode(), client, range);
            }
        }

        for snap in missed {
            if let Some(mut edit) = txn.edit_after(ino, SnapId(snap.0 - 1), false) {
                merge_with_xattrs(&mut edit, message, dirty);
            }
        }

        // Clients that send no oldest id number their flushes for each inode.
        if !dirty.is_empty() && message.oldest_flush_tid > 0 {
            txn.set_flush(client, tid, message.oldest_flush_tid);
        }

        let seq = txn.commit();
        if !dirty.is_empty()
            && let Some(session) = self.sessions.get_mut(client)
        {
            session.oldest_flush.note(message.oldest_flush_tid, tid, &self.store);
        }

        let has_grown = matches!(range, Some(Some(_)));
        self.undurable.record(Subject::Inode(ino), seq, (!has_grown).then_some(client));
    }

    /// The client's new range, or the end of it. `None` if it stays.
    fn range_change(
        &self,
        client: ClientId,
        inode: &Inode,
        message: &MClientCaps,
    ) -> Option<Option<ClientRange>> {
        let current = inode.client_ranges.get(client);
        if !self.needs_range(inode, client) {
            return current.map(|_| None);
        }
        let last = current.map_or(0, |range| range.last);

        // A client that is not writing repeats the `max_size` that it has.
        let requested = Some(message.max_size)
            .filter(|size| *size > last && message.wanted.intersects(Caps::ANY_FILE_WR));
        let range = self.new_range(&inode.layout, inode.size.max(message.size).max(requested.unwrap_or(0)));
        (range.last > last).then_some(Some(range))
    }

    fn flush_refusal(&self, client: ClientId, inode: &Inode, message: &MClientCaps) -> Option<&'static str> {
        let xattr_bytes = message.xattrs.as_ref().map_or(0, |xattrs| xattrs.as_bytes().len() as u64);
        if !self.may_flush(client, inode.ino, message) {
            Some("its key does not allow it")
        } else if inode.mode.is_file() && message.size > inode.size.max(self.mdsmap.max_file_size) {
            Some("the size is beyond max_file_size")
        } else if xattr_bytes > self.settings.max_xattr_pairs_size.saturating_mul(XATTR_TOLERANCE) {
            Some("the xattrs are far beyond mds_max_xattr_pairs_size")
        } else {
            None
        }
    }

    fn acknowledge(&mut self, client: ClientId, tid: u64, message: &MClientCaps) {
        let ack = MClientCaps {
            op: if message.op == CapOp::FlushSnap { CapOp::FlushSnapAck } else { CapOp::FlushAck },
            ino: message.ino,
            cap_id: message.cap_id,
            seq: message.seq,
            caps: message.caps,
            dirty: message.dirty,
            snap_follows: message.snap_follows,
            osd_epoch_barrier: self.barrier,
            ..MClientCaps::default()
        };

        self.undurable.record(Subject::Flush(message.ino), self.store.last_seq(), None);
        self.send_receipt(client, &ack, tid);
        if message.op == CapOp::Flush || message.flags.contains(CapMessageFlags::SYNC) {
            self.store.flush();
        }
    }

    pub(crate) fn release_caps(
        &mut self,
        client: ClientId,
        message: &MClientCapRelease,
    ) -> Result<(), Blocked> {
        self.raise_barrier(message.osd_epoch_barrier)?;

        for release in &message.caps {
            if self.caps.get(release.ino, client).is_none_or(|cap| cap.id != release.cap_id) {
                continue;
            }
            if self.caps.release(release.ino, client, release.issue_seq) {
                self.remove_cap(release.ino, client, true);
            } else {
                self.caps_changed(release.ino);
            }
        }

        Ok(())
    }

    /// What a request gives up. The caller evaluates the inode after the request's first run, so that the
    /// bits are not granted again in between.
    pub(crate) fn release_with_request(&mut self, client: ClientId, release: &Release) {
        if !release.name.is_empty() {
            self.leases.release(release.ino, &release.name, client, release.name_seq);
        }
        if self.caps.get(release.ino, client).is_some_and(|cap| cap.id == release.cap_id) {
            self.report(client, release.ino, release.seq, release.issue_seq, release.caps, release.wanted);
        }
    }

    /// A lease is not renewed: its holder looks the name up again.
    pub(crate) fn lease_message(&mut self, client: ClientId, message: &MClientLease) {
        if matches!(message.action, LeaseAction::Release | LeaseAction::RevokeAck)
            && self.leases.release(message.ino, &message.name, client, message.seq)
        {
            self.waiters.wake(Blocked::Caps(message.ino));
        }
    }
}

fn merge_with_xattrs(edit: &mut Edit<'_>, message: &MClientCaps, dirty: Caps) {
    merge(edit.inode(), message, dirty);
    if dirty.contains(Caps::XATTR_EXCL)
        && let Some(xattrs) = &message.xattrs
        && message.xattr_version > edit.inode().xattr_version
    {
        edit.inode().xattr_version = message.xattr_version;
        edit.set_xattrs(xattrs.clone());
    }
}

/// Takes the fields that the client has changed under `dirty`. Without an exclusive bit they only grow, since
/// several writers report them.
fn merge(inode: &mut Inode, message: &MClientCaps, dirty: Caps) {
    if dirty.is_empty() {
        return;
    }

    inode.ctime = inode.ctime.max(message.ctime);
    inode.change_attr = inode.change_attr.max(message.change_attr);
    if dirty.intersects(Caps::FILE_EXCL | Caps::FILE_WR) {
        inode.mtime = inode.mtime.max(message.mtime);
        if inode.mode.is_file() {
            inode.size = inode.size.max(message.size);
        }
    }

    // Only stock's MDS makes files with inline data. All others have the highest version.
    if dirty.contains(Caps::FILE_WR)
        && inode.mode.is_file()
        && message.inline_version > inode.rare.inline_version
    {
        inode.rare.inline_version = message.inline_version;
        inode.rare.inline_data = Bytes::copy_from_slice(&message.inline_data);
    }

    if dirty.contains(Caps::FILE_EXCL) {
        (inode.mtime, inode.atime) = (message.mtime, message.atime);
        inode.time_warp_seq = inode.time_warp_seq.max(message.time_warp_seq);
    }

    if dirty.contains(Caps::AUTH_EXCL) {
        (inode.uid, inode.gid) = (message.uid, message.gid);
        inode.mode = inode.mode.with_permissions(message.mode.permissions());
        if !message.btime.is_zero() {
            inode.btime = message.btime;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_changes_inline_data_until_it_has_moved_to_an_object() {
        let mut inode = Inode { mode: fs_types::Mode(0o100644), ..Inode::default() };
        inode.rare.inline_version = 2;

        let flushes =
            [(3, "new", "new"), (2, "old", "new"), (fs_types::INLINE_NONE, "", ""), (4, "late", "")];
        for (inline_version, data, stored) in flushes {
            let flush = MClientCaps { inline_version, inline_data: data.into(), ..MClientCaps::default() };
            merge(&mut inode, &flush, Caps::FILE_WR);
            assert_eq!(inode.rare.inline_data, stored);
        }
    }
}
