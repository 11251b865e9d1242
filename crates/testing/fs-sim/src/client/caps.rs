//! A client's caps: grants, revocations, flushes, and the flushes for snapshots.

use super::call::Output;
use super::inode::{Attributes, Cap, CapSnap, Flush, Inode};
use super::state::Client;
use bytes::Bytes;
use denc::DencError;
use fs_types::client::{
    CapGrant, CapMessageFlags, CapOp, MClientCaps, MClientSnap, Release, SnapOp, decode_snap_trace,
};
use fs_types::{Caps, Ino};

impl Client {
    /// The bits under which the client's own attributes count more than those of the MDS.
    pub(super) fn own_bits(&self, inode: &Inode) -> Caps {
        let implemented = inode.cap.filter(|_| !self.issued(inode).is_empty()).map(|cap| cap.implemented);
        implemented.unwrap_or_default() | inode.dirty | inode.flushing()
    }

    /// Takes the cap of a reply.
    pub(super) fn add_cap(&mut self, ino: Ino, grant: CapGrant) {
        let generation = self.generation;
        let had = self.issued(&self.inodes[&ino]);
        let old = self.inode(ino).cap;
        let mut cap = old.unwrap_or_default();
        if cap.generation < generation {
            (cap.issued, cap.implemented) = (Caps::PIN, Caps::PIN);
        }

        let is_old_news = old.is_some() && grant.seq <= cap.seq;
        if is_old_news && cap.id != grant.cap_id {
            return self.violation(format!("{ino}: {grant:?} is older than {cap:?}, with another id"));
        }

        let issued = grant.caps | cap.issued.when(is_old_news);
        let seq = grant.seq.max(cap.seq);
        let implemented = cap.implemented | issued;

        let wanted = cap.wanted | grant.wanted;
        let inode = self.inode(ino);
        inode.note_issue(had, issued);
        inode.cap =
            Some(Cap { id: grant.cap_id, issued, implemented, wanted, seq, issue_seq: seq, generation });
        inode.realm = grant.realm;
        self.out.push(Output::Granted(ino));
    }

    pub(super) fn handle_caps(&mut self, tid: u64, m: &MClientCaps) -> Result<(), DencError> {
        let Some(inode) = self.inodes.get_mut(&m.ino) else {
            // The MDS may be waiting for the release.
            self.send_releases();
            return Ok(());
        };

        match m.op {
            CapOp::Import => {
                self.take_snap_trace(&m.snap_trace, true)?;
                let caps = m.caps;
                let wanted = m.wanted;
                let cap_id = m.cap_id;
                let seq = m.seq;
                let realm = m.realm;
                self.add_cap(m.ino, CapGrant { caps, wanted, cap_id, seq, realm, ..CapGrant::default() });
                self.inode(m.ino).must_reflush = true;
                self.reflush_if_due(m.ino);
                self.handle_grant(m);
            }
            _ if inode.cap.is_none() => {}
            CapOp::Export => drop(inode.cap.take_if(|cap| cap.id == m.cap_id)),
            CapOp::Grant | CapOp::Revoke => self.handle_grant(m),
            CapOp::Trunc => inode.take_size(m.size, m.truncate_seq, m.truncate_size),
            CapOp::FlushAck | CapOp::FlushSnapAck => {
                inode.flushes.retain(|id, flush| match flush {
                    Flush::Head(_, calls) if m.op == CapOp::FlushAck && *id <= tid => {
                        inode.flushed_calls.append(calls);
                        false
                    }
                    Flush::Head(..) => true,
                    Flush::Snapshot(snap) => {
                        (m.op, *id, snap.follows) != (CapOp::FlushSnapAck, tid, m.snap_follows)
                    }
                });

                if inode.cap_snaps().next().is_none() {
                    self.out.extend(inode.flushed_calls.drain(..).map(Output::Safe));
                }
            }
            op => self.violation(format!("the cap message {op:?}")),
        }

        Ok(())
    }

    fn handle_grant(&mut self, m: &MClientCaps) {
        let generation = self.generation;
        let Some(cap) = &mut self.inode(m.ino).cap else { return };
        let was_stale = std::mem::replace(&mut cap.generation, generation) < generation;
        if was_stale {
            (cap.issued, cap.implemented) = (Caps::PIN, Caps::PIN);
        }

        let had = self.issued(&self.inodes[&m.ino]);
        let own = self.own_bits(&self.inodes[&m.ino]);
        let inode = self.inode(m.ino);
        inode.note_issue(had, m.caps);
        if m.caps.contains(Caps::AUTH_SHARED) && !own.contains(Caps::AUTH_EXCL) {
            inode.attributes.mode = m.mode;
        }

        if m.caps.contains(Caps::LINK_SHARED) && !own.contains(Caps::LINK_EXCL) {
            (inode.nlink, inode.is_nlink_unknown) = (m.nlink, false);
        }

        if !own.contains(Caps::XATTR_EXCL) {
            inode.take_xattrs(m.xattrs.as_ref(), m.xattr_version);
        }

        if let Some((files, subdirs)) = m.dir_entries.filter(|_| m.caps.contains(Caps::FILE_SHARED)) {
            inode.entries = files + subdirs;
        }

        if m.caps.intersects(Caps::ANY_FILE_RD | Caps::ANY_FILE_WR) {
            inode.layout = m.layout.clone();
            inode.take_size(m.size, m.truncate_seq, m.truncate_size);
        }

        if m.caps.intersects(Caps::ANY_FILE_WR) && inode.max_size != m.max_size {
            inode.max_size = m.max_size;
            if inode.max_size > inode.wanted_max_size {
                (inode.wanted_max_size, inode.requested_max_size) = (0, 0);
            }
        }

        let used = inode.used();
        let is_unlinked = inode.nlink == 0;
        let Some(cap) = &mut inode.cap else { return };
        let revoked = cap.issued - m.caps;
        (cap.seq, cap.issued, cap.implemented) = (m.seq, m.caps, cap.implemented | m.caps);

        if revoked.intersects(used) {
            self.out.push(Output::WriteBack(m.ino));
        } else if !revoked.is_empty() || was_stale || m.op == CapOp::Import {
            self.check_cap(m.ino, !revoked.is_empty());
        }

        self.out.push(Output::Granted(m.ino));
        if is_unlinked {
            self.forget(m.ino);
        }
    }

    /// The buffered data of a file is on the OSDs.
    pub fn written_back(&mut self, ino: Ino) {
        self.end_write_back(ino);
        self.advance();
    }

    pub(super) fn end_write_back(&mut self, ino: Ino) {
        if self.inodes.get_mut(&ino).is_some_and(|inode| std::mem::take(&mut inode.has_buffers)) {
            self.flush_snaps(ino);
            self.check_cap(ino, false);
        }
    }

    /// Tells the MDS what it must know at once, and the rest after a delay unless it is urgent.
    pub(super) fn check_cap(&mut self, ino: Ino, is_urgent: bool) {
        let later = self.now + self.cap_delay;
        let has_shared = self.issued(&self.inodes[&ino]).contains(Caps::FILE_SHARED);
        let inode = self.inode(ino);
        let Some(cap) = inode.cap else { return };
        let mut wanted = inode.wanted();
        let retain = Caps::PIN
            | match () {
                () if inode.nlink == 0 => wanted,
                () if !wanted.is_empty() => Caps::ANY,
                () if inode.is_complete && has_shared => {
                    wanted = Caps::ANY_SHARED | Caps::FILE_EXCL;
                    wanted
                }
                () => Caps::ANY_SHARED | Caps::ANY_RD.when(inode.max_size == 0),
            };

        let revoking = cap.implemented - cap.issued;
        let is_due = inode.wanted_max_size > inode.max_size.max(inode.requested_max_size)
            || (!revoking.is_empty() && !revoking.intersects(inode.used()))
            || !(cap.wanted | cap.issued).contains(wanted);
        if !is_due && retain.contains(cap.issued) && inode.dirty.is_empty() {
            return;
        }

        if !is_due && !is_urgent {
            inode.check_at = Some(later);
            return;
        }

        self.reflush_if_due(ino);
        let mut tid = 0;
        let dirty = std::mem::take(&mut self.inode(ino).dirty);
        if !dirty.is_empty() {
            self.last_flush += 1;
            tid = self.last_flush;
            let inode = self.inode(ino);
            inode.flushes.insert(tid, Flush::Head(dirty, std::mem::take(&mut inode.dirty_calls)));
        }

        let inode = self.inode(ino);
        let used = inode.used();
        if let Some(cap) = &mut inode.cap {
            cap.issued &= retain;
            cap.implemented &= cap.issued | used;
            cap.wanted = wanted;
        }

        self.send_update(ino, tid, dirty);
    }

    fn cap_message(&self, op: CapOp, ino: Ino, dirty: Caps, attributes: &Attributes) -> MClientCaps {
        let inode = &self.inodes[&ino];
        let now = self.clock.read(self.now);
        let oldest = self.inodes.values().filter_map(|inode| inode.flushes.keys().next()).min();
        MClientCaps {
            op,
            ino,
            dirty,
            gid: inode.node,
            mode: attributes.mode,
            size: attributes.size,
            xattrs: dirty.contains(Caps::XATTR_EXCL).then(|| attributes.xattrs.clone()),
            xattr_version: attributes.xattr_version,
            mtime: now,
            ctime: now,
            oldest_flush_tid: oldest.copied().unwrap_or(0),
            ..MClientCaps::default()
        }
    }

    fn send_update(&mut self, ino: Ino, tid: u64, dirty: Caps) {
        let inode = self.inode(ino);
        let Some(cap) = inode.cap else { return };
        let wants_to_write = cap.wanted.intersects(Caps::ANY_FILE_WR);
        inode.requested_max_size = if wants_to_write { inode.wanted_max_size } else { 0 };

        let inode = &self.inodes[&ino];
        let later_snap = inode.flushes.range(tid..).any(|(_, f)| tid > 0 && matches!(f, Flush::Snapshot(_)));
        let update = MClientCaps {
            cap_id: cap.id,
            seq: cap.seq,
            issue_seq: cap.issue_seq,
            caps: cap.implemented,
            wanted: cap.wanted,
            nlink: inode.nlink,
            max_size: if wants_to_write { inode.wanted_max_size } else { inode.max_size },
            truncate_seq: inode.truncate_seq,
            truncate_size: inode.truncate_size,
            snap_follows: if dirty.is_empty() {
                Default::default()
            } else {
                self.realms.context(inode.realm).seq
            },
            flags: CapMessageFlags::PENDING_CAPSNAP.when(later_snap || !inode.unsent_snaps.is_empty()),
            ..self.cap_message(CapOp::Update, ino, dirty, &inode.attributes)
        };
        self.send(tid, &update);
    }

    fn send_cap_snap(&mut self, ino: Ino, tid: u64, snap: &CapSnap) {
        let message = MClientCaps {
            realm: self.inodes[&ino].realm,
            caps: snap.issued,
            snap_follows: snap.follows,
            xattrs: Some(snap.attributes.xattrs.clone()),
            ..self.cap_message(CapOp::FlushSnap, ino, snap.dirty, &snap.attributes)
        };
        self.send(tid, &message);
    }

    /// Repeats the flushes that the last MDS did not acknowledge.
    pub(super) fn reflush_if_due(&mut self, ino: Ino) {
        let inode = self.inode(ino);
        if !std::mem::take(&mut inode.must_reflush) {
            return;
        }

        let wanted = inode.wanted();
        inode.cap.iter_mut().for_each(|cap| cap.wanted = wanted);
        for (tid, flush) in inode.flushes.clone() {
            match flush {
                Flush::Head(dirty, _) => self.send_update(ino, tid, dirty),
                Flush::Snapshot(snap) => self.send_cap_snap(ino, tid, &snap),
            }
        }
    }

    fn flush_snaps(&mut self, ino: Ino) {
        for snap in std::mem::take(&mut self.inode(ino).unsent_snaps) {
            self.last_flush += 1;
            let tid = self.last_flush;
            self.inode(ino).flushes.insert(tid, Flush::Snapshot(snap.clone()));
            self.send_cap_snap(ino, tid, &snap);
        }
    }

    /// Gives up clean bits with a request, unless the cap has one of `unless`.
    pub(super) fn release(&mut self, ino: Ino, bits: Caps, unless: Caps) -> Option<Release> {
        let inode = self.inodes.get_mut(&ino)?;
        let bits = bits - inode.dirty - inode.used();
        let wanted = inode.wanted();
        let cap = inode.cap.as_mut()?;
        if !cap.issued.intersects(unless) && cap.issued.intersects(bits) {
            cap.issued -= bits;
            cap.implemented -= bits;
        }

        cap.wanted = wanted;
        let cap_id = cap.id;
        let caps = cap.implemented;
        let seq = cap.seq;
        let issue_seq = cap.issue_seq;
        Some(Release { ino, cap_id, caps, wanted, seq, issue_seq, ..Release::default() })
    }

    pub(super) fn take_snap_trace(&mut self, trace: &Bytes, flushes: bool) -> Result<(), DencError> {
        let realms = decode_snap_trace(trace)?;
        self.change_realms(flushes, |client| {
            realms.into_iter().for_each(|realm| client.realms.update(realm))
        });
        Ok(())
    }

    pub(super) fn handle_snap(&mut self, m: &MClientSnap) -> Result<(), DencError> {
        let realms = decode_snap_trace(&m.trace)?;
        let split = realms.first().filter(|_| m.op == SnapOp::Split).map(|realm| (realm.ino, realm.created));
        if m.op == SnapOp::Split && split.map(|(ino, _)| ino) != Some(m.split) {
            self.violation(format!("{m:?} does not begin with its realm"));
        }

        self.change_realms(m.op != SnapOp::Destroy, |client| {
            if let Some((new_realm, created)) = split {
                for (_, inode) in client.inodes.iter_mut().filter(|(ino, _)| m.split_inos.contains(ino)) {
                    if client.realms.0.get(&inode.realm).is_none_or(|realm| realm.created <= created) {
                        inode.realm = new_realm;
                    }
                }
                let children =
                    client.realms.0.values_mut().filter(|realm| m.split_realms.contains(&realm.ino));
                children.for_each(|child| child.parent = new_realm);
            }

            realms.into_iter().for_each(|realm| client.realms.update(realm));
        });

        self.realms.keep_only(self.inodes.values().map(|inode| inode.realm));
        Ok(())
    }

    /// Dirty inodes that the change puts under a new snapshot flush their state for it.
    fn change_realms(&mut self, flushes: bool, change: impl FnOnce(&mut Client)) {
        let is_dirty = |inode: &Inode| flushes && !(inode.dirty | inode.flushing()).is_empty();
        let dirty = self.inodes.iter().filter(|(_, inode)| is_dirty(inode));
        let before: Vec<_> = dirty.map(|(ino, inode)| (*ino, self.realms.context(inode.realm).seq)).collect();
        change(self);

        for (ino, follows) in before {
            let inode = &self.inodes[&ino];
            if self.realms.context(inode.realm).snaps.first().is_some_and(|newest| *newest > follows) {
                let issued = self.issued(inode);
                let dirty = inode.dirty | inode.flushing();
                let inode = self.inode(ino);
                inode.unsent_snaps.push(CapSnap {
                    follows,
                    issued,
                    dirty,
                    attributes: inode.attributes.clone(),
                });

                if inode.has_buffers {
                    self.out.push(Output::WriteBack(ino));
                } else {
                    self.flush_snaps(ino);
                }
            }
        }
    }
}
