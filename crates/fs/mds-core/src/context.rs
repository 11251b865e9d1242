//! [`Context`]: what a request's handler sees of caps and of the journal.
//!
//! A handler has two phases. First it looks things up, names what it reads and writes, and calls
//! [`Context::acquire`]. Any of that may end it with [`Blocked`], and it then runs again from the start.
//! After that it changes everything in one transaction, and cannot stop any more. So there are no locks
//! between requests, and no deadlocks. Only mksnap waits after its transaction, and has a second handler.

use crate::blocked::{Blocked, Stop};
use crate::caps::Claim;
use crate::state::State;
use crate::undurable::Subject;
use bytes::Bytes;
use denc::Features;
use fs_types::client::{MClientRequest, reply_features};
use fs_types::{Caps, ClientId, ClientRange, Ino, Layout};
use mds_store::{Seq, Txn};
use types::{Errno, SnapId, Utime};

/// A handler's answer. Its trace is made from the cache, with all caps and leases that are available.
#[derive(Debug)]
pub(crate) struct Reply {
    /// `ENOENT` together with `dentry` lets the client cache that the name is absent.
    pub error: Option<Errno>,
    /// A directory and a name in it.
    pub dentry: Option<(Ino, Bytes)>,
    pub target: Option<Ino>,
    /// The snapshot in which both are seen.
    pub snap: SnapId,
    pub extra: Bytes,
}

impl Default for Reply {
    fn default() -> Reply {
        Reply { error: None, dentry: None, target: None, snap: SnapId::HEAD, extra: Bytes::new() }
    }
}

/// What a request needs of one inode.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Access {
    pub ino: Ino,
    pub claim: Claim,
    /// The shared bits of the fields that it changes.
    pub written: Caps,
}

/// What one run of a handler has asked for and done.
#[derive(Debug, Default)]
pub(crate) struct Footprint {
    pub accesses: Vec<Access>,
    /// The names that it changes.
    pub names: Vec<(Ino, Vec<u8>)>,
    /// The reply waits until the journal is durable up to here.
    pub needed: Seq,
    pub has_committed: bool,
    /// See [`Context::write_ancestry`].
    pub changes_ancestry: bool,
    /// It gets no unsafe reply.
    pub is_synchronous: bool,
    /// The inode that it made, and whether a replay could make it again with that number.
    pub created: Option<(Ino, bool)>,
    /// A listing that stops has found nothing up to this name. Its next run begins there.
    pub resume_after: Option<Bytes>,
}

/// One run of a handler.
pub(crate) struct Context<'a> {
    pub state: &'a mut State,
    pub client: ClientId,
    pub tid: u64,
    /// An earlier daemon gave the request an unsafe reply. Its new inode must get the number that it names.
    pub replay: bool,
    /// With these, the parts of its reply are encoded.
    pub features: Features,
    pub footprint: Footprint,
}

impl<'a> Context<'a> {
    pub fn new(state: &'a mut State, client: ClientId, tid: u64, replay: bool) -> Context<'a> {
        let features = state.sessions.get(client).map(|s| reply_features(&s.features, s.wire_features()));
        Context {
            state,
            client,
            tid,
            replay,
            features: features.unwrap_or(Features::ALL),
            footprint: Footprint::default(),
        }
    }

    /// The reply shows this, so it waits for other clients' changes of it.
    pub fn show(&mut self, subject: Subject) {
        self.reply_after(self.state.undurable.needed(subject, self.client));
    }

    fn claim(&mut self, ino: Ino, claim: Claim, written: Caps) {
        match self.footprint.accesses.iter_mut().find(|access| access.ino == ino) {
            Some(access) => {
                *access = Access { ino, claim: access.claim.union(claim), written: access.written | written }
            }
            None => self.footprint.accesses.push(Access { ino, claim, written }),
        }

        self.show(Subject::Inode(ino));
    }

    /// The fields that the shared bits of `mask` cover must be current. For a directory, `Fs` covers its
    /// names.
    pub fn read(&mut self, ino: Ino, mask: Caps) {
        self.claim(ino, Claim::read(mask), Caps::NONE);
        if mask.contains(Caps::FILE_SHARED) {
            self.show(Subject::Listing(ino));
        }

        if mask.contains(Caps::FILE_WREXTEND) {
            self.state.store.propagate_stats();
        }
    }

    /// A snapshot's version of the inode must have all that clients changed before the snapshot.
    pub fn read_snapshot(&mut self, ino: Ino) {
        self.claim(ino, Claim::SNAPSHOT, Caps::NONE);
        self.show(Subject::Flush(ino));
    }

    /// The request changes the fields that the shared bits of `mask` cover.
    pub fn write(&mut self, ino: Ino, mask: Caps) {
        self.claim(ino, Claim::write(mask), mask);
        if !(mask - Caps::LINK).is_empty() {
            self.show(Subject::Flush(ino));
        }
    }

    /// The request sets a file's size. A cut clones the objects for their snapshots, so data that its author
    /// has buffered for a snapshot must be in them first.
    pub fn resize(&mut self, ino: Ino) {
        self.write(ino, Caps::FILE_SHARED);

        // A removed snapshot counts too: its flush would bring the old size back.
        if self.state.has_had_snapshots(ino) {
            self.claim(ino, Claim::WRITEBACK, Caps::NONE);
        }
    }

    /// The request changes what a whole subtree inherits. Replays of different clients run in any order, so
    /// it follows all their changes, and their next creates follow it.
    pub fn write_ancestry(&mut self) {
        self.show(Subject::Any);
        self.footprint.changes_ancestry = true;
    }

    /// The request's outcome depends on this name, be it present or absent.
    pub fn read_name(&mut self, dir: Ino, name: &[u8]) {
        self.claim(dir, Claim::default(), Caps::NONE);
        self.show(Subject::name(dir, name));
    }

    /// The request adds, removes or replaces this name.
    pub fn write_name(&mut self, dir: Ino, name: &[u8]) {
        self.claim(dir, Claim::NAMES, Caps::NONE);
        self.show(Subject::name(dir, name));
        self.footprint.names.push((dir, name.to_vec()));
    }

    /// The client must not trust the names of `dir` that it has cached up to the request's safe reply.
    pub fn expire_names(&mut self, dir: Ino) {
        self.claim(dir, Claim { own: Caps::FILE, others: Caps::FILE }, Caps::NONE);
        self.footprint.is_synchronous = true;
    }

    /// Succeeds when no client holds a cap or lease that is in the way of what was named so far. Otherwise
    /// all of them are revoked at once.
    pub fn acquire(&mut self) -> Result<(), Stop> {
        if self.state.disturbs_pause(&self.footprint) {
            return Err(Blocked::Quiesce.into());
        }

        let state = &mut *self.state;
        let client = self.client;
        let mut blocked = None;
        for Access { ino, claim, written } in self.footprint.accesses.iter().copied() {
            let is_about_size = claim.others.contains(Caps::FILE_WR);
            if is_about_size {
                state.recover_size(ino);
            }

            let is_busy = (is_about_size && state.probes.contains_key(&ino))
                || (written.intersects(Caps::FILE)
                    && state.store.node(ino).is_some_and(|node| node.is_truncating()));

            // When a replay first ran, it had what it needed. Caps that its author got since are for later
            // changes.
            let is_held = !self.replay
                && claim != Claim::default()
                && state
                    .caps
                    .on(ino)
                    .any(|(holder, cap)| cap.held.intersects(claim.forbids(holder == client)));
            blocked = blocked.or((is_busy || is_held).then_some(ino));
        }

        for (dir, name) in &self.footprint.names {
            blocked = blocked.or(state.revoke_leases(*dir, name, client).then_some(*dir));
        }

        blocked.map_or(Ok(()), |ino| Err(Blocked::Caps(ino).into()))
    }

    /// Succeeds when every inode with caps is in the cache, as a new realm needs to find its members, and the
    /// writers below `dir` know all snapshots.
    pub fn await_realms(&self, dir: Ino) -> Result<(), Blocked> {
        if self.replay {
            return Ok(());
        }

        let recovery = &self.state.recovery;
        if !recovery.unloaded.is_empty() || !recovery.outdated.is_empty() {
            return Err(Blocked::Rejoin);
        }
        self.state.uninformed_writer(dir).map_or(Ok(()), |writer| Err(Blocked::SnapAck(writer)))
    }

    /// The reply waits until the journal is durable up to this event.
    pub fn reply_after(&mut self, seq: Seq) {
        self.footprint.needed = self.footprint.needed.max(seq);
    }

    /// The time of the request's changes: its client's, so that a replay gives the same.
    pub fn stamp(&self, request: &MClientRequest) -> Utime {
        if request.stamp.is_zero() { self.state.now } else { request.stamp }
    }

    /// Begins the request's transaction, which also records that the request is done.
    pub fn begin(&mut self, request: &MClientRequest) -> Txn<'_> {
        self.footprint.has_committed = true;
        let stamp = self.stamp(request);
        let mut txn = self.state.store.begin(request.op.name(), stamp);
        txn.set_request(self.client, self.tid, request.oldest_client_tid);
        if self.replay {
            txn.set_replayed();
        }

        txn
    }

    /// The transaction made this inode. Without `may_reply_early`, its number was not set aside in advance.
    pub fn created(&mut self, ino: Ino, may_reply_early: bool) {
        self.footprint.created = Some((ino, may_reply_early));
    }

    /// The range for the client that creates a file in order to write it.
    pub fn first_range(&self, layout: &Layout) -> ClientRange {
        self.state.new_range(layout, 0)
    }

    /// The client has opened the inode, and wants these caps from now on.
    pub fn open(&mut self, ino: Ino, wanted: Caps) {
        // A replay's cap came with the reconnect, unless the client has dropped it.
        if !self.replay {
            self.claim(ino, Claim::default(), Caps::NONE);
            if self.footprint.created.is_none() {
                self.state.recover_size(ino);
            }
            self.state.add_cap(ino, self.client);
            self.state.caps.want(ino, self.client, None, wanted);
            self.state.update_ranges(ino);
        }
    }
}
