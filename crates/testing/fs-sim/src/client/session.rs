//! A client's session: opening, renewal, the reconnect to a new MDS, and the unmount.

use super::call::Output;
use super::state::{Client, Session};
use crate::model::is_dir;
use denc::DencError;
use fs_types::client::{
    CapReconnect, FileLock, LeaseAction, LockType, MClientCapRelease, MClientCaps, MClientLease,
    MClientQuota, MClientReconnect, MClientReply, MClientSession, MClientSnap, RealmReconnect, SessionOp,
    feature,
};
use fs_types::{Caps, ClientId, Ino};
use messages::{Message, Payload};
use sim::clock::SEC;
use types::mdsmap::{MdsMap, state};

/// The owner of a client's lock.
pub const LOCK_OWNER: u64 = 1 << 63 | 1;

impl Client {
    pub fn handle_map(&mut self, map: &MdsMap) {
        let info = map.up.get(&0).and_then(|gid| map.mds_info.get(gid));
        let mds = info.map(|info| info.addrs.clone());
        let new_state = info.map_or(state::NULL, |info| info.state);
        self.session_timeout = u64::from(map.session_timeout) * SEC;
        if mds != self.mds {
            self.out.push(Output::Connect(None));
            (self.mds, self.mds_state) = (mds, state::NULL);
        }

        let old_state = std::mem::replace(&mut self.mds_state, new_state);
        if self.session != Session::None && old_state != new_state {
            if new_state == state::RECONNECT {
                self.reconnect();
            } else if new_state > state::RECONNECT && old_state < state::RECONNECT {
                self.session_ended();
            } else if new_state == state::ACTIVE {
                for ino in self.inos() {
                    let inode = self.inode(ino);
                    (inode.wanted_max_size, inode.requested_max_size) = (0, 0);
                    self.reflush_if_due(ino);
                }
            }
        }

        self.advance();
    }

    pub fn handle_message(&mut self, message: &Message) {
        if let Err(e) = self.dispatch(message) {
            self.violation(format!("a message of kind {} does not decode: {e}", message.header.kind));
        }
        self.advance();
    }

    fn dispatch(&mut self, message: &Message) -> Result<(), DencError> {
        let kind = message.header.kind;
        let tid = message.header.tid;
        match kind {
            MClientSession::KIND => self.handle_session(&message.decode()?),
            MClientReply::KIND => self.handle_reply(tid, &message.decode()?)?,
            MClientCaps::KIND => self.handle_caps(tid, &message.decode()?)?,
            MClientSnap::KIND => self.handle_snap(&message.decode()?)?,
            MClientLease::KIND => self.handle_lease(message.decode()?),
            MClientQuota::KIND => {}
            _ => self.violation(format!("a message of kind {kind}")),
        }

        if kind != MClientSession::KIND && kind != MClientReply::KIND {
            self.pushes += 1;
            if self.session == Session::Closing {
                self.send(0, &MClientSession::new(SessionOp::RequestClose, self.pushes));
            }
        }

        Ok(())
    }

    pub(super) fn inos(&self) -> Vec<Ino> {
        self.inodes.keys().copied().collect()
    }

    fn handle_session(&mut self, message: &MClientSession) {
        match message.op {
            SessionOp::Open => {
                self.session = Session::Open;
                self.renew();
            }
            SessionOp::Close | SessionOp::Reject => self.session_ended(),
            SessionOp::RenewCaps if message.seq == self.renewal.0 => {
                self.caps_until = self.renewal.1 + self.session_timeout;
                for cap in self.inodes.values_mut().filter_map(|inode| inode.cap.as_mut()) {
                    if cap.generation < self.generation {
                        (cap.issued, cap.implemented) = (Caps::PIN, Caps::PIN);
                    }
                }
            }
            SessionOp::RenewCaps => {}
            SessionOp::Stale => {
                (self.generation, self.caps_until) = (self.generation + 1, 0);
                self.renew();
            }
            SessionOp::RecallState => {
                for ino in self.inos() {
                    if self.inodes.len() > message.max_caps as usize && !self.ignores_recalls {
                        self.forget(ino);
                    }
                }
            }
            SessionOp::FlushMsg => {
                self.send_releases();
                self.send(0, &MClientSession::new(SessionOp::FlushMsgAck, message.seq));
            }
            op => self.violation(format!("the session message {op:?}")),
        }
    }

    fn handle_lease(&mut self, lease: MClientLease) {
        if lease.action != LeaseAction::Revoke {
            return self.violation(format!("{lease:?}"));
        }

        let dir = self.inodes.get_mut(&lease.ino);
        let name = super::requests::name_index(&lease.name);
        if let Some(dentry) = dir.zip(name).and_then(|(dir, name)| dir.names.get_mut(&name)) {
            dentry.lease = None;
        }

        self.send(0, &MClientLease { action: LeaseAction::Release, ..lease });
    }

    /// The MDS has closed the session or its connection. One that never was open is tried again.
    pub fn session_ended(&mut self) {
        self.out.push(Output::Connect(None));
        if std::mem::take(&mut self.session) != Session::Opening {
            self.out.push(Output::Ended);
        }
    }

    fn renew(&mut self) {
        self.renewal = (self.renewal.0 + 1, self.now);
        self.send(0, &MClientSession::new(SessionOp::RequestRenewCaps, self.renewal.0));
    }

    pub(super) fn send_releases(&mut self) {
        if !self.releases.is_empty() && self.mds_state >= state::CLIENTREPLAY {
            let caps = std::mem::take(&mut self.releases);
            self.send(0, &MClientCapRelease { caps, ..MClientCapRelease::default() });
        }
    }

    pub fn tick(&mut self) {
        let is_due = self.now > self.renewal.1 + self.session_timeout / 3;
        if is_due && self.session == Session::Open && self.mds_state >= state::REJOIN {
            self.renew();
        }

        self.send_releases();
        let now = self.now;
        let due =
            self.inodes.iter_mut().filter_map(|(ino, i)| i.check_at.take_if(|at| *at <= now).map(|_| *ino));
        for ino in due.collect::<Vec<_>>() {
            self.check_cap(ino, true);
        }

        self.advance();
    }

    /// Flushes all changes, as `syncfs` does.
    pub fn sync(&mut self) {
        for ino in self.inos() {
            if !self.inodes[&ino].is_clean() {
                if !self.is_data_stalled {
                    self.end_write_back(ino);
                }
                self.check_cap(ino, true);
            }
        }

        if !self.unsafe_tids.is_empty() {
            self.send(0, &MClientSession::new(SessionOp::RequestFlushMdlog, 0));
        }
    }

    /// The session closes when the client is idle.
    pub fn unmount(&mut self) {
        self.is_unmounting = true;
        self.sync();
        self.advance();
    }

    /// Whether the application has asked for the session's end.
    pub fn is_unmounting(&self) -> bool {
        self.is_unmounting
    }

    /// Goes on with all that waits.
    pub(super) fn advance(&mut self) {
        for (id, call) in std::mem::take(&mut self.waiting) {
            self.begin(id, call);
        }

        match self.session {
            _ if self.mds_state != state::ACTIVE => {}
            Session::None if !self.requests.is_empty() => {
                let mut open = MClientSession::new(SessionOp::RequestOpen, 0);
                open.metadata.set("root", "/");
                open.metadata.features = feature::offered();
                self.session = Session::Opening;
                self.out.push(Output::Connect(self.mds.clone()));
                self.send(0, &open);
            }
            Session::Open if self.is_unmounting && self.is_idle() => {
                (self.session, self.lock) = (Session::Closing, None);
                self.inodes.clear();
                self.send(0, &MClientSession::new(SessionOp::RequestClose, self.pushes));
            }
            Session::Open => self.send_new_requests(),
            _ => {}
        }
    }

    fn reconnect(&mut self) {
        self.out.push(Output::Connect(self.mds.clone()));
        self.releases.clear();
        self.pushes = 0;

        // No MDS takes leases over. Linux drops all, and libcephfs those of names that are not in use.
        for dentry in self.inodes.values_mut().flat_map(|dir| dir.names.values_mut()) {
            let is_in_use = dentry.target.is_some_and(|target| is_dir(target.node));
            if self.is_like_linux || !is_in_use {
                dentry.lease = None;
            }
        }
        self.resend_requests();

        let mut message = MClientReconnect::default();
        for ino in self.inos() {
            let generation = self.generation;
            let inode = self.inode(ino);
            let flushing = inode.flushing();
            let Some(cap) = &mut inode.cap else { continue };

            // A flush of revoked bits must arrive before the MDS gives them to another client.
            let is_urgent = !cap.issued.contains(flushing);
            (cap.seq, cap.issue_seq, cap.issued) = (0, 0, cap.implemented);
            inode.must_reflush = !inode.flushes.is_empty();
            if is_urgent {
                self.reflush_if_due(ino);
            }

            let inode = self.inode(ino);
            if let Some(cap) = inode.cap.as_mut().filter(|cap| cap.generation < generation) {
                (cap.generation, cap.issued, cap.implemented) = (generation, Caps::PIN, Caps::PIN);
            }
            message.caps.extend(self.cap_for_reconnect(ino));
        }

        let is_used = |ino: &Ino| message.caps.iter().any(|cap| cap.realm == *ino);
        let realms = self.realms.0.values().filter(|realm| is_used(&realm.ino));
        message.realms =
            realms.map(|r| RealmReconnect { ino: r.ino, seq: r.seq, parent: r.parent }).collect();
        self.send(0, &message);
    }

    fn cap_for_reconnect(&self, ino: Ino) -> Option<CapReconnect> {
        let inode = &self.inodes[&ino];
        let cap = inode.cap?;
        let known_name = self.inodes.iter().find_map(|(dir, parent)| {
            let name = parent.names.iter().find(|(_, dentry)| dentry.target.is_some_and(|t| t.ino == ino))?;
            Some((*dir, super::requests::name_text(*name.0).into()))
        });
        let (path_base, path) = known_name.unwrap_or_default();

        let client = ClientId(self.id);
        let kind = LockType::Exclusive;
        let lock = FileLock { client, owner: LOCK_OWNER, kind, ..FileLock::default() };
        Some(CapReconnect {
            ino,
            cap_id: cap.id,
            wanted: inode.wanted(),
            issued: cap.issued,
            realm: inode.realm,
            path_base,
            path,
            fcntl_locks: Vec::new(),
            flock_locks: (self.lock == Some(ino)).then_some(lock).into_iter().collect(),
            snap_follows: inode.cap_snaps().next().map(|snap| snap.follows).unwrap_or_default(),
        })
    }
}
