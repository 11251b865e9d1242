//! Grants and revocations. [`State::evaluate`] brings the caps of one inode in line with the policy: it
//! revokes what is too much, and grants what is missing once nobody holds a bit that conflicts with it.

use super::policy::{self, DATA, SHARED};
use super::table::Cap;
use crate::blocked::Blocked;
use crate::quiesce::WRITE_CAPS;
use crate::state::State;
use crate::undurable::Subject;
use fs_types::client::{CapOp, LeaseAction, LeaseMask, MClientCaps, MClientLease};
use fs_types::{Caps, ClientId, Ino, Mode};
use types::SnapId;
use types::mdsmap::state;

/// The union of many sets of bits, from which any one of them can be left out again.
#[derive(Clone, Copy, Default)]
struct CapCounts {
    once: Caps,
    twice: Caps,
}

impl CapCounts {
    fn add(&mut self, caps: Caps) {
        self.twice |= self.once & caps;
        self.once |= caps;
    }

    fn without(self, own: Caps) -> Caps {
        self.twice | (self.once - own)
    }
}

/// What the decisions about one inode's caps depend on.
struct Standing {
    ino: Ino,
    mode: Mode,
    is_unlinked: bool,
    /// Its objects are being cut or probed.
    is_frozen: bool,
    /// The bits that nobody gets during a quiesce. Writers count as readers then, so they can go on reading.
    paused: Caps,
    wanted: CapCounts,
    held: CapCounts,
}

impl Standing {
    /// What the policy gives the holder of this cap on a regular file.
    fn entitlement(&self, cap: &Cap) -> Caps {
        policy::entitlement(cap.wanted - self.paused, self.wanted.without(cap.wanted) - self.paused)
    }
}

impl State {
    fn standing(&self, ino: Ino) -> Option<Standing> {
        let node = self.store.node(ino)?;
        let mut wanted = CapCounts::default();
        let mut held = CapCounts::default();
        for (_, cap) in self.caps.on(ino) {
            wanted.add(cap.wanted);
            held.add(cap.held);
        }

        let is_frozen = node.is_truncating() || self.probes.contains_key(&ino);
        Some(Standing {
            ino,
            mode: node.inode().mode,
            is_unlinked: node.inode().nlink == 0,
            is_frozen,
            paused: WRITE_CAPS.when(self.is_paused(ino)),
            wanted,
            held,
        })
    }

    /// The bits that requests are waiting for. They stay away from the client until those have run, so no
    /// stream of other requests or grants can starve one.
    fn forbidden(&self, ino: Ino, client: ClientId) -> Caps {
        let claims = self.claims.get(&ino).into_iter().flatten();
        let stopping = Caps::ANY_WR.when(self.phase == state::STOPPING);
        claims.fold(stopping, |caps, (_, requester, claim)| caps | claim.forbids(*requester == client))
    }

    /// What the client may go on holding.
    fn tolerated(&self, standing: &Standing, client: ClientId, cap: &Cap) -> Caps {
        let others = standing.wanted.without(cap.wanted);
        let limit = if !standing.mode.is_file() {
            // Stock's MDS gives out more, which a reconnect brings here.
            SHARED | Caps::ANY_FILE_RD | Caps::FILE_EXCL.when(standing.mode.is_dir())
        } else if cap.granted.contains(Caps::FILE_BUFFER) && !others.intersects(DATA) {
            // A loner that has closed the file drops its bits by itself, if it does not open it again.
            Caps::ANY
        } else {
            SHARED | standing.entitlement(cap)
        };
        self.within_rights(client, standing.ino, limit)
            - self.forbidden(standing.ino, client)
            - standing.paused
    }

    /// What the client may be given now.
    fn available(&self, standing: &Standing, client: ClientId, cap: &Cap) -> Caps {
        let entitled = match standing.mode {
            mode if mode.is_dir() => self.activity.entitlement(standing.ino, client, self.now),
            mode if mode.is_file() => standing.entitlement(cap),
            _ => Caps::ANY_FILE_RD,
        };

        let entitled = self.within_rights(client, standing.ino, entitled) - standing.paused;

        // A snapshot's flush that still waits for the buffers is judged by whether `Ax` was given up since.
        let regains = (entitled - cap.held).contains(Caps::AUTH_EXCL) && cap.held.contains(Caps::FILE_BUFFER);
        let entitled = entitled - Caps::AUTH_EXCL.when(regains && self.has_had_snapshots(standing.ino));
        let taken = policy::conflicts(standing.held.without(cap.held))
            .when(!planted!(self, GrantBeforeRelease))
            | self.forbidden(standing.ino, client);

        // The file bits come all together, and after those that must go have gone: clients are only correct
        // with the sets that the policy names.
        let excess = cap.revoking() | (cap.granted - self.tolerated(standing, client, cap));
        let is_early = standing.is_frozen || ((entitled & taken) | excess).intersects(Caps::FILE);
        (SHARED | entitled) - taken - cap.revoking() - Caps::FILE.when(is_early)
    }

    /// Something has changed in the caps of an inode: requests that wait for them try again.
    pub(crate) fn caps_changed(&mut self, ino: Ino) {
        self.waiters.wake(Blocked::Caps(ino));
        self.evaluate(ino, None);
    }

    /// Sends the revocations and grants that are due. `author` has just changed the inode.
    pub(crate) fn evaluate(&mut self, ino: Ino, author: Option<ClientId>) {
        if !self.is_serving() || self.store.node(ino).is_none() {
            return;
        }

        self.adopt(ino);
        self.recover_size(ino);
        self.update_ranges(ino);

        let Some(mut standing) = self.standing(ino) else { return };
        let holders: Vec<(ClientId, Cap)> = self.caps.on(ino).map(|(client, cap)| (client, *cap)).collect();
        let mut has_expired = false;
        for (client, cap) in holders {
            let kept = cap.granted & self.tolerated(&standing, client, &cap);
            if kept != cap.granted {
                self.counters.revocations += 1;
                self.push_cap(CapOp::Revoke, ino, client, kept);
                has_expired |= self.expire_if_silent(ino, client);
                continue;
            }

            // Nobody waits for a bit of a directory. With `Ls` a client learns that it may forget an inode.
            let awaited = cap.wanted.when(standing.mode.is_file())
                | Caps::LINK_SHARED.when(standing.is_unlinked && author != Some(client) && !kept.is_empty());
            let added =
                self.available(&standing, client, &cap) - kept - Caps::FILE.when(standing.mode.is_dir());
            if added.intersects(awaited)
                || (kept.contains(Caps::FILE_WR) && cap.max_size != self.range(ino, client))
            {
                standing.held.add(added);
                self.push_cap(CapOp::Grant, ino, client, kept | added);
            }
        }

        if has_expired {
            self.evaluate(ino, author);
        }
    }

    /// Sends a cap that has exactly `caps`, with the inode's attributes.
    fn push_cap(&mut self, op: CapOp, ino: Ino, client: ClientId, caps: Caps) {
        self.reconnect_realm_of(ino, client);
        let (Some(node), Some(before)) = (self.store.node(ino), self.caps.get(ino, client)) else { return };
        let mut message = MClientCaps::new(op, node.inode());
        let is_refresh = caps == before.granted;

        // A client ignores these fields until its flush of them is acknowledged, also a repeated one.
        let has_fields = (caps - before.granted).intersects(Caps::AUTH_SHARED | Caps::XATTR_SHARED);
        let subjects = [Some(Subject::Inode(ino)), has_fields.then_some(Subject::Flush(ino))];
        let needed =
            subjects.into_iter().flatten().map(|subject| self.undurable.needed(subject, client)).max();

        if (caps - before.granted.when(!is_refresh)).contains(Caps::XATTR_SHARED) {
            (message.xattrs, message.xattr_version) =
                (Some(node.xattrs().clone()), node.inode().xattr_version);
        }

        let cap = self.caps.issue((ino, client), caps, self.range(ino, client), false, self.now);
        (message.cap_id, message.seq, message.issue_seq) = (cap.id, cap.seq, cap.issue_seq);
        (message.caps, message.wanted, message.max_size) = (caps, cap.wanted, cap.max_size);
        (message.realm, message.osd_epoch_barrier) = (self.store.realm_of(ino), self.barrier);
        self.send_after(needed.unwrap_or_default(), client, &message, 0);
    }

    /// Sends a cap again as it is, with the attributes as they are now.
    pub(crate) fn refresh_cap(&mut self, ino: Ino, client: ClientId) {
        if let Some(cap) = self.caps.get(ino, client) {
            let op = if cap.revoking().is_empty() { CapOp::Grant } else { CapOp::Revoke };
            self.push_cap(op, ino, client, cap.granted);
        }
    }

    /// Gives the client a cap without bits on a cached inode, unless it has one.
    pub(crate) fn add_cap(&mut self, ino: Ino, client: ClientId) {
        self.adopt(ino);
        if self.caps.add(ino, self.store.slot(ino), client) {
            self.store.pin(ino);
        }
    }

    /// The cap for a reply, with all that is available. A reply never revokes: clients would not confirm
    /// that.
    pub(crate) fn issue_in_reply(&mut self, ino: Ino, client: ClientId) -> Option<Cap> {
        // First, since an old range of this client counts as alive once it has a cap.
        self.recover_size(ino);
        self.reconnect_realm_of(ino, client);
        self.add_cap(ino, client);

        let standing = self.standing(ino)?;
        let cap = *self.caps.get(ino, client)?;
        let caps = cap.granted | self.available(&standing, client, &cap);
        if standing.mode.is_file() {
            self.announce_barrier(client);
        }

        Some(self.caps.issue((ino, client), caps, self.range(ino, client), true, self.now))
    }

    /// The bits for a snapshot's version of an inode. Nobody tracks or revokes them, so they leave out the
    /// fields that a writer may still flush.
    pub(crate) fn snapshot_caps(&self, ino: Ino, mode: Mode) -> Caps {
        let held = self.caps.on(ino).fold(Caps::NONE, |held, (_, cap)| held | cap.held).when(!mode.is_dir());
        (SHARED | Caps::ANY_FILE_RD)
            - policy::conflicts(held)
            - Caps::FILE.when(self.probes.contains_key(&ino))
    }

    /// Removes a cap. `is_flushed`: its client has reported the size of all that it wrote.
    pub(crate) fn remove_cap(&mut self, ino: Ino, client: ClientId, is_flushed: bool) {
        let cap = self.caps.remove(ino, client).unwrap_or_default();
        self.store.clear_overtaking((ino, client));
        self.recovery.owed_snap_flushes.remove(&(client, ino));
        self.store.focus(ino, cap.slot);
        if !self.caps.any(ino) && self.recovery.unloaded.remove(&ino).is_none() {
            self.store.unpin(ino);
            self.last_cap_removed(ino);
        }

        // As after a listing. An unmount ends millions of such caps.
        if cap.wanted.is_empty() && self.is_unused(ino) {
            return self.waiters.wake(Blocked::Caps(ino));
        }

        if is_flushed {
            self.end_range(ino, client);
        }

        self.caps_changed(ino);
    }

    /// True for a linked inode that nobody has open or may write. No grant can be due for it.
    fn is_unused(&self, ino: Ino) -> bool {
        let inode = self.store.node(ino).map(|node| node.inode());
        inode.is_some_and(|inode| inode.nlink > 0 && inode.client_ranges.is_empty())
            && self.caps.on(ino).all(|(_, cap)| cap.wanted.is_empty())
    }

    /// Takes back the leases of all but `author` on a name. True while any is out.
    pub(crate) fn revoke_leases(&mut self, dir: Ino, name: &[u8], author: ClientId) -> bool {
        if planted!(self, IgnoreLeases) {
            return false;
        }

        self.assume_former_leases(dir, name, author);
        let mut holders = Vec::new();
        let any = self.leases.revoke(dir, name, author, &mut holders);
        for (client, seq) in holders {
            let action = LeaseAction::Revoke;
            let mask = LeaseMask::VALID;
            let name = name.to_vec().into();
            let first = SnapId(0);
            let last = SnapId::HEAD;
            self.counters.revocations += 1;
            self.send_now(
                client,
                &MClientLease { action, mask, ino: dir, first, last, seq, duration_ms: 0, name },
            );
        }

        any
    }

    /// Replies have no field for the barrier. But clients take it from any cap message, also one about no
    /// inode.
    fn announce_barrier(&mut self, client: ClientId) {
        let osd_epoch_barrier = self.barrier;
        if let Some(session) =
            self.sessions.get_mut(client).filter(|session| session.barrier < osd_epoch_barrier)
        {
            session.barrier = osd_epoch_barrier;
            self.send_now(
                client,
                &MClientCaps { op: CapOp::FlushAck, osd_epoch_barrier, ..MClientCaps::default() },
            );
        }
    }
}
